package index

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/document"
	"github.com/cairndb/cairn/tools/poll"
)

const (
	dataDir     = "data"
	searchDir   = "data/search"
	testTimeout = 3 * time.Minute // the race detector makes some tests need 15 CPU seconds
)

// node is a store with a manager, on a file system in memory. Its clock does not advance, and
// expired keys are not deleted.
type node struct {
	t       *testing.T
	ctx     context.Context
	mem     *vfs.MemFS
	wrap    func(vfs.FS) vfs.FS // may be nil
	o       Options
	follow  bool
	now     atomic.Int64
	version uint64
	s       *engine.Store
	m       *Manager
}

func newNode(t *testing.T, o Options) *node {
	n := stoppedNode(t, o)
	n.start()
	return n
}

func stoppedNode(t *testing.T, o Options) *node {
	ctx, cancel := context.WithTimeout(context.Background(), 2*testTimeout)
	// Tests that count segments or analyzed documents must not see a flush that is triggered only
	// because they run slowly.
	o.flushWork, o.flushAge = time.Hour, cmp.Or(o.flushAge, time.Hour)
	n := &node{t: t, ctx: ctx, mem: vfs.NewCrashableMem(), o: o}
	n.now.Store(1_700_000_000_000)
	t.Cleanup(func() {
		n.abort()
		cancel()
	})
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) done(_ engine.Offset, err error) {
	n.t.Helper()
	n.must(err)
}

func (n *node) storeOptions() engine.Options {
	o := engine.Options{
		FS: n.mem, CacheBytes: 4 << 20, MemTableBytes: 256 << 10, RecordCacheBytes: -1, FreeSpaceReserve: 1 << 20, Databases: 2,
		LogSegmentBytes: 64 << 10, SyncPolicy: wal.No, SuspendExpiry: true, ExpireFields: types.ExpireFields, Follow: n.follow,
		Now: func() time.Time { return time.UnixMilli(n.now.Load()) },
	}
	if n.wrap != nil {
		o.FS = n.wrap(n.mem)
	}
	return o
}

func (n *node) openStore() {
	n.t.Helper()
	var err error
	n.s, err = engine.Open(dataDir, n.storeOptions())
	n.must(err)
}

func (n *node) openManager() {
	n.t.Helper()
	var err error
	n.m, err = Open(n.s, n.o)
	n.must(err)
}

func (n *node) start() {
	n.t.Helper()
	n.openStore()
	n.openManager()
}

func (n *node) stop() {
	n.t.Helper()
	n.must(errors.Join(n.m.Close(), n.s.Close()))
}

func (n *node) abort() {
	if n.m != nil {
		_ = n.m.Close()
	}
	if n.s != nil {
		_ = n.s.CloseUnflushed()
	}
}

func (n *node) crash(c vfs.CrashCloneCfg) {
	n.t.Helper()
	survivor := n.mem.CrashClone(c)
	n.abort()
	n.mem = survivor
	n.start()
}

// copyTo installs a checkpoint on a stopped node, as a full sync does.
func (n *node) copyTo(to *node) {
	n.t.Helper()
	c, err := n.s.CheckpointWithIndexes(n.ctx, 0)
	n.must(err)
	storeDir, logDir := engine.Incoming(dataDir, to.mem)
	to.openStore()
	n.must(to.s.Close())
	n.must(to.mem.MkdirAll(storeDir, 0o755))
	for _, f := range c.Files {
		n.must(vfs.CopyAcrossFS(n.mem, n.mem.PathJoin(c.Dir, f.Name), to.mem, to.mem.PathJoin(storeDir, f.Name)))
	}
	log, err := wal.Create(logDir, c.Start, wal.Options{FS: to.mem, SegmentSize: 64 << 10})
	n.must(err)
	_, err = log.AppendRaw(n.rawLog(c.Start.Offset, c.Until))
	n.must(errors.Join(err, log.Close(), c.Close(), fsutil.SyncDir(to.mem, storeDir), engine.Install(dataDir, to.storeOptions())))
}

func (n *node) rawLog(from, to engine.Offset) []byte {
	n.t.Helper()
	n.done(n.s.Log().Flush())
	in, err := n.s.Log().ReadRaw(from)
	n.must(err)
	raw := make([]byte, to-from)
	_, err = io.ReadFull(in, raw)
	n.must(errors.Join(err, in.Close()))
	return raw
}

func (n *node) entry(db int, key, definition string) Entry {
	n.t.Helper()
	n.version++
	e := Entry{DB: db, Name: key, Version: Version{Counter: n.version}, Deleted: definition == ""}
	if !e.Deleted {
		s, err := schema.Parse(strings.Fields(definition))
		n.must(err)
		e.Args = s.Args()
	}
	return e
}

// define creates an index, or drops it if the definition is empty.
func (n *node) define(db int, key, definition string) {
	n.t.Helper()
	n.done(n.m.Put(n.ctx, n.entry(db, key, definition)))
}

func (n *node) update(fn func(t *engine.Txn) error) {
	n.t.Helper()
	t := n.s.NewTxn()
	t.LockWorld()
	if err := fn(t); err != nil {
		t.Discard()
		n.t.Fatal(err)
	}
	n.must(t.Commit())
}

func (n *node) key(db int, key string) engine.Key {
	return engine.Key{Slot: keys.Slot([]byte(key)), DB: n.s.DB(db), Name: []byte(key)}
}

