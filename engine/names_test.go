package engine

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/internal/names"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// otherKeys is enough for an index, and for a page to make its own pass over 1,000 names.
const otherKeys = 2 * names.MinKeys

// putNumbered creates the keys prefix0 to prefix(n-1) in database 0.
func putNumbered(t testing.TB, s *Store, prefix string, n int) {
	t.Helper()
	for from := 0; from < n; from += 1000 {
		withGlobalLock(t, s, func(tx *Txn) (err error) {
			for i := from; i < min(from+1000, n) && err == nil; i++ {
				k := key(fmt.Sprint(prefix, i))
				k.DB = s.DB(0)
				err = tx.Put(k, stringHeader, []byte("v"))
			}
			return err
		})
	}
}

// prefixScan is a complete scan for a prefix.
type prefixScan struct {
	prefix    string
	db, count int
	// plain hides the prefix from the store, and records asks for records instead of names.
	plain, records bool
	tx             *Txn
	between        func() // is called between two pages
}

// run returns the names in the order of the scan, and the number of names that it has examined.
func (p prefixScan) run(t testing.TB, s *Store) (found []string, examined int) {
	t.Helper()
	f := ScanFilter{Prefix: p.prefix, NamesOnly: !p.records, Match: func(name []byte) bool {
		examined++
		return hasPrefix(name, p.prefix)
	}}
	if p.plain {
		f.Prefix = ""
	}
	for cursor := uint64(0); ; {
		next, err := s.ScanFiltered(p.tx, s.DB(p.db), cursor, cmp.Or(p.count, 100), -1, f, func(name []byte, r Record) {
			if found = append(found, string(name)); p.records && r.Type == 0 {
				t.Errorf("%s has no record", name)
			}
		})
		if noError(t, err); next == 0 {
			return found, examined
		}
		if cursor = next; p.between != nil {
			p.between()
		}
	}
}

// check compares the scan with a plain one, and returns the number of names that it has examined.
func (p prefixScan) check(t testing.TB, s *Store) int {
	t.Helper()
	got, examined := p.run(t, s)
	p.plain, p.count = true, math.MaxInt32
	if want, _ := p.run(t, s); !slices.Equal(got, want) {
		t.Fatalf("prefix %q in database %d: got %d keys, want %d\n%.500v\n%.500v", p.prefix, p.db, len(got), len(want), fmt.Sprint(got), fmt.Sprint(want))
	}
	return examined
}

// awaitCost checks the scan until it examines this many names. It examines more while the index
// is waiting for a flush.
func (p prefixScan) awaitCost(t testing.TB, s *Store, want int) {
	t.Helper()
	poll.Within(t, fmt.Sprintf("a scan for %q that examines %d names", p.prefix, want), 3*time.Minute, func() bool { return p.check(t, s) == want })
}

// awaitIndex scans until the index serves all slots.
func awaitIndex(t testing.TB, s *Store) {
	t.Helper()
	// The build visits every slot, which is slow under the race detector. Scans would add to that.
	poll.Within(t, "the index of names", 3*time.Minute, func() bool {
		if s.names.Stats().State == "building" {
			return false
		}
		_, examined := prefixScan{prefix: "absent", count: 1000}.run(t, s)
		return examined == 0 && s.names.Stats().State == "ready"
	})
}

func awaitNoIndex(t testing.TB, s *Store) {
	t.Helper()
	poll.Until(t, "the removal of the index", func() bool {
		return len(files(t, s.o.FS, "d/names", "*")) == 0 && s.names.Stats().State == "none"
	})
}

