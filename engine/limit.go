package engine

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/evict"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// A limit is enforced by two independent loops. Eviction (evict.go) bounds the size of the data,
// which is computed from the counters and reflects each commit immediately. Compaction
// (sweep.Bound) bounds the garbage in Pebble's files. Slow compactions therefore delay writes, but
// never cause evictions.

// Limit bounds the size of a store's data. The zero value is no limit.
type Limit struct {
	// Bytes is the limit. If it is 0, Percent gives it as a share of the volume.
	Bytes   int64
	Percent int
	// Policy is a value of Redis's maxmemory-policy. The default is noeviction.
	Policy string
	// Samples restricts eviction to the least valuable 1/Samples of the keys. The default is 5.
	Samples int
	// LogFactor and Decay are Redis's lfu-log-factor and lfu-decay-time.
	LogFactor int
	Decay     time.Duration
	// SketchBytes is the memory for recording accesses. By default it is 1/16 of the limit, up to a
	// quarter of the record cache's size. It never exceeds half of the limit, or the size of the
	// record cache.
	SketchBytes int64
	// Guard restricts eviction. It may be nil.
	Guard EvictionGuard
}

// EvictionGuard lets the store's owner exempt keys from eviction. Its methods may be called under a
// slot's lock, and must neither block nor use the store. For the server.
type EvictionGuard interface {
	// Paused reports whether writes, and therefore evictions, are currently paused.
	Paused() bool
	// ProtectsSlot reports whether all keys of a slot must stay.
	ProtectsSlot(slot uint16) bool
	// ProtectsKey reports whether a key must stay.
	ProtectsKey(name []byte) bool
}

type noGuard struct{}

func (noGuard) Paused() bool             { return false }
func (noGuard) ProtectsSlot(uint16) bool { return false }
func (noGuard) ProtectsKey([]byte) bool  { return false }

var evictionOrders = map[string]evict.Order{
	"lru": evict.LRU, "lfu": evict.LFU, "lrm": evict.LRM, "random": evict.Random, "ttl": evict.TTL,
}

func (l *Limit) policy() (p evict.Policy, err error) {
	if l.Policy == "" || l.Policy == "noeviction" {
		return p, nil
	}
	scope, order, _ := strings.Cut(l.Policy, "-")
	p = evict.Policy{
		Order: evictionOrders[order], Volatile: scope == "volatile",
		LogFactor: int64(max(l.LogFactor, 0)), DecayMillis: max(l.Decay.Milliseconds(), 0),
	}
	if p.Order == evict.None || !p.Volatile && (scope != "allkeys" || p.Order == evict.TTL) {
		return p, fmt.Errorf("engine: unknown eviction policy %q", l.Policy)
	}
	return p, nil
}

// activeLimit is a Limit in effect. It is immutable.
type activeLimit struct {
	Limit
	bytes  int64
	policy evict.Policy
	sketch *evict.Sketch // nil unless the policy uses one
}

// evictAbove returns the size at which eviction starts. The headroom between this size and the
// limit absorbs bursts of writes without a stall.
func (l *activeLimit) evictAbove() int64 { return l.bytes - l.bytes/20 }

// step returns the hysteresis of eviction and of the write stall, in bytes.
func (l *activeLimit) step() int64 { return min(l.bytes/128, 4<<20) }

// candidates returns how many of the counted keys the policy may evict.
func (l *activeLimit) candidates(c counters.Counts) int64 {
	switch {
	case l.policy.Order == evict.None:
		return 0
	case l.policy.Volatile:
		return c.Expires
	}
	return c.Keys
}

// The approximate per-key overhead, in bytes, that the counters omit: a key's sequence number and
// filter bits, and its entry in the expiry index.
const (
	keyOverhead    = 8
	expiryOverhead = 32
)

// dataSize returns the size of the keys and values that counts against the limit.
func dataSize(c counters.Counts) int64 {
	return c.Bytes + c.Keys*keyOverhead + c.Expires*expiryOverhead
}

