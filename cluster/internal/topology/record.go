package topology

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/codec"
)

// Record is a node's description of itself. Only that node creates new versions. Other nodes
// forward it unchanged, and the greatest version wins. The result therefore depends neither on
// delivery order nor on any clock but the author's.
type Record struct {
	ID      slotmap.NodeID
	Version uint64
	// Epoch is the config epoch, at which all of Slots are claimed.
	Epoch    uint64
	Slots    []slotmap.Range
	Shard    slotmap.NodeID
	IP       string
	Hostname string
	Port     int
	BusPort  int
	TLSPort  int // client TLS port, or 0
	// Zone is availability-zone, or empty.
	Zone string
	// Suspects lists the nodes that the node cannot reach.
	Suspects []slotmap.NodeID
	// Nonce identifies the process that created the record. It is 0 if unknown.
	Nonce uint64
	// Primary is the node that it replicates, or empty if it is a primary.
	Primary slotmap.NodeID
	// Offset is the end of its log. It may be a few seconds old.
	Offset uint64
	// Group, Generation and Granted are copied from its epoch.Table, and are zero while it has
	// none.
	Group      slotmap.NodeID
	Generation uint64
	Granted    bool
	// ClaimsFrozen is set if Slots will not change until a Raft group is formed and adopts them.
	ClaimsFrozen bool
	// Unclean is set if the node may have lost the tail of its log (unclean_restart.go).
	Unclean bool
	// Lost is set if the node has lost its data (data_loss.go).
	Lost bool
	// NoFailover is set if the node is promoted only at a client's request
	// (cluster-replica-no-failover).
	NoFailover bool
	// Unlinked is set for a replica whose link to the primary is down or not yet synchronized.
	Unlinked bool
	// Unsynced is set for a replica that has not completed its first sync and so serves no reads.
	Unsynced bool
	// Joined is the Version at which the node last joined a cluster by CLUSTER MEET, or 0 if
	// unknown.
	Joined uint64
	// MaxFormat is the newest data format that the node reads. It is 0 if unknown.
	MaxFormat uint8
	// Storage is the health of the node's storage.
	Storage Storage
	Tracking
	// HostLabel is cluster-host-label, or empty.
	HostLabel string
	// Identifies is set if the node supports CAIRN.IDENTIFY. Release 1.0.0-rc.1 does not, and drops
	// the field when it forwards a record.
	Identifies bool
	// storageChanges and hostLabelChanges are only forwarded. Release 1.0.0-rc.1 sets them, and
	// ignores a change of Storage or HostLabel if the count has decreased.
	storageChanges, hostLabelChanges uint64
}

// machine identifies the host that the node runs on.
func (r *Record) machine() string { return cmp.Or(r.HostLabel, r.IP) }

// sameProcess reports whether one process has created both records.
func (r *Record) sameProcess(other *Record) bool { return r.Nonce != 0 && r.Nonce == other.Nonce }

// BusAddr returns the node's bus address.
func (r *Record) BusAddr() string { return net.JoinHostPort(r.IP, strconv.Itoa(r.BusPort)) }

func (r *Record) claim() slotmap.Claim {
	return slotmap.Claim{Node: r.ID, Epoch: r.Epoch, Slots: r.Slots}
}

// State is the message in which one node sends all its records to another.
type State struct {
	Sender       slotmap.NodeID
	CurrentEpoch uint64
	Records      []Record
}

// ErrMalformed is returned for a state or record that cannot be decoded.
var ErrMalformed = errors.New("cluster: malformed state")

const (
	// MaxNodes limits the size of a cluster.
	MaxNodes = 4096
	// MaxStateSize limits an encoded State, in bytes. 1000 nodes with fragmented slots need about
	// half.
	MaxStateSize = 8 << 20
	// BusPortOffset is added to the client port to get the default bus port (Redis
	// CLUSTER_PORT_INCR).
	BusPortOffset = 10000

	stateFormat = 1
	maxName     = 255 // length of an IP address or host name (RFC 1035)
)

// Record flags. Their values are sent on the wire and must not change.
const (
	flagGranted byte = 1 << iota
	flagClaimsFrozen
	flagUnclean
	flagNoFailover
	flagLost
	flagUnlinked
	flagUnsynced
	flagBallots // always set: 1.0.0-rc.1 would otherwise serve without the founding lease
)

