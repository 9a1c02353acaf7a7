package index

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestViewsMatchTheKeys applies random writes and events, and requires that every view holds
// exactly the current fingerprints of the keys.
func TestViewsMatchTheKeys(t *testing.T) {
	t.Parallel()
	for range seeds.Cases(soak.Size(2, 3)) {
		seed := seeds.Next(t)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 0))
			o := Options{Cluster: rng.IntN(3) > 0, SegmentDocs: 1 + rng.IntN(8), retention: time.Duration(1+rng.IntN(50)) * time.Millisecond}
			if rng.IntN(2) == 0 {
				o.smallDB, o.Memory = 10, minMemory
			}
			w := &simulation{node: newNode(t, o), rng: rng}
			defer func() {
				if t.Failed() {
					t.Logf("options %+v, events %s", o, strings.Join(w.events[max(0, len(w.events)-40):], " "))
				}
			}()
			for range seeds.Cases(250) {
				w.step()
			}
			w.verify()
		})
	}
}

type simulation struct {
	*node
	rng    *rand.Rand
	source *node // of imports
	events []string
}

var definitions = []string{
	"PREFIX 1 a: SCHEMA t TEXT",
	"PREFIX 1 a: SCHEMA t TEXT n NUMERIC",
	"PREFIX 1 a: SCHEMA t TEXT n NUMERIC g TAG",
	"PREFIX 3 a: a:{1 b: FILTER @n>2 SCHEMA n NUMERIC t TAG",
	"ON JSON SCHEMA $.t AS t TEXT $.n AS n NUMERIC",
}

const tags = 6

func (w *simulation) slots() (slots []uint16) {
	for range 1 + w.rng.IntN(3) {
		slots = append(slots, keys.Slot(fmt.Append(nil, w.rng.IntN(tags))))
	}
	return slots
}

func (w *simulation) step() {
	events := []struct {
		name   string
		weight int
		run    func()
	}{
		{"write", 100, func() { w.writeSome(w.node) }},
		{"verify", 25, w.verify},
		{"locked", 15, w.queryInTransaction},
		{"define", 12, func() { w.done(w.m.Put(w.ctx, w.randomEntry())) }},
		{"tick", 5, func() { w.now.Add(w.rng.Int64N(1000)) }},
		{"databases", 4, func() { w.update(w.changeDatabases) }},
		{"drop", 3, func() { w.done(w.s.DropSlots(w.slots())) }},
		{"import", 4, w.importSlot},
		{"restart", 1, w.restart},
		{"crash", 3, w.crashRandomly},
		{"truncate", 1, w.truncate},
		{"copy", 1, w.moveToCopy},
	}
	total := 0
	for _, e := range events {
		total += e.weight
	}
	pick := w.rng.IntN(total)
	for _, e := range events {
		if pick -= e.weight; pick < 0 {
			w.events = append(w.events, e.name)
			e.run()
			return
		}
	}
}

func (w *simulation) randomEntry() Entry {
	definition := ""
	if w.rng.IntN(5) > 0 {
		definition = definitions[w.rng.IntN(len(definitions))]
	}
	return w.entry(w.rng.IntN(4)/3, fmt.Sprint("i", w.rng.IntN(2)), definition)
}

func (w *simulation) writeSome(n *node) {
	n.update(func(t *engine.Txn) (err error) {
		for i := w.rng.IntN(8); i >= 0 && err == nil; i-- {
			err = w.write(n, t)
		}
		return err
	})
}

func (w *simulation) write(n *node, t *engine.Txn) (err error) {
	rng, tag := w.rng, w.rng.IntN(tags)
	name := func() engine.Key {
		return n.key(rng.IntN(4)/3, fmt.Sprintf("%c:{%d}%d", "aaabc"[rng.IntN(5)], tag, rng.IntN(4)))
	}
	k, text, mark := name(), fmt.Sprint("word", rng.IntN(5)), t.Mark()
	if rng.IntN(4) == 0 { // spreads the value over sub-keys
		text += strings.Repeat(" ", 17_000)
	}
	switch rng.IntN(12) {
	case 0:
		_, err = t.Delete(k)
	case 1:
		err = t.Put(k, keys.Header{Type: keys.TypeString}, []byte("string"))
	case 2:
		_, err = t.Move(k, name())
	case 3:
		if r, ok, _ := t.Get(k); ok {
			r.ExpireAt = n.now.Load() + rng.Int64N(2000)
			err = t.Put(k, r.Header, r.Value)
		}
	case 4:
		err = editHash(t, k, func(h *types.Hash) error {
			_, err := h.SetExpiry([]byte("t"), n.now.Load()+1+rng.Int64N(1000), 0)
			return err
		})
	case 5:
		err = setHash(t, k, "n", []string{"1", "5", "not a number"}[rng.IntN(3)])
	case 6, 7:
		err = setJSON(t, k, fmt.Sprintf(`{"t":%q,"n":%d}`, text, rng.IntN(5)))
	default:
		err = setHash(t, k, "t", text, "n", fmt.Sprint(rng.IntN(6)), "g", "x")
	}
	if errors.Is(err, types.ErrWrongType) || errors.Is(err, engine.ErrImporting) {
		t.Rollback(mark)
		return nil
	}
	return err
}

