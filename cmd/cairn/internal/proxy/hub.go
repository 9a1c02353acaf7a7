package proxy

import (
	"context"
	"slices"
	"time"
)

// hubGrace is how long the hub may be missing from the topology, as a demoted primary briefly is.
const hubGrace = 5 * time.Second

type hub struct {
	addr     string
	replaced context.Context
	replace  context.CancelFunc
}

func newHub(addr string) *hub {
	h := &hub{addr: addr}
	h.replaced, h.replace = context.WithCancel(context.Background())
	return h
}

// checkHub replaces a hub that has left the cluster, and therefore gets no messages.
func (c *cluster) checkHub(ctx context.Context) {
	if h := c.hub.Load(); !slices.Contains(c.view.Load().members(), h.addr) && !c.isSilent(h.addr) {
		_, _ = c.readTopology(ctx, h.addr) // calls exclude if so
	}
}

// replaceHub chooses the first responsive primary, so that the proxies of a cluster tend to agree.
func (c *cluster) replaceHub(old *hub) {
	addr := c.view.Load().owner(0)
	if up := slices.DeleteFunc(c.view.Load().primaries(), c.isSilent); len(up) > 0 {
		addr = up[0]
	}
	if old != nil && old.addr == addr {
		return
	}
	if c.hub.CompareAndSwap(old, newHub(addr)) && old != nil {
		old.replace()
	}
}

// leaveHub replaces the hub if it is at addr, whose node is about to stop.
func (c *cluster) leaveHub(addr string) {
	if old := c.hub.Load(); old.addr == addr {
		if others := c.otherMembers(addr); len(others) > 0 && c.hub.CompareAndSwap(old, newHub(others[0])) {
			old.replace()
		}
	}
}

// otherMembers returns the responsive members except for the given ones, with the primaries first.
func (c *cluster) otherMembers(except ...string) []string {
	return slices.DeleteFunc(c.view.Load().members(), func(addr string) bool { return slices.Contains(except, addr) || c.isSilent(addr) })
}

// successors returns where a subscription can move when addr stops, starting with the hub.
func (c *cluster) successors(addr string) (all []*hub) {
	c.leaveHub(addr)
	h := c.hub.Load()
	if h.addr != addr {
		all = append(all, h)
	}
	for _, other := range c.otherMembers(addr, h.addr) {
		all = append(all, newHub(other))
	}
	return all
}
