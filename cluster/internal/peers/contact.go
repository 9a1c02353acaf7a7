package peers

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// These times are in milliseconds.
const (
	minContactBackoff   = 100
	maxContactBackoff   = 5000
	minExchangeInterval = 20 // between urgent exchanges with one peer
	// introductionInterval is the time between two introduction requests. Multiplied by the size
	// factor, it is also the time between two contacts of kind topology.ContactInTurn.
	introductionInterval = 1000
)

const maxContacts = 8 // concurrent exchanges

// attempts tracks this node's attempts to reach a peer or the seeds.
type attempts struct {
	busy    bool
	pending bool  // an attempt was requested while busy or too early
	done    int64 // end of the last attempt, in Unix ms
	next    int64 // earliest next attempt unless urgent, in Unix ms
	backoff int64 // backoff in ms; doubles until the peer responds
}

// end ends an attempt and increases the delay before the next. It returns true when the delay first
// reaches its maximum.
func (a *attempts) end(now int64, nodeTimeout time.Duration) (persistent bool) {
	longest := min(maxContactBackoff, max(minContactBackoff, nodeTimeout.Milliseconds()/2))
	pause := max(a.backoff, minContactBackoff)
	a.busy, a.done = false, now
	a.next, a.backoff = now+pause, min(2*pause, longest)
	return pause < longest && a.backoff == longest
}

// contacts schedules exchanges with peers.
type contacts struct {
	env
	gossiper  *gossiper
	exchanger *exchanger
	discovery *discovery

	mu    sync.Mutex
	peers map[slotmap.NodeID]*attempts
	// introduced is when this node last requested an introduction. lastTurn is when it last started
	// a contact of kind topology.ContactInTurn.
	introduced, lastTurn int64
}

// update starts the exchanges that are due.
func (c *contacts) update(t *topology.Table, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, a := range c.peers {
		if !t.Knows(id) {
			delete(c.peers, id)
		} else if a.pending {
			c.tryContact(t, id, now, true)
		}
	}
	for id, method := range t.Contacts(now) {
		switch method {
		case topology.InContact:
			if a := c.peers[id]; a != nil {
				a.backoff = minContactBackoff
			}
		case topology.ContactByIntroduction:
			c.requestIntroduction(t, now)
		case topology.ContactNow:
			c.tryContact(t, id, now, false)
		case topology.ContactInTurn:
			if now >= c.lastTurn+introductionInterval*c.sizeFactor() && c.tryContact(t, id, now, false) {
				c.lastTurn = now
			}
		}
	}
}

// requestIntroduction joins a responsive node's gossip again, to learn of all nodes that it has
// joined since. The caller must hold mu.
func (c *contacts) requestIntroduction(t *topology.Table, now int64) {
	g := c.gossiper.running.Load()
	if g == nil || now < c.introduced+introductionInterval {
		return
	}
	c.introduced = now
	introducer := t.RandomResponsive()
	c.tasks.Go(func() {
		if err := g.Join(introducer); err != nil {
			c.log.Debug("cluster: failed to join the gossip of a node", "node", introducer, "err", err)
		}
	})
}

// busy reports whether an exchange is in progress or queued.
func (c *contacts) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.peers {
		if a.busy || a.pending {
			return true
		}
	}
	return false
}

func (c *contacts) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.peers)
}

// reachUrgently starts or queues an exchange with a peer, regardless of earlier failures.
func (c *contacts) reachUrgently(t *topology.Table, id slotmap.NodeID, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tryContact(t, id, now, true)
}

// tryContact starts an exchange with a peer and reports whether it did. It does not start one if
// another is in progress or the last failure is too recent. The caller must hold mu.
func (c *contacts) tryContact(t *topology.Table, id slotmap.NodeID, now int64, urgent bool) (started bool) {
	busy := 0
	for _, a := range c.peers {
		if a.busy {
			busy++
		}
	}
	a := c.peers[id]
	if a == nil {
		a = &attempts{backoff: minContactBackoff}
		c.peers[id] = a
	}
	if a.busy || urgent && now < a.done+minExchangeInterval || busy >= maxContacts {
		a.pending = a.pending || urgent
		c.wake()
		return false
	}
	if now < a.next && !urgent {
		return false
	}
	r, known := t.Record(id)
	if !known || r.IP == "" && r.Hostname == "" {
		return false
	}
	a.busy, a.pending = true, false
	addr, name, join := "", "", !t.Responds(id)
	if r.IP != "" {
		addr = r.BusAddr()
	}
	if r.Hostname != "" {
		name = joinAddr(r.Hostname, r.BusPort)
	}
	c.tasks.Go(func() { c.finish(id, addr, name, c.contact(id, addr, name, join)) })
	return true
}

// contact performs one exchange with a peer, at its address or by its host name, and joins its
// gossip if join is set.
func (c *contacts) contact(id slotmap.NodeID, addr, name string, join bool) error {
	err := ErrUnknownNode
	if addr != "" {
		err = c.exchanger.exchange(c.ctx, addr, id)
	}
	if errors.Is(err, errOther) {
		// If addresses were reassigned, the node now at this address may be another member, which
		// can send its records of all nodes.
		_ = c.exchanger.exchangeWith(c.ctx, addr, flagMember, "")
	}
	if err != nil && name != "" && c.ctx.Err() == nil {
		if notFound := c.discovery.discover(id, name, addr); notFound != nil {
			err = fmt.Errorf("%w; by its host name: %w", err, notFound)
		} else {
			addr, _ = c.resolve(id) // the address that it announces now
			err = nil
		}
	}
	if g := c.gossiper.running.Load(); err == nil && join && g != nil {
		// Changes made between the exchange and the join were not broadcast to this node, so
		// exchange again.
		if err = g.Join(id); err == nil {
			err = c.exchanger.exchange(c.ctx, addr, id)
		}
	}
	return err
}

// finish records the result of contact.
func (c *contacts) finish(id slotmap.NodeID, addr, name string, err error) {
	timeout := c.nodeTimeout()
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.peers[id]
	if a == nil {
		return
	}
	persistent := a.end(c.table.Now(), timeout)
	c.wake()
	switch {
	case err == nil || c.ctx.Err() != nil:
	case persistent && name != "":
		c.log.Warn("cluster: failed to reach a node at its address or by its host name; retrying", "node", id, "addr", addr, "name", name, "err", err)
	default:
		c.log.Debug("cluster: failed to reach a node", "node", id, "addr", addr, "err", err)
	}
}
