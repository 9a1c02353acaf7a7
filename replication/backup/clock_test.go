package backup

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// later waits a few milliseconds, and returns a time in the middle of the wait.
func later(t *testing.T) time.Time {
	t.Helper()
	began := time.Now()
	poll.Until(t, "the clock advances", func() bool { return time.Since(began) > 40*time.Millisecond })
	return began.Add(20 * time.Millisecond)
}

// TestTimeBeforeARestart deletes all keys and restarts the node while the storage is unreachable.
// Restoring an earlier time must exclude the deletion, even though the next process archives the
// earlier writes and the deletion together.
func TestTimeBeforeARestart(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.write(300)
	n.archived()
	b.Rule(func(buckettest.Call) buckettest.Fault { return buckettest.Fault{Delay: time.Hour} })
	n.write(200)
	want := n.points[len(n.points)-1]
	at := later(t)
	n.write(100) // must not be restored
	n.m.cancel() // otherwise Close waits for the storage
	n.stop()
	b.Rule(nil)
	n.start()
	n.write(10)
	n.archived()
	n.restoreAt(at, want)
}

// restoreAt restores a time and compares the result with want.
func (n *node) restoreAt(at time.Time, want point) {
	n.t.Helper()
	l, err := repo.Load(n.t.Context(), n.b)
	n.fatal(err)
	plan, err := repo.Plan(l, repo.Target{Time: at})
	n.fatal(err)
	restoreAndCompare(n.t, n.b, plan, want)
}

// TestClockAhead archives and merges small pieces on a node whose clock is ahead of the storage's.
// Times follow the storage's clock before and after the merge.
func TestClockAhead(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	for name, ahead := range map[string]time.Duration{"ahead": time.Hour, "behind": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			n := prepareNode(t, s.b)
			clock := func() time.Time { return s.now().Add(ahead) }
			n.o.Now, n.clock, n.piece = clock, clock, soak.Size[uint64](2<<20, pieceBytes)
			n.start()
			t.Cleanup(n.stop)
			n.write(200)
			n.archived()
			n.write(300)
			want := n.points[len(n.points)-1]
			n.archived()
			// The measured skew can be off by the duration of one upload, so the margins are wide.
			at := s.now().Add(time.Minute)
			s.ahead.Add(int64(2 * time.Minute))
			n.archived()
			n.archived() // this round has certainly measured the skew after the jump
			n.write(50)
			n.archived()
			n.restoreAt(at, want)
			n.fillPieces()
			line := n.m.o.Line.BackupRole().Line
			poll.Until(t, "the small pieces are merged", func() bool {
				merged := true
				err := n.b.List(t.Context(), repo.LogDir(line, ""), "", func(o bucket.Object) error {
					p, err := repo.ParsePiece(o.Name)
					merged = merged && (err != nil || p.To != want.position.Offset)
					return nil
				})
				return err == nil && merged
			})
			n.restoreAt(at, want)
		})
	}
}

// fillPieces writes a full piece's worth of log, as a few dozen small pieces.
func (n *node) fillPieces() {
	n.t.Helper()
	tx := n.store.NewTxn()
	value := make([]byte, n.piece/32)
	for i := range 32 + 8 {
		n.randomize(value)
		name := []byte{'b', byte(i)}
		k := engine.Key{Slot: keys.Slot(name), DB: n.store.DB(0), Name: name}
		tx.Lock([]uint16{k.Slot}, true)
		n.fatal(tx.Put(k, keys.Header{Type: keys.TypeString}, value))
		n.fatal(tx.Commit())
		n.fatal(n.m.WaitArchived(n.t.Context(), n.store.Log().End()))
	}
}

// TestMarksAfterClockStepsBack checks that records after a mark count as later, regardless of
// their timestamps.
func TestMarksAfterClockStepsBack(t *testing.T) {
	t.Parallel()
	marks := []repo.Mark{{Offset: 100, Wall: 10_000}, {Offset: 200, Wall: 30_000}, {Offset: 300, Wall: 24_000}, {Offset: 400, Wall: 40_000}}
	limit := repo.Limit{Offset: 400, Wall: 25_000}
	_, err := new(Fetcher).part(ended(1000), &repo.Unpacked{Marks: marks}, &limit)
	if err != nil || limit.MinOffset != 100 || limit.Offset != 200 {
		t.Errorf("%+v, %v", limit, err)
	}
}

// ended is a sink that is already past every limit.
type ended uint64

func (e ended) End() uint64                   { return uint64(e) }
func (ended) add(*wal.Verbatim, []byte) error { return nil }

// TestBlockedSnapshotDoesNotRetainLog checks that the log stays within its limit while a snapshot
// is blocked by unreachable storage.
func TestBlockedSnapshotDoesNotRetainLog(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := prepareNode(t, b)
	n.change(func(s *Settings) { s.MaxHeld = 2 << 20 })
	n.start()
	t.Cleanup(n.stop)
	t.Cleanup(n.m.cancel) // otherwise Close waits for the storage
	n.write(300)
	n.archived()
	n.write(300)
	var unreachable atomic.Bool
	sending := make(chan struct{}, 100)
	b.Rule(func(c buckettest.Call) buckettest.Fault {
		if c.Op == buckettest.Put && strings.HasPrefix(c.Name, "data/") {
			unreachable.Store(true)
			sending <- struct{}{}
		}
		if unreachable.Load() {
			return buckettest.Fault{Delay: time.Hour}
		}
		return buckettest.Fault{}
	})
	_, err := n.m.Snapshot(t.Context())
	n.fatal(err)
	<-sending
	n.write(3000) // exceeds the limit by more than a segment
	log := n.store.Log()
	poll.Within(t, "the log hold is released", 2*time.Minute, func() bool {
		n.write(20)
		n.fatal(n.store.Flush(t.Context()))
		return log.Start() > n.points[1].position.Offset
	})
}

// If the process stalls between reading the log's end and reading the clock, timedEnd must not pair
// the old end with the later time.
func TestTimedEndAfterStall(t *testing.T) {
	t.Parallel()
	var clock int64
	stalls := 3
	logEnd := func() uint64 { // the log grows by one byte per millisecond
		end := uint64(clock)
		if stalls--; stalls >= 0 {
			clock += 1000
		}
		return end
	}
	if end, began, wall := timedEnd(logEnd, func() int64 { return clock }); end != uint64(wall) || began > wall {
		t.Errorf("got the end %d at time %d, read after time %d", end, wall, began)
	}
}