func editHash(t *engine.Txn, k engine.Key, edit func(*types.Hash) error) error {
	h, err := types.OpenHash(t, k)
	if err == nil {
		err = edit(&h)
	}
	if err != nil {
		return err
	}
	return h.Save()
}

func setHash(t *engine.Txn, k engine.Key, pairs ...string) error {
	return editHash(t, k, func(h *types.Hash) (err error) {
		for i := 0; i < len(pairs) && err == nil; i += 2 {
			_, err = h.Set([]byte(pairs[i]), []byte(pairs[i+1]), false)
		}
		return err
	})
}

func setJSON(t *engine.Txn, k engine.Key, text string) error {
	v, err := json.Parse([]byte(text))
	if err != nil {
		return err
	}
	d, err := document.Open(t, k)
	if err != nil {
		return err
	}
	return errors.Join(d.Set(nil, v), d.Save())
}

// fill writes the hashes a:from up to a:to-1 in one transaction.
func (n *node) fill(from, to int, text string) {
	n.t.Helper()
	n.update(func(t *engine.Txn) (err error) {
		for i := from; i < to && err == nil; i++ {
			err = setHash(t, n.key(0, fmt.Sprint("a:", i)), "t", fmt.Sprint(text, " w", i), "n", fmt.Sprint(i))
		}
		return err
	})
}

// fingerprints maps key names to the fingerprints of their documents.
type fingerprints map[string]uint64

// evaluate updates the entry of one key from the store.
func (f fingerprints) evaluate(t *engine.Txn, k engine.Key, s *schema.Schema) error {
	delete(f, string(k.Name))
	raw, ok, err := source.Extract(t, k, s)
	if ok && err == nil {
		if d, err := s.Analyze(k.Name, raw); err == nil {
			f[string(k.Name)] = d.Fingerprint
		}
	}
	return err
}

// expected evaluates every key. t must hold the world lock.
func (n *node) expected(t *engine.Txn, db int, s *schema.Schema) (fingerprints, error) {
	var names []string
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		var err error
		if cursor, err = n.s.Scan(t, n.s.DB(db), cursor, 1000, -1, func(key []byte, _ engine.Record) {
			if s.Covers(key) {
				names = append(names, string(key))
			}
		}); err != nil {
			return nil, err
		}
	}
	want := fingerprints{}
	for _, key := range names {
		if err := want.evaluate(t, n.key(db, key), s); err != nil {
			return nil, err
		}
	}
	return want, nil
}

func documents(parts []segment.Part) (fingerprints, error) {
	got := fingerprints{}
	for _, p := range parts {
		columns := p.Reader.Columns()
		for _, doc := range p.Live.ToArray() {
			key, errKey := columns.Key(doc)
			meta, errMeta := columns.Meta(doc)
			if err := errors.Join(errKey, errMeta); err != nil {
				return nil, err
			}
			if _, twice := got[string(key)]; twice {
				return nil, fmt.Errorf("key %q has two live documents", key)
			}
			got[string(key)] = meta.Fingerprint
		}
	}
	return got, nil
}

// compare uses a view as a query does, and compares the result with the keys.
func (n *node) compare(t *engine.Txn, v *View, stale [][]byte) error {
	got, err := documents(v.Parts)
	if err != nil {
		return err
	}
	expired, fields := v.Expired()
	for _, key := range expired {
		delete(got, string(key))
	}
	for _, key := range append(stale, fields...) {
		if err := got.evaluate(t, n.key(v.Entry.DB, string(key)), v.Schema); err != nil {
			return err
		}
	}
	want, err := n.expected(t, v.Entry.DB, v.Schema)
	if err != nil || maps.Equal(got, want) {
		return err
	}
	var differences []string
	for key := range want {
		if got[key] != want[key] {
			differences = append(differences, fmt.Sprintf("%s is %x instead of %x", key, got[key], want[key]))
		}
		delete(got, key)
	}
	return fmt.Errorf("index %s: %.500q; extra: %.500v", v.Entry.Name, strings.Join(differences, ", "), fmt.Sprint(got))
}

// view returns a view of a complete index.
func (n *node) view(db int, key string) (v *View) {
	n.t.Helper()
	poll.Within(n.t, "the backfill ends", testTimeout, func() bool {
		var err error
		v, err = n.m.View(n.ctx, db, key)
		if n.must(err); v.Indexing {
			v.Release()
		}
		return !v.Indexing
	})
	return v
}

// verify compares all indexes with the keys.
func (n *node) verify() {
	n.t.Helper()
	for _, e := range n.m.Entries() {
		if e.isIndex() {
			v, t := n.view(e.DB, e.Name), n.s.NewTxn()
			t.LockWorld()
			err := n.compare(t, v, nil)
			t.Discard()
			v.Release()
			n.must(err)
		}
	}
}

// check runs Check on the stopped node.
func (n *node) check() Report {
	n.t.Helper()
	o := n.storeOptions()
	o.ReadOnly = true
	s, err := engine.Open(dataDir, o)
	n.must(err)
	r, err := Check(n.ctx, s, Options{})
	n.must(errors.Join(err, s.Close()))
	return r
}

func (n *node) hasFiles() bool {
	_, err := n.mem.Stat(searchDir)
	return err == nil
}

// restart stops and starts the node, and checks that Check finds no problem in between.
func (n *node) restart() {
	n.t.Helper()
	n.stop()
	if r := n.check(); len(r.Problems) > 0 {
		n.t.Fatal(r.Problems)
	}
	n.start()
}
