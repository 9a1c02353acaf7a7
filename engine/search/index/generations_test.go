package index

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
)

// viewNow returns the view that a query gets without any further work by the follower, once the
// wait at the start of a backfill is over. It returns nil if the query would wait.
func (f manualFollower) viewNow() *View {
	f.n.t.Helper()
	f.reconcile(f.m.catalog.takeChanges(false), false)
	_, err := f.readLog()
	f.n.must(errors.Join(err, f.maintain()))
	f.current[name{0, "i"}].created = time.Time{}
	ctx, cancel := context.WithCancel(f.n.ctx)
	cancel()
	v, err := f.m.View(ctx, 0, "i")
	if err == nil {
		f.n.t.Cleanup(v.Release)
	} else if !errors.Is(err, context.Canceled) {
		f.n.t.Fatal(err)
	}
	return v
}

func (f manualFollower) finishBackfills() {
	f.n.t.Helper()
	for len(f.verifying) > 0 {
		_, err := f.step()
		f.n.must(err)
	}
}

func TestNoViewIsPartial(t *testing.T) {
	t.Parallel()
	// Each case defines an index, and reports whether another node may have finished building it, so
	// that the generation before FT.ALTER is outdated.
	cases := map[string]func(manualFollower, Entry) bool{
		"new": func(f manualFollower, e Entry) bool {
			f.n.done(f.m.Put(f.n.ctx, e))
			return false
		},
		"missed and changed": func(f manualFollower, e Entry) bool {
			f.n.update(func(t *engine.Txn) error { return f.m.PutMissedLocked(t, e) })
			f.n.version++
			e.Version.Counter = f.n.version
			f.n.done(f.m.Put(f.n.ctx, e))
			return true
		},
		"replicated": func(f manualFollower, e Entry) bool {
			f.store.Freeze()
			hooks{f.m}.CatalogChanged(0, e.Name, e.encode())
			f.n.must(f.store.Promote())
			return true
		},
		"demoted and promoted": func(f manualFollower, e Entry) bool {
			f.n.done(f.m.Put(f.n.ctx, e))
			f.viewNow()
			f.store.Freeze()
			f.viewNow()
			f.n.must(f.store.Promote())
			return true
		},
	}
	for label, define := range cases {
		t.Run(label, func(t *testing.T) {
			n := newNode(t, Options{smallDB: 1})
			n.fill(0, 20, "first")
			f := n.useManualFollower()
			for i, definition := range []string{plain, plain + " n NUMERIC"} {
				built := define(f, n.entry(0, "i", definition))
				if v := f.viewNow(); v != nil {
					t.Fatalf("%s: during the backfill, the view is %+v", definition, v)
				}
				if got, want := f.m.Built(0, "i", 1), i > 0 && !built; got != want {
					t.Fatalf("%s: a query of the first field can run: got %t, want %t", definition, got, want)
				}
				f.finishBackfills()
				if got, err := documents(f.viewNow().Parts); len(got) != 20 {
					t.Fatalf("%s: got %d documents and error %v", definition, len(got), err)
				}
			}
		})
	}
}

func TestRecreatedIndexCountsItsOwnFailures(t *testing.T) {
	t.Parallel()
	const definition = "PREFIX 1 a: SCHEMA n NUMERIC"
	for _, followerSeesDrop := range []bool{false, true} {
		n := newNode(t, Options{})
		f := n.useManualFollower()
		set := func(key, value string) {
			n.update(func(t *engine.Txn) error { return setHash(t, n.key(0, key), "n", value) })
		}
		step := func() {
			_, err := f.step()
			n.must(err)
			f.finishBackfills()
		}
		set("a:valid", "1")
		set("a:corrected", "one")
		set("a:invalid", "two")
		n.done(f.m.Put(n.ctx, n.entry(0, "i", definition)))
		step()
		set("a:corrected", "3")
		step()
		n.done(f.m.Put(n.ctx, n.entry(0, "i", "")))
		if followerSeesDrop {
			step()
		}
		n.done(f.m.Put(n.ctx, n.entry(0, "i", definition)))
		step()
		info, err := f.m.Info(n.ctx, 0, "i")
		if n.must(err); info.Docs != 2 || info.Failures != 1 || info.LastErrorKey != "a:invalid" {
			t.Errorf("got %+v", info)
		}
	}
}

func TestRecreatedLargeIndexAnswersAtOnce(t *testing.T) {
	t.Parallel()
	const definition = "PREFIX 1 a: SCHEMA n NUMERIC"
	n := newNode(t, Options{smallDB: 1})
	f := n.useManualFollower()
	for key, value := range map[string]string{"a:valid": "1", "a:invalid": "two"} {
		n.update(func(t *engine.Txn) error { return setHash(t, n.key(0, key), "n", value) })
	}
	n.done(f.m.Put(n.ctx, n.entry(0, "i", definition)))
	f.viewNow()
	f.finishBackfills()
	before, err := f.m.Info(n.ctx, 0, "i")
	n.must(err)
	n.done(f.m.Put(n.ctx, n.entry(0, "i", "")))
	n.done(f.m.Put(n.ctx, n.entry(0, "i", definition)))
	if f.viewNow() == nil {
		t.Fatal("queries wait for the adopted index")
	}
	info, err := f.m.Info(n.ctx, 0, "i")
	if n.must(err); info.Docs != 1 || info.Failures == 0 || info.Failures != before.Failures || info.Indexing {
		t.Errorf("got %+v", info)
	}
}
