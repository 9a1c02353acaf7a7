package tables

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// testDB is a Pebble database with a Set and a model of its contents.
type testDB struct {
	*testing.T
	db        *pebble.DB
	options   *pebble.Options
	set       *Set
	fs        vfs.FS
	model     map[string]string
	reader    Reader
	ranges    int // number of ranges that did not fail
	scanner   Scanner
	ascending Scanner
	position  int // of ascending, among the records
	scans     int // number of scans that did not fall back to Pebble
}

type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

// newTestDB returns a database whose Set has no loader.
func newTestDB(t *testing.T, o Options, compression pebble.DBCompressionSettings, adjust ...func(*pebble.Options)) *testDB {
	d := &testDB{T: t, fs: vfs.NewMem(), model: map[string]string{}}
	po := &pebble.Options{
		FS: d.fs, DisableWAL: true, MemTableSize: 256 << 10,
		LBaseMaxBytes: 32 << 10, Logger: quietLogger{pebble.DefaultLogger},
		EventListener: &pebble.EventListener{
			FlushEnd:           func(i pebble.FlushInfo) { d.set.Flushed(i) },
			CompactionEnd:      func(pebble.CompactionInfo) { d.set.Changed() },
			BlobFileRewriteEnd: func(pebble.BlobFileRewriteInfo) { d.set.Changed() },
		},
	}
	for i := range po.Levels {
		po.Levels[i] = pebble.LevelOptions{BlockSize: 512, FilterPolicy: FilterPolicy(4)}
		if i == lastLevel { // as written by an older release
			po.Levels[i].FilterPolicy = bloom.FilterPolicy(4)
		}
		po.TargetFileSizes[i] = 32 << 10
	}
	po.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return compression })
	po.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: 100, MaxBlobReferenceDepth: 20,
			RewriteMinimumAge: time.Nanosecond, TargetGarbageRatio: 0.1}
	}
	SetFormat(po)
	for _, fn := range adjust {
		fn(po)
	}
	po.EnsureDefaults()
	d.options = po
	o.FS, o.Dir, o.Reader = d.fs, "db", po.MakeReaderOptions()
	d.set = NewSet(o)
	var err error
	d.db, err = pebble.Open("db", po)
	d.must(err)
	t.Cleanup(func() { d.must(d.db.Close()) })
	return d
}

func openTestDB(t *testing.T, o Options, compression pebble.DBCompressionSettings, adjust ...func(*pebble.Options)) *testDB {
	d := newTestDB(t, o, compression, adjust...)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		d.set.Run(d.db, stop, func() {})
	}()
	t.Cleanup(func() {
		close(stop)
		<-stopped
		if n := d.set.files.Used(); n > 0 {
			t.Errorf("%d files are still open", n)
		}
	})
	return d
}

func (d *testDB) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

const testKeys = 2000

// testKey returns records, and sub-keys with a long common prefix.
func testKey(i int) []byte {
	name, slot := fmt.Append(nil, "key", i), uint16(i%5*(keys.Slots-1)/4)
	if i%3 == 0 {
		return keys.AppendSub(nil, slot, uint64(i%2), name)
	}
	return keys.AppendMeta(nil, slot, uint8(i%7/6), name)
}

// write applies a batch of random operations.
func (d *testDB) write(rng *rand.Rand, ops int) {
	b := d.db.NewBatch()
	for range ops {
		key := testKey(rng.IntN(testKeys))
		switch n := rng.IntN(10 * ops); {
		case n == 0:
			start, end := key, testKey(rng.IntN(testKeys))
			if rng.IntN(3) == 0 {
				start, end = key[:2], keys.AppendSlot(nil, slotOf(key)+1)
			} else if bytes.Compare(start, end) >= 0 {
				end = append(slices.Clone(key[:4]), 0xff)
			}
			if bytes.Compare(start, end) >= 0 {
				continue
			}
			d.must(b.DeleteRange(start, end, nil))
			for k := range d.model {
				if string(start) <= k && k < string(end) {
					delete(d.model, k)
				}
			}
		case n < 2*ops:
			d.must(b.Delete(key, nil))
			delete(d.model, string(key))
		default:
			value := strings.Repeat(fmt.Sprint(rng.Uint32()), rng.IntN(15))
			d.must(b.Set(key, []byte(value), nil))
			d.model[string(key)] = value
		}
	}
	d.must(b.Set(keys.AppliedKey, nil, nil))
	d.must(d.set.Apply(d.db, b))
	d.must(b.Close())
}