func (s *Store) liveCounts() counters.Counts { return s.counters.Live(&s.dbs.Load().IsLive) }

// searchSize returns the size of the indexes that counts against the limit, given the current
// dataSize. The indexes apply deletions with a delay, so until they next report their size they are
// assumed to shrink in proportion to the data. Otherwise eviction would continue throughout that
// delay.
func (l *limiter) searchSize(data int64) int64 {
	u := l.search.Load()
	switch {
	case u == nil:
		return 0
	case data >= u.Data:
		return u.Live
	}
	return int64(float64(u.Live) * float64(data) / float64(u.Data))
}

// used returns the size that counts against the limit.
func (l *limiter) used(c counters.Counts) int64 {
	data := dataSize(c)
	return data + l.searchSize(data)
}

// boundBytes returns the size limit for Pebble's files, or 0 if there is none. The result is at
// least the size of the stored data, because compactions cannot remove data that exceeds the limit
// or awaits reclamation.
func (s *Store) boundBytes() int64 {
	limit := s.limiter.bytes()
	if limit == 0 {
		return 0
	}
	data := s.DataBytes()
	return max(limit-s.limiter.searchSize(data)-s.names.Stats().Bytes, data, s.counters.TotalBytes(), 1)
}

// limiter compares the data with the limit, and stalls or rejects writes.
type limiter struct {
	s      *Store
	active atomic.Pointer[activeLimit] // nil without a limit
	wake   chan struct{}               // wakes the evictor
	stall  writeStall                  // active while eviction has to catch up
	full   atomic.Bool                 // above the limit, and eviction cannot help
	// stuck is set while the evictor finds no key that it may evict.
	stuck      atomic.Bool
	suspended  atomic.Bool // see SuspendEviction
	evicted    atomic.Uint64
	indexBytes atomic.Int64 // see reportMemory
	search     atomic.Pointer[SearchUsage]

	setMu     sync.Mutex // serializes changes of the limit; ordered before mu
	requested Limit

	mu sync.Mutex // ordered after the publish lock
	// excess is how far the data may exceed the limit before writes stall; see tolerateExcess.
	excess    int64
	overSince time.Time // zero while the data is within the limit
	overTime  time.Duration
	warned    time.Time
}

// SetLimit bounds the size of the data, or removes the bound. With an eviction policy, the store
// deletes keys in the background and AdmitWrite waits for that if necessary. Otherwise the caller
// must check OverLimit. A follower does neither.
func (s *Store) SetLimit(limit Limit) error {
	if _, err := limit.policy(); err != nil {
		return err
	}
	l := &s.limiter
	l.setMu.Lock()
	defer l.setMu.Unlock()
	l.requested = limit
	l.activate()
	return nil
}

// SuspendEviction stops (true) or resumes (false) eviction. While eviction is suspended, the limit
// is enforced as under noeviction.
func (s *Store) SuspendEviction(suspend bool) {
	s.limiter.suspended.Store(suspend)
	s.limiter.update(0)
}

// requestedBytes resolves a percentage. setMu must be held.
func (l *limiter) requestedBytes() int64 {
	return cmp.Or(l.requested.Bytes, int64(l.s.admission.space.Total()/100)*int64(l.requested.Percent))
}

// poll detects the changes that do not come from a commit, such as a resized volume.
func (l *limiter) poll() {
	l.checkVolumeSize()
	if l.active.Load() != nil {
		l.update(0)
		l.s.bound.Check()
	}
}

// checkVolumeSize applies a percentage again if the volume was resized.
func (l *limiter) checkVolumeSize() {
	l.setMu.Lock()
	defer l.setMu.Unlock()
	current := l.bytes()
	if change := l.requestedBytes() - current; max(change, -change) > current/100 {
		l.activate()
	}
}

// bytes returns the limit in effect, or 0.
func (l *limiter) bytes() int64 {
	if a := l.active.Load(); a != nil {
		return a.bytes
	}
	return 0
}

