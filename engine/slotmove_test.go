package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// storedSlot returns a slot's stored data by key, with logical database numbers. There must be no
// concurrent writes.
func storedSlot(t testing.TB, s *Store, slot uint16) map[string]string {
	t.Helper()
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: keys.AppendSlot(nil, int(slot)), UpperBound: keys.AppendSlot(nil, int(slot)+1)})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	logical := s.dbs.Load().Inverse()
	all := map[string]string{}
	for ok := it.First(); ok; ok = it.Next() {
		key, value := slices.Clone(it.Key()), slices.Clone(it.Value())
		p, ok := keys.Parse(key)
		if !ok {
			t.Fatalf("slot %d: key %x", slot, key)
		}
		switch p.Kind {
		case keys.KindMeta, keys.KindExpiry:
			db, live := logical.Of(p.DB)
			if !live {
				continue
			}
			keys.SetDB(key, db)
		case keys.KindCounters, keys.KindImport:
			var c keys.Counters
			if _, err := c.Decode(value); err != nil {
				t.Fatal(err)
			}
			c.NextID = 1 // ids that were allocated and rolled back would cause a mismatch
			if value = logical.Counters(&c); p.Kind == keys.KindCounters && len(c.DBs) == 0 {
				continue
			}
		}
		all[string(key)] = string(value)
	}
	return all
}

// reclaimedSlot is like storedSlot, but first waits until all dead ids are reclaimed.
func reclaimedSlot(t testing.TB, s *Store, slot uint16) map[string]string {
	t.Helper()
	poll.Until(t, "reclamation", func() bool {
		for k := range storedSlot(t, s, slot) {
			if k[2] == byte(keys.KindGarbage) {
				return false
			}
		}
		return true
	})
	// A dead id is removed from Pebble immediately, but point deletions of sub-keys need a drain.
	return storedSlot(t, s, slot)
}

// compareSlots compares the slot in two stores, byte by byte.
func compareSlots(t testing.TB, from, to *Store, slot uint16) {
	t.Helper()
	want, got := reclaimedSlot(t, from, slot), reclaimedSlot(t, to, slot)
	for _, k := range slices.Sorted(maps.Keys(want)) {
		if v, ok := got[k]; !ok || v != want[k] {
			t.Fatalf("slot %d: %x is %x (%v), want %x", slot, k, v, ok, want[k])
		}
	}
	for k, v := range got {
		if _, ok := want[k]; !ok {
			t.Fatalf("slot %d: unexpected key %x with value %x", slot, k, v)
		}
	}
}

// mover moves slots from one store to another.
type mover struct {
	t        testing.TB
	from, to *Store
	slots    []uint16
	at       Offset
	// between is called between two batches.
	between  func()
	restarts int // number of restarted exports
}

func (m *mover) send(b SlotBatch) error {
	if m.between != nil {
		m.between()
	}
	_, err := m.to.Import(context.Background(), slices.Clone(b))
	return err
}

// export starts the migration.
func (m *mover) export() {
	m.t.Helper()
	if _, err := m.to.BeginImport(m.slots); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(m.from.LogWholeValues(m.slots))
	m.at = m.from.End()
	for i, slot := range m.slots {
		at, err := m.from.ExportSlot(context.Background(), slot, m.send)
		if err != nil {
			m.t.Fatal(err)
		}
		if i == 0 || at < m.at {
			m.at = at
		}
	}
}

// tail transfers the writes made so far.
func (m *mover) tail() {
	m.t.Helper()
	to := m.from.End()
	at, err := m.from.SlotTail(context.Background(), m.slots, m.at, to, m.send)
	if errors.Is(err, ErrExportAgain) {
		m.restarts++
		m.export()
		m.tail()
		return
	}
	if err != nil {
		m.t.Fatal(err)
	}
	if m.at = at; at < to {
		m.t.Fatalf("the tail ends at %d, want %d", at, to)
	}
}

// finish transfers the remaining writes. There must be no concurrent writes.
func (m *mover) finish() {
	m.t.Helper()
	m.between = nil
	m.tail()
	if _, err := m.to.EndImport(m.slots); err != nil {
		m.t.Fatal(err)
	}
}

