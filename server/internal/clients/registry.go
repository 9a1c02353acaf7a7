package clients

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Registry is the registry of connections.
type Registry struct {
	mu     sync.RWMutex
	byID   map[uint64]*Client
	lastID uint64
	totals clientTotals

	Pauses
}

// NewRegistry returns an empty registry.
func NewRegistry() *Registry {
	// The epoch lies in the past, because a monotime of 0 means "none".
	return &Registry{byID: make(map[uint64]*Client), epoch: time.Now().Add(-time.Second)}
}

// Add registers c under a fresh ID.
func (r *Registry) Add(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastID++
	c.ID = r.lastID
	r.totals.add(c)
	r.byID[c.ID] = c
}

// Remove unregisters c and ends its cut, if it has one.
func (r *Registry) Remove(c *Client) {
	c.unblock.Store(nil)
	r.totals.remove(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byID, c.ID)
	r.EndCut(c.ID)
}

// Each calls fn for each connection in ID order until fn returns false. fn may add and remove
// connections.
func (r *Registry) Each(fn func(*Client) bool) {
	for _, s := range r.Sorted() {
		if !fn(s) {
			return
		}
	}
}

// Sorted returns the connections in the order of their IDs.
func (r *Registry) Sorted() []*Client {
	all := r.snapshot()
	slices.SortFunc(all, func(a, b *Client) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// snapshot returns the connections in no particular order.
func (r *Registry) snapshot() []*Client {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.AppendSeq(make([]*Client, 0, len(r.byID)), maps.Values(r.byID))
}

// Get looks up a connection by ID.
func (r *Registry) Get(id uint64) (*Client, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, ok := r.byID[id]
	return s, ok
}

// Len returns the number of connections.
func (r *Registry) Len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.byID)
}
