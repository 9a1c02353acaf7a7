package jsoncmd

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/types/document"
)

// match is a location that a write has selected.
type match struct {
	at        json.Location
	following int // see document.Span; 0 unless matches are merged
	// result is the value to reply with. It is Invalid if the match had the wrong type.
	result json.Value
}

// collect stores the matches of p in r.matches, so that edits cannot affect the selection.
func (r *request) collect(p jsonpath.Path) error { return r.collectSpans(p, false) }

// absorb is document.Span.Absorb.
func (m *match) absorb(at json.Location) bool {
	s := document.Span{At: m.at, Following: m.following}
	absorbed := s.Absorb(document.Span{At: at})
	m.following = s.Following
	return absorbed
}

// collectSpans is like collect. If merge is set, consecutive elements of an array share a match.
func (r *request) collectSpans(p jsonpath.Path, merge bool) error {
	r.matches, r.steps, r.names = r.matches[:0], r.steps[:0], r.names[:0]
	var previous json.Location
	r.Txn.Refund(r.matchCharge)
	r.matchCharge = 0
	memory, maxMatches := 0, baseMatches+r.doc.Size()
	return r.each(p, func(at json.Location, _ json.Value) error {
		if r.edits--; r.edits < 0 && r.canMove() && !p.IsRoot() {
			return errNeedsWorker
		}
		if merge && len(r.matches) > 0 && r.matches[len(r.matches)-1].absorb(at) {
			return nil
		}
		if memory += matchBytes + len(at)*stepBytes; memory > maxMatchBytes || len(r.matches) == maxMatches {
			return errTooManyMatches
		}
		if uncharged := memory - r.matchCharge; uncharged >= chargeStep {
			if err := r.Txn.Charge(uncharged); err != nil {
				return err
			}
			r.matchCharge = memory
		}
		r.steps = reserve(r.steps, len(at))
		start := len(r.steps)
		for i, step := range at {
			if i < len(previous) && bytes.Equal(step.Name, previous[i].Name) {
				step.Name = previous[i].Name
			} else { // copy the name, which would otherwise keep its entire page in memory
				memory += len(step.Name)
				r.names = append(reserve(r.names, len(step.Name)), step.Name...)
				step.Name = r.names[len(r.names)-len(step.Name):]
			}
			r.steps = append(r.steps, step)
		}
		previous = slices.Clip(r.steps[start:])
		r.matches = append(r.matches, match{at: previous})
		return nil
	})
}

// reserve returns block if it has space for n more items, and otherwise a new, empty block. The old
// items are not copied, because existing slices still refer to the old block.
func reserve[T any](block []T, n int) []T {
	const minBlock, maxBlock = 32, 16 << 10
	if cap(block)-len(block) >= n {
		return block
	}
	return make([]T, 0, max(n, minBlock, min(2*cap(block), maxBlock)))
}

// editFunc changes the value v at a location, and returns the result for the reply. It returns an
// Invalid value, and changes nothing, if it does not apply to v.
type editFunc func(at json.Location, v json.Value) (json.Value, error)

// editAll edits each collected match, and returns the last result that is not Invalid. An edit
// affects only locations inside its own value, so editing the deepest first keeps all others valid.
// A value that matched twice is edited twice.
func (r *request) editAll(edit editFunc) (last json.Value, err error) {
	r.order = r.order[:0]
	for i := range r.matches {
		r.order = append(r.order, int32(i))
	}
	slices.SortFunc(r.order, func(a, b int32) int {
		return cmp.Or(cmp.Compare(len(r.matches[b].at), len(r.matches[a].at)), cmp.Compare(a, b))
	})
	for _, i := range r.order {
		m := &r.matches[i]
		if m.result, err = edit(m.at, r.doc.Root().At(m.at)); err != nil {
			return last, err
		}
	}
	for i := len(r.matches) - 1; i >= 0 && !last.Exists(); i-- {
		last = r.matches[i].result
	}
	return last, nil
}

// update edits the matches of p in the existing key args[1], and saves the document if any
// edit applied. growth is the number of bytes that an edit adds.
func (r *request) update(p jsonpath.Path, growth int, edit editFunc) (last json.Value, err error) {
	if !r.doc.Exists() {
		return last, errNoKey
	}
	if err = r.collect(p); err != nil {
		return last, err
	}
	if err = r.checkGrowth(growth); err != nil {
		return last, err
	}
	if last, err = r.editAll(edit); err != nil || !last.Exists() {
		return last, err
	}
	return last, r.save(1, r.Cmd.Name)
}

// updateLengths is update for the commands that reply with integers. noMatch is the error for a
// legacy path to which no edit applied.
func (r *request) updateLengths(p jsonpath.Path, growth int, noMatch error, edit editFunc) error {
	last, err := r.update(p, growth, edit)
	switch {
	case err != nil:
		return err
	case !p.Legacy():
		r.replyResults()
	case last.Exists():
		r.Out.Int(last.Int())
	default:
		return noMatch
	}
	return nil
}

// replyResults replies with an array of the results, which are numbers or Invalid.
func (r *request) replyResults() {
	r.Out.Array(len(r.matches))
	for i := range r.matches {
		if v := r.matches[i].result; v.Exists() {
			r.replyNumber(v)
		} else {
			r.Out.Null()
		}
	}
}

func length(n int) json.Value { return json.IntValue(int64(n)) }
