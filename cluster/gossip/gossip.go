package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Options configures a Gossip. The callbacks are called from several goroutines, sometimes under
// memberlist's lock. They must not call any method of Gossip except Announce.
type Options struct {
	ID  slotmap.NodeID
	Bus *Bus
	// NodeTimeout is cluster-node-timeout. The probe interval is derived from it.
	NodeTimeout time.Duration
	// Resolve returns the bus address of a node in the node table. No other node is contacted.
	Resolve func(slotmap.NodeID) (addr string, ok bool)
	// State returns this node's full state. Merge merges a peer's.
	State func() []byte
	Merge func([]byte)
	// Answered is called for every acknowledged probe.
	Answered func(slotmap.NodeID)
	// Digest returns a hash of State, excluding the sender, so equal states have equal digests.
	// Probe responses carry it, which lets two nodes verify that they are in sync without
	// exchanging their full state. Compared is called with the result.
	Digest   func() uint64
	Compared func(id slotmap.NodeID, same bool)
	// Changed is called when a node starts or stops responding.
	Changed func()
	// OnUpdate is called for an update that is newer than all earlier ones for its subject.
	OnUpdate func(Update)
	Logger   *slog.Logger
}

// Update announces that Holder has a given version of Subject's record.
type Update struct {
	Subject slotmap.NodeID
	Version uint64
	Holder  slotmap.NodeID
	// Record is the encoded record. It is empty if it exceeds MaxRecord bytes or the sender runs
	// the first release, and must then be fetched from Holder.
	Record []byte
}

// MaxRecord is the largest record in an Update. It leaves space for headers in an unfragmented
// packet.
const MaxRecord = 1000

// Gossip is a running participant in the gossip protocol.
type Gossip struct {
	o         Options
	list      *memberlist.Memberlist
	queue     *memberlist.TransmitLimitedQueue
	probe     time.Duration
	suspicion time.Duration

	size atomic.Int64 // last observed cluster size

	queued chan struct{} // signaled when there are updates to send
	stop   chan struct{}
	wg     sync.WaitGroup

	mu struct {
		sync.Mutex
		seen map[slotmap.NodeID]uint64 // newest version seen per subject
	}
}

// Start starts gossiping. It does not join any node.
func Start(o Options) (*Gossip, error) {
	g := &Gossip{o: o, queued: make(chan struct{}, 1), stop: make(chan struct{})}
	g.mu.seen = make(map[slotmap.NodeID]uint64)
	g.queue = &memberlist.TransmitLimitedQueue{NumNodes: g.members, RetransmitMult: 3}
	list, err := memberlist.Create(g.config())
	if err != nil {
		return nil, err
	}
	g.list = list
	g.wg.Go(g.spread)
	return g, nil
}

const (
	// spreadInterval is the time between two rounds of sending updates. Each round goes to fanout
	// nodes.
	spreadInterval = 50 * time.Millisecond
	fanout         = 3
	// In a cluster of more than manyNodes nodes, spread leaves a backlog of more than fewUpdates
	// updates for memberlist to send.
	manyNodes  = 32
	fewUpdates = 2
)

// spread sends updates immediately and retransmits them up to the queue's limit. By contrast,
// memberlist polls for updates periodically, but packs many into one packet. Packing is better when
// every node of a large cluster has an update, as after a node failure, because the cost is per
// packet.
func (g *Gossip) spread() {
	for {
		select {
		case <-g.queued:
		case <-g.stop:
			return
		}
		for g.sendUpdates() {
			select {
			case <-time.After(spreadInterval):
			case <-g.stop:
				return
			}
		}
	}
}

// sendUpdates sends the queued updates to a few nodes and reports whether more may remain.
func (g *Gossip) sendUpdates() bool {
	if g.members() > manyNodes && g.queue.NumQueued() > fewUpdates {
		return false
	}
	others := slices.DeleteFunc(g.list.Members(), func(n *memberlist.Node) bool { return n.Name == string(g.o.ID) })
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, n := range others[:min(fanout, len(others))] {
		updates := g.queue.GetBroadcasts(0, maxSpread)
		if len(updates) == 0 {
			return false
		}
		for _, b := range updates {
			_ = g.list.SendToAddress(address(slotmap.NodeID(n.Name)), b)
		}
	}
	return len(others) > 0
}

// maxSpread limits the bytes sent to one node per round. Each update is a separate packet.
const maxSpread = 8 << 10

// enqueue queues an update for sending.
func (g *Gossip) enqueue(n Update) {
	g.queue.QueueBroadcast(broadcast(n))
	g.wake()
}

