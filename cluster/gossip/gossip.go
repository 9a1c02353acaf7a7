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
)

// Options configure a Gossip. The functions are called from several goroutines,
// some while memberlist holds its lock: they must not call back into Gossip,
// except Announce.
type Options struct {
	ID  slotmap.NodeID
	Bus *Bus
	// NodeTimeout is cluster-node-timeout: how fast peers are probed follows from it.
	NodeTimeout time.Duration
	// Resolve gives the bus address of a node in the node table; nobody else is spoken with.
	Resolve func(slotmap.NodeID) (addr string, ok bool)
	// State is this node's whole state, Merge takes in a peer's.
	State func() []byte
	Merge func([]byte)
	// Answered is called for every answered probe.
	Answered func(slotmap.NodeID)
	// Digest is of all that State tells but the sender: equal states have equal ones. Answers to
	// probes carry it, so that two nodes that have missed no news need not send each other
	// everything to know it. Compared is called with what came of it.
	Digest   func() uint64
	Compared func(id slotmap.NodeID, same bool)
	// Changed is called when a node begins or ceases to answer.
	Changed func()
	// News is called when a peer tells of state that is newer than any told before.
	News   func(News)
	Logger *slog.Logger
}

// News says that Holder has Subject's record at a version.
type News struct {
	Subject slotmap.NodeID
	Version uint64
	Holder  slotmap.NodeID
	// Record is what the news are about, unless that has more than MaxRecord bytes, or comes from
	// the first release: then Holder has to be asked.
	Record []byte
}

// MaxRecord leaves room for the rest of a packet that networks carry whole.
const MaxRecord = 1000

// Gossip is a running member of the gossip.
type Gossip struct {
	o         Options
	list      *memberlist.Memberlist
	queue     *memberlist.TransmitLimitedQueue
	probe     time.Duration
	suspicion time.Duration

	size atomic.Int64 // of the cluster, as last seen

	queued chan struct{} // there is something to spread
	stop   chan struct{}
	wg     sync.WaitGroup

	mu struct {
		sync.Mutex
		told map[slotmap.NodeID]uint64 // the newest version told of
	}
}

// Start joins nobody yet.
func Start(o Options) (*Gossip, error) {
	g := &Gossip{o: o, queued: make(chan struct{}, 1), stop: make(chan struct{})}
	g.mu.told = make(map[slotmap.NodeID]uint64)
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
	// spreadPause is the time between two rounds in which news are sent, each to spreadTo nodes.
	spreadPause = 50 * time.Millisecond
	spreadTo    = 3
	// Among more than manyNodes, one that has more than fewNews to send leaves them to memberlist.
	manyNodes = 32
	fewNews   = 2
)

// spread sends news at once, and again until that was often enough. memberlist would only look for
// them from time to time, but puts many into one packet: when all nodes of a large cluster have
// something to say, because one of them has died, it is the packets that cost.
func (g *Gossip) spread() {
	for {
		select {
		case <-g.queued:
		case <-g.stop:
			return
		}
		for g.sendNews() {
			select {
			case <-time.After(spreadPause):
			case <-g.stop:
				return
			}
		}
	}
}

// sendNews sends what is queued to some nodes, and reports whether there may be more to do.
func (g *Gossip) sendNews() bool {
	if g.members() > manyNodes && g.queue.NumQueued() > fewNews {
		return false
	}
	others := slices.DeleteFunc(g.list.Members(), func(n *memberlist.Node) bool { return n.Name == string(g.o.ID) })
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, n := range others[:min(spreadTo, len(others))] {
		news := g.queue.GetBroadcasts(0, maxSpread)
		if len(news) == 0 {
			return false
		}
		for _, b := range news {
			_ = g.list.SendToAddress(address(slotmap.NodeID(n.Name)), b)
		}
	}
	return len(others) > 0
}

// maxSpread bounds the bytes that one node is sent in a round, in a packet for each news.
const maxSpread = 8 << 10

// enqueue has news sent.
func (g *Gossip) enqueue(n News) {
	g.queue.QueueBroadcast(broadcast(n))
	g.hurry()
}

func (g *Gossip) hurry() {
	select {
	case g.queued <- struct{}{}:
	default:
	}
}

// config tunes memberlist so that a silent peer is reported well inside the
// node timeout; who counts as failed, and when, is decided above.
func (g *Gossip) config() *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = string(g.o.ID)
	c.Transport = newTransport(g.o.ID, g.o.Bus, g.o.Resolve)
	c.RequireNodeNames = true
	c.EnableCompression = false // LZW costs more than these small messages
	if g.o.Bus.o.TLS == nil {
		c.SecretKey = derive([]byte(g.o.Bus.o.Secret), "cairn gossip 1")
	}
	c.Logger = memberlistLogger(g.o.Logger)
	c.DeadNodeReclaimTime = time.Second
	c.Delegate, c.Alive, c.Ping, c.Events = delegate{g}, membersOnly{g}, pings{g}, events{g}

	c.ProbeInterval = min(max(g.o.NodeTimeout/10, 200*time.Millisecond), 500*time.Millisecond)
	c.ProbeTimeout = min(c.ProbeInterval*2/3, 500*time.Millisecond)
	c.SuspicionMult = max(2, int(g.o.NodeTimeout/4/c.ProbeInterval))
	c.SuspicionMaxTimeoutMult = 1
	c.AwarenessMaxMultiplier = 2
	// For memberlist's own messages; see spread.
	c.GossipInterval = min(max(g.o.NodeTimeout/50, 50*time.Millisecond), 300*time.Millisecond)
	c.GossipNodes = 3
	c.PushPullInterval = 10 * time.Second // for memberlist's own state; see Options.Digest
	c.TCPTimeout = min(max(g.o.NodeTimeout/2, time.Second), 10*time.Second)
	g.probe, g.suspicion = c.ProbeInterval, time.Duration(c.SuspicionMult)*c.ProbeInterval
	return c
}

