package ann

import (
	"errors"

	"github.com/RoaringBitmap/roaring/v2"
)

const (
	// The copies of a part are read in tasks of taskDocs documents, up to roundTasks at a time.
	taskDocs   = 256
	roundTasks = 32
)

var errTooMany = errors.New("too many candidates for one task")

// copyTask finds the candidates among some documents of a part.
type copyTask struct {
	docs  roaring.Bitmap
	found []candidate
	err   error
}

// scanCopies adds candidates from the copies of some documents of a part.
func (s *search) scanCopies(part int, allowed *roaring.Bitmap) error {
	p := Part{s.parts[part].Source, allowed}
	if p.size() <= 2*taskDocs {
		return p.Source.visit(p.Allowed, s.step, func(r record) { s.addCopy(part, r) })
	}
	wanted, docs, tasks := p.Allowed.ManyIterator(), make([]uint32, taskDocs), make([]copyTask, roundTasks)
	// The first round is one task, whose candidates set a limit for the others.
	for size := 1; ; size = roundTasks {
		n := 0
		for ; n < size; n++ {
			count := wanted.NextMany(docs)
			if count == 0 {
				break
			}
			tasks[n].docs.Clear()
			tasks[n].docs.AddMany(docs[:count])
		}
		if n == 0 {
			return nil
		}
		inParallel(n, func(i int) { s.runCopyTask(part, &tasks[i]) })
		for i := range n {
			if err := s.addTask(part, &tasks[i]); err != nil {
				return err
			}
		}
	}
}

// runCopyTask finds the candidates of one task without modifying s. The task fails with errTooMany
// if it finds too many, which can happen if documents have several vectors.
func (s *search) runCopyTask(part int, t *copyTask) {
	t.found = t.found[:0]
	step := func() error {
		if len(t.found) > 2*taskDocs {
			return errTooMany
		}
		return s.ctx.Err()
	}
	t.err = s.parts[part].Source.visit(&t.docs, step, func(r record) {
		if lo, hi := s.bounds(part, r); float32(lo) <= s.copies.limit && len(t.found) <= 2*taskDocs {
			t.found = append(t.found, candidate{lo, hi, makeRef(part, r.doc())})
		}
	})
}

func (s *search) addTask(part int, t *copyTask) error {
	if errors.Is(t.err, errTooMany) {
		return s.parts[part].Source.visit(&t.docs, s.step, func(r record) { s.addCopy(part, r) })
	}
	if t.err != nil {
		return t.err
	}
	for _, c := range t.found {
		if !s.isResolved(c.ref) {
			s.copies.add(c.ref, c.lo, c.hi)
		}
	}
	return s.step()
}

func (s *search) bounds(part int, r record) (lo, hi float64) {
	return s.queries[part][r.frame()].Interval(r.copy(), r.drift(), s.exact)
}

// addCopy adds a record to the candidates if it may be among the nearest.
func (s *search) addCopy(part int, r record) {
	lo, hi := s.bounds(part, r)
	if id := makeRef(part, r.doc()); float32(lo) <= s.copies.limit && !s.isResolved(id) {
		s.copies.add(id, lo, hi)
	}
}