func (g *Gossip) wake() {
	wake.Notify(g.queued)
}

// config tunes memberlist to report an unresponsive peer well within the node timeout. Package
// cluster decides whether and when the peer has failed.
func (g *Gossip) config() *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = string(g.o.ID)
	c.Transport = newTransport(g.o.ID, g.o.Bus, g.o.Resolve)
	c.RequireNodeNames = true
	c.EnableCompression = false // LZW is not worth its cost for such small messages
	if g.o.Bus.o.TLS == nil {
		c.UDPBufferSize -= envelopeOverhead // the transport encrypts
	}
	c.Logger = memberlistLogger(g.o.Logger)
	c.DeadNodeReclaimTime = time.Second
	c.Delegate, c.Alive, c.Ping, c.Events = delegate{g}, membersOnly{g}, pings{g}, events{g}

	c.ProbeInterval = min(max(g.o.NodeTimeout/10, 200*time.Millisecond), 500*time.Millisecond)
	c.ProbeTimeout = min(c.ProbeInterval*2/3, 500*time.Millisecond)
	c.SuspicionMult = max(2, int(g.o.NodeTimeout/4/c.ProbeInterval))
	c.SuspicionMaxTimeoutMult = 1
	c.AwarenessMaxMultiplier = 2
	// This applies to memberlist's own messages. See spread.
	c.GossipInterval = min(max(g.o.NodeTimeout/50, 50*time.Millisecond), 300*time.Millisecond)
	c.GossipNodes = 3
	c.PushPullInterval = 10 * time.Second // for memberlist's own state; see Options.Digest
	c.TCPTimeout = min(max(g.o.NodeTimeout/2, time.Second), 10*time.Second)
	g.probe, g.suspicion = c.ProbeInterval, time.Duration(c.SuspicionMult)*c.ProbeInterval
	return c
}

// Alive returns the other nodes that are responsive. A missing node has been unresponsive for about
// DetectionDelay.
func (g *Gossip) Alive() map[slotmap.NodeID]bool {
	members := g.list.Members()
	g.size.Store(int64(len(members)))
	alive := make(map[slotmap.NodeID]bool, len(members))
	for _, m := range members {
		alive[slotmap.NodeID(m.Name)] = true
	}
	delete(alive, g.o.ID)
	return alive
}

// DetectionDelay returns the minimum time for which a node has been unresponsive when memberlist
// declares it dead: one probe plus the suspicion period (memberlist suspicionTimeout).
func (g *Gossip) DetectionDelay() time.Duration {
	scale := math.Max(1, math.Log10(float64(g.members())))
	return g.probe + time.Duration(scale*float64(g.suspicion))
}

func (g *Gossip) members() int { return max(1, int(g.size.Load())) }

// Join joins the given node and all nodes that it knows.
func (g *Gossip) Join(id slotmap.NodeID) error {
	a := address(id)
	_, err := g.list.Join([]string{a.Name + "/" + a.Addr})
	return err
}

// address returns a node's memberlist address. Only the names of the nodes that memberlist returns
// are safe to read, because it modifies the other fields under its own lock.
func address(id slotmap.NodeID) memberlist.Address {
	return memberlist.Address{Name: string(id), Addr: net.JoinHostPort(nameAddr(id).String(), strconv.Itoa(namePort))}
}

// Announce gossips an update.
func (g *Gossip) Announce(n Update) {
	if g.markSeen(n) {
		g.enqueue(n)
	}
}

// maxSeen limits the memory that updates for unknown node IDs can consume.
const maxSeen = 4096

// markSeen reports whether n is newer than all updates seen for its subject, and records it.
func (g *Gossip) markSeen(n Update) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if v, ok := g.mu.seen[n.Subject]; ok && v >= n.Version {
		return false
	}
	if len(g.mu.seen) >= maxSeen {
		clear(g.mu.seen)
	}
	g.mu.seen[n.Subject] = n.Version
	return true
}

// Close stops gossiping without notifying peers. Their failure detection handles the rest.
func (g *Gossip) Close() error {
	close(g.stop)
	g.wg.Wait()
	return g.list.Shutdown()
}

// updateTag is the first byte of a broadcast. Its value must not change, and fields may only be
// added at the end:
//
//	tag(1) subject(20) version(8, big endian) holder(20) length(2, big endian) record
const updateTag = 1

var errUpdate = errors.New("malformed update")

