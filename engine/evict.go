package engine

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/evict"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// The evictor moves a cursor through the slots, like the hand of the CLOCK algorithm; one pass over
// all slots is a lap. It reads the records in key order, and deletes those whose score is below a
// cutoff. Reading in order is much cheaper than one random seek per key. The cutoff is estimated
// from occasional probes at random positions, not from the keys at the cursor, so no key is evicted
// from a slot whose keys are all hot.
//
// Records are read without locks. Each victim is checked again under its slot's lock.

const (
	// evictBatch is the number of victims at which the hand stops to delete them.
	evictBatch = 256
	// handKeys limits the keys that the hand examines for one batch.
	handKeys = 4096
	// probeKeys is the number of samples from one probe.
	probeKeys = 8
	// evictRetry is the pause while eviction is needed but not allowed.
	evictRetry = 10 * time.Millisecond
	// These constants count consecutive laps without an eviction. After resampleLaps the samples
	// are discarded, after anyKeyLaps the cutoff is ignored, and after stuckLaps the evictor
	// reports that it cannot evict (limiter.stuck).
	resampleLaps, anyKeyLaps, stuckLaps = 2, 4, 5
)

// evictor deletes keys while the data is close to its limit.
type evictor struct {
	s     *Store
	t     *Txn
	limit *activeLimit

	hand, probe keyCursor
	cutoff      evict.Cutoff
	unprobed    int64 // keys that the hand has examined since the last probe
	idleLaps    int   // laps completed since the last eviction

	victims []victim
	arena   arena.Arena
}

// victim is a key whose score was below the cutoff.
type victim struct {
	Key
	hash uint64
	// stored is the record that was read, or nil. It is current if the record cache lacks the key
	// and the slot's saved round still equals round; see recordcache.Cache.FillIf.
	stored []byte
	round  uint32
}

func (s *Store) runEvictor() {
	l := &s.limiter
	var e *evictor // allocated on first use
	for {
		select {
		case <-s.stop:
			return
		case <-l.wake:
		}
		if e == nil {
			e = &evictor{s: s, t: s.NewTxn(), hand: keyCursor{s: s}, probe: keyCursor{s: s}}
			e.t.background = true
		}
		e.run()
	}
}

// run evicts until the data is small enough, or eviction is no longer possible.
func (e *evictor) run() {
	s, l := e.s, &e.s.limiter
	p, slice := s.idle.Poller(0), timeslice.New(&s.admission.lagging)
	for !s.stopping() {
		a, counts := l.active.Load(), s.liveCounts()
		if a == nil || a.candidates(counts) == 0 || s.following.Load() || l.suspended.Load() {
			break
		}
		data, used := dataSize(counts), l.used(counts)
		need := used - (a.evictAbove() - a.step())
		if need <= 0 {
			break
		}
		// Evict only the data's share of the excess. The search indexes shrink with the data.
		if used > data {
			need = int64(float64(need)*float64(data)/float64(used)) + 1
		}
		if a != e.limit {
			e.limit, e.idleLaps = a, 0
			e.cutoff.Reset()
		}
		if a.Guard.Paused() {
			// End the stall, so that writers wait for the pause instead. Unlike the stall, that
			// wait handles role changes.
			l.stall.set(false)
			p.Sleep(evictRetry, nil)
			continue
		}
		if ok, _ := s.TryAdmitDelete(); !ok {
			p.Sleep(evictRetry, nil)
			continue
		}
		if err := e.step(counts, need); err != nil && s.db.ShouldLog("evict") {
			s.o.Logger.Warn("store: failed to evict keys; continuing with others", "err", s.noteSkipped(err))
		}
		if e.idleLaps >= stuckLaps {
			l.stuck.Store(true)
			l.update(0)
			p.Sleep(stallPoll, nil)
			e.idleLaps = anyKeyLaps
		}
		slice.Step()
	}
	l.stuck.Store(false)
	l.update(0)
}