// check compares lookups with the model, and returns how many had to fall back to Pebble.
func (d *testDB) check(step int) (unanswered int) {
	d.Helper()
	for i := 0; i < testKeys; i += step {
		var l Lookup
		key := testKey(i)
		status := l.Start(d.set, key)
		if status == NeedsRead {
			status, _ = d.reader.Finish(&l, len(l.key)%2 == 0)
		}
		want, exists := d.model[string(key)]
		switch {
		case status == Unknown || status == Unflushed:
			unanswered++
		case exists != (status == Found) || exists && (l.Value == nil || string(l.Value) != want):
			d.Fatalf("%q: status %d and %q; want %q, exists: %t", key, status, l.Value, want, exists)
		}
	}
	d.checkScans()
	d.checkAscendingScans()
	d.checkRanges()
	return unanswered
}

// checkScans compares scans of each slot with the model, in pages of various sizes.
func (d *testDB) checkScans() {
	d.Helper()
	for i := range 5 {
		slot := uint16(slotOf(testKey(i)))
		from, to := keys.AppendKind(nil, slot, keys.KindMeta), keys.AppendKindEnd(nil, slot, keys.KindMeta)
		var got, want []string
		ok := true
		for size := 1; ok && from != nil; size *= 3 {
			start, n := from, 0
			from = nil
			ok = d.scanner.Scan(d.set, 0, start, to, func(key, value []byte) bool {
				if n++; n > size {
					from = slices.Clone(key)
					return false
				}
				got = append(got, string(key)+"="+string(value))
				return true
			})
		}
		if !ok {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(d.model)) {
			if p, _ := keys.Parse([]byte(key)); p.Slot == slot && p.Kind == keys.KindMeta && p.DB == 0 {
				want = append(want, key+"="+d.model[key])
			}
		}
		if d.scans++; !slices.Equal(got, want) {
			d.Fatalf("scan of slot %d: got %q, want %q", slot, got, want)
		}
	}
}

// checkAscendingScans compares scans of short ranges, with gaps between them, with the model. The
// scanner keeps its position, also until the next call, across which the files change.
func (d *testDB) checkAscendingScans() {
	d.Helper()
	d.ascending.KeepPosition, d.ascending.AllDatabases = true, true
	records := slices.DeleteFunc(slices.Sorted(maps.Keys(d.model)), func(key string) bool { return !searchable([]byte(key)) || isSub([]byte(key)) })
	for i := 0; i < 100 && len(records) > 0; i++ {
		d.position = (d.position + i%11) % len(records)
		end := min(d.position+4, len(records)-1)
		from, to := []byte(records[d.position]), []byte(records[end])
		var got []string
		if slotOf(from) == slotOf(to) && d.ascending.Scan(d.set, 0, from, to, func(key, value []byte) bool {
			got = append(got, string(key))
			return string(value) == d.model[string(key)]
		}) && !slices.Equal(got, records[d.position:end]) {
			d.Fatalf("got %q, want %q", got, records[d.position:end])
		}
	}
}

func (d *testDB) flushAndAwaitLoad() {
	d.must(d.db.Flush())
	poll.Until(d, "no lookup falls back to Pebble", func() bool { return d.check(1) == 0 })
}

