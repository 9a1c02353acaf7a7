package tables

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// pebbleTest compares a Set with Pebble's own reads. It runs the rounds of the loader itself, so
// that it can change the database at each point within a round. Pebble flushes and compacts in the
// background meanwhile.
type pebbleTest struct {
	*testDB
	rng      *rand.Rand
	loader   *loader
	answered int
}

// compare replaces the model with what Pebble's iterator and Get return, and checks the Set.
func (p *pebbleTest) compare() {
	p.Helper()
	clear(p.model)
	it, err := p.db.NewIter(nil)
	p.must(err)
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		p.must(err)
		p.model[string(it.Key())] = string(value)
	}
	p.must(it.Close())
	for i := p.rng.IntN(5); i < testKeys; i += 7 {
		value, closer, err := p.db.Get(testKey(i))
		got, found := string(value), !errors.Is(err, pebble.ErrNotFound)
		if found {
			p.must(err)
			p.must(closer.Close())
		}
		if want, exists := p.model[string(testKey(i))]; got != want || found != exists {
			p.Fatalf("Get of %q: got %q, want the iterator's %q", testKey(i), got, want)
		}
	}
	p.answered += testKeys - p.check(1)
}

// writeAndFlush finishes a flush of new writes.
func (p *pebbleTest) writeAndFlush() {
	p.write(p.rng, 100)
	p.must(p.db.Flush())
}

// The points in a round of the loader at which a flush can finish.
const (
	never = iota
	beforeVersion
	afterVersion
	whileLoading
	flushPoints
)

// round publishes a layout.
func (p *pebbleTest) round(flushAt int) {
	reach := func(point int) {
		if point == flushAt {
			flushAt = never
			p.writeAndFlush()
		}
	}
	p.loader.yield = func() { reach(whileLoading) }
	p.loader.refresh(func() (*version, error) {
		reach(beforeVersion)
		defer reach(afterVersion)
		return currentVersion(p.db)
	})
}

// ingest adds a table with values, deletions and a range deletion, and may excise a range, which
// leaves virtual tables. A store ingests only while its Set has no layout.
func (p *pebbleTest) ingest() {
	p.set.publish(nil, 0)
	chosen := map[string]bool{}
	for range 1 + p.rng.IntN(300) {
		chosen[string(testKey(p.rng.IntN(testKeys)))] = true
	}
	sorted := slices.Sorted(maps.Keys(chosen))
	f, err := p.fs.Create("ingested", vfs.WriteCategoryUnspecified)
	p.must(err)
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), p.options.MakeWriterOptions(0, p.db.TableFormat()))
	for _, key := range sorted {
		if p.rng.IntN(5) == 0 {
			p.must(w.Delete([]byte(key)))
		} else {
			p.must(w.Set([]byte(key), bytes.Repeat(fmt.Append(nil, p.rng.Uint32()), p.rng.IntN(15))))
		}
	}
	first := p.rng.IntN(len(sorted))
	span := pebble.KeyRange{Start: []byte(sorted[first]), End: []byte(sorted[min(first+20, len(sorted)-1)] + "\x00")}
	excise := p.rng.IntN(2) == 0
	if !excise {
		p.must(w.DeleteRange(span.Start, span.End))
	}
	p.must(w.Close())
	p.must(p.db.Ingest(p.Context(), []string{"ingested"}))
	if excise {
		p.must(p.db.Excise(p.Context(), span))
	}
	p.must(p.db.Flush()) // Pebble would queue an ingested table that overlaps a memtable
}

func TestLookupsMatchPebble(t *testing.T) {
	t.Parallel()
	d := newTestDB(t, Options{MemoryBytes: 1 << 30, MaxOpenFiles: 10}, pebble.DBCompressionFastest)
	p := &pebbleTest{testDB: d, rng: rand.New(rand.NewPCG(seeds.Next(t), 0)), loader: newLoader(d.set, nil, nil)}
	for step := range soak.Size(24, seeds.Cases(400)) {
		p.write(p.rng, []int{1, 30, 300, 1000}[p.rng.IntN(4)])
		switch n := p.rng.IntN(6); {
		case step%5 == 0:
			p.ingest()
		case n < 3:
			_, err := p.db.AsyncFlush()
			p.must(err)
		case n == 3:
			p.must(p.db.Compact(t.Context(), []byte{0}, []byte{byte(1 + p.rng.IntN(keys.Slots>>8))}, false))
			p.compare() // with a layout whose files may be deleted
		}
		p.round(step % flushPoints)
		p.compare()
	}
	// Background flushes and compactions determine which reads fall back to Pebble, so only a
	// settled database is certain to have some that do not.
	p.writeAndFlush()
	p.must(p.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
	poll.Until(t, "lookups and scans are served without Pebble", func() bool {
		p.answered, p.scans = 0, 0
		p.round(never)
		p.compare()
		return p.answered > 0 && p.scans > 0
	})
	if got := p.set.Stats().Errors; got != [causes]uint64{} {
		t.Errorf("got errors %v, want none", got)
	}
}

// TestFormatIsFixed fails if a version of Pebble changes the formats that the pinned names refer
// to.
func TestFormatIsFixed(t *testing.T) {
	t.Parallel()
	var o pebble.Options
	SetFormat(&o)
	o.EnsureDefaults()
	w := o.MakeWriterOptions(0, o.FormatMajorVersion.MaxTableFormat())
	got := fmt.Sprintf("%d %s %s %d", o.FormatMajorVersion, w.TableFormat, w.KeySchema.Name, blobFormat)
	if want := "24 (Pebble,v7) DefaultKeySchema(leveldb.BytewiseComparator,16) 1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOtherFormatsAreRejected(t *testing.T) {
	t.Parallel()
	const schema = "DefaultKeySchema(leveldb.BytewiseComparator,16)"
	footer := func(checksum, format byte) error {
		return checkBlobFormat(bytes.NewReader(append([]byte{checksum, format}, make([]byte, 16)...)), 18)
	}
	if err := errors.Join(checkTableFormat(tableFormat, schema, pebble.DefaultComparer), footer(1, 1)); err != nil {
		t.Error(err)
	}
	for name, err := range map[string]error{
		"row blocks":    checkTableFormat(sstable.TableFormatPebblev4, "", pebble.DefaultComparer),
		"key schema":    checkTableFormat(tableFormat, strings.Replace(schema, "16", "32", 1), pebble.DefaultComparer),
		"blob format":   footer(1, 2),
		"blob checksum": footer(3, 1),
	} {
		if causeOf(err) != Undecodable {
			t.Errorf("%s: got %v, want a format error", name, err)
		}
	}
}
