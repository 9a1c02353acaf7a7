package engine

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// A crash test runs random transactions and, at a random write, clones the file system in the state
// that a crash would leave. It opens the clone and checks that:
//
//   - The store matches some prefix of the commits exactly, with no spurious, partial or reordered
//     writes.
//   - The prefix includes every commit that the sync policy guarantees.
//   - Check reports no problems.
//
// The test then continues on the clone, so that recovery is crashed too.

// commitPoint is the model after the commit that ends at an offset.
type commitPoint struct {
	end Offset
	m   model
}

// crasher clones the file system at the n-th write operation from now.
type crasher struct {
	countdown atomic.Int64
	acked     atomic.Uint64 // offset known to be durable

	mu       sync.Mutex
	fs       *vfs.MemFS
	cfg      vfs.CrashCloneCfg
	crashed  *vfs.MemFS
	ackedAt  Offset
	crashing string
}

func (c *crasher) String() string { return "crasher" }

// MaybeError is called before each operation of the file system.
func (c *crasher) MaybeError(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && c.countdown.Add(-1) == 0 {
		c.crash(fmt.Sprint(op.Kind, " ", filepath.Base(op.Path)))
	}
	return nil
}

func (c *crasher) crash(where string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ackedAt = c.acked.Load() // before the copy
	c.crashed = c.fs.CrashClone(c.cfg)
	c.crashing = where
}

func (c *crasher) done() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.crashed != nil
}

// crashTest is a series of crashes of one store.
type crashTest struct {
	modelTest
	policy  wal.Policy
	history []commitPoint
	cr      *crasher
	flushes sync.WaitGroup
	o       Options
	// The offset that must survive the last crash, and where that crash occurred.
	mustSurvive Offset
	crashing    string
}

// begin arms a crash on fs.
func (ct *crashTest) begin(fs *vfs.MemFS) {
	cr := &crasher{fs: fs}
	// A killed process loses nothing that the operating system has received. A power loss may lose
	// any unsynced data.
	cr.cfg.RNG = rand.New(rand.NewPCG(ct.rng.Uint64(), 0))
	cr.cfg.UnsyncedDataPercent = []int{0, 30, 90, 100}[ct.rng.IntN(4)]
	cr.countdown.Store(1 + int64(ct.rng.ExpFloat64()*400))
	cr.acked.Store(ct.mustSurvive)
	ct.cr = cr
	ct.o.FS = errorfs.Wrap(fs, cr)
}

// ack records the offset that must survive the crash.
func (ct *crashTest) ack() {
	safe := ct.s.log.Synced()
	if ct.cr.cfg.UnsyncedDataPercent == 100 {
		safe = ct.s.log.Written()
	}
	if ct.policy == wal.Always {
		safe = max(safe, ct.s.Stable())
	}
	ct.cr.acked.Store(max(safe, ct.cr.acked.Load()))
}

// step runs one transaction.
func (ct *crashTest) step() {
	ct.tx.ResetBarrier()
	before := ct.s.log.End()
	ct.group()
	if ct.s.log.End() != before {
		// A read-only group has a lower barrier than the preceding commit, but the same model.
		end := max(ct.tx.Barrier(), ct.history[len(ct.history)-1].end)
		ct.history = append(ct.history, commitPoint{end, ct.m.clone()})
	}
	switch ct.rng.IntN(4) {
	case 0:
		if ct.policy == wal.Always {
			ct.fatal(ct.s.WaitStable(ct.t.Context(), ct.tx.Barrier()))
		}
		fallthrough
	case 1:
		_, err := ct.s.FlushLog()
		ct.fatal(err)
	}
	if ct.rng.IntN(60) == 0 {
		ct.fatal(ct.s.Flush(ct.t.Context()))
	}
	if ct.rng.IntN(20) == 0 { // a drain that overlaps the next commits
		s := ct.s
		ct.flushes.Go(func() { _ = s.Flush(ct.t.Context()) }) // Close reports a failure
	}
	if ct.rng.IntN(200) == 0 {
		ct.clock.advance(time.Second)
	}
	ct.ack()
}

// verify compares the recovered store with the model at the expected commit.
func (ct *crashTest) verify() {
	end := ct.s.recovery.To
	if end < ct.mustSurvive {
		ct.t.Fatalf("crash at %s: recovered to %d, but %d was acknowledged (policy %v)", ct.crashing, end, ct.mustSurvive, ct.policy)
	}
	i := len(ct.history) - 1
	for ct.history[i].end > end {
		i--
	}
	ct.history = ct.history[:i+1]
	ct.m = ct.history[i].m.clone()
	ct.compareAll()
	checkStore(ct.t, ct.s)
}

// run crashes and recovers the store n times.
func (ct *crashTest) run(n int) {
	fs := vfs.NewCrashableMem()
	ct.history = []commitPoint{{0, model{}}}
	for point := range n {
		ct.begin(fs)
		s, err := Open("d", ct.o)
		ct.fatal(err)
		ct.s, ct.tx = s, s.NewTxn()
		if point > 0 {
			ct.verify()
		}
		for !ct.cr.done() {
			ct.step()
		}
		fs, ct.mustSurvive = ct.cr.crashed, ct.cr.ackedAt
		ct.crashing = fmt.Sprintf("%s, with %d%% of unsynced data kept", ct.cr.crashing, ct.cr.cfg.UnsyncedDataPercent)
		ct.flushes.Wait()
		ct.fatal(s.Close())
	}
}

// crashPoints returns the total number of crashes for all runs.
func crashPoints(t *testing.T) int {
	env := os.Getenv("CAIRN_CRASH_POINTS")
	if env == "" {
		return soak.Size(30, 240)
	}
	n, err := strconv.Atoi(strings.TrimSpace(env))
	if err != nil || n < 1 {
		t.Fatalf("CAIRN_CRASH_POINTS=%q is not a valid number", env)
	}
	return n
}

func TestCrash(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	perRun := min(30, (crashPoints(t)+2)/3) // at least one run for each policy
	runs := (crashPoints(t) + perRun - 1) / perRun
	base := seeds.Next(t)
	if env := os.Getenv("CAIRN_CRASH_SEED"); env != "" {
		base, _ = strconv.ParseUint(env, 10, 64)
	}
	for i := range runs {
		seed, policy := base+uint64(i), wal.Policy(i%3)
		t.Run(fmt.Sprintf("policy=%v/seed=%d", policy, seed), func(t *testing.T) {
			t.Parallel()
			clock := newFakeClock()
			ct := &crashTest{
				t: t, rng: rand.New(rand.NewPCG(seed, 1)), clock: clock, names: 60,
				policy: policy,
			}
			ct.o = testOptions(nil)
			ct.o.Now = clock.now
			ct.o.SyncPolicy = policy
			ct.o.MemTableBytes = 64 << 10
			ct.o.LogSegmentBytes = 32 << 10
			ct.o.RecordCacheBytes = -1
			ct.m = model{}
			ct.run(perRun)
		})
	}
}
