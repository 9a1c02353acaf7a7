package index

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/tools/poll"
)

// editFiles replaces the content of the index files whose names contain part.
func (n *node) editFiles(part string, edit func([]byte) []byte) {
	n.t.Helper()
	names, err := n.mem.List(searchDir)
	n.must(err)
	for _, file := range names {
		if path := n.mem.PathJoin(searchDir, file); strings.Contains(file, part) {
			f, err := n.mem.Open(path)
			n.must(err)
			b, err := io.ReadAll(f)
			n.must(errors.Join(err, f.Close(), fsutil.WriteFile(n.mem, path, edit(b))))
		}
	}
}

func TestCorruptFilesAreRebuilt(t *testing.T) {
	t.Parallel()
	n := indexedNode(t, Options{})
	for name, corrupt := range map[string]func(){
		"no directory":     func() { n.must(n.mem.RemoveAll(searchDir)) },
		"truncated tables": func() { n.editFiles(".sst", func(b []byte) []byte { return b[:len(b)/2] }) },
		"flipped bits":     func() { n.editFiles(".sst", func(b []byte) []byte { b[10] ^= 1; return b }) },
		"garbage MANIFEST": func() { n.editFiles("MANIFEST-", func([]byte) []byte { return []byte("garbage, and more garbage") }) },
		"unknown version": func() {
			db, err := segment.OpenDB(searchDir, segment.DBOptions{FS: n.mem})
			n.must(err)
			n.must(errors.Join(db.Commit(segment.Commit{Manifest: []byte{99}}), db.Close()))
		},
	} {
		t.Log(name)
		n.stop()
		corrupt()
		n.start()
		n.wantAnalyzed(50)
	}
}

// nodeWithManyTerms returns a stopped node whose one segment has 50 documents. Most of its blocks
// hold terms, which are not read at startup.
func nodeWithManyTerms(t *testing.T, o Options) *node {
	n := newNode(t, o)
	words := make([]string, 2000)
	for i := range words {
		words[i] = fmt.Sprint("w", i*7919)
	}
	n.fill(0, 49, "first")
	n.fill(49, 50, strings.Join(words, " "))
	n.define(0, "i", plain)
	n.verify()
	n.stop()
	return n
}

func (n *node) corruptTerms() {
	n.editFiles(".sst", func(b []byte) []byte {
		if len(b) > 10_000 {
			b[len(b)/2] ^= 1
		}
		return b
	})
}

// failReads makes reads of the indexes' tables fail with the error that the result points to.
func (n *node) failReads() *atomic.Pointer[error] {
	var cause atomic.Pointer[error]
	n.wrap = func(fs vfs.FS) vfs.FS {
		return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			isTable := strings.HasPrefix(op.Path, searchDir) && strings.HasSuffix(op.Path, ".sst")
			if err := cause.Load(); err != nil && isTable && op.Kind == errorfs.OpFileReadAt {
				return *err
			}
			return nil
		}))
	}
	return &cause
}

func readTerms(v *View) error {
	return v.Parts[0].Reader.Terms(0, "", func(string, int) bool { return true })
}

// Only the query that finds an unreadable block fails. The next one waits for the rebuild.
func TestQueryFindsCorruption(t *testing.T) {
	t.Parallel()
	for _, cause := range []error{nil, syscall.EIO, io.EOF} {
		t.Run(fmt.Sprint(cause), func(t *testing.T) {
			t.Parallel()
			n := nodeWithManyTerms(t, Options{})
			if cause == nil {
				n.corruptTerms()
			}
			failure := n.failReads()
			n.start()
			v := n.view(0, "i")
			defer v.Release()
			if cause != nil {
				failure.Store(&cause)
			}
			if err := readTerms(v); !errors.Is(err, engine.ErrCorrupt) {
				t.Fatalf("got error %v", err)
			}
			n.update(func(t *engine.Txn) error {
				locked, stale, err := n.m.ViewLocked(t, 0, "i", AllFields)
				if err != nil {
					return err
				}
				defer locked.Release()
				if slices.ContainsFunc(locked.Parts, func(p segment.Part) bool { return p.Reader == v.Parts[0].Reader }) {
					return errors.New("a transaction uses the corrupt segment")
				}
				return n.compare(t, locked, stale)
			})
			if n.wantAnalyzed(50); n.m.Stats().Rebuilds != 1 {
				t.Errorf("got %+v", n.m.Stats())
			}
			if err := readTerms(v); !errors.Is(err, segment.ErrClosed) {
				t.Errorf("the old view: got error %v", err)
			}
		})
	}
}

func TestOutOfMemoryIsNotCorruption(t *testing.T) {
	t.Parallel()
	n := nodeWithManyTerms(t, Options{})
	failure := n.failReads()
	n.start()
	v := n.view(0, "i")
	defer v.Release()
	failure.Store(new(error(syscall.ENOMEM)))
	if err := readTerms(v); !errors.Is(err, syscall.ENOMEM) || errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("got error %v", err)
	}
	failure.Store(nil)
	n.must(readTerms(v))
	n.wantAnalyzed(0)
}

func TestFollowerFindsUnreadableBlock(t *testing.T) {
	t.Parallel()
	n := nodeWithManyTerms(t, Options{})
	failure := n.failReads()
	n.start()
	n.must(n.m.CatchUp(n.ctx))
	failure.Store(new(error(syscall.EIO)))
	n.fill(0, 1, "second")
	poll.Within(t, "the index is rebuilt", testTimeout, func() bool { return n.m.Stats().Rebuilds == 1 })
	failure.Store(nil)
	n.wantAnalyzed(50)
}

func TestCheckReadsAllBlocks(t *testing.T) {
	t.Parallel()
	n := nodeWithManyTerms(t, Options{})
	n.corruptTerms()
	if r := n.check(); len(r.Problems) != 1 || !strings.Contains(r.Problems[0], "checksum") {
		t.Errorf("got %+v", r)
	}
}

func TestScrubFindsCorruption(t *testing.T) {
	t.Parallel()
	n := nodeWithManyTerms(t, Options{})
	n.corruptTerms()
	n.start()
	n.view(0, "i").Release()
	store, found := n.m.store, 0
	poll.Until(t, "the index is rebuilt", func() bool {
		files, err := store.ScrubFiles("")
		n.must(err)
		for _, f := range files {
			if err := store.Scrub(t.Context(), f.Name, nil); errors.Is(err, engine.ErrCorrupt) {
				found++
			} else {
				n.must(err)
			}
		}
		return found > 0 && len(store.Health().Damage) == 0
	})
	if n.wantAnalyzed(50); n.m.Stats().Rebuilds != 1 {
		t.Errorf("got %+v", n.m.Stats())
	}
}
