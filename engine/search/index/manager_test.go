package index

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

const plain = "PREFIX 1 a: SCHEMA t TEXT"

// indexedNode returns a node with the complete index "i" of 50 keys.
func indexedNode(t *testing.T, o Options) *node {
	n := newNode(t, o)
	n.fill(0, 50, "first")
	n.define(0, "i", plain)
	n.verify()
	return n
}

func (n *node) wantAnalyzed(want uint64) {
	n.t.Helper()
	if n.verify(); n.m.Stats().Indexed != want {
		n.t.Errorf("%d documents were analyzed, want %d", n.m.Stats().Indexed, want)
	}
}

// loadManifest returns the manifest of a stopped node.
func (n *node) loadManifest() *manifest {
	n.t.Helper()
	db, err := segment.OpenDB(searchDir, segment.DBOptions{FS: n.mem, ReadOnly: true})
	n.must(err)
	b, err := db.Manifest()
	n.must(errors.Join(err, db.Close()))
	man, err := decodeManifest(b)
	n.must(err)
	return man
}

func (n *node) storeManifest(man *manifest) {
	n.t.Helper()
	db, err := segment.OpenDB(searchDir, segment.DBOptions{FS: n.mem})
	n.must(err)
	n.must(errors.Join(db.Commit(segment.Commit{Manifest: man.encode()}), db.Close()))
}

func TestEntryEncodingIsStable(t *testing.T) {
	t.Parallel()
	e := Entry{DB: 1, Name: "i", Version: Version{300, "n"}, AliasOf: "o", Args: []string{"a", ""}, Synonyms: map[string][]string{"h": {"y"}, "g": {"x"}}}
	const want = "\x01\xac\x02\x01n\x00\x01o\x02\x01a\x00\x02\x01g\x01\x01x\x01h\x01\x01y"
	if got := string(e.encode()); got != want {
		t.Errorf("got %q", got)
	}
	if got, err := decodeEntry(name{1, "i"}, []byte(want)); err != nil || !reflect.DeepEqual(got, e) {
		t.Errorf("got %+v and error %v", got, err)
	}
	for i := range want {
		if _, err := decodeEntry(name{}, []byte(want[:i])); err == nil {
			t.Errorf("the first %d bytes were accepted", i)
		}
	}
}

func TestCatalog(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{Cluster: true})
	n.s.OnFormatRaise(func(int) error { return errors.New("another node runs an older version") })
	older, newer := n.entry(0, "i", plain), n.entry(0, "i", plain+" n NUMERIC")
	if _, err := n.m.Put(n.ctx, newer); !errors.Is(err, engine.ErrFormatVetoed) || len(n.m.Entries()) > 0 || n.s.Format() != 1 {
		t.Fatalf("got error %v and format %d", err, n.s.Format())
	}
	n.s.OnFormatRaise(nil)
	alias, deleted := Entry{Name: "alias", AliasOf: "i"}, n.entry(1, "gone", "")
	n.done(n.m.Put(n.ctx, newer, alias, deleted))
	n.done(n.m.Put(n.ctx, older))
	n.update((*engine.Txn).FlushAll)
	n.stop()
	if r, err := engine.Check(n.ctx, dataDir, n.storeOptions()); err != nil || r.ProblemCount > 0 {
		t.Fatalf("check: %v, %v", r, err)
	}
	n.o.Cluster = false
	n.start()
	if got := n.m.Entries(); !reflect.DeepEqual(got, []Entry{alias, newer, deleted}) || n.s.Format() != 2 {
		t.Fatalf("got %+v in format %d", got, n.s.Format())
	}
	if e, _, ok := n.m.Resolve(0, "alias"); !ok || e.Name != "i" {
		t.Errorf("the alias resolves to %+v", e)
	}

	other := newNode(t, Options{Cluster: true})
	revived := n.entry(1, "gone", plain)
	n.done(other.m.Put(n.ctx, older, revived))
	n.must(MergeCatalog(other.s, n.s))
	if got := other.m.Entries(); !reflect.DeepEqual(got, []Entry{alias, newer, revived}) {
		t.Errorf("merged: %+v", got)
	}

	n.update(func(t *engine.Txn) error { return t.FlushDB(0) })
	if got := n.m.Entries(); !reflect.DeepEqual(got, []Entry{deleted}) {
		t.Errorf("after FLUSHDB outside a cluster: %+v", got)
	}
	n.update(func(t *engine.Txn) error {
		return errors.Join(n.m.PutLocked(t, older), t.FlushAll(), n.m.PutLocked(t, alias))
	})
	n.restart()
	if got := n.m.Entries(); !reflect.DeepEqual(got, []Entry{alias}) {
		t.Errorf("after FLUSHALL outside a cluster: %+v", got)
	}
}

