package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// contact is the state of this node's efforts to reach a peer.
type contact struct {
	busy  bool
	again bool  // asked for while busy, or too soon
	done  int64 // unix ms of the last one's end
	next  int64 // unix ms, not before unless there is news
	pause int64 // ms, doubles until the peer answers
}

const (
	firstPause  = 100
	maxPause    = 5000
	maxContacts = 8  // at once
	newsPause   = 20 // ms between two exchanges with one peer, whatever it tells
	meetPause   = 250 * time.Millisecond
	minMeetTime = time.Second
)

// keepContact looks for the peers that do not answer, or have not been heard since this node
// started: this is how a restarted node rejoins, from whatever address. The caller holds mu.
func (c *Cluster) keepContact(at int64) {
	t := c.mu.table
	c.doubt(at)
	if t.twins.lost || t.unsure(at) {
		return
	}
	c.keepWatch()
	c.keepSeeking(at)
	for id, k := range c.mu.contacts {
		if t.peers[id] == nil {
			delete(c.mu.contacts, id)
		} else if k.again {
			c.reach(id, at, true)
		}
	}
	introducer := t.introducer()
	for id, p := range t.peers {
		switch k := c.mu.contacts[id]; {
		case id == t.self:
		case p.answers && !p.stored:
			if k != nil {
				k.pause = firstPause
			}
		case introducer != "" && (!p.stored || t.formed()) && at < p.created+t.introduction():
			c.askIntroduction(introducer, at)
		case introducer == "" || !t.formed():
			c.reach(id, at, false)
		case at >= c.mu.sought+introductionPause*c.crowds() && c.reach(id, at, false):
			c.mu.sought = at
		}
	}
}

// In a large cluster that forms, or comes back, nodes don't each speak with all others, which would
// take work that grows with the square of their number. One that answers makes them known to each
// other, all at once; nodes that don't answer after some time are spoken with, one after the other.
const (
	// crowd is the most nodes of a cluster in which each speaks with all others.
	crowd = 16
	// maxIntroduction bounds that time, in milliseconds; introductionPause is between two requests,
	// and for each crowd of nodes between two that are spoken with.
	maxIntroduction   = 5000
	introductionPause = 1000
)

// crowds is how many whole crowds the cluster has, 1 at least: what each node does for each other
// one from time to time is done less often by that.
func (c *Cluster) crowds() int64 { return max(1, int64(len(c.View().Nodes())/crowd)) }

func (t *table) introduction() int64 {
	return min(maxIntroduction, t.set.NodeTimeout.Milliseconds()/4)
}

// introducer is some node that answers, empty in a small cluster and when there is none.
func (t *table) introducer() slotmap.NodeID {
	if len(t.peers) > crowd {
		for id, p := range t.peers { // in random order
			if id != t.self && p.answers {
				return id
			}
		}
	}
	return ""
}

// askIntroduction joins the gossip of a node once more, and so hears of all that this has joined
// meanwhile. The caller holds mu.
func (c *Cluster) askIntroduction(introducer slotmap.NodeID, at int64) {
	g := c.gossip.Load()
	if g == nil || at < c.mu.introduced+introductionPause {
		return
	}
	c.mu.introduced = at
	c.spawn(func() {
		if err := g.Join(introducer); err != nil {
			c.log.Debug("cluster: no introduction", "node", introducer, "err", err)
		}
	})
}

// reaching reports whether an exchange is under way, or should be soon. The caller holds mu.
func (c *Cluster) reaching() bool {
	for _, k := range c.mu.contacts {
		if k.busy || k.again {
			return true
		}
	}
	return false
}