// TestLookupsMatchModel checks lookups and scans while Pebble flushes, compacts and rewrites blob
// files, and while snapshots keep several versions of a key in one table.
func TestLookupsMatchModel(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		o           Options
		compression pebble.DBCompressionSettings
	}{
		"fastest":        {Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100}, pebble.DBCompressionFastest},
		"zstd":           {Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100}, pebble.UniformDBCompressionSettings(block.ZstdCompression)},
		"two open files": {Options{MemoryBytes: 1 << 30, MaxOpenFiles: 2}, pebble.DBCompressionNone},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, rng := openTestDB(t, c.o, c.compression), rand.New(rand.NewPCG(seeds.Next(t), 0))
			snapshot := d.db.NewSnapshot()
			defer func() { _ = snapshot.Close() }()
			for step := range soak.Size(15, seeds.Cases(60)) {
				d.write(rng, []int{1, 30, 300, 300, 300, largeBatch}[rng.IntN(6)])
				d.check(7)
				switch rng.IntN(8) {
				case 0:
					d.must(snapshot.Close())
					snapshot = d.db.NewSnapshot()
				case 1:
					d.must(d.db.Compact(context.Background(), []byte{0}, []byte{byte(1 + step)}, false))
				case 2, 3, 4:
					d.flushAndAwaitLoad()
				}
			}
			d.flushAndAwaitLoad()
			if d.scans == 0 {
				t.Error("every scan fell back to Pebble")
			}
			d.must(snapshot.Close())
			d.must(d.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
			snapshot = d.db.NewSnapshot()
			poll.Until(t, "ranges are read", func() bool { return d.check(7) == 0 && d.ranges > 0 })
			poll.Until(t, "the flushed generations are dropped", func() bool { return len(d.set.view.Load().generations) == 0 })
		})
	}
}

// TestMemoryLimit checks that the last level's filters are dropped before its indexes, and that
// lookups without indexes fall back to Pebble.
func TestMemoryLimit(t *testing.T) {
	t.Parallel()
	d := openTestDB(t, Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100}, pebble.DBCompressionNone)
	d.write(rand.New(rand.NewPCG(1, 1)), 3*testKeys)
	d.must(d.db.Compact(context.Background(), []byte{0}, []byte{0xff}, false))
	// limited returns the statistics of another Set over the same files, and how many of its
	// lookups fell back to Pebble.
	limited := func(limit int64) (Stats, int) {
		o := d.set.o
		o.MemoryBytes = limit
		other := &testDB{T: t, set: NewSet(o), model: d.model}
		newLoader(other.set, nil, func() {}).refresh(func() (*version, error) { return currentVersion(d.db) })
		return other.set.Stats(), other.check(1)
	}
	poll.Until(t, "the compactions are done", func() bool { return d.db.Metrics().Compact.NumInProgress == 0 })
	all, unanswered := limited(1 << 30)
	if all.FilterBytes == 0 || all.MissingBytes != 0 || unanswered > 0 {
		t.Fatalf("without a limit: %+v, %d fallbacks to Pebble", all, unanswered)
	}
	if st, unanswered := limited(all.IndexBytes + 1); st.FilterBytes != 0 || st.MissingBytes != all.FilterBytes || unanswered > 0 {
		t.Errorf("with memory for the indexes only: %+v, %d fallbacks to Pebble", st, unanswered)
	}
	if st, unanswered := limited(1); st.IndexBytes >= all.IndexBytes || unanswered == 0 {
		t.Errorf("without memory: %+v, %d fallbacks to Pebble", st, unanswered)
	}
}

// TestCorruptionFallsBackToPebble flips a bit in every 200 bytes of the files.
func TestCorruptionFallsBackToPebble(t *testing.T) {
	t.Parallel()
	d := openTestDB(t, Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100}, pebble.DBCompressionFastest)
	d.write(rand.New(rand.NewPCG(1, 1)), 300)
	d.flushAndAwaitLoad()
	poll.Until(t, "Pebble has read the tables' statistics", func() bool { return d.db.Metrics().Table.PendingStatsCollectionCount == 0 })
	names, err := d.fs.List("db")
	d.must(err)
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") && !strings.HasSuffix(name, ".blob") {
			continue
		}
		f, err := d.fs.OpenReadWrite("db/"+name, vfs.WriteCategoryUnspecified)
		d.must(err)
		info, err := f.Stat()
		d.must(err)
		for at, b := int64(0), []byte{0}; at < info.Size()/2; at += 200 {
			_, err = f.ReadAt(b, at)
			d.must(err)
			_, err = f.WriteAt([]byte{b[0] ^ 1}, at)
			d.must(err)
		}
		d.must(f.Close())
	}
	if d.check(1) == 0 || d.set.Stats().Errors[Corrupt] == 0 {
		t.Error("no lookup detected the corruption")
	}
}

