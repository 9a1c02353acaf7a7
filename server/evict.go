package server

import (
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/internal/clients"
)

// A connection releases its memory promptly unless it waits for its client: to read replies or
// messages, to send the rest of a request, or to end a transaction. Such a client is evicted
// (disconnected) only while others need its memory. CLIENT NO-EVICT exempts it.

const (
	// stallTimeout is how long a client may neither send nor read while others need its memory.
	stallTimeout = 5 * time.Second
	// laneTimeout is how long a slow client may keep other large requests waiting.
	laneTimeout = time.Minute
)

// defaultClientMemory is the budget if neither Options.ClientMemory nor maxmemory-clients is set.
const defaultClientMemory = 1 << 30

// followClientMemory keeps the size of the budget in sync with maxmemory-clients.
func (s *Server) followClientMemory() {
	s.resizeBudget()
	s.conf.OnChange([]string{"maxmemory-clients"}, func() error {
		s.resizeBudget()
		return nil
	})
}

func (s *Server) resizeBudget() {
	limit := cmp.Or(s.conf.MaxMemoryClients(4*defaultClientMemory), defaultClientMemory)
	if s.o.ClientMemory != nil {
		limit = s.o.ClientMemory()
	}
	s.node.ClientMemory.SetLimit(limit)
}

// evictionCandidate is a connection that may be evicted.
type evictionCandidate struct {
	c               *conn
	size            int64
	awaitsClient    bool // see conn.awaitsClient
	hasUnreadOutput bool // replies or messages wait for the client
}

// isSignificant reports whether evicting h would noticeably relieve a nearly full pool. Small
// candidates are significant only if there are many of them, which is most likely caused by unread
// output.
func (h *evictionCandidate) isSignificant(b *budget.Budget) bool {
	const share = 16
	return h.size > b.Pool()/share || b.Overdrawn() && h.size > budget.Small && h.hasUnreadOutput
}

// canEvict reports whether h may be evicted to reduce an excess. That is the case if it has
// unread output, or has waited for its client for longer than stallTimeout. Any other candidate,
// such as one that is still sending a request or is queued for memory, is spared unless the excess
// is more than half of the budget.
func (h *evictionCandidate) canEvict(b *budget.Budget, idle time.Duration, excess int64) bool {
	return h.hasUnreadOutput || h.awaitsClient && idle > stallTimeout || excess > b.Limit()/2
}

// evictClients disconnects clients whose memory other clients need. The drivers call it
// periodically. It reports whether memory is scarce, in which case the next call should not be
// delayed.
func (s *Server) evictClients(now time.Time) (underPressure bool) {
	b := s.node.ClientMemory
	if underPressure = b.Waiting() > 0 || b.Overdrawn(); !underPressure || !s.evicting.TryLock() {
		return underPressure
	}
	defer s.evicting.Unlock()
	lane, since := b.Lane()
	candidates, closingBytes := s.evictionCandidates()
	excess, needsSpace := b.Excess()-closingBytes, b.NearlyFull() && closingBytes == 0
	for _, h := range candidates {
		idle := now.Sub(time.UnixMilli(h.c.LastActive.Load()))
		switch {
		case &h.c.Memory == lane:
			if h.awaitsClient && (b.Waiting() > 0 || excess > 0) && (idle > stallTimeout || now.Sub(since) > laneTimeout) {
				s.evict(h)
			}
		case excess > 0 && h.canEvict(b, idle, excess), needsSpace && h.awaitsClient && idle > stallTimeout && h.isSignificant(b):
			s.evict(h)
			excess, needsSpace = excess-h.size, false
		}
	}
	return true
}

// evictionCandidates returns the connections that may be evicted, and the memory of those that are
// already closing. Connections that wait for their clients come first in the list; within each
// group, the largest come first.
func (s *Server) evictionCandidates() (list []evictionCandidate, closingBytes int64) {
	s.node.Clients.Each(func(client *clients.Client) bool {
		c, ok := client.Conn.(*conn)
		if !ok {
			return true
		}
		mail := int64(0)
		if box := c.Mailbox.Load(); box != nil {
			mail = box.Size()
		}
		size := c.Memory.Reserved() + mail
		switch {
		case size == 0 || c.Replica.Load():
		case c.killed.Load():
			closingBytes += size
		case !c.State().NoEvict:
			list = append(list, evictionCandidate{c, size, c.awaitsClient.Load(), mail+c.OutBuf.Load() > 0})
		}
		return true
	})
	slices.SortFunc(list, func(a, b evictionCandidate) int {
		switch {
		case a.awaitsClient == b.awaitsClient:
			return cmp.Compare(b.size, a.size)
		case a.awaitsClient:
			return -1
		}
		return 1
	})
	return list, closingBytes
}

func (s *Server) evict(h evictionCandidate) {
	s.node.Stats.EvictedClients.Add(1)
	s.log.Warn("evicting a client whose memory is needed (maxmemory-clients)", "client", h.c.Addr, "bytes", h.size)
	h.c.Kill()
}