// Tracking flags, which must not change either.
const (
	flagReported byte = 1 << iota
	flagTracks
	flagFinal
)

// Capability flags, which must not change either.
const flagIdentifies byte = 1

// AppendState appends the encoding that DecodeState reads. Nodes of adjacent releases must
// interoperate, so fields may only be added, at the end of a record. A node drops the fields that
// it does not know when it forwards a record.
//
//	format(1) sender(20) currentEpoch(uvarint) n(uvarint) n × ( length(uvarint) record )
//	record: claim (slotmap.AppendClaim) version(uvarint) shard(20) ip(string) hostname(string)
//	        port(uvarint) busport(uvarint) n(uvarint) n × suspect(20) nonce(8, big endian)
//	        primary(20) offset(uvarint) group(20) generation(uvarint) flags(1) tlsport(uvarint)
//	        joined(uvarint) zone(string) maxformat(1) storage(1) storagechanges(uvarint)
//	        tracking(1) minoffset(uvarint) minlogepoch(uvarint)
//	        hostlabel(string) hostlabelchanges(uvarint) [capabilities(1)]
//	string: length(uvarint) bytes
func AppendState(b []byte, s *State) []byte {
	b = append(b, stateFormat)
	b = s.Sender.Append(b)
	b = binary.AppendUvarint(b, s.CurrentEpoch)
	b = binary.AppendUvarint(b, uint64(len(s.Records)))
	var one []byte
	for i := range s.Records {
		one = AppendRecord(one[:0], &s.Records[i])
		b = binary.AppendUvarint(b, uint64(len(one)))
		b = append(b, one...)
	}
	return b
}

// AppendRecord appends the encoding of one record, which AppendState describes.
func AppendRecord(b []byte, r *Record) []byte {
	b = slotmap.AppendClaim(b, r.claim())
	b = binary.AppendUvarint(b, r.Version)
	b = r.Shard.Append(b)
	b = appendString(b, r.IP)
	b = appendString(b, r.Hostname)
	b = binary.AppendUvarint(b, uint64(r.Port))
	b = binary.AppendUvarint(b, uint64(r.BusPort))
	b = binary.AppendUvarint(b, uint64(len(r.Suspects)))
	for _, id := range r.Suspects {
		b = id.Append(b)
	}
	b = binary.BigEndian.AppendUint64(b, r.Nonce)
	b = r.Primary.Append(b)
	b = binary.AppendUvarint(b, r.Offset)
	b = r.Group.Append(b)
	b = binary.AppendUvarint(b, r.Generation)
	flags := flagBallots
	if r.Granted {
		flags |= flagGranted
	}
	if r.ClaimsFrozen {
		flags |= flagClaimsFrozen
	}
	if r.Unclean {
		flags |= flagUnclean
	}
	if r.NoFailover {
		flags |= flagNoFailover
	}
	if r.Unsynced {
		flags |= flagUnsynced
	}
	if r.Unlinked {
		flags |= flagUnlinked
	}
	if r.Lost {
		flags |= flagLost
	}
	b = append(b, flags)
	b = binary.AppendUvarint(b, uint64(r.TLSPort))
	b = binary.AppendUvarint(b, r.Joined)
	b = appendString(b, r.Zone)
	b = append(b, r.MaxFormat, byte(r.Storage))
	b = binary.AppendUvarint(b, r.storageChanges)
	b = appendTracking(b, r.Tracking)
	return appendCapabilities(appendHostLabel(b, r), r)
}

func appendCapabilities(b []byte, r *Record) []byte {
	if r.Identifies {
		return append(b, flagIdentifies)
	}
	return b
}

func appendHostLabel(b []byte, r *Record) []byte {
	return binary.AppendUvarint(appendString(b, r.HostLabel), r.hostLabelChanges)
}

func appendTracking(b []byte, t Tracking) []byte {
	flags := byte(0)
	if t.Reported {
		flags |= flagReported
	}
	if t.Tracks {
		flags |= flagTracks
	}
	if t.Final {
		flags |= flagFinal
	}
	b = binary.AppendUvarint(append(b, flags), t.MinOffset)
	return binary.AppendUvarint(b, t.MinLogEpoch)
}