func appendUpdate(b []byte, n Update) []byte {
	b = append(b, updateTag)
	b = n.Subject.Append(b)
	b = binary.BigEndian.AppendUint64(b, n.Version)
	b = n.Holder.Append(b)
	b = binary.BigEndian.AppendUint16(b, uint16(len(n.Record)))
	return append(b, n.Record...)
}

func decodeUpdate(b []byte) (Update, error) {
	const size = 1 + 2*slotmap.NodeIDBytes + 8
	if len(b) < size || b[0] != updateTag {
		return Update{}, errUpdate
	}
	n := Update{
		Subject: slotmap.DecodeNodeID(b[1:]),
		Version: binary.BigEndian.Uint64(b[1+slotmap.NodeIDBytes:]),
		Holder:  slotmap.DecodeNodeID(b[1+slotmap.NodeIDBytes+8:]),
	}
	if b = b[size:]; len(b) < 2 {
		return n, nil // sent by the first release
	}
	length := int(binary.BigEndian.Uint16(b))
	if b = b[2:]; length > len(b) {
		return Update{}, errUpdate
	}
	n.Record = bytes.Clone(b[:length])
	return n, nil
}

// broadcast is an Update in memberlist's queue. A newer update replaces an older one for the same
// subject.
type broadcast Update

func (b broadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(broadcast)
	return ok && o.Subject == b.Subject
}
func (b broadcast) Name() string    { return string(b.Subject) }
func (b broadcast) Message() []byte { return appendUpdate(nil, Update(b)) }
func (b broadcast) Finished()       {}

// delegate implements memberlist.Delegate.
type delegate struct{ g *Gossip }

func (d delegate) NodeMeta(int) []byte               { return nil }
func (d delegate) LocalState(bool) []byte            { return d.g.o.State() }
func (d delegate) MergeRemoteState(b []byte, _ bool) { d.g.o.Merge(b) }
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.g.queue.GetBroadcasts(overhead, limit)
}

// NotifyMsg relays an update the first time it is seen, because memberlist does not relay user
// messages. An update from an unknown node is ignored but not recorded as seen, because a member
// may still deliver it.
func (d delegate) NotifyMsg(b []byte) {
	n, err := decodeUpdate(b)
	if err != nil || !d.g.knows(n.Subject) && !d.g.knows(n.Holder) || !d.g.markSeen(n) {
		return
	}
	d.g.o.OnUpdate(n)
	if len(n.Record) > 0 {
		n.Holder = d.g.o.ID
	}
	d.g.enqueue(n)
}

func (g *Gossip) knows(id slotmap.NodeID) bool {
	_, ok := g.o.Resolve(id)
	return ok || id == g.o.ID
}

// membersOnly admits only nodes in the node table, so that a stray packet cannot merge two
// clusters.
type membersOnly struct{ g *Gossip }

func (m membersOnly) NotifyAlive(n *memberlist.Node) error {
	id := slotmap.NodeID(n.Name)
	if id == m.g.o.ID {
		return nil
	}
	if !m.g.knows(id) {
		return errUnknownNode
	}
	if !n.Addr.Equal(nameAddr(id)) || n.Port != namePort {
		return errors.New("the address does not match the node name")
	}
	return nil
}

// pings implements memberlist.PingDelegate. The optional payload of a probe response is:
//
//	format(1) digest(8, big endian)
type pings struct{ g *Gossip }

const (
	digestFormat = 1
	digestSize   = 1 + 8
)

func (p pings) AckPayload() []byte {
	if p.g.o.Digest == nil {
		return nil
	}
	return binary.BigEndian.AppendUint64([]byte{digestFormat}, p.g.o.Digest())
}

func (p pings) NotifyPingComplete(n *memberlist.Node, _ time.Duration, b []byte) {
	id := slotmap.NodeID(n.Name)
	p.g.o.Answered(id)
	if p.g.o.Digest != nil && len(b) >= digestSize && b[0] == digestFormat {
		p.g.o.Compared(id, binary.BigEndian.Uint64(b[1:]) == p.g.o.Digest())
	}
}

// events implements memberlist.EventDelegate to report liveness changes.
type events struct{ g *Gossip }

func (e events) NotifyJoin(*memberlist.Node)   { e.changed() }
func (e events) NotifyLeave(*memberlist.Node)  { e.changed() }
func (e events) NotifyUpdate(*memberlist.Node) {}

func (e events) changed() {
	e.g.wake()
	if e.g.o.Changed != nil {
		e.g.o.Changed()
	}
}

var _ io.Closer = (*Gossip)(nil)
