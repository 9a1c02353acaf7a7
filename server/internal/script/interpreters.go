package script

import (
	"container/list"
	"slices"
	"sync"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/lua"
)

const (
	// maxIdleStates is the maximum number of idle interpreters per library.
	maxIdleStates = 8
	// minStateSlack is the minimum number of bytes that an interpreter may allocate between two
	// measurements of its memory.
	minStateSlack = 64 << 10
)

// Interpreters holds the idle interpreters of a node's libraries. Their memory, which includes the
// libraries' local variables, is bounded by discarding the least recently used ones.
type Interpreters struct {
	maxBytes func() int64
	version  func() config.Version

	mu     sync.Mutex // also guards Library.idle
	bytes  int64
	recent list.List // of *state, most recently used last
}

// libraryState is the part of a state that only the interpreter of a library has.
type libraryState struct {
	library *Library
	// functions holds the functions that the library has registered, by name.
	functions map[string]*lua.Function
	element   *list.Element // in Interpreters.recent, while the interpreter is idle
	// bytes is an upper bound on the interpreter's memory. It is valid until lua.VM.Used exceeds
	// validUntil.
	bytes, validUntil int64
}

// NewInterpreters returns an empty pool. It calls maxBytes whenever an interpreter becomes idle,
// and version whenever it compiles a library.
func NewInterpreters(maxBytes func() int64, version func() config.Version) *Interpreters {
	return &Interpreters{maxBytes: maxBytes, version: version}
}

// Bytes returns an upper bound of the memory of the idle interpreters.
func (p *Interpreters) Bytes() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

// Retain discards the interpreters of the libraries that are not in set.
func (p *Interpreters) Retain(set *Set) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := p.recent.Front(); e != nil; {
		st := e.Value.(*state)
		e = e.Next()
		if i, found := set.findLibrary(st.library.Name); !found || set.Libraries[i] != st.library {
			p.removeLocked(st)
		}
	}
}

func (p *Interpreters) has(l *Library) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(l.idle) > 0
}

// take returns the most recently used interpreter of l, or nil.
func (p *Interpreters) take(l *Library) *state {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(l.idle) == 0 {
		return nil
	}
	st := l.idle[len(l.idle)-1]
	p.removeLocked(st)
	return st
}

// put keeps an interpreter for later calls, unless it is too large.
func (p *Interpreters) put(st *state) {
	st.measure()
	limit := p.maxBytes()
	p.mu.Lock()
	defer p.mu.Unlock()
	if st.bytes > limit || len(st.library.idle) >= maxIdleStates {
		return
	}
	st.library.idle = append(st.library.idle, st)
	st.element = p.recent.PushBack(st)
	for p.bytes += st.bytes; p.bytes > limit; {
		p.removeLocked(p.recent.Front().Value.(*state))
	}
}

func (p *Interpreters) removeLocked(st *state) {
	l := st.library
	i := slices.Index(l.idle, st)
	l.idle = slices.Delete(l.idle, i, i+1)
	p.recent.Remove(st.element)
	p.bytes -= st.bytes
}

// measure updates s.bytes. The slack is proportional to the size, so that the cost of traversals
// is proportional to the allocations between them.
func (s *state) measure() {
	used := s.vm.Used()
	if used <= s.validUntil {
		return
	}
	retained := s.vm.Retained()
	slack := max(retained/4, minStateSlack)
	s.bytes, s.validUntil = retained+slack, used+slack
}
