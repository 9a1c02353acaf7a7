package purge

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/bubble"
)

const (
	interval = 28 * 24 * time.Hour
	// storeTime is how long the fake store takes to purge.
	storeTime = time.Minute
)

// fakeNode implements Host and Store. Its fields are guarded by mu.
type fakeNode struct {
	*Purger
	t    *testing.T
	fs   vfs.FS
	stop func()

	mu        sync.Mutex
	replica   bool
	end       engine.Offset
	term      string
	inTransit []uint16
	peers     []string
	backupErr error
	purges    []time.Time // when each completed call of PurgeTo began
	announced ID
	keptLinks bool
	// The calls of Reclaim and PurgeIndexes.
	reclaims, indexPurges int
}

func startNode(t *testing.T, replica bool) *fakeNode {
	n := &fakeNode{t: t, fs: vfs.NewMem(), replica: replica, end: 100, stop: func() {}}
	n.restart()
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *fakeNode) restart() {
	n.stop()
	p := New(Options{Host: n, Interval: func() time.Duration { return interval }, FS: n.fs, Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { p.Run(ctx) })
	n.Purger, n.stop = p, func() { cancel(); running.Wait() }
	synctest.Wait()
}

func (n *fakeNode) with(fn func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	fn()
}

func read[T any](n *fakeNode, field *T) (v T) {
	n.with(func() { v = *field })
	return v
}

func (n *fakeNode) Store() Store                    { return n }
func (n *fakeNode) Following() bool                 { return read(n, &n.replica) }
func (n *fakeNode) End() engine.Offset              { return read(n, &n.end) }
func (n *fakeNode) SlotsInTransit() []uint16        { return slices.Clone(read(n, &n.inTransit)) }
func (n *fakeNode) Migrating(uint16) bool           { return false }
func (n *fakeNode) Peers() []string                 { return read(n, &n.peers) }
func (n *fakeNode) Announce(id ID)                  { n.with(func() { n.announced = id }) }
func (n *fakeNode) EndCursors()                     {}
func (n *fakeNode) ClearMemory()                    {}
func (n *fakeNode) TermBefore(engine.Offset) string { return read(n, &n.term) }

func (n *fakeNode) PurgeIndexes(context.Context) error {
	n.with(func() { n.indexPurges++ })
	return nil
}

func (n *fakeNode) RenewBackup(context.Context, engine.Offset) error { return read(n, &n.backupErr) }

func (n *fakeNode) Reclaim(_ context.Context, o engine.ReclaimOptions, _ func(engine.PurgeProgress)) (engine.Offset, error) {
	n.with(func() { n.reclaims, n.keptLinks = n.reclaims+1, o.KeepLinks })
	return n.End(), nil
}

func (n *fakeNode) PurgeTo(ctx context.Context, offset engine.Offset, _ func(engine.PurgeProgress)) (engine.PurgeResult, error) {
	r := engine.PurgeResult{Offset: offset, Time: time.Now()}
	if err := wake.Sleep(ctx, storeTime); err != nil {
		return r, err
	}
	n.with(func() { n.purges = append(n.purges, r.Time) })
	return r, nil
}

func (n *fakeNode) request() ID {
	n.t.Helper()
	id, err := n.Request(0)
	if err != nil {
		n.t.Fatal(err)
	}
	return id
}

// expect checks the completed request after enough time for one pass.
func (n *fakeNode) expect(completed ID) *Status {
	n.t.Helper()
	time.Sleep(storeTime + 2*time.Second)
	st := n.Status()
	if st.Completed != completed {
		n.t.Fatalf("got %+v, want request %d to be the completed one", st, completed)
	}
	return st
}

func TestNewRequestCoversLaterDeletions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, false)
		n.request()
		time.Sleep(storeTime / 2)
		n.with(func() { n.end = 200 })
		id := n.request()
		if st := n.expect(id); st.Offset != 200 || st.Running || read(n, &n.announced) != id {
			t.Errorf("got %+v", st)
		}
		if _, err := n.Request(ID(time.Now().AddDate(2, 0, 0).UnixMilli())); !errors.Is(err, ErrInvalidID) {
			t.Errorf("an ID in the far future: %v", err)
		}
	})
}

func TestRequestAndResultSurviveRestarts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, false)
		id := n.request()
		time.Sleep(storeTime / 2)
		n.restart()
		before := n.expect(id)
		n.restart()
		if st := n.expect(id); st.Offset != 100 || !st.Time.Equal(before.Time) || len(read(n, &n.purges)) != 1 {
			t.Errorf("got %+v, want the result %+v", st, before)
		}
	})
}

func TestInterruptedPassContinuesUnderWrites(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(n *fakeNode)
		offset   engine.Offset
		reclaims int
	}{
		"writes":        {func(n *fakeNode) { n.end = 200 }, 100, 1},
		"lost log tail": {func(n *fakeNode) { n.end = 90 }, 90, 2},
		"other history": {func(n *fakeNode) { n.end, n.term = 200, "other" }, 200, 2},
		"full sync":     {func(n *fakeNode) { n.end = 200; n.Void() }, 200, 2},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := startNode(t, false)
				id := n.request()
				time.Sleep(storeTime / 2)
				n.stop()
				c.change(n)
				n.announced = 0
				n.restart()
				if read(n, &n.announced) != id {
					t.Error("the request was not announced to the replicas")
				}
				st, reclaims := n.expect(id), read(n, &n.reclaims)
				if st.Offset != c.offset || reclaims != c.reclaims || st.Time.Equal(id.Time()) != (reclaims == 1) {
					t.Errorf("got %+v after %d reclaims, want offset %d after %d", st, reclaims, c.offset, c.reclaims)
				}
			})
		})
	}
}