func TestPrefixScanCostsItsKeys(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	putNumbered(t, s, "other:", otherKeys)
	for _, prefix := range []string{"a:", "\xff\xff", "{tag}:"} {
		putNumbered(t, s, prefix, 600)
	}
	// Neither of these scans has anything to gain from an index.
	for range 3 {
		prefixScan{prefix: "other:", count: 100}.check(t, s)
		if n := (prefixScan{prefix: "{tag}:", count: 100}).check(t, s); n > 620 {
			t.Fatalf("a scan for a hash tag examined %d names", n)
		}
	}
	if state := s.Stats().NameIndex; state != "none" {
		t.Errorf("the index is %s", state)
	}
	awaitIndex(t, s)
	for _, count := range []int{255, 257, math.MaxInt32} {
		for prefix, want := range map[string]int{"a:": 600, "a:1": 111, "a:599": 1, "\xff": 600, "b": 0} {
			prefixScan{prefix: prefix, count: count, records: count == 257}.awaitCost(t, s, want)
		}
		prefixScan{prefix: "other:", count: count}.check(t, s)
	}
}

// TestPrefixScanModel compares scans with and without the index, on a primary and its replica,
// through transactions, rollbacks, expiry, flushes and restarts.
func TestPrefixScanModel(t *testing.T) {
	t.Parallel()
	clock := newFakeClock()
	o := testOptions(vfs.NewMem())
	o.Now, o.LogBacklogBytes, o.SuspendExpiry = clock.now, 1<<30, true
	mt := &modelTest{t: t, rng: rand.New(rand.NewPCG(seeds.Next(t), 0)), clock: clock, m: model{}, names: 300}
	mt.s = openTest(t, "a", o)
	mt.tx = mt.s.NewTxn()
	follower := o
	follower.Follow = true
	replica := openTest(t, "b", follower)
	check := func(s *Store, tx *Txn) {
		for db := range modelDBs {
			prefixScan{prefix: "k", db: db, count: 20, tx: tx, records: mt.rng.IntN(3) == 0}.check(t, s)
		}
	}
	for round := range soak.Size(6, 60) {
		if mt.s.liveCounts().Keys <= otherKeys { // the model has flushed them
			putNumbered(t, mt.s, "other:", otherKeys)
		}
		catchUp(t, mt.rng, mt.s, replica)
		awaitIndex(t, mt.s)
		awaitIndex(t, replica)
		for range 8 {
			mt.group()
			clock.advance(time.Duration(mt.rng.IntN(3000)) * time.Millisecond)
		}
		catchUp(t, mt.rng, mt.s, replica)
		check(mt.s, nil)
		check(replica, nil)

		before := mt.m.clone()
		mt.tx.LockWorld()
		for range 30 {
			mt.one(mt.randomKey(), mt.randomKey())
			mt.tx.EndCommand()
		}
		check(mt.s, mt.tx)
		mt.tx.Discard()
		if mt.m = before; round%5 == 4 {
			noError(t, errors.Join(mt.s.Close(), replica.Close()))
			mt.s, replica = openTest(t, "a", o), openTest(t, "b", follower)
			mt.tx = mt.s.NewTxn()
		}
	}
}

// TestPrefixScanOfManyKeys covers the prefixes whose pages share a pass, with and without enough
// memory for all of their names.
func TestPrefixScanOfManyKeys(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const matches, others = 4200, 30_000
	putNumbered(t, s, "other:", others)
	prefixes := []string{"a:", strings.Repeat("b", 400)}
	for _, prefix := range prefixes {
		putNumbered(t, s, prefix, matches)
	}
	awaitIndex(t, s)
	for _, prefix := range prefixes {
		scan := prefixScan{prefix: prefix, count: 100}
		poll.Within(t, "a scan that examines few other names", 3*time.Minute, func() bool { return scan.check(t, s) < matches+others/2 })

		// A scan sees the writes that precede it, even if an earlier scan has read the names.
		page := 0
		scan.between = func() {
			if page++; page%4 != 0 || page > 12 {
				return
			}
			mustSet(t, s, fmt.Sprint(prefix, "new", page), "v")
			gone := key(fmt.Sprint(prefix, page))
			noError(t, s.Update(func(tx *Txn) error { _, err := tx.Delete(gone); return err }, gone))
			if page == 8 {
				_, err := s.DropSlots([]uint16{keys.Slot(fmt.Append(nil, prefix, 3000))})
				noError(t, err)
			}
			prefixScan{prefix: prefix, count: 300}.check(t, s)
		}
		scan.run(t, s)
	}
}

