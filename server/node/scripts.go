package node

import (
	"bytes"
	"container/list"
	"context"
	"errors"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/internal/script"
)

// maxEvalScripts limits the cached scripts that were added only by EVAL, as in Redis 7.4. Otherwise
// clients that generate a new script for each call would exhaust memory.
const maxEvalScripts = 500

// maxText is the maximum length of a script that is indexed by its source. For longer scripts, the
// SHA1 is computed on each call.
const maxText = 16 << 10

// Scripts is the script cache, keyed by SHA1, and the registry of running scripts.
type Scripts struct {
	memory *budget.Budget // determines maxBytes

	mu      sync.Mutex
	known   map[string]*knownScript
	texts   map[string]*knownScript // the same scripts by source, up to maxText bytes
	recent  list.List               // scripts added only by EVAL, most recently used first
	bytes   int
	running map[*runningScript]struct{}
	watched bool // watchMemory is scheduled

	declaring atomic.Bool // some cached script may declare flags; see script.Declared
}

type knownScript struct {
	*script.Script
	text   string
	recent *list.Element // nil if added by SCRIPT LOAD
}

type runningScript struct {
	startedAt time.Time
	end       context.CancelCauseFunc
	name      string
	args      [][]byte // its request; valid while it runs
	ended     bool     // it has been killed
}

func newScripts(memory *budget.Budget) *Scripts {
	return &Scripts{
		memory: memory, known: make(map[string]*knownScript), texts: make(map[string]*knownScript),
		running: make(map[*runningScript]struct{}),
	}
}

// maxBytes returns the limit on the sources of all cached scripts, which take about three times as
// much memory once they are compiled.
func (s *Scripts) maxBytes() int { return int(max(s.memory.Limit()/8, script.MaxBytes)) }

var errScriptsFull = errors.New("OOM the script cache is full (an eighth of maxmemory-clients); use SCRIPT FLUSH, or raise the limit")

// Find returns the script with the given SHA1, or nil.
func (s *Scripts) Find(sha []byte) *script.Script {
	if found := s.find(sha, false); found != nil {
		return found
	}
	return s.find(bytes.ToLower(sha), false)
}

// Text returns the source of the script with the given SHA1.
func (s *Scripts) Text(sha []byte) (text string, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.known[string(bytes.ToLower(sha))]
	if k == nil {
		return "", false
	}
	return k.text, true
}

// Compile compiles a script and caches it: until Flush if keep is set, and otherwise subject to LRU
// eviction.
func (s *Scripts) Compile(body []byte, keep bool) (*script.Script, error) {
	compiled, err := script.Compile(body) // may take a second, so mu is not held
	if err != nil {
		return nil, err
	}
	return s.add(compiled, body, keep)
}

// find returns the script with the given SHA1, or nil. If keep is set, the script stays cached
// until Flush.
func (s *Scripts) find(sha []byte, keep bool) *script.Script {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.use(s.known[string(sha)], keep)
}

// FindText returns the script with the given source, or nil. If keep is set, the script stays
// cached until Flush.
func (s *Scripts) FindText(body []byte, keep bool) *script.Script {
	if len(body) > maxText {
		return s.find([]byte(script.SHA(body)), keep)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.use(s.texts[string(body)], keep)
}

func (s *Scripts) add(compiled *script.Script, body []byte, keep bool) (*script.Script, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.known[compiled.SHA]
	if k == nil {
		for s.bytes+len(body) > s.maxBytes() && s.recent.Len() > 0 {
			s.evict(s.recent.Back().Value.(*knownScript))
		}
		// Only SCRIPT LOAD fails if the cache is full. A script from EVAL is cached anyway, and the
		// next new script evicts it.
		if keep && s.bytes+len(body) > s.maxBytes() {
			return nil, errScriptsFull
		}
		k = &knownScript{Script: compiled, text: string(body)}
		s.known[k.SHA] = k
		if k.Declares {
			s.declaring.Store(true)
		}
		if len(body) <= maxText {
			s.texts[k.text] = k
		}
		s.bytes += k.Bytes
		k.recent = s.recent.PushFront(k)
		if s.recent.Len() > maxEvalScripts {
			s.evict(s.recent.Back().Value.(*knownScript))
		}
	}
	return s.use(k, keep), nil
}

func (s *Scripts) use(k *knownScript, keep bool) *script.Script {
	switch {
	case k == nil:
		return nil
	case k.recent == nil:
	case keep:
		s.recent.Remove(k.recent)
		k.recent = nil
	default:
		s.recent.MoveToFront(k.recent)
	}
	return k.Script
}

func (s *Scripts) evict(k *knownScript) {
	s.recent.Remove(k.recent)
	delete(s.known, k.SHA)
	if s.texts[k.text] == k {
		delete(s.texts, k.text)
	}
	s.bytes -= k.Bytes
}

// CacheSize returns the number of cached scripts and the total size of their sources.
func (s *Scripts) CacheSize() (scripts, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.known), s.bytes
}

