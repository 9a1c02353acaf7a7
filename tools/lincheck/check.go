package lincheck

import (
	"hash/maphash"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
)

// checkTimeout and maxSteps limit the check of one history. Only maxSteps applies in virtual time.
const (
	checkTimeout = 20 * time.Second
	maxSteps     = 10_000_000
)

// Check reports whether the object's history is linearizable. The result is porcupine.Unknown if
// the search takes too long.
func (o *Object) Check() porcupine.CheckResult {
	return check(o.kind, initial(o.kind), o.prunedHistory(), maxSteps)
}

// specification is the type of apply.
type specification func(kind, state, operation, observed) (bool, state)

// check searches for a linearization, and applies at most limit operations.
func check(k kind, from state, history []porcupine.Operation, limit int64) porcupine.CheckResult {
	var steps atomic.Int64
	limited := func(k kind, s state, op operation, out observed) (bool, state) {
		if steps.Add(1) > limit {
			return false, s
		}
		return apply(k, s, op, out)
	}
	result := porcupine.CheckOperationsTimeout(model(k, from, limited), history, checkTimeout)
	if result == porcupine.Illegal && steps.Load() > limit {
		return porcupine.Unknown
	}
	return result
}

// model returns the porcupine model for a kind.
func model(k kind, from state, apply specification) porcupine.Model {
	if k == unorderedSet || k == geo {
		return nondeterministicModel(k, from, apply)
	}
	seed := maphash.MakeSeed()
	return porcupine.Model{
		Init: func() any { return from },
		Step: func(s, in, out any) (bool, any) {
			ok, next := apply(k, s.(state), in.(operation), out.(observed))
			return ok, next
		},
		Hash:              func(s any) uint64 { return maphash.Comparable(seed, s.(state)) },
		DescribeOperation: func(in, out any) string { return describe(in.(operation), out.(observed)) },
	}
}

// prunedHistory returns the history, with fewer ways to linearize the writes that have an unknown
// outcome and whose value no reply shows.
func (o *Object) prunedHistory() []porcupine.Operation {
	o.mu.Lock()
	defer o.mu.Unlock()
	history := slices.Clone(o.history)
	var replies strings.Builder
	for _, p := range history {
		if p.Input.(operation).action != write {
			replies.WriteString(p.Output.(observed).text)
			replies.WriteByte('\n')
		}
	}
	unread := func(p porcupine.Operation) bool {
		op := p.Input.(operation)
		return op.action == write && !strings.Contains(replies.String(), op.value)
	}
	unseen := func(p porcupine.Operation) bool { return !p.Output.(observed).known && unread(p) }
	switch o.kind {
	case register:
		// Such writes can be linearized after the end.
		return slices.DeleteFunc(history, unseen)
	case list:
		// So can these, unless they count toward the length that a later append returned. No read
		// shows that append either.
		last := int64(math.MinInt64)
		for _, p := range history {
			if p.Output.(observed).known && unread(p) {
				last = max(last, p.Return)
			}
		}
		history = slices.DeleteFunc(history, func(p porcupine.Operation) bool { return p.Call > last && unseen(p) })
	case queue, stream:
		// Such writes may have been applied and then taken.
	default:
		return history
	}
	// Only the length of their values matters. With equal values, the search visits subsets of these
	// writes instead of permutations.
	for i, p := range history {
		if op := p.Input.(operation); unseen(p) {
			op.value = strings.Repeat("?", len(op.value)-1) + ";"
			history[i].Input = op
		}
	}
	return history
}
