package epoch

import (
	"encoding/binary"
	"errors"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/codec"
)

var errEncoding = errors.New("epoch: malformed encoding")

// formatVersion is the first byte of every encoding, because entries and snapshots outlive the
// release that wrote them.
const formatVersion = 1

// appendRequest appends the encoding that decodeRequest reads:
//
//	format(1) id(16) op(1) flags(1) seen expect revision (uvarints) shard(20) node(20) cluster(20)
//	n(uvarint) n × inSync(20)
//	n(uvarint) n × ( first(uvarint) last-first(uvarint) epoch(uvarint) )
//	table, if the operation is OpAdopt
//	standby record, if the operation is OpStandby
//
// An all-zero ID means none.
func appendRequest(b []byte, r *Request) []byte {
	b = append(b, formatVersion)
	b = append(b, r.ID[:]...)
	b = append(b, byte(r.Op), bit(r.Released, 1)|bit(r.Strict, 2)|bit(r.Lossy, 4))
	b = binary.AppendUvarint(b, r.Seen)
	b = binary.AppendUvarint(b, r.Expect)
	b = binary.AppendUvarint(b, r.Revision)
	b = r.Shard.Append(b)
	b = r.Node.Append(b)
	b = r.Cluster.Append(b)
	b = appendIDs(b, r.InSync)
	b = binary.AppendUvarint(b, uint64(len(r.Slots)))
	for _, s := range r.Slots {
		b = binary.AppendUvarint(b, uint64(s.First))
		b = binary.AppendUvarint(b, uint64(s.Last-s.First))
		b = binary.AppendUvarint(b, s.Epoch)
	}
	if r.Op == OpAdopt && r.Table != nil {
		b = appendTable(b, r.Table, false)
	}
	if r.Op == OpStandby {
		b = r.Standby.append(b)
	}
	return b
}

func decodeRequest(b []byte) (*Request, error) {
	d := newDecoder(b)
	if d.Byte() != formatVersion {
		return nil, errEncoding
	}
	r := &Request{}
	copy(r.ID[:], d.Bytes(uint64(len(r.ID))))
	r.Op = Op(d.Byte())
	flags := d.Byte()
	r.Released, r.Strict, r.Lossy = flags&1 != 0, flags&2 != 0, flags&4 != 0
	r.Seen, r.Expect, r.Revision = d.Uvarint(), d.Uvarint(), d.Uvarint()
	r.Shard, r.Node, r.Cluster = d.id(), d.id(), d.id()
	r.InSync = d.ids()
	for range d.Count(slotmap.Slots, 3) {
		first, more, e := d.Uvarint(), d.Uvarint(), d.Uvarint()
		if first >= slotmap.Slots || more >= slotmap.Slots-first {
			return nil, errEncoding
		}
		r.Slots = append(r.Slots, SlotsAt{slotmap.Range{First: uint16(first), Last: uint16(first + more)}, e})
	}
	if r.Op == OpAdopt && !d.Failed() {
		var err error
		if r.Table, err = d.table(); err != nil {
			return nil, err
		}
	}
	if r.Op == OpStandby {
		r.Standby = d.standby()
	}
	if !d.Complete() || flags > 7 {
		return nil, errEncoding
	}
	return r, nil
}

