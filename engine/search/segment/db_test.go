package segment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/tools/seeds"
)

// advance commits state n: segment n, the manifest "n", and n as the dead document of segment 1.
func advance(db *DB, n uint32, m model) error {
	b, err := db.Build(uint64(n), testSchema, []Part{{Reader: m.Reader}}, 1<<20, nil)
	if err != nil {
		return err
	}
	defer b.Discard()
	return db.Commit(Commit{Add: []*Built{b}, Dead: map[uint64]*roaring.Bitmap{1: roaring.BitmapOf(n)}, Manifest: fmt.Append(nil, n)})
}

// stateOf returns the number of the last advance, and checks that all or none of each is visible.
func stateOf(t *testing.T, db *DB) (n uint32) {
	t.Helper()
	must(fmt.Sscan(string(must(db.Manifest())), &n))
	equal(t, "Dead", must(db.Dead(1)), roaring.BitmapOf(n))
	noError(readAll(must(db.Open(uint64(n), testSchema))))
	if _, err := db.Open(uint64(n+1), testSchema); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("opening the segment of a later commit: %v", err)
	}
	return n
}

// readAll reads everything except vectors, and returns the errors.
func readAll(s Reader) error {
	var errs []error
	note := func(_ any, err error) { errs = append(errs, err) }
	c := s.Columns()
	for doc := range min(s.Docs(), 1000) {
		key, _ := c.Key(doc)
		_, _, _, err := s.Lookup(key)
		note(nil, err)
		note(c.Meta(doc))
		note(c.Sort(numberField, doc))
		note(c.Numbers(numberField, doc))
		note(c.Points(geoField, doc))
	}
	note(s.InSlots(func(uint16) bool { return true }))
	note(s.Range(numberField, math.Inf(-1), math.Inf(1)))
	note(s.Near(geoField, 0, 0, 3e7))
	for field := range unknownField {
		note(s.Present(field))
		note(nil, s.Terms(field, "", func(term string, _ int) bool {
			p, err := s.Postings(field, term)
			if note(nil, err); p != nil {
				for doc, ok := p.Seek(0); ok; doc, ok = p.Seek(doc + 1) {
					p.Freq()
					p.Positions()
				}
				note(nil, p.Err())
			}
			if p, _ = s.Postings(field, term); p != nil {
				for b := new(Block); p.NextBlock(b); {
					if !slices.IsSorted(b.Docs) || b.Docs[len(b.Docs)-1] >= s.Docs() {
						panic("NextBlock returned invalid documents")
					}
				}
				note(nil, p.Err())
			}
			return true
		}))
	}
	return errors.Join(errs...)
}

func TestCommitSurvivesCrashes(t *testing.T) {
	t.Parallel()
	r, mem := newRand(t), vfs.NewCrashableMem()
	m := randomMemory(r, 3, 100)
	type crash struct {
		fs        vfs.FS
		committed uint32
	}
	seed := r.Uint64()
	// Pebble also writes in the background. Without the lock, further commits could complete
	// between reading committed and cloning the file system.
	var mu sync.Mutex
	var committed uint32
	var crashes []crash
	db := openDB(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if committed > 0 && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			cfg := vfs.CrashCloneCfg{UnsyncedDataPercent: len(crashes) % 3 * 50, RNG: rand.New(rand.NewPCG(seed, uint64(len(crashes))))}
			crashes = append(crashes, crash{mem.CrashClone(cfg), committed})
		}
		return nil
	})))
	for n := uint32(1); n <= 4; n++ {
		db.commits = int(n%2) * commitsPerCompaction / 2 // every other commit compacts
		noError(advance(db, n, m))
		mu.Lock()
		committed = n
		mu.Unlock()
	}
	noError(db.Remove(2))
	noError(db.Close())
	if len(crashes) < 20 {
		t.Fatalf("only %d crashes", len(crashes))
	}
	for _, c := range crashes {
		if testing.Short() && r.IntN(4) > 0 {
			continue
		}
		db := openDB(t, c.fs)
		n := stateOf(t, db)
		if n != c.committed && n != c.committed+1 {
			t.Fatalf("found state %d after a crash in state %d", n, c.committed)
		}
		noError(advance(db, n+1, m))
		noError(db.Close())
	}
}

// TestFullDisk lets the disk fill up at each write in turn, from OpenDB to Checkpoint.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	m := randomMemory(newRand(t), 3, 100)
	writes := fillDisk(t, m, math.MaxInt64)
	var wg sync.WaitGroup // the cases mostly wait, in the pauses after errors
	for limit := int64(0); limit < writes; limit += int64(4 / seeds.Cases(4)) {
		wg.Go(func() { t.Run(fmt.Sprint(limit), func(t *testing.T) { fillDisk(t, m, limit) }) })
	}
	wg.Wait()
}

