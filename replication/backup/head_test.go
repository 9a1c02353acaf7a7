package backup

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// limitVersions makes b reject each object's writes beyond a limit.
func limitVersions(b *buckettest.Faulty, limit int) (attempts map[string]int) {
	attempts = map[string]int{}
	b.Rule(func(c buckettest.Call) (f buckettest.Fault) {
		if c.Op == buckettest.Put {
			if attempts[c.Name]++; attempts[c.Name] > limit {
				f.Err = bucket.ErrRejected
			}
		}
		return f
	})
	return attempts
}

func TestHeadVersionsAreBounded(t *testing.T) {
	t.Parallel()
	const limit = maxHeadWrites + maxFirstUpdates
	b := buckettest.New(memory())
	attempts := limitVersions(b, limit)
	var w headWriter
	h := repo.Head{Line: newID(), Terms: repo.Terms{{ID: newID()}}}
	for h.Keep = range 3 * maxHeadWrites {
		if _, err := w.put(t.Context(), b, h); err != nil {
			t.Fatal(err)
		}
		w.updateFirst(t.Context(), b, h, false)
		w.resume(w.ref)
	}
	if len(attempts) != 3 || attempts[h.Name()] != limit {
		t.Errorf("writes by object: %v", attempts)
	}
}

// TestVersionLimit covers an idle node, and a restart that must finish a term whose objects have
// reached the limit.
func TestVersionLimit(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	limitVersions(b, 1)
	n := newNode(t, b)
	n.write(20)
	n.archived()
	n.m.Close()
	n.write(20)
	n.stop()
	n.start()
	n.write(20)
	n.archived()
	idle := time.Now()
	n.archived()
	l, err := repo.Load(t.Context(), b)
	n.fatal(err)
	if len(l.Heads) != 2 || len(l.Problems)+len(l.Unrecognized)+len(repo.Conflicts(l)) > 0 {
		t.Errorf("%+v", l)
	}
	plan, err := repo.Plan(l, repo.Target{Time: idle})
	n.fatal(err)
	restoreAndCompare(t, b, plan, n.points[len(n.points)-1])
}

// TestEarlierReleasesFindTheEnd reads the archive through the first object of its head only.
func TestEarlierReleasesFindTheEnd(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := smallPieces(t, b, 64<<10)
	n.archiveSmallPieces(1)
	n.archived()
	first := repo.HeadRef{Line: n.m.o.Line.BackupRole().Line, Term: repo.Terms(n.store.Log().Terms()).Last()}
	limitVersions(b, 1)
	poll.Until(t, "the head has moved", func() bool {
		l, err := repo.Load(t.Context(), b)
		return err == nil && l.Heads[0].Sequence > 0
	})
	b.Rule(nil)
	n.archiveSmallPieces(2 * n.piece)
	n.archived()
	head, err := repo.GetHead(t.Context(), b, first)
	n.fatal(err)
	end := n.store.Log().End()
	if at, err := n.m.archive.advanceOverPieces(t.Context(), first.Line, first.Term, head.Offset, end); err != nil || at != end {
		t.Errorf("the pieces lead from %d to %d, want %d: %v", head.Offset, at, end, err)
	}
	n.stop()
	if head, err := repo.GetHead(t.Context(), b, first); err != nil || head.Offset != end {
		t.Errorf("after a shutdown: got %+v, %v, want offset %d", head, err, end)
	}
}

func TestFirstHeadGetsAHoleAfterAnOutage(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	w := headWriter{ref: repo.HeadRef{Sequence: 1}}
	h := repo.Head{Line: newID(), Terms: repo.Terms{{ID: newID()}}, Holes: []repo.Hole{{To: 1}}}
	for _, err := range []error{errUnreachable, nil} {
		b.FailAll(err)
		w.updateFirst(t.Context(), b, h, false)
	}
	if got, err := repo.GetHead(t.Context(), b, h.Ref()); err != nil || len(got.Holes) != 1 {
		t.Errorf("got %+v, %v", got, err)
	}
}