// appendTable appends the encoding that decodeTable reads. It is used for snapshots and for tables
// sent to followers, which omit the results of recent requests:
//
//	format(1) flags(1) cluster(20) into(20) generation version epoch lastNumber (uvarints)
//	standby record, if flagged
//	n(uvarint) n × voter(20)
//	n(uvarint) n × shard: number epoch revision (uvarints) id(20) primary(20) flags(1)
//	               members inSync, and PendingDrop if flagged:
//	               n(uvarint) n × ( first(uvarint) last-first(uvarint) ), ascending
//	runs until all slots are described: length(uvarint) number(uvarint) epoch(uvarint)
//	n(uvarint) n × answer: request(16) outcome(1) epoch(uvarint) version(uvarint)
func appendTable(b []byte, t *Table, answers bool) []byte {
	paired := t.Standby.Role != RoleNone
	b = append(b, formatVersion, bit(t.Granted, 1)|bit(paired, 2))
	b = t.Cluster.Append(b)
	b = t.YieldedTo.Append(b)
	b = binary.AppendUvarint(b, t.Generation)
	b = binary.AppendUvarint(b, t.Version)
	b = binary.AppendUvarint(b, t.Epoch)
	b = binary.AppendUvarint(b, uint64(t.lastNumber))
	if paired {
		b = t.Standby.append(b)
	}
	b = appendIDs(b, t.Voters)
	b = binary.AppendUvarint(b, uint64(len(t.Shards)))
	for _, s := range t.Shards {
		b = appendShard(b, s)
	}
	for i := 0; i < len(t.slots); {
		n := t.run(i)
		b = binary.AppendUvarint(b, uint64(n))
		b = binary.AppendUvarint(b, uint64(t.slots[i].shard))
		b = binary.AppendUvarint(b, t.slots[i].epoch)
		i += n
	}
	if !answers {
		return binary.AppendUvarint(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(len(t.recent)))
	for _, a := range t.recent {
		b = append(b, a.id[:]...)
		b = appendResult(b, a.result)
	}
	return b
}

func appendShard(b []byte, s *Shard) []byte {
	b = binary.AppendUvarint(b, uint64(s.number))
	b = binary.AppendUvarint(b, s.Epoch)
	b = binary.AppendUvarint(b, s.Revision)
	b = s.ID.Append(b)
	b = s.Primary.Append(b)
	b = append(b, bit(s.Strict, 1)|bit(s.PendingDrop != nil, 2))
	b = appendIDs(b, s.Members)
	b = appendIDs(b, s.InSync)
	if s.PendingDrop == nil {
		return b
	}
	ranges := s.PendingDrop.Ranges()
	b = binary.AppendUvarint(b, uint64(len(ranges)))
	for _, r := range ranges {
		b = binary.AppendUvarint(b, uint64(r.First))
		b = binary.AppendUvarint(b, uint64(r.Last-r.First))
	}
	return b
}

func appendResult(b []byte, r Result) []byte {
	b = append(b, byte(r.Outcome))
	b = binary.AppendUvarint(b, r.Epoch)
	return binary.AppendUvarint(b, r.Version)
}

func decodeTable(b []byte) (*Table, error) {
	d := newDecoder(b)
	t, err := d.table()
	if err != nil || d.Len() != 0 {
		return nil, errEncoding
	}
	return t, nil
}

func (d *decoder) table() (*Table, error) {
	if d.Byte() != formatVersion {
		return nil, errEncoding
	}
	flags := d.Byte()
	t := &Table{Granted: flags&1 != 0, slots: new([slotmap.Slots]slot)}
	t.Cluster, t.YieldedTo = d.id(), d.id()
	t.Generation, t.Version, t.Epoch = d.Uvarint(), d.Uvarint(), d.Uvarint()
	t.lastNumber = d.Uvarint32()
	if flags&2 != 0 {
		t.Standby = d.standby()
	}
	t.Voters = d.ids()
	for range d.Count(maxMembers, 46) {
		t.Shards = append(t.Shards, d.shard())
	}
	for i := uint64(0); i < slotmap.Slots; {
		n, at := d.Uvarint(), slot{shard: d.Uvarint32(), epoch: d.Uvarint()}
		if d.Failed() || n == 0 || n > slotmap.Slots-i {
			return nil, errEncoding
		}
		for range n {
			t.slots[i] = at
			i++
		}
	}
	for range d.Count(maxRecent, 19) {
		var a recentResult
		copy(a.id[:], d.Bytes(uint64(len(a.id))))
		a.result = d.result()
		t.recent = append(t.recent, a)
	}
	if d.Failed() || flags > 3 {
		return nil, errEncoding
	}
	return t, t.check()
}

func (d *decoder) shard() *Shard {
	s := &Shard{number: d.Uvarint32(), Epoch: d.Uvarint(), Revision: d.Uvarint(), ID: d.id(), Primary: d.id()}
	flags := d.Byte()
	s.Strict = flags&1 != 0
	s.Members, s.InSync = d.ids(), d.ids()
	if flags&2 != 0 {
		s.PendingDrop = d.pendingDrop()
	}
	if flags > 3 {
		d.Fail()
	}
	return s
}

// pendingDrop decodes a non-empty set of slots, stored as ascending, non-adjacent ranges.
func (d *decoder) pendingDrop() *slotmap.Set {
	set, next := new(slotmap.Set), uint64(0)
	for range d.Count(slotmap.Slots/2, 2) {
		first, more := d.Uvarint(), d.Uvarint()
		if d.Failed() || first < next || first >= slotmap.Slots || more >= slotmap.Slots-first {
			d.Fail()
			return nil
		}
		set.AddRange(slotmap.Range{First: uint16(first), Last: uint16(first + more)})
		next = first + more + 2
	}
	if set.Len() == 0 {
		d.Fail()
	}
	return set
}

func (d *decoder) result() Result {
	return Result{Outcome: Outcome(d.Byte()), Epoch: d.Uvarint(), Version: d.Uvarint()}
}

func bit(set bool, b byte) byte {
	if set {
		return b
	}
	return 0
}

func appendIDs(b []byte, ids []slotmap.NodeID) []byte {
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		b = id.Append(b)
	}
	return b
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

// ids reads an ascending list.
func (d *decoder) ids() []slotmap.NodeID {
	var ids []slotmap.NodeID
	for range d.Count(maxMembers, slotmap.NodeIDBytes) {
		id := d.id()
		if n := len(ids); id == "" || n > 0 && ids[n-1] >= id {
			d.Fail()
			return nil
		}
		ids = append(ids, id)
	}
	return ids
}
