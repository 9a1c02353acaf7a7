package engine

import (
	"bytes"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/tools/poll"
)

// loggedText collects a store's log messages.
type loggedText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *loggedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *loggedText) count(s string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), s)
}

const readerKeys = 1000

// closedStore creates a store in "d". It returns the options, the messages that a store with these
// options logs, and the path of the largest table.
func closedStore(t *testing.T) (o Options, logged *loggedText, table string) {
	mem := vfs.NewMem()
	o, logged = testOptions(mem), &loggedText{}
	o.SeparateBytes, o.MemTableBytes = 1<<20, 2<<20
	s := openTest(t, "d", o)
	fill(t, s, readerKeys)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	o.Logger = slog.New(slog.NewTextHandler(logged, nil))
	return o, logged, largestFile(t, mem, "d/"+datadir.StoreDir, "*.sst")
}

func awaitTables(t *testing.T, s *Store) {
	t.Helper()
	poll.Until(t, "the tables are loaded", func() bool {
		st := s.Stats()
		return st.IndexBytes > 0 && st.IndexMissing == 0
	})
}

// filterBlock returns the location of a table's Bloom filter.
func filterBlock(t *testing.T, o Options, table []byte) block.Handle {
	t.Helper()
	o.Compression = "none"
	w, _ := o.tuning().LastLevel()
	r, err := sstable.NewMemReader(table, sstable.ReaderOptions{Comparer: w.Comparer, KeySchemas: sstable.MakeKeySchemas(w.KeySchema)})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	l, err := r.Layout()
	if err != nil {
		t.Fatal(err)
	}
	return l.Filter[0].Handle
}

func TestCorruptFilterIsReported(t *testing.T) {
	t.Parallel()
	o, logged, table := closedStore(t)
	b := readAll(t, o.FS, table)
	h := filterBlock(t, o, b)
	b[h.Offset+h.Length/2] ^= 1
	if err := fsutil.WriteFile(o.FS, table, b); err != nil {
		t.Fatal(err)
	}
	r, err := Check(t.Context(), "d", o)
	if err != nil || r.ProblemCount != 1 || !strings.Contains(r.Problems[0], path.Base(table)) {
		t.Fatalf("Check: got %+v, %v; want one problem with %s", r, err, table)
	}
	s := openTest(t, "d", o)
	poll.Until(t, "the filter is reported", func() bool {
		st := s.Stats()
		return st.Corruptions == 1 && st.TableReader.ChecksumErrors > 0 && st.IndexBytes > 0 && logged.count(table) > 0
	})
	if bad := unreadable(t, s, readerKeys); len(bad) > 0 {
		t.Errorf("got %d unreadable keys, want none", len(bad))
	}
}

func TestCorruptFileCountsOnce(t *testing.T) {
	t.Parallel()
	o, _, table := closedStore(t)
	flip(t, o.FS, table, 0.2)
	s := openTest(t, "d", o)
	awaitTables(t, s)
	bad := len(unreadable(t, s, readerKeys))
	if st := s.Stats(); bad < 2 || st.Corruptions != 1 || st.TableReader.ChecksumErrors < 2 {
		t.Errorf("after %d failed reads: got %d corrupt files, want 1; %+v", bad, st.Corruptions, st.TableReader)
	}
}

func TestTableReaderReportsIOErrors(t *testing.T) {
	t.Parallel()
	o, logged, table := closedStore(t)
	var failing atomic.Bool
	o.FS = errorfs.Wrap(o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && op.Path == table && failing.Load() {
			return syscall.EIO
		}
		return nil
	}))
	s := openTest(t, "d", o)
	awaitTables(t, s)
	failing.Store(true)
	defer failing.Store(false)
	tx := s.NewTxn()
	defer tx.Discard()
	tx.Lock([]uint16{key("fill0").Slot}, false)
	_, _, _ = tx.Get(key("fill0")) // Pebble fails too, unless it has cached the block
	if st := s.Stats(); st.TableReader.IOErrors == 0 || st.Corruptions > 0 || logged.count("table reader failed to read") != 1 {
		t.Errorf("got %+v and %d corrupt files; want an I/O error with one message", st.TableReader, st.Corruptions)
	}
}

