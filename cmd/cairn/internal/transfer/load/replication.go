package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// replication is the copier for Redis and Valkey. It acts as a replica of every primary.
type replication struct {
	*Session
	followers []*follower

	emptying sync.Mutex
	emptied  bool

	locating sync.Mutex
	current  wire.Topology // of a source cluster, after failovers
}

func (s *Session) startReplication() error {
	r := &replication{Session: s, current: s.source}
	s.copier = r
	for _, shard := range s.source.Shards {
		l, err := s.openTarget(s.ctx)
		if err != nil {
			return err
		}
		f := &follower{session: s, replication: r, link: newLink(s.Source, shard.Primary, s.Log)}
		if s.source.Cluster {
			f.shard = &shard
		}
		f.loader.Store(l)
		r.followers = append(r.followers, f)
		s.spawn(func() error { return f.run(s.ctx, l) })
	}
	if s.source.Cluster {
		s.spawn(r.watchSlots)
	}
	return nil
}

// emptyOnce empties the target if Replace is set. It runs when the first snapshot arrives, so that
// nothing is deleted if the source rejects replication.
func (r *replication) emptyOnce(l *Loader) error {
	r.emptying.Lock()
	defer r.emptying.Unlock()
	if r.emptied {
		return nil
	}
	err := r.emptyTarget(l)
	r.emptied = err == nil
	return err
}

// rehearseCutover returns an error if the cutover would fail because the source is a replica whose
// primary cannot be queried.
func (m *Migration) rehearseCutover(ctx context.Context, p *plan) error {
	if p.source.Cluster {
		return nil
	}
	if _, err := primaryPosition(ctx, m.Source, m.Source.Addr, func(*wire.Conn) (position, error) { return position{}, nil }); err != nil {
		return fmt.Errorf("the cutover could not confirm the source's last writes: %w", err)
	}
	return nil
}

// locate asks the source cluster for its primaries, and moves the links to them.
func (r *replication) locate(ctx context.Context) (wire.Topology, error) {
	r.locating.Lock()
	addrs := append(nodes(&r.current), r.Source.Addr)
	r.locating.Unlock()
	var failed error
	for _, addr := range addrs {
		askCtx, cancel := context.WithTimeout(ctx, cutoverTimeout/3) // leaves time for other nodes
		now, err := sourceTopology(askCtx, r.Source, addr)
		cancel()
		if err != nil {
			failed = err
			continue
		}
		if !sameSlots(&r.source, &now) {
			return now, errSlotsMoved
		}
		r.locating.Lock()
		defer r.locating.Unlock()
		for i, shard := range now.Shards {
			if shard.Primary != r.current.Shards[i].Primary {
				r.followers[i].link.redirect(shard.Primary)
			}
		}
		r.current = now
		return now, nil
	}
	return wire.Topology{}, failed
}

// watchSlots returns an error when the source cluster has been resharded.
func (r *replication) watchSlots() error {
	const confirmations = 3 // a failover can leave slots without an owner for a moment
	for seen := 0; seen < confirmations; {
		if wake.Sleep(r.ctx, time.Second) != nil {
			return nil
		}
		if _, err := r.locate(r.ctx); errors.Is(err, errSlotsMoved) {
			seen++
		} else if err == nil {
			seen = 0
		}
	}
	return errSlotsMoved
}

// failures counts the commands of the current copies that failed or were left out.
func (r *replication) failures() (n int64) {
	for _, f := range r.followers {
		n += f.loader.Load().failed.Load()
	}
	return n
}

func (r *replication) progress() progress {
	p := progress{failed: r.failures()}
	for _, f := range r.followers {
		p.commands += f.loader.Load().loaded.Load()
		p.lagBytes += f.link.lag()
		p.incomplete = p.incomplete || f.link.state().applied < 0
		p.offline = p.offline || !f.link.online.Load()
	}
	p.copying = p.incomplete
	return p
}

func (r *replication) epoch() (epoch string, _ error) {
	for _, f := range r.followers {
		state := f.link.state()
		if state.applied < 0 {
			return "", errIncomplete
		}
		epoch += fmt.Sprintln(state.copy.number, state.addr, state.received.id)
	}
	return epoch, nil
}

func (r *replication) primaries(context.Context) (addrs []string, _ error) {
	for _, f := range r.followers {
		addrs = append(addrs, f.link.state().addr)
	}
	return addrs, nil
}

// cause relies on a follower dropping its copy before it reports the error to the session.
func (r *replication) cause() error {
	for _, f := range r.followers {
		if cause := context.Cause(f.loader.Load().ctx); isFatal(cause) {
			return cause
		}
	}
	return nil
}

func (r *replication) finish(ctx context.Context) error {
	if r.verifier == nil || r.Scope.IsPartial() || !r.source.Cluster {
		return nil
	}
	return r.recopyLibraries(ctx)
}

func (r *replication) awaitApplied(ctx context.Context) error {
	for _, f := range r.followers {
		for want := f.link.state(); ; {
			now := f.link.state()
			if now.copy != want.copy || now.applied < 0 {
				return errIncomplete
			}
			if now.applied >= want.received.offset {
				break
			}
			if !f.link.online.Load() { // the rest of a command may never arrive
				return errOffline
			}
			if wake.Sleep(ctx, 5*time.Millisecond) != nil {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

func (r *replication) recopy(_ context.Context, stale []staleKey) error {
	for _, f := range r.followers {
		if own := keysIn(f.shard, stale); len(own) > 0 {
			if err := f.recopy(own); err != nil {
				return err
			}
		}
	}
	return nil
}

// keysIn returns the keys that belong to a shard of the source, or all of them for nil.
func keysIn(shard *wire.Shard, all []staleKey) []staleKey {
	return slices.DeleteFunc(slices.Clone(all), func(k staleKey) bool { return shard != nil && !shard.Has(slotOf(k.name)) })
}