// step evicts one batch of keys, and stops early once it has freed need bytes.
func (e *evictor) step(counts counters.Counts, need int64) error {
	// During an import, a later command may still extend the TTL of a key that appears to have
	// expired. Removing such a key therefore counts as an eviction.
	e.t.IgnoreExpiry(e.s.expiries.suspended.Load())
	e.sample(e.limit.candidates(counts))
	cutoff := e.chooseCutoff(e.s.limiter.used(counts))
	// Collect only as many victims as are needed. The hand would not return to the surplus ones
	// until the next lap.
	wanted := min(need/max(dataSize(counts)/counts.Keys, 1)+1, evictBatch)
	lapEnded, readErr := e.collect(cutoff, int(wanted))
	err := e.deleteVictims(cutoff, need)
	if lapEnded {
		if e.idleLaps++; e.idleLaps == resampleLaps {
			e.cutoff.Reset()
		}
	}
	if readErr != nil {
		return readErr
	}
	return err
}

// chooseCutoff returns the highest score to evict, given the size of the data.
func (e *evictor) chooseCutoff(size int64) int64 {
	a := e.limit
	if e.idleLaps >= anyKeyLaps {
		return math.MaxInt64
	}
	// Redis evicts the lowest-scoring of n random samples, which is on average at the quantile
	// 1/(n+1). Evicting the keys below the quantile 1/n selects keys that are about as cold.
	oneIn := a.Samples
	if a.policy.Order == evict.Random || size > (a.evictAbove()+a.bytes)/2 {
		// Accept twice as many keys if the policy is random anyway, or if writes are about to
		// stall.
		oneIn = (oneIn + 1) / 2
	}
	return e.cutoff.Lowest(oneIn)
}

func (e *evictor) score(hash uint64, h *keys.Header) int64 {
	return e.limit.policy.Score(e.limit.sketch, hash, h.Modified, h.ExpireAt)
}

// sample probes often enough to replace all samples before the hand has passed half of the keys.
func (e *evictor) sample(candidates int64) {
	const all = evict.CutoffSamples / probeKeys
	interval := min(max(candidates/(2*all), probeKeys), 1024)
	probes := min(e.unprobed/interval, all)
	e.unprobed %= interval
	if e.cutoff.Len() == 0 {
		probes = min(candidates, all)
	}
	for range probes {
		e.probeOnce()
	}
}

// probeOnce adds the scores of a few keys at a random position. It ignores errors, because the hand
// will encounter them.
func (e *evictor) probeOnce() {
	s, c := e.s, &e.probe
	defer c.release()
	slot, ok := s.counters.RandomLiveSlot(&s.dbs.Load().IsLive, e.limit.policy.Volatile)
	if !ok {
		return
	}
	c.slot, c.from = int(slot), c.from[:0]
	for tries, left := 0, probeKeys; tries < probeKeys && left > 0 && c.enter(e.limit, false); tries++ {
		if tries == 0 && !c.indexed {
			c.from = keys.AppendMetaSeek(c.from[:0], uint16(c.slot), rand.Uint32())
		}
		_ = c.read(e.limit, math.MaxInt64, left, func(v victim, h *keys.Header) bool {
			e.cutoff.Add(e.score(v.hash, h))
			left--
			return left > 0
		})
	}
}