// activate puts the requested limit into effect. setMu must be held.
func (l *limiter) activate() {
	var a *activeLimit
	if bytes := l.requestedBytes(); bytes > 0 {
		a = &activeLimit{Limit: l.requested, bytes: bytes}
		a.policy, _ = a.Limit.policy() // SetLimit has checked it
		a.Samples = min(max(cmp.Or(a.Samples, 5), 1), 64)
		if a.Guard == nil {
			a.Guard = noGuard{}
		}
		if a.policy.UsesSketch() {
			a.sketch = l.sketchFor(a)
		}
	}
	before := l.sketch()
	l.active.Store(a)
	l.s.db.SetBounded(a != nil)
	l.stuck.Store(false)
	l.tolerateExcess()
	if before != l.sketch() {
		l.reportMemory()
	}
}

// sketchFor returns the sketch to use for a. It reuses the current sketch if its size is suitable,
// because a new one would have no access history.
func (l *limiter) sketchFor(a *activeLimit) *evict.Sketch {
	const minBytes = 1 << 20
	size := cmp.Or(a.SketchBytes, max(min(a.bytes/16, l.s.records.Limit()/4), minBytes))
	// Cap the size at that of the record cache, which is derived from the available memory, so that
	// a mistyped SketchBytes cannot exhaust memory.
	size = min(size, max(min(a.bytes/2, l.s.records.Limit()), minBytes))
	if old := l.active.Load(); old != nil && old.sketch != nil && old.SketchBytes == a.SketchBytes && 2*old.sketch.Bytes() >= size {
		return old.sketch
	}
	return evict.NewSketch(size, l.s.nowMillis())
}

func (l *limiter) sketch() *evict.Sketch {
	if a := l.active.Load(); a != nil {
		return a.sketch
	}
	return nil
}

// reportMemory passes the memory that Options.MemoryBudget excludes to Options.OnIndexBytes.
func (l *limiter) reportMemory() {
	if report := l.s.o.OnIndexBytes; report != nil {
		report(l.indexBytes.Load() + l.sketch().Bytes() + l.s.loan.fromIndexes.Load())
	}
}

func (l *limiter) setIndexBytes(bytes int64) {
	l.indexBytes.Store(bytes)
	l.reportMemory()
}

// tolerateExcess lets writes continue although the data currently exceeds the limit. It is used
// when writers did not cause the excess, for example after the limit was lowered. Evicting such an
// excess may take hours; until then, writers may use half of the space that eviction frees.
func (l *limiter) tolerateExcess() {
	l.mu.Lock()
	l.excess = 0
	if a := l.active.Load(); a != nil {
		if over := l.used(l.s.liveCounts()) - a.bytes; over > 0 {
			l.excess = over + a.step()
		}
	}
	l.mu.Unlock()
	l.update(0)
}

// update compares the data with the limit. freed is the number of bytes just evicted.
func (l *limiter) update(freed int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, a := l.s, l.active.Load()
	if a == nil {
		l.full.Store(false)
		l.stall.set(false)
		l.noteOver(false)
		return
	}
	counts := s.liveCounts()
	size, primary := l.used(counts), !s.following.Load()
	l.excess = max(min(l.excess-freed/2, size-a.bytes+2*a.step()), 0)
	ceiling := a.bytes + l.excess
	if l.stall.active.Load() {
		ceiling -= a.step()
	}
	evicts := primary && a.candidates(counts) > 0 && !l.suspended.Load() && !l.stuck.Load()
	full := primary && !evicts && size > a.bytes
	if !l.full.Swap(full) && full && time.Since(l.warned) >= time.Minute {
		l.warned = time.Now()
		s.o.Logger.Warn("store: the data exceeds maxdisk and no key can be evicted; rejecting writes that add data",
			"bytes", size, "maxdisk", a.bytes, "policy", a.Policy, "suspended", l.suspended.Load())
	}
	l.stall.set(evicts && size > ceiling)
	l.noteOver(size > a.bytes)
	if evicts && size > a.evictAbove() {
		wake.Notify(l.wake)
	}
}