func moveOptions(clock *fakeClock) Options {
	o := testOptions(vfs.NewMem())
	o.Now = clock.now
	o.LogBacklogBytes = 1 << 30
	return o
}

// TestMoveSlot runs the scenarios in testdata/slotmove. All keys are in one slot.
func TestMoveSlot(t *testing.T) {
	t.Parallel()
	clock := newFakeClock()
	stores := map[string]*Store{}
	var m *mover
	name := func(n string) []byte { return []byte("{s}" + n) }
	slot := keys.Slot(name(""))
	datadriven.RunTest(t, "testdata/slotmove", func(t *testing.T, d *datadriven.TestData) string {
		t.Helper()
		if d.Cmd == "new" {
			for _, n := range []string{"source", "target"} {
				stores[n] = openTest(t, "d", moveOptions(clock))
				stores[n].SetActiveExpire(false)
			}
			m = &mover{t: t, from: stores["source"], to: stores["target"], slots: []uint16{slot}}
			return ""
		}
		var out strings.Builder
		result := func(name string, err error) {
			if err != nil {
				fmt.Fprintf(&out, "%s: %v\n", name, err)
			}
		}
		switch d.Cmd {
		case "source", "target":
			s := stores[d.Cmd]
			for line := range strings.Lines(d.Input) {
				f := strings.Fields(line)
				result(f[0], scenarioStep(t, s, slot, clock, name, f))
			}
		case "export":
			result("export", func() error {
				if _, err := m.to.BeginImport(m.slots); err != nil {
					return err
				}
				var err error
				m.at, err = m.from.ExportSlot(context.Background(), slot, m.send)
				return err
			}())
		case "tail":
			var err error
			m.at, err = m.from.SlotTail(context.Background(), m.slots, m.at, m.from.End(), m.send)
			result("tail", err)
		case "begin":
			_, err := m.to.BeginImport(m.slots)
			result("begin", err)
		case "end":
			_, err := m.to.EndImport(m.slots)
			result("end", err)
		case "drop":
			_, err := stores[d.CmdArgs[0].Key].DropSlots(m.slots)
			result("drop", err)
		case "reopen":
			n := d.CmdArgs[0].Key
			if err := stores[n].Close(); err != nil {
				t.Fatal(err)
			}
			stores[n] = openTest(t, "d", stores[n].o)
			stores[n].SetActiveExpire(false)
			m.from, m.to = stores["source"], stores["target"]
		case "compare":
			compareSlots(t, m.from, m.to, slot)
			out.WriteString("equal\n")
		case "show":
			n := d.CmdArgs[0].Key
			showSlot(t, &out, stores[n], slot)
		default:
			t.Fatalf("unknown command %s", d.Cmd)
		}
		for _, s := range stores {
			checkStore(t, s)
		}
		return out.String()
	})
}

// scenarioStep runs one line of a scenario on the slot.
func scenarioStep(t *testing.T, s *Store, slot uint16, clock *fakeClock, name func(string) []byte, f []string) error {
	tx := s.NewTxn()
	if strings.HasPrefix(f[0], "flush") || f[0] == "swapdb" {
		tx.LockWorld()
	} else {
		tx.Lock([]uint16{slot}, true)
	}
	defer tx.Discard()
	k := Key{Slot: slot, DB: s.DB(0)}
	if len(f) > 1 {
		k.Name = name(f[1])
	}
	err := func() error {
		switch f[0] {
		case "set": // name length [ttl in seconds]
			h := stringHeader
			var n, ttl int
			_, _ = fmt.Sscan(strings.Join(f[2:], " "), &n, &ttl)
			if ttl > 0 {
				h.ExpireAt = clock.ms.Load() + int64(ttl)*1000
			}
			return tx.Put(k, h, bytes.Repeat([]byte("v"), n))
		case "spread": // name parts
			id, err := tx.NewID(slot)
			if err != nil {
				return err
			}
			var n uint32
			_, _ = fmt.Sscan(f[2], &n)
			h := keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: id, Count: uint64(n)}
			for i := range n {
				sub, value := binary.BigEndian.AppendUint32(nil, i), bytes.Repeat([]byte{byte(i)}, 3000)
				if err := tx.PutSub(slot, id, sub, value); err != nil {
					return err
				}
				h.Bytes += keys.SubBytes(sub, value)
			}
			return tx.Put(k, h, nil)
		case "del":
			_, err := tx.Delete(k)
			return err
		case "get":
			_, ok, err := tx.Get(k)
			if ok {
				err = errors.Join(err, errors.New("the key exists"))
			}
			return err
		case "otherdb":
			k.DB = s.DB(1)
			return tx.Put(k, stringHeader, []byte("other"))
		case "flushall":
			return tx.FlushAll()
		case "flushdb":
			return tx.FlushDB(0)
		case "swapdb":
			return tx.SwapDB(0, 2)
		case "expire": // run active expiry now
			clock.advance(time.Minute)
			tx.Discard()
			err := s.newExpirer().expire(slot)
			return err
		case "drain":
			tx.Discard()
			return s.drainer.drain()
		}
		t.Fatalf("unknown step %v", f)
		return nil
	}()
	if err != nil {
		return err
	}
	return tx.Commit()
}