// Alive are the other nodes that answer. One that is missing has not answered for about Silence.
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

// Silence is how long a node has not answered, at least, when memberlist takes it for dead: it was
// probed, and then suspected (memberlist suspicionTimeout).
func (g *Gossip) Silence() time.Duration {
	scale := math.Max(1, math.Log10(float64(g.members())))
	return g.probe + time.Duration(scale*float64(g.suspicion))
}

func (g *Gossip) members() int { return max(1, int(g.size.Load())) }

// Join makes the named node's acquaintance, and that of everyone it knows.
func (g *Gossip) Join(id slotmap.NodeID) error {
	a := address(id)
	_, err := g.list.Join([]string{a.Name + "/" + a.Addr})
	return err
}

// address is a node's for memberlist. Of the nodes that memberlist lists only the names may be
// read: it changes the rest under a lock of its own.
func address(id slotmap.NodeID) memberlist.Address {
	return memberlist.Address{Name: string(id), Addr: net.JoinHostPort(nameAddr(id).String(), strconv.Itoa(namePort))}
}

// Announce spreads news.
func (g *Gossip) Announce(n News) {
	if g.fresh(n) {
		g.enqueue(n)
	}
}

// maxTold bounds what strangers' names can make us remember.
const maxTold = 4096

// fresh reports whether n is newer than all told before, and remembers it.
func (g *Gossip) fresh(n News) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if v, ok := g.mu.told[n.Subject]; ok && v >= n.Version {
		return false
	}
	if len(g.mu.told) >= maxTold {
		clear(g.mu.told)
	}
	g.mu.told[n.Subject] = n.Version
	return true
}

// Close leaves without a word: what follows is for the failure detection to say.
func (g *Gossip) Close() error {
	close(g.stop)
	g.wg.Wait()
	return g.list.Shutdown()
}

// newsTag begins a broadcast; the numbers never change. Fields are only ever added, at the end:
//
//	tag(1) subject(20) version(8, big endian) holder(20) length(2, big endian) record
const newsTag = 1

var errNews = errors.New("malformed news")

func appendNews(b []byte, n News) []byte {
	b = append(b, newsTag)
	b = n.Subject.Append(b)
	b = binary.BigEndian.AppendUint64(b, n.Version)
	b = n.Holder.Append(b)
	b = binary.BigEndian.AppendUint16(b, uint16(len(n.Record)))
	return append(b, n.Record...)
}

func decodeNews(b []byte) (News, error) {
	const size = 1 + 2*slotmap.NodeIDBytes + 8
	if len(b) < size || b[0] != newsTag {
		return News{}, errNews
	}
	n := News{
		Subject: slotmap.DecodeNodeID(b[1:]),
		Version: binary.BigEndian.Uint64(b[1+slotmap.NodeIDBytes:]),
		Holder:  slotmap.DecodeNodeID(b[1+slotmap.NodeIDBytes+8:]),
	}
	if b = b[size:]; len(b) < 2 {
		return n, nil // of the first release
	}
	length := int(binary.BigEndian.Uint16(b))
	if b = b[2:]; length > len(b) {
		return News{}, errNews
	}
	n.Record = bytes.Clone(b[:length])
	return n, nil
}

// broadcast is news in memberlist's queue; newer news of a subject replaces older.
type broadcast News

func (b broadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(broadcast)
	return ok && o.Subject == b.Subject
}
func (b broadcast) Name() string    { return string(b.Subject) }
func (b broadcast) Message() []byte { return appendNews(nil, News(b)) }
func (b broadcast) Finished()       {}

// delegate passes state and news.
type delegate struct{ g *Gossip }

func (d delegate) NodeMeta(int) []byte               { return nil }
func (d delegate) LocalState(bool) []byte            { return d.g.o.State() }
func (d delegate) MergeRemoteState(b []byte, _ bool) { d.g.o.Merge(b) }
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.g.queue.GetBroadcasts(overhead, limit)
}

// NotifyMsg passes news on at first sight: memberlist relays nothing by itself. Strangers have no
// news for this node; the same may come from a member yet.
func (d delegate) NotifyMsg(b []byte) {
	n, err := decodeNews(b)
	if err != nil || !d.g.knows(n.Subject) && !d.g.knows(n.Holder) || !d.g.fresh(n) {
		return
	}
	d.g.o.News(n)
	if len(n.Record) > 0 {
		n.Holder = d.g.o.ID
	}
	d.g.enqueue(n)
}

func (g *Gossip) knows(id slotmap.NodeID) bool {
	_, ok := g.o.Resolve(id)
	return ok || id == g.o.ID
}

// membersOnly lets in only nodes of the node table, so clusters cannot merge through a stray packet.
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
		return errors.New("an address that does not follow from the name")
	}
	return nil
}

// pings passes on answers. What they carry, if anything:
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

// events tells that memberlist has changed its mind about a node.
type events struct{ g *Gossip }

func (e events) NotifyJoin(*memberlist.Node)   { e.changed() }
func (e events) NotifyLeave(*memberlist.Node)  { e.changed() }
func (e events) NotifyUpdate(*memberlist.Node) {}

func (e events) changed() {
	e.g.hurry()
	if e.g.o.Changed != nil {
		e.g.o.Changed()
	}
}

var _ io.Closer = (*Gossip)(nil)