func TestReplicaWaitsForItsPrimary(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, true)
		id := n.request()
		n.Announced(id - 1)
		n.expect(0)
		n.Announced(id)
		n.expect(id)

		n.Announced(id + 1) // it has missed this request
		n.expect(id + 1)

		n.Void()
		n.restart()
		n.expect(0)
		n.with(func() { n.replica = false })
		n.expect(id + 1)
	})
}

func TestVoidDiscardsRunningPass(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, false)
		id := n.request()
		time.Sleep(storeTime / 2)
		voided := time.Now()
		n.Void()
		if st := n.expect(id); st.Time.Before(voided) {
			t.Errorf("the pass began at %v, before the full sync", st.Time)
		}
	})
}

func TestPrimaryWaitsForEarlierMigrationsOnly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, false)
		n.with(func() { n.inTransit = []uint16{1, 2} })
		id := n.request()
		if n.expect(0); read(n, &n.announced) != 0 {
			t.Error("the replicas were told to begin")
		}
		n.with(func() { n.inTransit = []uint16{3} })
		n.expect(id)
	})
}

func TestFailureIsReportedAndRetried(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, false)
		n.with(func() { n.backupErr = errors.New("access denied") })
		id := n.request()
		if st := n.expect(0); !st.Running || st.Failures != 1 || st.Error != "backup: access denied" {
			t.Errorf("got %+v", st)
		}
		n.with(func() { n.backupErr, n.end = nil, 200 })
		if st := n.expect(id); st.Failures != 0 || st.Error != "" || st.Offset != 100 || read(n, &n.indexPurges) != 1 {
			t.Errorf("got %+v after %d purges of the indexes", st, read(n, &n.indexPurges))
		}
	})
}

func TestAutomaticPurgeSkipsUnchangedLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, true)
		n.stop()
		n.o.Interval = func() time.Duration { return time.Hour }
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go n.Run(ctx)
		time.Sleep(4 * time.Hour)
		if st := n.Status(); len(read(n, &n.purges)) != 1 || st.Age > time.Hour+2*time.Minute {
			t.Fatalf("got %+v after the purges %v", st, read(n, &n.purges))
		}
		n.with(func() { n.end++ })
		time.Sleep(time.Hour + 5*time.Minute)
		if st := n.Status(); st.Offset != 101 {
			t.Errorf("got %+v", st)
		}
	})
}

func TestOnlyRequestedPurgeRemovesLinks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, false)
		n.stop()
		n.o.Interval = func() time.Duration { return time.Hour }
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go n.Run(ctx)
		if time.Sleep(2 * time.Hour); !read(n, &n.keptLinks) {
			t.Error("an automatic purge has removed links")
		}
		n.request()
		if time.Sleep(time.Second); read(n, &n.keptLinks) {
			t.Error("a requested purge has kept links")
		}
	})
}

func TestSchedule(t *testing.T) {
	created := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	requested := created.Add(40 * 24 * time.Hour)
	taken := map[time.Time]float64{}
	for _, phase := range []float64{0, 0.25, 0.5, 0.99} {
		r := record{Created: created, Phase: phase}
		for now := created; now.Before(created.AddDate(1, 0, 0)); now = now.Add(time.Hour) {
			if now.Equal(requested) {
				r.Time = now
			}
			if now.Sub(r.cleanAt()) > interval {
				t.Fatalf("phase %v: no purge from %v to %v", phase, r.cleanAt(), now)
			}
			if r.due(now, now, interval) || r.due(now, created, 0) {
				t.Fatalf("phase %v: due at a start, or without an interval", phase)
			}
			if !r.due(now, created, interval) {
				continue
			}
			if other, ok := taken[now]; ok || now.Sub(created) < 24*time.Hour {
				t.Fatalf("phase %v: due at %v, on the first day or with phase %v", phase, now, other)
			}
			r.Time, taken[now] = now, phase
		}
	}
	if len(taken) > 4*14 {
		t.Errorf("four nodes purged %d times in a year", len(taken))
	}
}

func TestOldRequestIsNotRepeated(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, true)
		n.Announced(ID(time.Now().Add(-interval - time.Hour).UnixMilli()))
		if st := n.expect(0); st.Running {
			t.Errorf("got %+v", st)
		}
	})
}

func TestAbsentPeers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t, false)
		n.with(func() { n.peers = []string{"a:1", "b:1", "c:1"} })
		n.expect(0)
		n.with(func() { n.peers = []string{"a:1"} })
		n.restart()
		if err := n.ForgetPeer("b:1"); err != nil {
			t.Fatal(err)
		}
		n.restart()
		if got := n.Status().AbsentPeers; !slices.Equal(got, []string{"c:1"}) {
			t.Errorf("got %v", got)
		}
		n.stop()
		if got := n.record.notePeers(nil, time.Now().Add(peerMemory+time.Hour)); !slices.Equal(got, []string{"a:1"}) {
			t.Errorf("got %v a week later", got)
		}
	})
}