// showSlot prints the slot's visible and stored contents.
func showSlot(t *testing.T, out *strings.Builder, s *Store, slot uint16) {
	var seen []string
	_, err := s.Scan(nil, s.DB(0), 0, 1000, -1, func(name []byte, r Record) { seen = append(seen, string(name)) })
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(seen)
	inSlot, err := s.KeysInSlot(slot, 100)
	if err != nil {
		t.Fatal(err)
	}
	_, random, err := s.RandomKey(nil, s.DB(0))
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(out, "counted %d, in the slot %d, scanned %v, listed %d, random %v, importing %d, expires %v\n",
		s.DBCounts(s.DB(0)).Keys, s.SlotCounts(slot).Keys, seen, len(inSlot), random, len(s.Importing()), s.expiries.earliest[slot].Load() != 0)
	stored := storedSlot(t, s, slot)
	ids := map[uint64]bool{}
	for k, v := range stored {
		if k[2] == byte(keys.KindMeta) {
			var h keys.Header
			_, _ = h.Decode([]byte(v))
			ids[h.ID] = true
		}
	}
	for _, k := range slices.Sorted(maps.Keys(stored)) {
		p, _ := keys.Parse([]byte(k))
		if p.ID != 0 && !ids[p.ID] {
			continue // the reclaimer removes it eventually
		}
		fmt.Fprintf(out, "%c", p.Kind)
		switch p.Kind {
		case keys.KindMeta, keys.KindExpiry:
			fmt.Fprintf(out, " %s, database %d: %d bytes\n", p.Name, p.DB, len(stored[k]))
		case keys.KindCounters, keys.KindImport:
			var c keys.Counters
			_, _ = c.Decode([]byte(stored[k]))
			fmt.Fprintf(out, " %v\n", c.DBs)
		default:
			fmt.Fprintf(out, " %d %x: %d bytes\n", p.ID, p.Sub, len(stored[k]))
		}
	}
}

