package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// ErrCollision is wrapped by the error for a key that the source and one of Options.Peers have.
var ErrCollision = errors.New("two sources have the same key")

// Presence asks some servers or clusters which keys they have. It connects on first use, and is not
// safe for concurrent use.
type Presence struct{ clients []*client }

// NewPresence returns a Presence whose connections end with ctx.
func NewPresence(ctx context.Context, servers ...Server) *Presence {
	p := new(Presence)
	for _, s := range servers {
		p.clients = append(p.clients, newClient(ctx, &side{Server: s, role: roles[src]}))
	}
	return p
}

// Close closes the connections.
func (p *Presence) Close() {
	for _, c := range p.clients {
		c.close()
	}
}

// Absent returns those keys of a database that none of the servers has.
func (p *Presence) Absent(db int, keys []string) (_ []string, err error) {
	for i := 0; i < len(p.clients) && err == nil; i++ {
		_, keys, err = p.clients[i].partition(db, keys)
	}
	return keys, err
}

// partition divides keys into those that the side has, and the others.
func (c *client) partition(db int, keys []string) (present, absent []string, err error) {
	if c.layout.Load() == nil {
		if _, err := c.refresh(); err != nil {
			return nil, nil, err
		}
	}
	requests := make([]*request, len(keys))
	for i, key := range keys {
		requests[i] = &request{key: key, args: []string{"EXISTS", key}}
	}
	if err := c.do(db, slices.Clone(requests)); err != nil {
		return nil, nil, err
	}
	for _, r := range requests {
		switch {
		case r.reply.IsError():
			return nil, nil, c.rejection(r)
		case r.reply.Int() == 1:
			present = append(present, r.key)
		default:
			absent = append(absent, r.key)
		}
	}
	return present, absent, nil
}

// withoutPeerKeys removes the keys that belong to Options.Peers.
func (w *worker) withoutPeerKeys(db int, keys []string) (_ []string, err error) {
	for _, peer := range w.peers.clients {
		var shared []string
		shared, keys, err = peer.partition(db, keys)
		// The peer is asked again, because a key may just have moved from there.
		for _, c := range []*client{w.clients[src], peer} {
			if err == nil {
				shared, _, err = c.partition(db, shared)
			}
		}
		switch {
		case err != nil:
			return nil, err
		case len(shared) > 0:
			return nil, fmt.Errorf("%w: %s is in database %d of %s and of %s", ErrCollision, excerpt(shared[0]), db, w.source.Addr, peer.Addr)
		}
	}
	return keys, nil
}