// reach starts an exchange with a peer unless one is under way, or the last failure is too recent,
// and reports whether it did. The caller holds mu.
func (c *Cluster) reach(id slotmap.NodeID, at int64, urgent bool) (begun bool) {
	busy := 0
	for _, k := range c.mu.contacts {
		if k.busy {
			busy++
		}
	}
	k := c.mu.contacts[id]
	if k == nil {
		k = &contact{pause: firstPause}
		c.mu.contacts[id] = k
	}
	if k.busy || urgent && at < k.done+newsPause || busy >= maxContacts {
		k.again = k.again || urgent
		c.stir()
		return false
	}
	if at < k.next && !urgent {
		return false
	}
	p := c.mu.table.peers[id]
	if p == nil || p.IP == "" && p.Hostname == "" {
		return false
	}
	k.busy, k.again = true, false
	addr, name, join := "", "", !p.answers
	if p.IP != "" {
		addr = joinAddr(p.IP, p.BusPort)
	}
	if p.Hostname != "" {
		name = joinAddr(p.Hostname, p.BusPort)
	}
	c.spawn(func() { c.speak(id, addr, name, join) })
	return true
}

// speak does one exchange with a peer, wherever it is, and lets the gossip know it if it must.
func (c *Cluster) speak(id slotmap.NodeID, addr, name string, join bool) {
	err := ErrUnknownNode
	if addr != "" {
		err = c.exchange(c.ctx, addr, id)
	}
	if errors.Is(err, errOther) {
		// Where addresses were dealt out anew, a node that this one looks for elsewhere is there,
		// and tells what it knows of all.
		_ = c.speakWith(c.ctx, addr, flagMember, "")
	}
	if err != nil && name != "" && c.ctx.Err() == nil {
		if sought := c.seek(id, name, addr); sought != nil {
			err = fmt.Errorf("%w; by its host name: %w", err, sought)
		} else {
			err = nil
		}
	}
	if g := c.gossip.Load(); err == nil && join && g != nil {
		// What changed between the exchange and the joining was not broadcast to us: hence another
		// exchange.
		if err = g.Join(id); err == nil {
			err = c.exchange(c.ctx, addr, id)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.mu.contacts[id]
	if k == nil {
		return
	}
	lasting := c.rest(k)
	switch {
	case err == nil || c.ctx.Err() != nil:
	case lasting && name != "":
		c.log.Warn("cluster: no contact with a node, neither at its address nor by its host name", "node", id, "addr", addr, "name", name, "err", err)
	default:
		c.log.Debug("cluster: no contact", "node", id, "addr", addr, "err", err)
	}
}

// rest ends an effort, after which the next one has to wait for longer. Lasting: as long as ever,
// for the first time. The caller holds mu.
func (c *Cluster) rest(k *contact) (lasting bool) {
	k.busy, k.done = false, now()
	c.stir()
	longest := min(maxPause, max(firstPause, c.mu.table.set.NodeTimeout.Milliseconds()/2))
	pause := max(k.pause, firstPause)
	k.next, k.pause = k.done+pause, min(2*pause, longest)
	return pause < longest && k.pause == longest
}

// Meet makes this node and the one at the address members of one cluster, and with them all the
// nodes that they know (CLUSTER MEET). It returns at once and tries for a node timeout.
func (c *Cluster) Meet(ip string, port, busPort int) {
	if busPort == 0 {
		busPort = port + busOffset
	}
	addr := joinAddr(ip, busPort)
	c.mu.Lock()
	defer c.mu.Unlock()
	limit := max(c.mu.table.set.NodeTimeout, minMeetTime)
	c.spawn(func() { c.meet(addr, time.Now().Add(limit)) })
}

func (c *Cluster) meet(addr string, deadline time.Time) {
	for {
		err := c.speakWith(c.ctx, addr, flagMeet, "")
		if err == nil || c.ctx.Err() != nil {
			return
		}
		if time.Now().After(deadline) || errors.Is(err, gossip.ErrHandshake) {
			c.log.Warn("cluster: no node could be met", "addr", addr, "err", err)
			return
		}
		select {
		case <-time.After(meetPause):
		case <-c.ctx.Done():
			return
		}
	}
}