func TestNoIndexCostsNothing(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{SegmentDocs: 1, retention: time.Millisecond})
	idle := func() bool {
		n.m.catalog.mu.RLock()
		defer n.m.catalog.mu.RUnlock()
		return !n.m.catalog.following && !n.hasFiles()
	}
	if n.fill(0, 5, "first"); !idle() {
		t.Fatal("the manager is active without an index")
	}
	for range 2 {
		n.define(0, "i", plain)
		n.verify()
		poll.Within(t, "the index is flushed", testTimeout, n.hasFiles)
		n.define(0, "i", "")
		poll.Within(t, "the follower stops", testTimeout, idle)
	}
}

func TestIndexesAreReused(t *testing.T) {
	t.Parallel()
	n := indexedNode(t, Options{retention: time.Hour})
	n.define(0, "i", "")
	n.define(0, "other", "PREFIX 1 b: SCHEMA t TEXT")
	n.verify()
	n.fill(50, 52, "while dropped")
	n.define(0, "i", plain)
	n.wantAnalyzed(52)

	n.restart()
	n.fill(0, 10, "first") // the same values
	n.fill(10, 13, "second")
	n.wantAnalyzed(3)

	// The replica needs to index only the log records since the last flush.
	replica := stoppedNode(t, Options{})
	replica.follow = true
	n.copyTo(replica)
	replica.start()
	replica.wantAnalyzed(3)

	fork := n.s.End()
	n.fill(20, 24, "third")
	n.define(0, "new", "PREFIX 1 a:1 SCHEMA n NUMERIC")
	_, _, err := replica.s.ApplyReplicated(n.ctx, n.rawLog(replica.s.End(), n.s.End()))
	n.must(err)
	replica.wantAnalyzed(3 + 4 + 11)

	replica.s.PlanTruncation(fork)
	n.must(errors.Join(replica.m.Close(), replica.s.CloseUnflushed(), engine.Rewind(dataDir, fork, replica.storeOptions())))
	if man := replica.loadManifest(); man.maxOffset != fork {
		t.Errorf("maxOffset is %d, want %d", man.maxOffset, fork)
	}
	replica.start()
	replica.wantAnalyzed(4)
}

func TestImportsAreIndexedOnArrival(t *testing.T) {
	t.Parallel()
	n, from := indexedNode(t, Options{}), newNode(t, Options{})
	from.update(func(t *engine.Txn) (err error) {
		for i := 0; i < 40 && err == nil; i++ { // half of them spread, over several batches
			err = setHash(t, from.key(0, fmt.Sprint("a:{x}", i)), "t", "word"+strings.Repeat(" ", i%2*30_000), "u", "")
		}
		return err
	})
	slots := []uint16{keys.Slot([]byte("x"))}
	n.done(n.s.BeginImport(slots))
	n.done(from.s.ExportSlot(n.ctx, slots[0], func(b engine.SlotBatch) error {
		_, err := n.s.Import(n.ctx, b)
		return errors.Join(err, n.m.CatchUp(n.ctx))
	}))
	n.wantAnalyzed(90)
	n.done(n.s.EndImport(slots))
	n.wantAnalyzed(90)

	v := n.view(0, "i")
	defer v.Release()
	var set SlotSet
	set.Add(slots[0])
	for range 2 { // the second result is cached
		parts, err := v.Masked(&set)
		n.must(err)
		if got, err := documents(parts); len(got) != 40 {
			t.Errorf("the slot has %d documents; error %v", len(got), err)
		}
	}
}