// TestPrefixScanDuringWrites renames keys during the build and afterwards. Each rename is atomic,
// and the index must end up without the old names.
func TestPrefixScanDuringWrites(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	putNumbered(t, s, "other:", otherKeys)
	const writers = 4
	var wg sync.WaitGroup
	var stop atomic.Bool
	defer wg.Wait()
	defer stop.Store(true)
	for w := range writers {
		name := func(i int) Key { return key(fmt.Sprintf("job:%d:%d", w, i)) }
		mustSet(t, s, string(name(0).Name), "v")
		wg.Go(func() {
			for i := 0; i < 4000 && !stop.Load(); i++ { // too few changes to outpace the index
				if err := s.Update(func(tx *Txn) error {
					_, err := tx.Delete(name(i))
					return errors.Join(err, tx.Put(name(i+1), stringHeader, nil))
				}, name(i), name(i+1)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 3 {
		awaitIndex(t, s)
		for range 20 {
			pages := 1 // a page omits a name that is deleted after it has been listed
			if found, _ := (prefixScan{prefix: "job:", count: 100, between: func() { pages++ }}).run(t, s); pages == 1 && len(found) > writers {
				t.Fatalf("found %v", found)
			}
		}
		noError(t, s.names.Erase())
	}
	awaitIndex(t, s)
	stop.Store(true)
	wg.Wait()
	prefixScan{prefix: "job:"}.check(t, s)
}

// TestFlushDuringNameIndexBuild replaces all keys while the build waits for its first slot.
func TestFlushDuringNameIndexBuild(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	putNumbered(t, s, "other:", otherKeys)
	name := ""
	for i := 0; name == "" || key(name).Slot != 0; i++ {
		name = fmt.Sprint("a:", i)
	}
	withGlobalLock(t, s, func(tx *Txn) error {
		s.names.NoteScan(math.MaxInt32, 0, false)
		poll.Until(t, "the build", func() bool { return s.names.Stats().State == "building" })
		err := tx.FlushAll()
		for i := range otherKeys {
			mustPut(t, tx, fmt.Sprint("other:", i), "v", 0)
		}
		mustPut(t, tx, name, "v", 0)
		return err
	})
	awaitIndex(t, s)
	prefixScan{prefix: "a:"}.awaitCost(t, s, 1)
}

func TestPrefixScanAfterSlotMoves(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	to, replica, _ := openPair(t)
	from := openTest(t, "c", moveOptions(newFakeClock()))
	putNumbered(t, to, "other:", otherKeys)
	putNumbered(t, from, "a:{x}", 300)
	check := func(want int) {
		t.Helper()
		catchUp(t, rng, to, replica)
		for _, s := range []*Store{to, replica} {
			prefixScan{prefix: "a:"}.check(t, s)
			awaitIndex(t, s)
			prefixScan{prefix: "a:"}.awaitCost(t, s, want)
		}
	}
	check(0)
	m := &mover{t: t, from: from, to: to, slots: []uint16{keys.Slot([]byte("x"))}}
	for _, want := range []int{300, 100} {
		_, err := to.DropSlots(m.slots)
		noError(t, err)
		check(0)
		m.export()
		check(0)
		m.finish()
		check(want)
		_, err = from.DropSlots(m.slots)
		noError(t, err)
		putNumbered(t, from, "a:{x}", 100)
	}
}

func TestNameIndexAcrossRestarts(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	o := testOptions(fs)
	s := openTest(t, "d", o)
	putNumbered(t, s, "other:", otherKeys)
	putNumbered(t, s, "a:", 100)
	awaitIndex(t, s)
	noError(t, s.Close())
	closed := fs.CrashClone(vfs.CrashCloneCfg{})

	s = openTest(t, "d", o)
	if n := (prefixScan{prefix: "a:"}).check(t, s); n != 100 {
		t.Errorf("the first scan after a clean restart examined %d names", n)
	}
	mustSet(t, s, "a:new", "v")
	rebuilt := func(t *testing.T, fs vfs.FS, want int) {
		s := openTest(t, "d", testOptions(fs))
		prefixScan{prefix: "a:"}.check(t, s)
		awaitIndex(t, s)
		prefixScan{prefix: "a:"}.awaitCost(t, s, want)
	}
	t.Run("crash", func(t *testing.T) { rebuilt(t, fs.CrashClone(vfs.CrashCloneCfg{}), 101) })
	t.Run("another release has written", func(t *testing.T) {
		fs := closed.CrashClone(vfs.CrashCloneCfg{})
		noError(t, fs.Rename("d/names", "aside"))
		s := openTest(t, "d", testOptions(fs))
		noError(t, s.Update(func(tx *Txn) error { _, err := tx.Delete(key("a:0")); return err }, key("a:0")))
		mustSet(t, s, "a:new", "v")
		noError(t, errors.Join(s.Close(), fs.Rename("aside", "d/names")))
		rebuilt(t, fs, 100)
	})
	t.Run("corrupt", func(t *testing.T) {
		fs := closed.CrashClone(vfs.CrashCloneCfg{})
		flip(t, fs, largestFile(t, fs, "d/names", "*.sst"), 0.3)
		s := openTest(t, "d", testOptions(fs))
		for i := range 100 {
			prefixScan{prefix: fmt.Sprint("other:", i), count: 1000}.check(t, s)
			if s.names.Stats().State != "ready" {
				break
			}
		}
		noError(t, s.Err())
	})
}

// TestNameIndexFailure checks that a failure of the index affects neither scans nor writes.
func TestNameIndexFailure(t *testing.T) {
	t.Parallel()
	for name, hits := range map[string]func(errorfs.Op) bool{
		"writes": writesTo("d/names/"), "MANIFEST": writesTo("d/names/MANIFEST"), "syncs": syncsOf("d/names"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &faults{err: syscall.ENOSPC, hits: hits}
			s := openTest(t, "d", testOptions(errorfs.Wrap(vfs.NewMem(), f)))
			putNumbered(t, s, "other:", otherKeys)
			awaitIndex(t, s)
			f.on.Store(true)
			putNumbered(t, s, strings.Repeat("a", 100), 3000)
			awaitNoIndex(t, s)
			prefixScan{prefix: "a", count: 1000}.check(t, s)
			noError(t, s.Close())
		})
	}
}

func TestNameIndexYieldsToSizeLimit(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	putNumbered(t, s, "other:", otherKeys)
	awaitIndex(t, s)
	long := strings.Repeat("a", 100)
	putNumbered(t, s, long, 3000)
	noError(t, s.SetLimit(Limit{Bytes: s.DataBytes() + 1}))
	withGlobalLock(t, s, func(tx *Txn) (err error) {
		for i := 0; i < 700 && err == nil; i++ { // enough changes to wake the index
			_, err = tx.Delete(key(fmt.Sprint(long, i)))
		}
		return errors.Join(err, s.SetLimit(Limit{Bytes: s.DataBytes() / 2}))
	})
	awaitNoIndex(t, s)
}

func TestPurgeErasesNameIndex(t *testing.T) {
	pt := newPurgeTest(t)
	putNumbered(t, pt.s, "other:", otherKeys)
	name := pt.marker()
	pt.put(name, "v", 0)
	awaitIndex(t, pt.s)
	pt.must(pt.s.Close())
	erasetest.Require(t, pt.fs, "d/names", name)
	pt.s = openTest(t, "d", pt.o)
	pt.delete(name)
	pt.purge()
	poll.Within(t, "a new index", 3*time.Minute, func() bool { return pt.s.names.Stats().State == "ready" })
	pt.must(pt.s.Close())
	erasetest.Forbid(t, pt.fs, "d", name)
}