// fillDisk fails all writes after the first limit, and returns the number of attempts.
func fillDisk(t *testing.T, m model, limit int64) int64 {
	mem := vfs.NewMem()
	db := openDB(t, mem)
	noError(advance(db, 1, m))
	noError(db.Close())
	var writes atomic.Int64
	db, err := OpenDB("search", DBOptions{FS: errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		frees := op.Kind == errorfs.OpRemove || op.Kind == errorfs.OpFileClose
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && !frees && writes.Add(1) > limit {
			return syscall.ENOSPC
		}
		return nil
	}))})
	want := []uint32{1}
	if err == nil {
		if err = advance(db, 2, m); err == nil {
			want, err = []uint32{2}, cmp.Or(db.Remove(1000), db.Checkpoint("copy"))
		} else if db.Failed() != nil {
			want = []uint32{1, 2}
		}
		equal(t, "readable state", stateOf(t, db), want[0])
		equal(t, "temporary files", must(mem.List("search/tmp")), []string{})
		_ = db.Close()
	}
	if err != nil && (!errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrCorrupt)) {
		t.Errorf("the error does not name the cause: %v", err)
	}
	db = openDB(t, mem)
	if n := stateOf(t, db); !slices.Contains(want, n) {
		t.Fatalf("found state %d after %v, want %v", n, err, want)
	}
	noError(advance(db, 3, m))
	return writes.Load()
}

func TestCorruptFiles(t *testing.T) {
	t.Parallel()
	r, mem := newRand(t), vfs.NewCrashableMem()
	db := openDB(t, mem)
	noError(advance(db, 1, randomMemory(r, 40, 1000)))
	noError(db.Close())
	names, detected := must(mem.List("search")), 0
	slices.Sort(names)
	for _, name := range names {
		if name == "tmp" {
			continue
		}
		path := "search/" + name
		f := must(mem.Open(path))
		data := must(io.ReadAll(f))
		noError(f.Close())
		for i := range min(len(data), seeds.Cases(12)) {
			fs, changed := mem.CrashClone(vfs.CrashCloneCfg{}), slices.Clone(data)
			if at := r.IntN(len(data)); i%4 == 1 {
				changed = changed[:at]
			} else if i == 2 && strings.HasPrefix(name, "OPTIONS") {
				changed = bytes.ReplaceAll(changed, []byte("leveldb"), []byte("lereldb"))
			} else {
				changed[at] ^= 1 << r.IntN(8)
			}
			noError(fs.Remove(path))
			if i > 0 {
				f := must(fs.Create(path, vfs.WriteCategoryUnspecified))
				must(f.Write(changed))
				noError(f.Close())
			}
			db, err := OpenDB("search", DBOptions{FS: fs})
			if err == nil {
				var d *Disk
				if d, err = db.Open(1, testSchema); err == nil {
					err = errors.Join(readAll(d), advance(db, 2, model{Reader: d}))
				}
				noError(db.Close())
			}
			if err != nil {
				detected++
			}
			if err != nil && !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s, case %d: %v", name, i, err)
			}
		}
	}
	if detected < 3 {
		t.Errorf("only %d corruptions were detected", detected)
	}
}

// TestReadAllVerifiesFilters corrupts the one block that a scan does not read.
func TestReadAllVerifiesFilters(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	db := openDB(t, mem)
	noError(advance(db, 1, randomMemory(rand.New(rand.NewPCG(2, 1)), 400, 1000)))
	noError(must(db.Open(1, testSchema)).ReadAll(t.Context()))
	noError(db.Close())
	var path string
	var data []byte
	for _, name := range must(mem.List("search")) {
		if strings.HasSuffix(name, ".sst") {
			f := must(mem.Open("search/" + name))
			if b := must(io.ReadAll(f)); len(b) > len(data) {
				path, data = "search/"+name, b
			}
			noError(f.Close())
		}
	}
	db = openDB(t, mem)
	d := must(db.Open(1, testSchema))
	r := must(sstable.NewMemReader(data, db.verifier.Reader))
	at := must(r.Layout()).Filter[0].Offset
	f := must(mem.OpenReadWrite(path, vfs.WriteCategoryUnspecified))
	must(f.WriteAt([]byte{data[at] ^ 1}, int64(at)))
	noError(errors.Join(f.Close(), r.Close()))
	if err := d.ReadAll(t.Context()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}

// Each way of reading must report a bad sector as corruption, so that the index is rebuilt.
func TestUnreadableBlocks(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	db := openDB(t, mem)
	// The data is deterministic, because each read must need a block that Open has not cached.
	noError(advance(db, 1, randomMemory(rand.New(rand.NewPCG(2, 1)), 400, 1000)))
	noError(db.Close())
	for name, read := range map[string]func(*Disk) error{
		"scan": func(d *Disk) error { return d.ReadAll(t.Context()) },
		"get": func(d *Disk) error {
			_, err := d.db.get(segmentKey(nil, d.id, normsKind, 0), func([]byte) error { return nil })
			return err
		},
		"Seeker": func(d *Disk) error {
			_, err := d.Columns().Key(0)
			return err
		},
		"vectorCursor": func(d *Disk) error {
			c := vectorKV{d, vectorField}.Cursor()
			defer c.Close()
			_, err := c.Get(nil, nil)
			return err
		},
	} {
		var failing atomic.Bool
		db := openDB(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if failing.Load() && op.Kind == errorfs.OpFileReadAt {
				return syscall.EIO
			}
			return nil
		})))
		d := must(db.Open(1, testSchema))
		failing.Store(true)
		if err := read(d); !errors.Is(err, ErrCorrupt) || !db.Corrupted() {
			t.Errorf("%s: got error %v, and Corrupted is %v", name, err, db.Corrupted())
		}
		noError(db.Close())
	}
}