func TestFilterMatchesPebble(t *testing.T) {
	t.Parallel()
	rng, policy := rand.New(rand.NewPCG(seeds.Next(t), 0)), bloom.FilterPolicy(5)
	all, w := make([][]byte, 20_000), policy.NewWriter(pebble.TableFilter)
	for i := range all {
		for range rng.IntN(30) {
			all[i] = append(all[i], byte(rng.Uint32()))
		}
		if i%2 == 0 {
			w.AddKey(all[i])
		}
	}
	data := w.Finish(nil)
	f := parseFilter(data)
	for _, key := range all {
		if want := policy.MayContain(pebble.TableFilter, data, key); f.probe(f.line(filterHash(key)), filterHash(key)) != want {
			t.Fatalf("%x: Pebble reports %t", key, want)
		}
	}
}

func TestBlockIndex(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	randomKey := func() []byte {
		key := bytes.Repeat([]byte{1}, []int{0, 7, 8, 70}[rng.IntN(4)])
		for range rng.IntN(5) {
			key = append(key, byte(rng.IntN(3)))
		}
		return key
	}
	for _, n := range []int{0, 1, groupEntries, groupEntries + 1, 500} {
		separators, handles := make([][]byte, n), make([]block.Handle, n)
		for i := range separators {
			separators[i] = randomKey()
		}
		slices.SortFunc(separators, bytes.Compare) // duplicates mimic several versions of a key
		var b indexBuilder
		for i, offset := 0, uint64(0); i < n; i++ {
			handles[i] = block.Handle{Offset: offset + uint64(rng.IntN(50)/49), Length: rng.Uint64N(1 << rng.IntN(21))}
			offset = handles[i].Offset + handles[i].Length + block.TrailerLen
			b.add(separators[i], handles[i])
		}
		index := b.finish()
		for i, h := range handles {
			if got, found := index.next(h); found != (i+1 < n) || found && got != handles[i+1] {
				t.Fatalf("block after %d of %d: got %v, %t", i, n, got, found)
			}
		}
		for range 2000 {
			key := randomKey()
			i, _ := slices.BinarySearchFunc(separators, key, bytes.Compare)
			if got, found := index.find(key); found != (i < n) || found && got != handles[i] {
				t.Fatalf("%x among %d blocks: got %v, %t; want block %d", key, n, got, found, i)
			}
		}
	}
}

func TestPageCacheFollowsSpareMemory(t *testing.T) {
	t.Parallel()
	var spare atomic.Int64
	d := openTestDB(t, Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100, SpareBytes: spare.Load}, pebble.DBCompressionNone)
	d.write(rand.New(rand.NewPCG(1, 1)), testKeys)
	d.flushAndAwaitLoad()
	for _, n := range []int64{1 << 30, 0, 1 << 30} {
		spare.Store(n)
		poll.Until(t, "direct I/O is used only without spare memory", func() bool {
			d.check(1)
			return d.set.DirectBytes() > 0 == (n == 0)
		})
	}
}

// Garbage takes memory from the page cache.
func TestBlockSearchDoesNotAllocate(t *testing.T) {
	d := openTestDB(t, Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100}, pebble.DBCompressionNone)
	d.write(rand.New(rand.NewPCG(1, 1)), testKeys)
	d.flushAndAwaitLoad()
	for i := range testKeys {
		var l Lookup
		if isSub(testKey(i)) || l.Start(d.set, testKey(i)) != NeedsRead {
			continue
		}
		d.reader.readRecord(&l)
		block, key := d.reader.decoder.last, testKey(i)
		if n := testing.AllocsPerRun(10_000, func() { searchData(block, key) }); n > 0 {
			t.Errorf("got %v allocations per search, want none", n)
		}
		return
	}
	t.Fatal("no lookup has read a block")
}