// Flush empties the script cache.
func (s *Scripts) Flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.known)
	clear(s.texts)
	s.recent.Init()
	s.bytes = 0
	s.declaring.Store(false)
}

// Begin registers a running script. It must stop when ctx is canceled, and the caller must call end
// when it finishes.
func (s *Scripts) Begin(parent context.Context, name string, args [][]byte) (ctx context.Context, end context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	r := &runningScript{startedAt: time.Now(), end: cancel, name: name, args: args}
	s.mu.Lock()
	s.running[r] = struct{}{}
	if !s.watched {
		s.watched = true
		time.AfterFunc(memoryCheckInterval, s.watchMemory)
	}
	s.mu.Unlock()
	return ctx, func(cause error) {
		cancel(cause)
		s.mu.Lock()
		delete(s.running, r)
		s.mu.Unlock()
	}
}

// memoryCheckInterval is how often the heap size is checked while scripts run. Only a small string
// can be doubled in less time than this, so the heap cannot grow much between checks.
const memoryCheckInterval = 20 * time.Millisecond

// watchMemory kills the running scripts if the heap exceeds its limit by 25%, since the memory
// of a script is only estimated.
func (s *Scripts) watchMemory() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watched = len(s.running) > 0; !s.watched {
		return
	}
	if limit := debug.SetMemoryLimit(-1); heapBytes() > uint64(limit/4*5) {
		for r := range s.running {
			if time.Since(r.startedAt) > memoryCheckInterval {
				r.end(errScriptMemory)
			}
		}
	}
	time.AfterFunc(memoryCheckInterval, s.watchMemory)
}

func heapBytes() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// Kill kills the scripts that have run for longer than the given duration, and reports whether
// there were any.
func (s *Scripts) Kill(longer time.Duration) (found bool) {
	found, _ = s.killOlderThan(longer, errKilled)
	return found
}

// killOlderThan is Kill with a given reason. newlyKilled reports whether any of the scripts had not
// been killed before.
func (s *Scripts) killOlderThan(olderThan time.Duration, reason ScriptEnd) (found, newlyKilled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.running {
		if time.Since(r.startedAt) > olderThan {
			r.end(reason)
			newlyKilled = newlyKilled || !r.ended
			r.ended, found = true, true
		}
	}
	return found, newlyKilled
}

// killPollInterval is how often running scripts are checked for having run too long.
const killPollInterval = 20 * time.Millisecond

// KillOldest kills the scripts that have run for longer than the given duration. If there are none
// yet, it keeps checking until the oldest running script finishes or ctx is canceled. It reports
// whether it killed any.
func (s *Scripts) KillOldest(ctx context.Context, longer time.Duration) (found bool) {
	oldest := s.oldest()
	tick := time.NewTicker(killPollInterval)
	defer tick.Stop()
	for {
		if s.Kill(longer) {
			return true
		}
		s.mu.Lock()
		_, runs := s.running[oldest]
		s.mu.Unlock()
		if !runs || ctx.Err() != nil {
			return false
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// oldest returns the longest-running script, or nil.
func (s *Scripts) oldest() (oldest *runningScript) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.running {
		if oldest == nil || r.startedAt.Before(oldest.startedAt) {
			oldest = r
		}
	}
	return oldest
}

// Longest returns the name, request and running time of the longest-running script.
func (s *Scripts) Longest() (name string, args []string, took time.Duration, found bool) {
	r := s.oldest()
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, runs := s.running[r]; !runs {
		return "", nil, 0, false
	}
	for _, a := range r.args {
		args = append(args, string(a))
	}
	return r.name, args, time.Since(r.startedAt), true
}

// ScriptEnd is the error reply of a killed script. The script's writes are rolled back.
type ScriptEnd string

func (e ScriptEnd) Error() string { return string(e) }

const (
	errKilled           = ScriptEnd("ERR Script killed by user with SCRIPT KILL...")
	errScriptMemory     = ScriptEnd("ERR Script killed: the server is out of memory")
	errScriptRoleChange = ScriptEnd("ERR Script killed: the server is changing its role or replacing its data")
)

// Declared returns the flags declared by the script with the given SHA1, if it is cached.
func (s *Scripts) Declared(sha []byte) (flags script.Flags, declares bool) {
	if !s.declaring.Load() {
		return 0, false
	}
	if known := s.Find(sha); known != nil {
		return known.Flags, known.Declares
	}
	return 0, false
}

// Running reports whether a killable script is running.
func (s *Scripts) Running() bool { return s.oldest() != nil }
