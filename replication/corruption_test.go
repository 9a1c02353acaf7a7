package replication

import (
	"errors"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
)

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) digest() string {
	n.t.Helper()
	sum, _, err := n.m.Store().Digest(n.t.Context())
	n.must(err)
	return sum
}

// largest returns the path of the largest file that matches a pattern in the data directory.
func (n *node) largest(pattern string) (found string) {
	n.t.Helper()
	dir, size := path.Join(n.dir, path.Dir(pattern)), int64(0)
	names, err := n.o.FS.List(dir)
	n.must(err)
	for _, name := range names {
		info, err := n.o.FS.Stat(path.Join(dir, name))
		if ok, _ := path.Match(path.Base(pattern), name); ok && err == nil && info.Size() > size {
			found, size = path.Join(dir, name), info.Size()
		}
	}
	return found
}

// flip flips one bit of a file in place.
func (n *node) flip(name string, at int64) {
	n.t.Helper()
	f, err := n.o.FS.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	n.must(err)
	var b [1]byte
	_, err = f.ReadAt(b[:], at)
	n.must(err)
	b[0] ^= 1
	_, err = f.WriteAt(b[:], at)
	n.must(errors.Join(err, f.Close()))
}

// expectKept waits until the node's link fails with an error that contains text, and checks that
// its data has the given digest.
func (n *node) expectKept(digest, text string) {
	n.t.Helper()
	poll.Within(n.t, "the link fails with "+text, testTimeout, func() bool {
		err := n.m.Status().Link.Err
		return err != nil && strings.Contains(err.Error(), text)
	})
	if n.digest() != digest {
		n.t.Fatalf("%s has lost its data", n.name)
	}
}

func TestCorruptFileIsNotSent(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"*.sst", "*.blob", "MANIFEST-*", "OPTIONS-*"} {
		t.Run(pattern, func(t *testing.T) {
			t.Parallel()
			a, b := newNode(t, "a"), newNode(t, "b")
			a.put(0, 100, 1000)
			a.must(a.m.Store().Flush(t.Context()))
			b.put(0, 10, 10)
			old, file := b.digest(), a.largest("store/"+pattern)
			a.flip(file, 0)
			b.follow(a)
			b.expectKept(old, path.Base(file))
			if st := a.m.Store().Stats(); st.Health != "corrupt" || path.Join(a.dir, st.CorruptFiles) != file {
				t.Errorf("got %s (%s), want the corrupt file %s", st.Health, st.CorruptFiles, file)
			}
			a.flip(file, 0)
			converge(t, a, b)
			if got := a.m.Store().Stats().Health; got != "ok" {
				t.Errorf("got %s after the file was restored, want ok", got)
			}
		})
	}
}

// flippingFS corrupts the fetched files whose names contain part, without affecting the checksum of
// the transfer. To a replica, that looks like a primary that does not verify its files.
type flippingFS struct {
	vfs.FS
	part string
	off  atomic.Bool
}

func (fs *flippingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	if err == nil && !fs.off.Load() && strings.Contains(name, "store.new") && strings.Contains(path.Base(name), fs.part) {
		f = flippingFile{f}
	}
	return f, err
}

type flippingFile struct{ vfs.File }

func (f flippingFile) WriteAt(p []byte, at int64) (int, error) {
	p = slices.Clone(p)
	p[0] ^= 1
	return f.File.WriteAt(p, at)
}

func (f flippingFile) Write(p []byte) (int, error) {
	p = slices.Clone(p)
	p[0] ^= 1
	return f.File.Write(p)
}

func TestCorruptFileIsNotInstalled(t *testing.T) {
	t.Parallel()
	for _, part := range []string{".sst", ".blob", "MANIFEST"} {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			fs := &flippingFS{part: part}
			a, b := newNode(t, "a"), newNode(t, "b", func(n *node) { fs.FS, n.o.FS = n.o.FS, fs })
			a.put(0, 100, 1000)
			b.put(0, 10, 10)
			old := b.digest()
			b.follow(a)
			b.expectKept(old, "delivered a corrupt file")
			fs.off.Store(true)
			converge(t, a, b)
		})
	}
}

func TestCorruptLogCausesFullSync(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	a.put(0, 100, 100)
	hold, err := a.m.Store().Log().Hold(0) // otherwise the store drops the corrupt segment
	a.must(err)
	defer hold.Release()
	segment := a.largest("log/00*")
	a.flip(segment, 8000)
	defer a.flip(segment, 8000)
	b.follow(a)
	converge(t, a, b)
	if a.m.Status().FullSyncs == 0 {
		t.Error("there was no full sync")
	}
	poll.Until(t, "the corruption is confirmed", func() bool { return a.m.Store().Stats().Health == "corrupt" })
}

// oneTableIndexer stands for search indexes that consist of one table.
type oneTableIndexer struct {
	engine.Indexer
	fs    vfs.FS
	table string
}

func (x oneTableIndexer) Checkpoint(dir string) (*wal.Hold, bool) {
	return nil, x.fs.MkdirAll(dir, 0o755) == nil && x.fs.Link(x.table, path.Join(dir, path.Base(x.table))) == nil
}

func TestCorruptIndexesAreOmitted(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	a.put(0, 100, 100)
	a.must(a.m.Store().Flush(t.Context()))
	x := oneTableIndexer{fs: a.o.FS, table: path.Join(a.dir, "search/000001.sst")}
	a.must(errors.Join(x.fs.MkdirAll(path.Dir(x.table), 0o755), a.m.Store().SetIndexer(x)))
	intact := path.Join(a.dir, "table")
	a.must(vfs.Copy(x.fs, a.largest("store/*.sst"), intact))
	expect := func(b *node, health string, indexes bool) {
		t.Helper()
		b.put(0, 1, 1) // forces a full sync
		b.follow(a)
		converge(t, a, b)
		if got, file := a.m.Store().Stats().Health, b.largest("store/search-*"); got != health || (file != "") != indexes {
			t.Errorf("%s: got %s and the index file %q, want %s and %v", b.name, got, file, health, indexes)
		}
	}
	a.must(vfs.Copy(x.fs, intact, x.table))
	expect(newNode(t, "in-transit", func(n *node) { n.o.FS = &flippingFS{FS: n.o.FS, part: "search-"} }), "ok", false)
	a.flip(x.table, 0)
	expect(newNode(t, "on-the-primary"), "corrupt", false)
	a.must(x.fs.Rename(intact, x.table))
	expect(newNode(t, "rebuilt"), "ok", true)
}