func TestTableReaderCanBeDisabled(t *testing.T) {
	t.Parallel()
	o, _, _ := closedStore(t)
	o.DisableTableReader, o.CacheBytes = true, 1
	s := openTest(t, "d", o)
	s.Preload([]Key{key("absent"), key("missing")})
	wantKeys(t, s, readerKeys)
	if st := s.Stats(); st.TableReader.Enabled || st.BlockReads > 0 || st.IndexBytes > 0 || st.StoreReads == 0 {
		t.Errorf("got %d block reads and %d bytes of indexes, want none", st.BlockReads, st.IndexBytes)
	}
	checkStore(t, s)
}

// descriptorFS records the peak number of tables and blob files that were open for reading at once.
type descriptorFS struct {
	vfs.FS
	mu         sync.Mutex
	open, peak int
}

type descriptorFile struct {
	vfs.File
	fs *descriptorFS
}

func (fs *descriptorFS) add(n int) (peak int) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.open += n
	fs.peak = max(fs.peak, fs.open)
	return fs.peak
}

func (fs *descriptorFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if err != nil || path.Ext(name) != storefs.TableSuffix && path.Ext(name) != storefs.BlobSuffix {
		return f, err
	}
	fs.add(1)
	return descriptorFile{f, fs}, nil
}

func (f descriptorFile) Close() error {
	f.fs.add(-1)
	return f.File.Close()
}

// TestOpenFilesStayWithinLimit reads from more files than the store may open: with one batch of
// fetches, with many iterators at once, and through the file system of the search indexes.
func TestOpenFilesStayWithinLimit(t *testing.T) {
	t.Parallel()
	const limit, blobs = 32, 60
	disk := &descriptorFS{FS: vfs.NewMem()}
	o := testOptions(disk)
	o.MaxOpenFiles, o.Compactions, o.L0Sublevels = limit, 1, 10*blobs
	s := openTest(t, "d", o)
	var all []Key
	for i := range blobs {
		name := fmt.Sprint("k", i)
		mustSet(t, s, name, blobValue(name, "old"))
		if err := s.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		all = append(all, key(name))
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	awaitTables(t, s)
	s.Preload(all)
	for _, k := range all {
		if got, _ := get(t, s, string(k.Name)); got != blobValue(string(k.Name), "old") {
			t.Fatalf("%s: got the wrong value %.40q", k.Name, got)
		}
	}
	if st := s.Stats().TableReader; st != (TableReaderStats{Enabled: true}) {
		t.Errorf("got %+v, want no errors", st)
	}
	var readers, opened sync.WaitGroup
	opened.Add(len(all))
	for _, k := range all {
		readers.Go(func() {
			value, closer, err := s.db.Lookup(metaKey(string(k.Name)))
			opened.Done()
			if closer == nil || !bytes.Contains(value, []byte(blobValue(string(k.Name), "old"))) {
				t.Errorf("%s: got the wrong value %.40q, %v", k.Name, value, err)
				return
			}
			opened.Wait()
			_ = closer.Close()
		})
	}
	readers.Wait()
	for i := range blobs {
		name := fmt.Sprint(i, storefs.TableSuffix)
		if err := fsutil.WriteFile(disk, name, nil); err != nil {
			t.Fatal(err)
		}
		f, err := s.Resources().FS.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	if peak := disk.add(0); peak > limit {
		t.Errorf("got %d open files, want at most %d", peak, limit)
	}
}

func TestFetchersFollowCores(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ cores, files, cacheMiB, want int }{
		{2, 100_000, 4096, 8},
		{32, 100_000, 4096, 32},
		{256, 100_000, 4096, 64},
		{32, 256, 4096, 8},
		{32, 100_000, 32, 2},
	} {
		o := Options{MaxOpenFiles: c.files, RecordCacheBytes: int64(c.cacheMiB) << 20}
		if got := o.fetcherLimit(c.cores); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
	var p fetcherPool
	idle, busy := p.get("threads", 2), p.get("threads", 2)
	if p.get("threads", 2) != nil {
		t.Error("the pool exceeds its limit")
	}
	p.put(idle)
	p.close()
	if p.put(busy); idle.Fetcher != nil || busy.Fetcher != nil || p.get("threads", 3) != nil {
		t.Error("a closed pool still has a Fetcher")
	}
}