func appendString(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// DecodeState decodes a state. It allocates at most a small multiple of len(b).
func DecodeState(b []byte) (*State, error) {
	d := newDecoder(b)
	if d.Byte() != stateFormat {
		return nil, ErrMalformed
	}
	s := &State{Sender: d.id(), CurrentEpoch: d.Uvarint()}
	n := d.Count(MaxNodes, 1)
	if d.Failed() || s.Sender == "" {
		return nil, ErrMalformed
	}
	for range n {
		one := newDecoder(d.Bytes(d.Uvarint()))
		r := one.record()
		if d.Failed() || one.Failed() {
			return nil, ErrMalformed
		}
		s.Records = append(s.Records, r)
	}
	return s, nil
}

// DecodeRecord decodes the result of AppendRecord.
func DecodeRecord(b []byte) (Record, error) {
	d := newDecoder(b)
	r := d.record()
	if d.Failed() {
		return Record{}, ErrMalformed
	}
	return r, nil
}

// decoder adds this package's types to codec.Decoder.
type decoder struct{ codec.Decoder }

func newDecoder(b []byte) *decoder { return &decoder{codec.NewDecoder(b)} }

func (d *decoder) id() slotmap.NodeID {
	if b := d.Bytes(slotmap.NodeIDBytes); b != nil {
		return slotmap.DecodeNodeID(b)
	}
	return ""
}

// name reads a string that may appear in CLUSTER NODES. It rejects characters that could break a
// line or a field.
func (d *decoder) name() string {
	b := d.Bytes(d.UvarintMax(maxName))
	if !printable(b) {
		d.Fail()
		return ""
	}
	return string(b)
}

// validName returns s, or "" if peers would reject a record that contains it.
func validName(s string) string {
	if len(s) > maxName || !printable([]byte(s)) {
		return ""
	}
	return s
}

func printable(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c <= ' ' || c >= 0x7f || c == ',' || c == '@' })
}

func (d *decoder) port() int { return int(d.UvarintMax(math.MaxUint16)) }

func (d *decoder) record() (r Record) {
	claim, rest, err := slotmap.DecodeClaim(d.Rest())
	if err != nil || claim.Node == "" {
		d.Fail()
		return r
	}
	d.Decoder = codec.NewDecoder(rest)
	r.ID, r.Epoch, r.Slots = claim.Node, claim.Epoch, claim.Slots
	r.Version, r.Shard = d.Uvarint(), d.id()
	r.IP, r.Hostname = d.name(), d.name()
	r.Port, r.BusPort = d.port(), d.port()
	for range d.Count(MaxNodes, slotmap.NodeIDBytes) {
		r.Suspects = append(r.Suspects, d.id())
	}
	if d.Len() >= 8 {
		r.Nonce = binary.BigEndian.Uint64(d.Bytes(8))
	}
	if d.Len() > 0 {
		r.Primary, r.Offset = d.id(), d.Uvarint()
		r.Group, r.Generation = d.id(), d.Uvarint()
		flags := d.Byte()
		r.Granted, r.ClaimsFrozen, r.Unclean = flags&flagGranted != 0, flags&flagClaimsFrozen != 0, flags&flagUnclean != 0
		r.Unlinked, r.Unsynced = flags&flagUnlinked != 0, flags&flagUnsynced != 0
		r.NoFailover, r.Lost = flags&flagNoFailover != 0, flags&flagLost != 0
	}
	if d.Len() > 0 {
		r.TLSPort = d.port()
	}
	if d.Len() > 0 {
		r.Joined = d.Uvarint()
	}
	if d.Len() > 0 {
		r.Zone = d.name()
	}
	if d.Len() > 0 {
		r.MaxFormat = d.Byte()
	}
	if d.Len() > 0 {
		r.Storage, r.storageChanges = Storage(d.Byte()), d.Uvarint()
	}
	if d.Len() > 0 {
		flags := d.Byte()
		r.Tracking = Tracking{Reported: flags&flagReported != 0, Tracks: flags&flagTracks != 0, Final: flags&flagFinal != 0}
		r.MinOffset, r.MinLogEpoch = d.Uvarint(), d.Uvarint()
	}
	if d.Len() > 0 {
		r.HostLabel, r.hostLabelChanges = d.name(), d.Uvarint()
	}
	r.Identifies = d.Len() > 0 && d.Byte()&flagIdentifies != 0
	return r
}
