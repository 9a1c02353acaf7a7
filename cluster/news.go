package cluster

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/throttle"
)

// A new version of a node's record travels as news, from node to node. Were it
// fetched instead, as news without the record have to be, each node would ask
// another one for all that this knows whenever anything changes anywhere.

// heard are records that have come as news and wait to be merged, all at once.
type heard struct {
	mu      sync.Mutex
	records map[slotmap.NodeID]hearsay
	some    chan struct{}
}

// hearsay is a record, and the node that has told it.
type hearsay struct {
	record
	by slotmap.NodeID
}

func newHeard() *heard {
	return &heard{records: make(map[slotmap.NodeID]hearsay), some: make(chan struct{}, 1)}
}

// maxHeard bounds what wait. What finds no place is noticed by comparison (compare.go).
const maxHeard = maxNodes

func (h *heard) add(r hearsay) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if last, ok := h.records[r.ID]; ok && last.Version >= r.Version || !ok && len(h.records) >= maxHeard {
		return
	}
	h.records[r.ID] = r
	hint(h.some)
}

func (h *heard) take() []hearsay {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := slices.Collect(maps.Values(h.records))
	clear(h.records)
	return all
}

// announce spreads what this node knows of a node.
func (c *Cluster) announce(p *peer) {
	g := c.gossip.Load()
	if g == nil {
		return
	}
	n := gossip.News{Subject: p.ID, Version: p.Version, Holder: c.mu.table.self}
	if r := appendRecord(nil, &p.record); len(r) <= gossip.MaxRecord {
		n.Record = r
	}
	g.Announce(n)
}

// news takes what a broadcast tells.
func (c *Cluster) news(n gossip.News) {
	if len(n.Record) == 0 {
		c.fetch(n)
		return
	}
	d := decoder{b: n.Record}
	if r := d.record(); !d.bad && r.ID == n.Subject {
		c.heard.add(hearsay{r, n.Holder})
	}
}

// fetch asks the node that has them for news that were too long.
func (c *Cluster) fetch(n gossip.News) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, at := c.mu.table, now()
	if p := t.peers[n.Subject]; p != nil && p.Version >= n.Version || t.bans[n.Subject].until > at {
		return
	}
	for _, id := range []slotmap.NodeID{n.Holder, n.Subject} {
		if id != t.self && t.peers[id] != nil {
			c.reach(id, at, true)
			return
		}
	}
}

// gatherNews is the pause, for each crowd of nodes, in which further news gather for one merge:
// each makes a new view of all nodes.
const gatherNews = 10 * time.Millisecond

// mergeHeard merges records that have come as news, until the cluster is closed.
func (c *Cluster) mergeHeard() {
	for {
		select {
		case <-c.heard.some:
			c.takeIn(func(t *table) (news []slotmap.NodeID, changed bool) {
				news = t.takeIn(t.fromMembers(c.heard.take()), now())
				return news, len(news) > 0
			})
		case <-c.ctx.Done():
			return
		}
		if crowds := c.crowds(); crowds > 1 && throttle.Sleep(c.ctx, gatherNews*time.Duration(crowds)) != nil {
			return
		}
	}
}

// fromMembers are the records that members have told, or that are of members.
func (t *table) fromMembers(all []hearsay) (records []record) {
	for i := range all {
		if h := &all[i]; t.peers[h.by] != nil || t.peers[h.ID] != nil {
			records = append(records, h.record)
		}
	}
	return records
}

// merge takes in a peer's state.
func (c *Cluster) merge(s *state, met bool) {
	c.takeIn(func(t *table) (news []slotmap.NodeID, changed bool) {
		sender := t.peers[s.Sender]
		confirmed := sender != nil && sender.stored
		news = t.merge(s, met, now())
		return news, len(news) > 0 || confirmed
	})
}

// enoughPeers is how many nodes have to be on disk before they are shown: a node that forgot all
// others in a crash would be alone for good.
const enoughPeers = 16

// takeIn has the table take in records, and passes on what is new.
func (c *Cluster) takeIn(in func(*table) (news []slotmap.NodeID, changed bool)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.mu.table
	epoch, known := t.me().Epoch, len(t.peers)
	news, changed := in(t)
	if !changed {
		return
	}
	t.judge(now())
	if t.me().Epoch != epoch || len(t.peers) != known && known <= enoughPeers {
		_ = c.publish()
	} else {
		c.show()
	}
	if known == 1 {
		return // the node that sent the news has told the others, too
	}
	for _, id := range news {
		if p := t.peers[id]; p != nil && id != t.self {
			c.announce(p)
		}
	}
}