// collect advances the hand until it has found the wanted number of victims.
func (e *evictor) collect(cutoff int64, wanted int) (lapEnded bool, err error) {
	const maxBytes = 4 << 20
	c, now := &e.hand, e.s.nowMillis()
	defer c.release()
	e.victims = e.victims[:0]
	e.arena.Reset()
	policy, seen := &e.limit.policy, 0
	c.storedOnly = policy.AboveCutoff(e.s.drainer.drainedAt.Load(), cutoff)
	more := func() bool { return len(e.victims) < wanted && seen < handKeys && e.arena.Used() < maxBytes }
	for err == nil && more() {
		if !c.enter(e.limit, policy.Order == evict.TTL) {
			lapEnded = true
			break
		}
		seen++ // count the slot itself, because even an empty read takes time
		err = c.read(e.limit, cutoff, wanted, func(v victim, h *keys.Header) bool {
			seen++
			if h.ExpireAt != 0 && h.ExpireAt < now ||
				!policy.AboveCutoff(int64(h.Modified)*1000, cutoff) && e.score(v.hash, h) <= cutoff {
				v.Name = e.arena.Copy(v.Name)
				v.stored = e.arena.Copy(v.stored)
				e.victims = append(e.victims, v)
			}
			return more()
		})
	}
	e.unprobed += int64(seen)
	return lapEnded, err
}

// deleteVictims deletes victims until need bytes are freed, in as few commits as the locks allow.
func (e *evictor) deleteVictims(cutoff, need int64) (err error) {
	t := e.t
	var batch evictions
	for rest := e.victims; len(rest) > 0 && batch.freed < need; {
		slot, n := rest[0].Slot, 1
		for n < len(rest) && rest[n].Slot == slot {
			n++
		}
		group := rest[:n]
		rest = rest[n:]
		if !t.TryLock(slot, true) {
			if n < evictBatch/4 && e.idleLaps <= 1 && len(e.victims) > n {
				continue // evicting other victims is cheaper than waiting for the lock
			}
			need -= batch.freed
			if err := e.commit(&batch); err != nil {
				return err
			}
			t.Lock([]uint16{slot}, true)
		}
		if g := e.limit.Guard; g.Paused() || g.ProtectsSlot(slot) || !t.Writable(slot) || e.s.limiter.suspended.Load() {
			continue
		}
		for i := 0; i < n && batch.freed < need; i++ {
			if keyErr := e.delete(&group[i], cutoff, &batch); keyErr != nil {
				err = keyErr
			}
		}
	}
	if commitErr := e.commit(&batch); commitErr != nil {
		return commitErr
	}
	return err
}

// evictions counts the uncommitted work of the evictor.
type evictions struct {
	keys  uint64
	freed int64
}

func (e *evictor) commit(batch *evictions) error {
	l, done := &e.s.limiter, *batch
	*batch = evictions{}
	if err := e.t.Commit(); err != nil || done.freed == 0 {
		return err
	}
	e.idleLaps = 0
	l.evicted.Add(done.keys)
	l.stuck.Store(false)
	l.update(done.freed)
	return nil
}

// delete evicts a victim, unless it has been used or changed since it was chosen. Its slot must be
// locked.
func (e *evictor) delete(v *victim, cutoff int64, batch *evictions) error {
	s, t, policy := e.s, e.t, &e.limit.policy
	if !s.dbs.Load().Live(v.DB) || e.limit.Guard.ProtectsKey(v.Name) {
		return nil
	}
	if !t.peek(v.Key) && len(v.stored) > 0 && s.records.SavedRound(v.Slot) == v.round {
		t.remember(writeset.Hash(t.keyBuf), v.stored) // saves a second disk read
	}
	r, err := t.seek(v.Key)
	if r == nil {
		return err
	}
	if !expired(&r.Header, t) && (policy.Volatile && r.ExpireAt == 0 || policy.Order != evict.Random && e.score(v.hash, &r.Header) > cutoff) {
		return nil
	}
	size := counters.Counts{Keys: 1, Expires: min(r.ExpireAt, 1), Bytes: counters.RecordBytes(t.memo.key, t.memo.stored, &r.Header)}
	existed, err := t.Delete(v.Key)
	if err != nil {
		return err
	}
	batch.freed += dataSize(size)
	if existed {
		batch.keys++
		t.NotifyKey(EventEvicted, "evicted", v.Key)
		if s.hooks.onExpire != nil {
			s.hooks.onExpire(v.Name)
		}
	}
	return nil
}