// TestMoveModel moves a slot while the model's transactions run between batches, and then compares
// all stored bytes. The target's replica must match too.
func TestMoveModel(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for range seeds.Cases(soak.Size(2, 4)) {
		seed := seeds.Next(t)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 0))
			clock := newFakeClock()
			source, target := openTest(t, "d", moveOptions(clock)), openTest(t, "d", moveOptions(clock))
			o := moveOptions(clock)
			o.Follow = true
			replica := openTest(t, "d", o)
			// Give the databases different physical numbers than on the source.
			withGlobalLock(t, target, func(tx *Txn) error { return tx.SwapDB(0, 2) })
			mt := &modelTest{t: t, rng: rng, s: source, tx: source.NewTxn(), m: model{}, clock: clock, names: 300}
			for range 100 {
				mt.group()
			}
			m := &mover{t: t, from: source, to: target, slots: []uint16{keys.Slot([]byte("{tag}"))}}
			for i := range 25 {
				m.slots = append(m.slots, keys.Slot(fmt.Append(nil, "k", 3*i+1)))
			}
			slices.Sort(m.slots)
			m.slots = slices.Compact(m.slots)
			m.between = func() {
				// Run transactions only rarely. Otherwise databases would be renumbered during
				// every export.
				if rng.IntN(10) == 0 {
					mt.group()
				}
			}
			m.export()
			for range 20 {
				for range rng.IntN(3) {
					mt.group()
				}
				m.tail()
				if n := target.DBCounts(target.DB(0)).Keys; n != 0 || target.SlotCounts(m.slots[0]).Keys != 0 {
					t.Fatalf("%d keys are visible during the import", n)
				}
			}
			checkStore(t, target)
			catchUp(t, rng, target, replica)
			sameStores(t, target, replica)
			if !slices.Equal(target.Importing(), m.slots) || !slices.Equal(replica.Importing(), m.slots) {
				t.Errorf("importing %v on the target, %v on its replica, want %v", target.Importing(), replica.Importing(), m.slots)
			}
			mt.settle()
			m.finish()
			for _, slot := range m.slots {
				compareSlots(t, source, target, slot)
				if got, want := target.SlotCounts(slot), source.SlotCounts(slot); got != want {
					t.Errorf("slot %d: got %+v, want %+v", slot, got, want)
				}
			}
			for caughtUp := false; !caughtUp; {
				catchUp(t, rng, target, replica)
				caughtUp = sameStores(t, target, replica)
			}
			if _, err := source.DropSlots(m.slots); err != nil {
				t.Fatal(err)
			}
			for _, slot := range m.slots {
				if left := storedSlot(t, source, slot); len(left) > 0 {
					t.Fatalf("slot %d: %d keys remain", slot, len(left))
				}
			}
			checkStore(t, source)
			checkStore(t, target)
			t.Logf("exported again %d times", m.restarts)
		})
	}
}

func withGlobalLock(t testing.TB, s *Store, fn func(tx *Txn) error) {
	t.Helper()
	tx := s.NewTxn()
	tx.LockWorld()
	if err := fn(tx); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
}