func TestCheckFindsDifferences(t *testing.T) {
	t.Parallel()
	n := indexedNode(t, Options{})
	n.must(n.m.Close())
	n.fill(49, 51, "second")
	n.update(func(t *engine.Txn) error {
		_, err := t.Delete(n.key(0, "a:0"))
		return err
	})
	end := n.s.End()
	n.must(n.s.Close())
	if r := n.check(); r.Docs != 50 || r.Pending != 3 || len(r.Problems) > 0 {
		t.Fatalf("with the changes in the log: %+v", r)
	}
	man := n.loadManifest()
	man.position, man.maxOffset = end, end
	n.storeManifest(man)
	r := n.check()
	for _, want := range []string{`key "a:49" is out of date`, `lacks key "a:50"`, `key "a:0", which should have none`} {
		if len(r.Problems) != 3 || !strings.Contains(strings.Join(r.Problems, "\n"), want) {
			t.Errorf("got %q, want %s", r.Problems, want)
		}
	}
}

// injectInSearch calls inject before each change in the directory of the indexes.
func (n *node) injectInSearch(inject func(path string) error) {
	n.wrap = func(fs vfs.FS) vfs.FS {
		return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if strings.HasPrefix(op.Path, searchDir) && (op.Kind == errorfs.OpCreate || op.Kind == errorfs.OpFileWrite) {
				return inject(op.Path)
			}
			return nil
		}))
	}
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t, Options{Memory: minMemory, MaxBacklog: time.Millisecond})
	var full atomic.Bool
	n.injectInSearch(func(string) error {
		if full.Load() {
			return syscall.ENOSPC
		}
		return nil
	})
	n.start()
	n.define(0, "i", plain)
	n.fill(0, 300, "first")
	n.verify()
	full.Store(true)
	n.fill(0, 1500, "second")
	poll.Within(t, "the follower has read the writes", testTimeout, func() bool {
		s := n.m.Stats()
		return s.LogLag == 0 && s.Queued == 0 && s.UnverifiedSlots > 0
	})
	ctx, cancel := context.WithTimeout(n.ctx, 20*time.Millisecond)
	defer cancel()
	if _, err := n.m.View(ctx, 0, "i"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a view of an incomplete index: got error %v", err)
	}
	if s := n.m.Stats(); s.MemoryBytes > minMemory {
		t.Errorf("the index takes %d bytes", s.MemoryBytes)
	}
	full.Store(false)
	n.verify()

	n.stop()
	full.Store(true)
	n.start()
	n.fill(0, 2, "third")
	n.wantAnalyzed(2)
}

// stalledNode returns a node whose flushes block until resume is called.
func stalledNode(t *testing.T, o Options) (n *node, stall, resume func()) {
	n = stoppedNode(t, o)
	var gate atomic.Pointer[chan struct{}]
	n.injectInSearch(func(string) error {
		if c := gate.Load(); c != nil {
			<-*c
		}
		return nil
	})
	resume = func() {
		if c := gate.Swap(nil); c != nil {
			close(*c)
		}
	}
	t.Cleanup(resume)
	n.start()
	return n, func() { gate.Store(new(make(chan struct{}))) }, resume
}

func TestBacklog(t *testing.T) {
	t.Parallel()
	n, stall, resume := stalledNode(t, Options{Memory: minMemory, MaxBacklog: time.Millisecond})
	n.define(0, "i", plain)
	n.verify()
	stall()
	n.fill(0, 3000, "first") // one record that exceeds the queues and the memory segments
	poll.Within(t, "the queue is full", testTimeout, func() bool {
		return n.m.Stats().Queued > 100 && !n.m.TryAdmit(0, []byte("a:1"))
	})
	if !n.m.TryAdmit(0, []byte("b:1")) || !n.m.TryAdmit(1, []byte("a:1")) {
		t.Error("a key outside the index must wait")
	}
	if s := n.m.Stats(); s.MemoryBytes > minMemory {
		t.Errorf("the index takes %d bytes", s.MemoryBytes)
	}
	resume()
	n.must(n.m.Admit(n.ctx))
	n.verify()
	poll.Within(t, "writes are admitted, and the segments merged", testTimeout, func() bool {
		s := n.m.Stats()
		return n.m.TryAdmit(0, []byte("a:1")) && s.Merges > 0 && s.MergeDebt == 0
	})
	n.verify()
}