func TestPanicWhileOpening(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	noError(openDB(t, mem).Close())
	_, err := OpenDB("search", DBOptions{FS: errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.Contains(op.Path, "MANIFEST") {
			panic("injected")
		}
		return nil
	}))})
	if !errors.Is(err, ErrCorrupt) {
		t.Errorf("got error %v", err)
	}
}

// TestCorruptValues corrupts values but keeps their checksums valid, as a bug might.
func TestCorruptValues(t *testing.T) {
	t.Parallel()
	r, db := newRand(t), openDB(t, vfs.NewMem())
	s := &schema.Schema{Fields: testSchema.Fields[:vectorField]}
	b := must(db.Build(0, s, []Part{{Reader: randomMemory(r, 400, 1<<30).Reader}}, 0, nil))
	noError(db.Commit(Commit{Add: []*Built{b}}))
	start, end := segmentSpan(0)
	kinds, id := "acenoptkz", uint64(0)
	for round := range max(2, seeds.Cases(4)) {
		for _, kind := range []byte(kinds) {
			id++
			w := &tableWriter{db: db}
			noError(db.scan(start, end, func(key, value []byte) bool {
				if value = bytes.Clone(value); key[9] == kind && round == 0 {
					value = value[:len(value)-1]
				} else if key[9] == kind {
					value[r.IntN(min(len(value), 1<<round))] = []byte{0, 0xff, byte(r.Uint32())}[r.IntN(3)]
				}
				w.set(append(segmentKey(nil, id, key[9]), key[10:]...), value)
				return true
			}))
			noError(w.finish())
			noError(db.Commit(Commit{Add: []*Built{{ID: id, db: db, paths: w.paths}}}))
			d, err := db.Open(id, s)
			if err == nil {
				merged, buildErr := db.Build(0, s, []Part{{Reader: d}}, 0, nil)
				if err = errors.Join(readAll(d), buildErr); buildErr == nil {
					merged.Discard()
				}
			}
			if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrLayout) && (err != nil || round == 0) {
				t.Errorf("keys of kind %c, round %d: %v", kind, round, err)
			}
		}
	}
}

func TestLifecycle(t *testing.T) {
	t.Parallel()
	fs, m := vfs.NewCrashableMem(), randomMemory(newRand(t), 5, 100)
	if _, err := OpenDB("search", DBOptions{FS: fs, ReadOnly: true}); !errors.Is(err, iofs.ErrNotExist) {
		t.Errorf("opening an absent DB read-only: %v", err)
	}
	db := openDB(t, fs)
	equal(t, "Manifest of a new DB", must(db.Manifest()) == nil, true)
	const last = 2*commitsPerCompaction + 1
	for n := range uint32(last) {
		noError(advance(db, n+1, m))
	}
	tables := func() int { return len(slices.Concat(must(db.pebble.SSTables())...)) }
	equal(t, "tables: one for each segment, and one for the state", tables(), last+1)
	if err := advance(db, 1, m); err == nil {
		t.Error("Commit accepted an ID that is in use")
	}
	noError(db.Checkpoint("copy"))
	removed := must(db.Open(1, testSchema))
	noError(db.RemoveOthers(func(id uint64) bool { return id == 2 }))
	equal(t, "tables after RemoveOthers", tables(), 2)
	noError(db.Commit(Commit{}))
	equal(t, "Dead of a removed segment", must(db.Dead(1)), roaring.New())

	w := &tableWriter{db: db}
	w.set(manifestKey, []byte{LayoutVersion + 1, schema.AnalysisVersion})
	noError(w.finish())
	noError(db.pebble.Ingest(t.Context(), w.paths))
	noError(db.Close())
	if _, err := removed.Postings(tagField, "all"); !errors.Is(err, ErrClosed) {
		t.Errorf("reading after Close: %v", err)
	}
	if _, err := OpenDB("search", DBOptions{FS: fs}); !errors.Is(err, ErrLayout) {
		t.Errorf("opening another layout: %v", err)
	}

	db = must(OpenDB("copy", DBOptions{FS: fs.CrashClone(vfs.CrashCloneCfg{}), ReadOnly: true}))
	defer db.Close()
	equal(t, "state of the checkpoint", stateOf(t, db), last)
	if err := advance(db, last+1, m); !errors.Is(err, ErrReadOnly) {
		t.Errorf("writing to a read-only DB: %v", err)
	}
}