// noteOver measures the time spent above the limit. mu must be held.
func (l *limiter) noteOver(over bool) {
	switch was := !l.overSince.IsZero(); {
	case over && !was:
		l.overSince = time.Now()
	case was && !over:
		l.overTime += time.Since(l.overSince)
		l.overSince = time.Time{}
	}
}

// OverLimit reports whether the committed data exceeds the limit and eviction cannot reduce it. The
// caller should then reject writes that add data. OverLimit may be called while holding locks.
func (s *Store) OverLimit() bool { return s.limiter.full.Load() && s.limiter.stillFull() }

func (l *limiter) stillFull() bool {
	l.update(0)
	return l.full.Load()
}

// LimitStats describes the data in relation to the limit. Sizes are in bytes.
type LimitStats struct {
	Limit       int64 // 0 if there is none
	Used        int64 // the size that counts against the limit, including search indexes
	SketchBytes int64
	EvictedKeys uint64
	Full        bool // see Store.OverLimit
	// OverTime is the total time spent above the limit. OverNow is how long the data has currently
	// been above it, or 0.
	OverTime, OverNow time.Duration
}

func (l *limiter) stats() LimitStats {
	st := LimitStats{
		Limit: l.bytes(), Used: l.used(l.s.liveCounts()), SketchBytes: l.sketch().Bytes(),
		EvictedKeys: l.evicted.Load(), Full: l.s.OverLimit(),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.overSince.IsZero() {
		st.OverNow = time.Since(l.overSince)
	}
	st.OverTime = l.overTime + st.OverNow
	return st
}

func (l *limiter) resetStats() {
	l.evicted.Store(0)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.overTime = 0
}

// SetNoTouch is called at the start of a command, and sets whether the command's accesses are
// hidden from the eviction policy. Hidden reads do not cache a collection's elements either.
func (t *Txn) SetNoTouch(noTouch bool) { t.noTouch, t.lastTouched = noTouch, 0 }

// touch records an access to the memo's key. A command that reads a key and then writes it counts
// once.
func (t *Txn) touch(a *activeLimit) {
	if a.sketch == nil || t.noTouch || t.background || t.lastTouched == t.memo.hash {
		return
	}
	t.lastTouched = t.memo.hash
	a.sketch.Touch(&a.policy, t.memo.hash, t.Now())
}

// touchWritten records a write of the memo's key that replaced old. A new key needs no entry in the
// sketch, because its record holds the time of the write.
func (t *Txn) touchWritten(a *activeLimit, old *retired) {
	if old.found && !old.expired {
		t.touch(a)
	} else if a.sketch != nil {
		a.sketch.Forget(t.memo.hash)
		t.lastTouched = t.memo.hash
	}
}

func (t *Txn) usage(a *activeLimit, k Key, h *keys.Header) evict.Usage {
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	return a.sketch.Usage(writeset.Hash(t.keyBuf), h.Modified)
}

// IdleSeconds returns the time since the key with header h was last accessed. Reads count only
// under a limit with an LRU or LFU policy, and only while the sketch remembers them.
func (t *Txn) IdleSeconds(k Key, h *keys.Header) int64 {
	last := int64(h.Modified)
	if a := t.s.limiter.active.Load(); a != nil {
		last = t.usage(a, k, h).At / 1000
	}
	return max(t.Now()/1000-last, 0)
}

// Frequency returns the logarithmic access frequency of the key with header h. ok is false unless
// the store has a limit with an LFU policy.
func (t *Txn) Frequency(k Key, h *keys.Header) (frequency int, ok bool) {
	a := t.s.limiter.active.Load()
	if a == nil || a.policy.Order != evict.LFU {
		return 0, false
	}
	return int(a.policy.Frequency(t.usage(a, k, h), t.Now())), true
}