func TestOldGenerationAnswersDuringAlter(t *testing.T) {
	t.Parallel()
	n, stall, resume := stalledNode(t, Options{Memory: minMemory, smallDB: 1})
	n.fill(0, 1000, "first")
	n.define(0, "i", plain)
	n.verify()
	n.restart() // empties the memory segments
	n.verify()
	stall()
	n.define(0, "i", plain+" n NUMERIC")
	v, err := n.m.ViewFields(n.ctx, 0, "i", 1)
	n.must(err)
	if got, err := documents(v.Parts); !v.Indexing || len(v.Schema.Fields) != 2 || len(got) != 1000 {
		t.Errorf("got %d documents, indexing %v and error %v", len(got), v.Indexing, err)
	}
	v.Release()
	resume()
	n.restart()
	n.verify()
	poll.Within(t, "the old generation is closed", testTimeout, func() bool {
		n.m.mu.Lock()
		defer n.m.mu.Unlock()
		return len(n.m.indexes) == 1
	})
}

// The store must not drop the log after it has opened but before the manager has.
func TestLogIsRetainedUntilManagerOpens(t *testing.T) {
	t.Parallel()
	n := indexedNode(t, Options{})
	n.stop()
	n.openStore()
	n.s.SetLogBacklog(0)
	for range 20 {
		n.update(func(t *engine.Txn) error {
			return t.Put(n.key(0, "b"), keys.Header{Type: keys.TypeString}, make([]byte, 16_000))
		})
	}
	n.must(n.s.Close())
	man := n.loadManifest()
	if n.openStore(); n.s.Log().Start() > man.position {
		t.Errorf("the log starts at %d, after the position %d", n.s.Log().Start(), man.position)
	}
}

func TestInfo(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{})
	n.define(0, "i", plain+" n NUMERIC")
	n.fill(0, 5, "first")
	n.verify()
	n.update(func(t *engine.Txn) error {
		r, _, err := t.Get(n.key(0, "a:1"))
		r.ExpireAt = n.now.Load() + 1
		return errors.Join(err, t.Put(n.key(0, "a:1"), r.Header, r.Value), setHash(t, n.key(0, "a:2"), "n", "text"))
	})
	n.now.Add(2)
	n.verify()
	n.restart()
	info, err := n.m.Info(n.ctx, 0, "i")
	if n.must(err); info.Docs != 3 || info.Failures != 1 || info.LastErrorKey != "a:2" || info.Progress != 1 || info.Indexing || info.Bytes == 0 {
		t.Errorf("got %+v", info)
	}
	if _, err := n.m.Info(n.ctx, 1, "i"); !errors.Is(err, ErrNoIndex) {
		t.Errorf("another database: got error %v", err)
	}
}

func TestManyIndexes(t *testing.T) {
	seeds.SkipSequential(t)
	const indexes, memory = 10_000, 8 << 20
	n := newNode(t, Options{Memory: memory})
	entries := make([]Entry, indexes)
	for i := range entries {
		entries[i] = n.entry(0, fmt.Sprint("i", i), fmt.Sprintf("PREFIX 1 p%d: SCHEMA t TEXT", i))
	}
	n.done(n.m.Put(n.ctx, entries...))
	poll.Within(t, "the backfills end", testTimeout, func() bool {
		n.must(n.m.CatchUp(n.ctx))
		return n.m.Stats().Indexing == 0
	})
	n.update(func(t *engine.Txn) (err error) {
		for i := 0; i < indexes && err == nil; i += 100 {
			err = setHash(t, n.key(0, fmt.Sprintf("p%d:k", i)), "t", "word")
		}
		return err
	})
	n.must(n.m.CatchUp(n.ctx))
	n.stop()
	n.start()
	n.must(n.m.CatchUp(n.ctx))
	if s := n.m.Stats(); s.Indexes != indexes || s.Docs != indexes/100 || s.Indexed > 0 || s.MemoryBytes > memory/8 {
		t.Errorf("got %+v", s)
	}
}

// Whether a document is indexed does not depend on a worker's size limit.
func TestDocumentsBeyondAWorkersLimit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2 * maxWorkers))
	n := newNode(t, Options{Memory: minMemory})
	n.define(0, "i", plain)
	n.fill(0, 100, strings.Repeat("word ", minMemory/workerShare/5))
	n.fill(100, 200, "small")
	n.wantAnalyzed(200)
}
