package index

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/tools/poll"
)

// manualFollower is a follower that runs only when the test calls it.
type manualFollower struct {
	*follower
	n *node
}

// useManualFollower replaces the node's manager with a manual follower.
func (n *node) useManualFollower() manualFollower {
	n.t.Helper()
	n.must(n.m.Close())
	m := newManager(n.s, n.o)
	n.must(n.s.SetIndexer(hooks{m}))
	f := newFollower(m)
	n.t.Cleanup(f.close)
	n.must(f.load(true))
	return manualFollower{f, n}
}

// indexAndFlush does the work of a follower that is never idle between two flushes.
func (f manualFollower) indexAndFlush() {
	f.n.t.Helper()
	for _, work := range []func() (bool, error){f.readLog, f.indexNext} {
		for more := true; more; {
			var err error
			more, err = work()
			f.n.must(err)
		}
	}
	f.startFlush(false, nil)
	f.n.must(f.finishFlush(<-f.flusher.done))
}

func TestBusyFollowerRemovesSegments(t *testing.T) {
	t.Parallel()
	n := indexedNode(t, Options{})
	f := n.useManualFollower()
	ix := f.current[name{0, "i"}]
	read := pin(ix.parts)
	ids := []uint64{ix.parts[0].id}
	for _, text := range []string{"second", "third", "fourth", "fifth"} {
		n.fill(0, 50, text)
		f.indexAndFlush()
		ids = append(ids, ix.parts[0].id)
	}
	expect := func(id uint64, want error) {
		t.Helper()
		if _, err := f.db.Open(id, ix.schema); !errors.Is(err, want) {
			t.Errorf("segment %d of %v: got error %v, want %v", id, ids, err, want)
		}
	}
	expect(ids[0], nil) // it has a reader
	expect(ids[1], segment.ErrCorrupt)
	expect(ids[2], segment.ErrCorrupt)
	read.release()
	f.indexAndFlush()
	expect(ids[0], segment.ErrCorrupt)
}

func TestFilesLevelOffUnderRewrites(t *testing.T) {
	t.Parallel()
	const documents, flushes = 300, 400
	n := indexedNode(t, Options{})
	f := n.useManualFollower()
	rng := rand.New(rand.NewPCG(1, 2))
	n.fill(0, documents, "first")
	for i := range flushes {
		first := rng.IntN(documents - 4)
		n.fill(first, first+4, fmt.Sprint("version", i))
		f.indexAndFlush()
		for f.merger.startDue(); f.merger.running[0]; f.merger.startDue() {
			n.must(f.merger.finish(<-f.merger.done))
			f.indexAndFlush()
		}
	}
	poll.Until(t, "few files remain", func() bool { // Pebble deletes files in the background
		names, err := n.mem.List(searchDir)
		return err == nil && len(names) < flushes/10
	})
}

func TestFailedFlushesAddNoSegments(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t, Options{})
	var failing atomic.Bool
	n.injectInSearch(func(string) error {
		if failing.Load() {
			return syscall.ENOSPC
		}
		return nil
	})
	n.start()
	n.define(0, "i", plain)
	n.verify()
	f := n.useManualFollower()
	ix := f.current[name{0, "i"}]
	failing.Store(true)
	for i := range 5 {
		n.fill(i, i+2, "first")
		if f.indexAndFlush(); f.flusher.err == nil || len(ix.parts) != 1 {
			t.Fatalf("%d segments after the error %v", len(ix.parts), f.flusher.err)
		}
	}
	failing.Store(false)
	if f.indexAndFlush(); f.flusher.err != nil || ix.docs() != 6 || f.flusher.unflushed.growing != 0 || f.flusher.unflushed.frozen != 0 {
		t.Errorf("got %d documents, %+v and error %v", ix.docs(), f.flusher.unflushed, f.flusher.err)
	}
}

func TestIdleIndexIsFlushed(t *testing.T) {
	t.Parallel()
	n := indexedNode(t, Options{flushAge: time.Millisecond, retention: 10 * time.Millisecond})
	poll.Within(t, "the documents are on the disk", testTimeout, func() bool { return n.m.Stats().Bytes > 0 })
}

// Queries may have seen a backfill complete, so a later follower must not return partial results.
func TestReopenedBackfillIsStale(t *testing.T) {
	t.Parallel()
	var armed atomic.Bool
	n := indexedNode(t, Options{smallDB: 1, fault: func(key string) {
		if key == "" && armed.Swap(false) {
			panic("injected")
		}
	}})
	n.stop()
	man := n.loadManifest()
	man.indexes[0].segments, man.indexes[0].unverified = nil, allSlots()
	n.storeManifest(man)
	n.start()
	n.verify()
	armed.Store(true)
	n.fill(0, 1, "second")
	poll.Within(t, "the injected panic occurs", testTimeout, func() bool { return !armed.Load() })
	for range 10 {
		v, err := n.m.View(n.ctx, 0, "i")
		n.must(err)
		if v.Release(); v.Indexing {
			t.Fatal("the index is incomplete again")
		}
	}
}
