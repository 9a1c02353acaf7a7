package load

import (
	"bufio"
	"cmp"
	"encoding/gob"
	"io"
	"iter"
	"strings"
	"sync"
)

const (
	// maxQueueBytes bounds the names that a keyQueue holds in memory. It spills the others to disk.
	maxQueueBytes = 16 << 20
	queueOverhead = 48 // bytes per name
)

// keyState is what is known about the keys of one name, in all databases. Its fields are exported
// for package gob.
type keyState struct {
	// Fresh is set if the source has written the name since the queue was last taken.
	Fresh bool
	// Sourced is set if the source has written the name at all. Any other key that only the target
	// has belongs to another client.
	Sourced bool
	// Mismatches counts the comparisons that have failed since the source's last write.
	Mismatches int
}

func (s keyState) merge(other keyState) keyState {
	merged := keyState{Fresh: s.Fresh || other.Fresh, Sourced: s.Sourced || other.Sourced}
	if !merged.Fresh {
		merged.Mismatches = max(s.Mismatches, other.Mismatches)
	}
	return merged
}

type keySet map[string]keyState

// keyQueue holds key names in bounded memory. A name that has been spilled can occur again. It is
// safe for concurrent use, and its zero value is empty.
type keyQueue struct {
	mu  sync.Mutex
	now generation
}

// generation is the content of a keyQueue between two calls of take.
type generation struct {
	recent  keySet
	bytes   int // of recent
	spool   *spool
	encoder *gob.Encoder
	spilled int // the number of sets in spool
	err     error
}

func (q *keyQueue) add(name string, state keyState) {
	q.mu.Lock()
	defer q.mu.Unlock()
	g := &q.now
	old, found := g.recent[name]
	if state = state.merge(old); found && state == old {
		return
	}
	if g.recent == nil {
		g.recent = keySet{}
	}
	g.recent[strings.Clone(name)] = state // name may share its memory with a large command
	if !found {
		g.bytes += len(name) + queueOverhead
	}
	if g.bytes > maxQueueBytes {
		g.spill()
	}
}

func (g *generation) spill() {
	if g.spool == nil {
		g.spool = newSpool()
		g.encoder = gob.NewEncoder(g.spool)
	}
	g.err = cmp.Or(g.err, g.encoder.Encode(g.recent))
	g.recent, g.bytes, g.spilled = nil, 0, g.spilled+1
}

// isFresh reports whether the source has written a name since the last take. It may miss a name
// that has been spilled.
func (q *keyQueue) isFresh(name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.now.recent[name].Fresh
}

// take empties the queue, and returns its former content in parts, to be iterated once. After an
// error, names have been lost.
func (q *keyQueue) take() iter.Seq2[keySet, error] {
	q.mu.Lock()
	g := q.now
	q.now = generation{}
	q.mu.Unlock()
	return func(yield func(keySet, error) bool) {
		if g.spool != nil {
			defer g.spool.end(io.EOF)
			decoder := gob.NewDecoder(bufio.NewReader(g.spool))
			for range g.spilled {
				var set keySet
				err := g.err
				if err == nil {
					err = decoder.Decode(&set)
				}
				if !yield(set, err) || err != nil {
					return
				}
			}
		}
		if len(g.recent) > 0 {
			yield(g.recent, nil)
		}
	}
}