func (w *simulation) changeDatabases(t *engine.Txn) error {
	switch w.rng.IntN(5) {
	case 0:
		return t.FlushAll()
	case 1:
		return t.FlushDB(w.rng.IntN(2))
	}
	return t.SwapDB(0, 1)
}

// queryInTransaction compares ViewLocked with the keys after some writes, which may be rolled back.
func (w *simulation) queryInTransaction() {
	w.update(func(t *engine.Txn) (err error) {
		for i := w.rng.IntN(4); i > 0 && err == nil; i-- {
			switch w.rng.IntN(12) {
			case 0:
				if err = w.changeDatabases(t); errors.Is(err, engine.ErrImporting) {
					t.Rollback(0)
					err = nil
				}
			case 1:
				err = w.m.PutLocked(t, w.randomEntry())
			default:
				err = w.write(w.node, t)
			}
		}
		for _, e := range w.m.Entries() {
			if err != nil || !e.isIndex() {
				continue
			}
			v, stale, viewErr := w.m.ViewLocked(t, e.DB, e.Name, AllFields)
			if errors.Is(viewErr, ErrBehind) && w.m.Backfilling(e.DB, e.Name) {
				continue
			}
			if viewErr != nil {
				return viewErr
			}
			err = w.compare(t, v, stale)
			v.Release()
		}
		if w.rng.IntN(2) == 0 {
			t.Rollback(0)
		}
		return err
	})
}

// importSlot replaces a slot with the same slot of another store, while the other store is being
// written to.
func (w *simulation) importSlot() {
	if w.source == nil {
		w.source = newNode(w.t, Options{})
	}
	from, slots := w.source, w.slots()[:1]
	from.now.Store(w.now.Load())
	for range 10 {
		w.writeSome(from)
	}
	w.done(w.s.DropSlots(slots))
	w.done(w.s.BeginImport(slots))
	var batches []engine.SlotBatch
	emit := func(b engine.SlotBatch) error {
		batches = append(batches, append(engine.SlotBatch(nil), b...))
		return nil
	}
	hold, err := from.s.Log().Hold(from.s.End()) // for SlotTail
	w.must(err)
	defer hold.Release()
	at, err := from.s.ExportSlot(w.ctx, slots[0], emit)
	for i := w.rng.IntN(3); i > 0 && err == nil; i-- {
		if w.rng.IntN(10) == 0 {
			from.update((*engine.Txn).FlushAll)
		}
		for range 4 {
			w.writeSome(from)
		}
		at, err = from.s.SlotTail(w.ctx, slots, at, from.s.End(), emit)
	}
	w.must(err)
	for _, b := range batches {
		w.done(w.s.Import(w.ctx, b))
		switch w.rng.IntN(12) {
		case 0:
			w.must(w.s.Log().Sync())
			w.crashRandomly()
		case 1:
			w.done(w.m.Put(w.ctx, w.randomEntry()))
		case 2:
			w.queryInTransaction()
		case 3, 4, 5, 6, 7:
			w.verify()
		}
	}
	w.done(w.s.EndImport(slots))
	w.must(w.s.Log().Sync()) // otherwise a crash could leave the import unfinished
}

func (w *simulation) crashRandomly() {
	w.crash(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * w.rng.IntN(3), RNG: rand.New(rand.NewPCG(w.rng.Uint64(), 0))})
}

// truncate discards some writes that the indexes have seen, with or without announcing it.
func (w *simulation) truncate() {
	at := w.s.End()
	for range 5 {
		w.writeSome(w.node)
	}
	if w.rng.IntN(3) == 0 {
		w.update(w.changeDatabases)
	}
	w.verify()
	if w.rng.IntN(3) > 0 {
		w.s.PlanTruncation(at)
	}
	w.must(errors.Join(w.m.Close(), w.s.CloseUnflushed()))
	if err := engine.Rewind(dataDir, at, w.storeOptions()); !errors.Is(err, engine.ErrAhead) {
		w.must(err)
	}
	w.start()
}

func (w *simulation) moveToCopy() {
	to := stoppedNode(w.t, w.o)
	w.copyTo(to)
	w.abort()
	w.mem = to.mem
	w.start()
}