// TestMoveUnderWriters moves a slot while goroutines write to it and to others.
func TestMoveUnderWriters(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.LogBacklogBytes = 1 << 30
	source := openTest(t, "d", o)
	o.FS = vfs.NewMem()
	target := openTest(t, "d", o)
	const writers, names = 4, 3000
	slot := keys.Slot([]byte("{s}"))
	write := func(tx *Txn, rng *rand.Rand) error {
		k := key(fmt.Sprint("{s}", rng.IntN(names)))
		if rng.IntN(4) == 0 {
			k = key(fmt.Sprint("other", rng.IntN(names)))
		}
		tx.Lock([]uint16{k.Slot}, true)
		if rng.IntN(5) == 0 {
			if _, err := tx.Delete(k); err != nil {
				return err
			}
			return tx.Commit()
		}
		h := stringHeader
		if rng.IntN(3) == 0 {
			h.ExpireAt = tx.Now() + int64(rng.IntN(3000))
		}
		if err := tx.Put(k, h, bytes.Repeat([]byte("v"), rng.IntN(2000))); err != nil {
			return err
		}
		return tx.Commit()
	}
	seed := seeds.Next(t)
	tx, rng := source.NewTxn(), rand.New(rand.NewPCG(seed, writers))
	for range names {
		if err := write(tx, rng); err != nil {
			t.Fatal(err)
		}
	}
	stop := make(chan struct{})
	var done sync.WaitGroup
	for i := range writers {
		done.Go(func() {
			tx, rng := source.NewTxn(), rand.New(rand.NewPCG(seed, uint64(i)))
			// Without a bound, the writers outrun the mover on a busy machine, and each tail takes
			// longer than the one before.
			for range seeds.Cases(soak.Size(4000, 10_000)) {
				select {
				case <-stop:
					return
				default:
				}
				if err := write(tx, rng); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	m := &mover{t: t, from: source, to: target, slots: []uint16{slot}}
	m.export()
	for range 10 {
		m.tail()
	}
	close(stop)
	done.Wait()
	source.SetActiveExpire(false)
	target.SetActiveExpire(false)
	inTxn(t, source, slot, func(*Txn) error { return nil }) // wait for a running expiry batch
	m.finish()
	compareSlots(t, source, target, slot)
	checkStore(t, target)
}

// TestMoveCrash crashes the target at arbitrary points. The recovered state must match the
// surviving log.
func TestMoveCrash(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	clock := newFakeClock()
	slot := keys.Slot([]byte("{s}"))
	source := openTest(t, "d", moveOptions(clock))
	var scenarios []string
	for i := range 400 {
		scenarios = append(scenarios, fmt.Sprintf("set a%d %d %d", i, i*5, i%3*100))
	}
	scenarios = append(scenarios, "spread b 40", "spread c 5", "del c", "del a7")
	name := func(n string) []byte { return []byte("{s}" + n) }
	for _, line := range scenarios {
		if err := scenarioStep(t, source, slot, clock, name, strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
	}
	var large []SlotBatch
	if _, err := source.ExportSlot(context.Background(), slot, func(b SlotBatch) error {
		large = append(large, slices.Clone(b))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	batches := splitBatches(t, large, 20<<10)
	for range soak.Size(4, 12) {
		seed := seeds.Next(t)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			c := &moveCrash{t: t, rng: rand.New(rand.NewPCG(seed, 0)), slot: slot, batches: batches, clock: clock}
			c.run(6)
		})
	}
}

// splitBatches splits batches into smaller ones.
func splitBatches(t *testing.T, large []SlotBatch, size int) (batches []SlotBatch) {
	w := slotbatch.NewWriter(func(b SlotBatch) error { batches = append(batches, slices.Clone(b)); return nil })
	for _, b := range large {
		r := batchrepr.Reader(b[slotbatch.HeaderLen:])
		for {
			kind, key, val, ok, err := r.Next()
			if err != nil {
				t.Fatal(err)
			}
			if !ok {
				break
			}
			if w.Len()+len(val) > size {
				if err := w.Flush(); err != nil {
					t.Fatal(err)
				}
			}
			if kind != pebble.InternalKeyKindSet {
				t.Fatalf("the export contains an operation of kind %d", kind)
			}
			if err := w.Add(writeset.OpSet, key, val, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	return batches
}

type moveCrash struct {
	t       *testing.T
	rng     *rand.Rand
	slot    uint16
	batches []SlotBatch
	clock   *fakeClock
	history []movePoint
}

// movePoint is the state of the slot at an offset.
type movePoint struct {
	end       Offset
	importing bool
	stored    map[string]string // without counters
}

// note records the state after an operation.
func (c *moveCrash) note(end Offset, importing bool, stored map[string]string) {
	c.history = append(c.history, movePoint{end, importing, maps.Clone(stored)})
}

func (c *moveCrash) run(crashes int) {
	fs := vfs.NewCrashableMem()
	c.history = []movePoint{{}}
	for point := range crashes {
		cr := &crasher{fs: fs}
		cr.cfg.RNG = rand.New(rand.NewPCG(c.rng.Uint64(), 0))
		cr.cfg.UnsyncedDataPercent = []int{0, 30, 90, 100}[c.rng.IntN(4)]
		cr.countdown.Store(1 + int64(c.rng.ExpFloat64()*250))
		o := testOptions(errorfs.Wrap(fs, cr))
		o.Now = c.clock.now
		o.MemTableBytes, o.LogSegmentBytes, o.RecordCacheBytes = 64<<10, 64<<10, -1
		s, err := Open("d", o)
		if err != nil {
			c.t.Fatal(err)
		}
		s.expiries.off.Store(true)
		if point > 0 {
			c.verify(s)
		}
		for !cr.done() {
			c.step(s)
		}
		fs = cr.crashed
		if err := s.Close(); err != nil {
			c.t.Fatal(err)
		}
	}
}

// step imports all or part of the slot, and may drop it again.
func (c *moveCrash) step(s *Store) {
	must := func(end Offset, err error) Offset {
		if err != nil {
			c.t.Fatal(err)
		}
		if c.rng.IntN(3) == 0 {
			if _, err := s.FlushLog(); err != nil {
				c.t.Fatal(err)
			}
		}
		if c.rng.IntN(20) == 0 {
			if err := s.Flush(context.Background()); err != nil {
				c.t.Fatal(err)
			}
		}
		return end
	}
	slots := []uint16{c.slot}
	stored := map[string]string{}
	c.note(must(s.DropSlots(slots)), false, stored)
	c.note(must(s.BeginImport(slots)), true, stored)
	n := len(c.batches)
	if c.rng.IntN(3) == 0 {
		n = c.rng.IntN(n)
	}
	for _, b := range c.batches[:n] {
		end := must(s.Import(context.Background(), b))
		r := batchrepr.Reader(b[slotbatch.HeaderLen:])
		for {
			_, key, val, ok, _ := r.Next()
			if !ok {
				break
			}
			if key[2] != byte(keys.KindImport) {
				stored[string(key)] = string(val)
			}
		}
		c.note(end, true, stored)
	}
	if n < len(c.batches) {
		return
	}
	// Ending the import enables reclamation, which this test ignores.
	maps.DeleteFunc(stored, func(k, _ string) bool { return k[2] == byte(keys.KindGarbage) })
	c.note(must(s.EndImport(slots)), false, stored)
}

func (c *moveCrash) verify(s *Store) {
	checkStore(c.t, s)
	end := s.recovery.To
	i := len(c.history) - 1
	for c.history[i].end > end {
		i--
	}
	c.history = c.history[:i+1]
	want := c.history[i]
	if got := len(s.Importing()) == 1; got != want.importing {
		c.t.Fatalf("got importing slots %v, want %v", got, want.importing)
	}
	got := storedSlot(c.t, s, c.slot)
	for k, v := range want.stored {
		// Sub-keys of a dead id may be reclaimed.
		if got[k] != v && k[2] != byte(keys.KindSub) && k[2] != byte(keys.KindGarbage) {
			c.t.Fatalf("%x: got %x, want %x", k, got[k], v)
		}
	}
	for k := range got {
		if _, ok := want.stored[k]; !ok && k[2] > byte(keys.KindCounters) && k[2] != byte(keys.KindGarbage) {
			c.t.Fatalf("unexpected key %x", k)
		}
	}
	metas := int64(0)
	for k := range got {
		if k[2] == byte(keys.KindMeta) {
			metas++
		}
	}
	if want.importing {
		metas = 0
	}
	if n := s.SlotCounts(c.slot).Keys; n != metas {
		c.t.Fatalf("key count is %d, want %d", n, metas)
	}
}

// TestOnSlotsChange checks that the callback runs when a slot is dropped and when its import ends.
func TestOnSlotsChange(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	var got []string
	s.OnSlotsChange(func(slots []uint16) { got = append(got, fmt.Sprint(slots)) })
	slots := []uint16{3, 7}
	for _, change := range []func([]uint16) (Offset, error){s.BeginImport, s.EndImport, s.DropSlots} {
		if _, err := change(slots); err != nil {
			t.Fatal(err)
		}
	}
	if want := "[[3 7] [3] [7] [3 7]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

// TestPanicReleasesSlotSnapshot checks that a panic in the caller's code does not leave the
// snapshot open, which would block Close.
func TestPanicReleasesSlotSnapshot(t *testing.T) {
	t.Parallel()
	slot := key("k").Slot
	for name, read := range map[string]func(s *Store, emit func(SlotBatch) error){
		"export": func(s *Store, emit func(SlotBatch) error) { _, _ = s.ExportSlot(t.Context(), slot, emit) },
		"copy":   func(s *Store, emit func(SlotBatch) error) { _, _ = s.copySlot(slot, slotbatch.NewWriter(emit)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := openTest(t, "d", testOptions(vfs.NewMem()))
			if err := setOne(s, "k", "v"); err != nil {
				t.Fatal(err)
			}
			defer func() {
				if recover() == nil {
					t.Error("no batch was emitted")
				}
				// The store's workers may hold the lock briefly.
				poll.Until(t, "the snapshot is closed", s.closeMu.TryLock)
				s.closeMu.Unlock()
			}()
			read(s, func(SlotBatch) error { panic("injected") })
		})
	}
}
