package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

const combineLines = 3

// combineModel builds three lines at one point in time, with slots in every migration state, and
// tracks their combined contents.
type combineModel struct {
	t      *testing.T
	stores [combineLines]func() *engine.Store
	lines  [combineLines]repo.RestoreLine
	want   map[string][]byte // payloads
}

func (m *combineModel) options() engine.Options {
	return engine.Options{
		FS: vfs.NewMem(), CacheBytes: 32 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 4 << 20,
		LogSegmentBytes: 4 << 20, FreeSpaceReserve: 1, SyncPolicy: wal.No,
	}
}

func (m *combineModel) open() *engine.Store {
	m.t.Helper()
	s, err := engine.Open("data", m.options())
	if err != nil {
		m.t.Fatal(err)
	}
	return s
}

func slotOf(name string) uint16 { return keys.Slot([]byte(name)) }

// keyIn returns the i-th key of a slot.
func keyIn(slot uint16, i int) string { return fmt.Sprintf("{%s}:%d", slotTags[slot], i) }

var slotTags = func() []string {
	tags := make([]string, slotmap.Slots)
	for i, found := 0, 0; found < len(tags); i++ {
		tag := fmt.Sprint(i)
		if slot := keys.Slot([]byte(tag)); tags[slot] == "" {
			tags[slot] = tag
			found++
		}
	}
	return tags
}()

// put writes keys into a slot: small strings, an occasional large one, and hashes.
func (m *combineModel) put(s *engine.Store, slot uint16, from, to int, text string) {
	m.t.Helper()
	txn := s.NewTxn()
	txn.Lock([]uint16{slot}, true)
	defer txn.Discard()
	for i := from; i < to; i++ {
		k := engine.Key{Slot: slot, DB: s.DB(0), Name: []byte(keyIn(slot, i))}
		value := fmt.Appendf(nil, "%s %d %d", text, slot, i)
		var err error
		switch i % 4 {
		case 1:
			err = types.SetString(txn, k, bytes.Repeat(value, 3000), 0)
		case 2:
			err = types.SetString(txn, k, value, 1<<45+int64(i))
		case 3:
			var h types.Hash
			if h, err = types.OpenHash(txn, k); err == nil {
				_, err = h.Set([]byte("field"), value, false)
			}
		default:
			err = types.SetString(txn, k, value, 0)
		}
		if err != nil {
			m.t.Fatal(err)
		}
	}
	if err := txn.Commit(); err != nil {
		m.t.Fatal(err)
	}
}

// keysOf returns the DUMP payloads of a store's keys.
func (m *combineModel) keysOf(s *engine.Store) map[string][]byte {
	m.t.Helper()
	all := make(map[string][]byte)
	for next := uint64(0); ; {
		var err error
		next, err = s.Scan(nil, s.DB(0), next, 1000, -1, func(name []byte, _ engine.Record) {
			all[string(name)] = nil
		})
		if err != nil {
			m.t.Fatal(err)
		}
		if next == 0 {
			break
		}
	}
	for name := range all {
		payload, expireAt, err := dumpKey(s, engine.Key{Slot: keys.Slot([]byte(name)), DB: s.DB(0), Name: []byte(name)})
		if err != nil {
			m.t.Fatal(err)
		}
		all[name] = fmt.Appendf(payload, " %d", expireAt)
	}
	return all
}

// The slots of the model that are in special states.
const (
	leftBehind = 100 // line 1 owns it; line 0 has not dropped it yet
	// Line 1 owns it in the map, but its import is unfinished. Line 0 has all of its keys.
	arriving      = 5600
	opened        = 6000 // migrating key by key from line 1 to line 2
	copied        = 6100 // line 1 owns it, and is copying it to line 0
	settled       = 6200 // just migrated key by key from line 0, which still has an old copy
	returned      = 6400 // just migrated key by key to line 1, which is copying it to line 0
	returnedEmpty = 6401 // the same, without keys
	// Line 2 owns it in the map and is importing it. Line 1 has all of its keys, and line 0 a few
	// old ones.
	scattered = 6500
)

func newCombineModel(t *testing.T) *combineModel {
	m := &combineModel{t: t, want: make(map[string][]byte)}
	for i := range m.lines {
		l := &m.lines[i]
		l.Line = fmt.Sprintf("%040d", i)
		l.Slots = slotmap.SetOf([]slotmap.Range{{First: uint16(i * slotmap.Slots / combineLines), Last: uint16((i+1)*slotmap.Slots/combineLines - 1)}})
		l.Uncertain = &slotmap.Set{}
		m.stores[i] = func() *engine.Store { return m.line(i) }
	}
	for _, slot := range []uint16{leftBehind, arriving} {
		m.lines[0].Slots.Del(slot)
		m.lines[1].Slots.Add(slot)
		m.lines[0].Uncertain.Add(slot)
	}
	m.lines[1].Open = []repo.OpenSlot{{Slot: opened, Line: m.lines[2].Line}}
	m.lines[2].Open = []repo.OpenSlot{{Slot: opened, Line: m.lines[1].Line, Into: true}}
	m.lines[0].Open = []repo.OpenSlot{{Slot: settled, Line: m.lines[1].Line}}
	m.lines[1].Open = append(m.lines[1].Open, repo.OpenSlot{Slot: settled, Line: m.lines[0].Line, Into: true})
	for _, slot := range []uint16{returned, returnedEmpty} {
		m.lines[0].Open = append(m.lines[0].Open, repo.OpenSlot{Slot: slot, Line: m.lines[1].Line})
		m.lines[1].Open = append(m.lines[1].Open, repo.OpenSlot{Slot: slot, Line: m.lines[0].Line, Into: true})
	}
	m.lines[1].Slots.Del(scattered)
	m.lines[1].Uncertain.Add(scattered)
	m.lines[2].Slots.Add(scattered)
	m.lines[0].Open = append(m.lines[0].Open, repo.OpenSlot{Slot: scattered, Line: m.lines[2].Line})
	m.lines[2].Open = append(m.lines[2].Open, repo.OpenSlot{Slot: scattered, Line: m.lines[0].Line, Into: true})
	for i := range m.lines {
		s := m.line(i)
		for name, payload := range m.keysOf(s) {
			slot := keys.Slot([]byte(name))
			counts := m.lines[i].Slots.Has(slot) || slot == arriving && i == 0 || slot == scattered && i == 1
			if slot == opened && i == 2 {
				counts = m.want[name] == nil
			}
			if counts {
				m.want[name] = payload
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// line builds the store of a line. A few evenly spaced slots have keys.
func (m *combineModel) line(i int) *engine.Store {
	s := m.open()
	for slot := uint16(0); slot < slotmap.Slots; slot += soak.Size[uint16](750, 150) {
		if m.lines[i].Slots.Has(slot) && slot != arriving && slot != opened {
			m.put(s, slot, 0, 5, "owned")
		}
	}
	switch i {
	case 0:
		m.put(s, leftBehind, 0, 3, "old")
		m.put(s, arriving, 0, 9, "whole")
		m.begin(s, copied)
		m.put(s, settled, 0, 3, "old")
		m.begin(s, returned)
		m.importKeys(s, returned, 2)
		m.begin(s, returnedEmpty)
		m.put(s, scattered, 0, 2, "old")
	case 1:
		m.put(s, leftBehind, 0, 4, "moved")
		m.begin(s, arriving)
		m.importKeys(s, arriving, 4)
		m.put(s, opened, 0, 6, "source")
		m.put(s, copied, 0, 6, "owned")
		m.put(s, settled, 0, 6, "newer")
		m.put(s, returned, 0, 6, "owned")
		m.put(s, scattered, 0, 6, "whole")
	case 2:
		m.put(s, opened, 4, 10, "target")
		m.begin(s, scattered)
		m.importKeys(s, scattered, 3)
	}
	return s
}

func (m *combineModel) begin(s *engine.Store, slot uint16) {
	if _, err := s.BeginImport([]uint16{slot}); err != nil {
		m.t.Fatal(err)
	}
}

// importKeys imports some keys into a slot.
func (m *combineModel) importKeys(s *engine.Store, slot uint16, keys int) {
	m.t.Helper()
	source := m.open()
	defer source.Close()
	m.put(source, slot, 0, keys, "whole")
	_, err := source.ExportSlot(m.t.Context(), slot, func(b engine.SlotBatch) error {
		_, err := s.Import(m.t.Context(), b)
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

// plan returns the part of each line that the wanted slots need.
func (m *combineModel) plan(wanted *slotmap.Set) (lines []repo.RestoreLine) {
	for _, l := range m.lines {
		part := repo.RestoreLine{Line: l.Line, Slots: slotmap.Intersect(l.Slots, wanted), Uncertain: slotmap.Intersect(l.Uncertain, wanted), ImportsComplete: l.ImportsComplete}
		for _, o := range l.Open {
			if wanted.Has(o.Slot) {
				part.Open = append(part.Open, o)
			}
		}
		if part.Slots.Len()+part.Uncertain.Len()+len(part.Open) > 0 {
			lines = append(lines, part)
		}
	}
	return lines
}

// shares uses lines[own] as the node's store, and returns the other lines as sources. If there is
// no such line, the node's store is empty.
func (m *combineModel) shares(lines []repo.RestoreLine, own int) (into *engine.Store, mine *repo.RestoreLine, others []Source) {
	for i := range lines {
		store := m.stores[lines[i].Line[39]-'0']
		if i == own {
			into, mine = store(), &lines[i]
			continue
		}
		others = append(others, Source{RestoreLine: &lines[i], Fetch: func(context.Context) (*engine.Store, error) { return store(), nil }})
	}
	if into == nil {
		into = m.open()
	}
	return into, mine, others
}

// TestCombine restores three lines onto various numbers of nodes. Each key appears once, with the
// value from the authoritative line.
func TestCombine(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	m := newCombineModel(t)
	for _, nodes := range []int{1, 2, 3, 5} {
		for own := range 4 {
			if !soak.Enabled && nodes > 1 && own != nodes%3 {
				continue
			}
			t.Run(fmt.Sprintf("%d nodes, files of line %d", nodes, own), func(t *testing.T) {
				t.Parallel()
				got := make(map[string][]byte)
				for i := range nodes {
					wanted := slotmap.SetOf([]slotmap.Range{{First: uint16(i * slotmap.Slots / nodes), Last: uint16((i+1)*slotmap.Slots/nodes - 1)}})
					into, mine, others := m.shares(m.plan(wanted), own)
					if err := Combine(t.Context(), into, mine, others); err != nil {
						t.Fatal(err)
					}
					for name, payload := range m.keysOf(into) {
						if got[name] != nil || !wanted.Has(keys.Slot([]byte(name))) {
							t.Errorf("node %d unexpectedly has %s", i, name)
						}
						got[name] = payload
					}
					if err := into.Close(); err != nil {
						t.Fatal(err)
					}
				}
				m.compare(t, got)
			})
		}
	}
}

func (m *combineModel) compare(t *testing.T, got map[string][]byte) {
	t.Helper()
	for name, payload := range m.want {
		if !bytes.Equal(got[name], payload) {
			t.Errorf("%s in slot %d: got %.60q, want %.60q", name, keys.Slot([]byte(name)), got[name], payload)
		}
	}
	if len(got) != len(m.want) {
		t.Errorf("got %d keys, want %d", len(got), len(m.want))
	}
}

// TestCombineResumes interrupts Combine after each line and at any batch in between, and calls it
// again.
func TestCombineResumes(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	m := newCombineModel(t)
	errCut := errors.New("cut")
	for own := range soak.Size(2, 4) {
		into, mine, others := m.shares(m.plan(slotmap.SetOf([]slotmap.Range{{First: 0, Last: slotmap.Slots - 1}})), own)
		for i := range others {
			failed := false
			others[i].MarkImported = func() error {
				if !failed { // import the same lines again
					failed = true
					return errCut
				}
				others[i].Imported = true
				return nil
			}
		}
		calls := 0
		for ; ; calls++ {
			err := Combine(t.Context(), into, mine, others)
			if err == nil {
				break
			}
			if !errors.Is(err, errCut) {
				t.Fatal(err)
			}
		}
		if calls != len(others) {
			t.Errorf("got %d calls, want one for each of %d lines", calls, len(others))
		}
		m.compare(t, m.keysOf(into))
		if err := into.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCombineSlotInTransit checks that Combine fails if no line has all keys of a slot.
func TestCombineSlotInTransit(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for name, change := range map[string]func(*combineModel){
		"unknown source": func(m *combineModel) { m.lines[0].Uncertain.Del(arriving) },
		"source has dropped the slot": func(m *combineModel) {
			const dropped = 6601 // line 1 owns it in the map; line 0 is importing it
			whole := m.stores[0]
			m.lines[0].Uncertain.Add(dropped)
			m.stores[0] = func() *engine.Store {
				s := whole()
				m.begin(s, dropped)
				m.importKeys(s, dropped, 4)
				return s
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newCombineModel(t)
			change(m)
			for own := range soak.Size(2, 4) {
				into, mine, others := m.shares(m.plan(slotmap.SetOf([]slotmap.Range{{First: 0, Last: slotmap.Slots - 1}})), own)
				if err := Combine(t.Context(), into, mine, others); !errors.Is(err, ErrSlotInTransit) {
					t.Errorf("files of line %d: %v", own, err)
				}
				if err := into.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// TestCombineImportsComplete checks that an unfinished import counts as complete if the line
// reports owning the slot at its log position, or if the slot is empty.
func TestCombineImportsComplete(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	m := newCombineModel(t)
	m.lines[0].Uncertain = &slotmap.Set{}
	whole, empty := m.stores[1], uint16(arriving+1)
	m.stores[1] = func() *engine.Store {
		s := whole()
		if m.lines[1].ImportsComplete {
			m.begin(s, arriving)
			m.importKeys(s, arriving, 9)
		} else if _, err := s.EndImport([]uint16{arriving}); err != nil {
			t.Fatal(err)
		}
		m.begin(s, empty)
		return s
	}
	for _, arrived := range []bool{true, false} {
		for own := range soak.Size(2, 4) {
			m.lines[1].ImportsComplete = arrived
			into, mine, others := m.shares(m.plan(slotmap.SetOf([]slotmap.Range{{First: 0, Last: slotmap.Slots - 1}})), own)
			if err := Combine(t.Context(), into, mine, others); err != nil {
				t.Fatalf("files of line %d: %v", own, err)
			}
			if arrived {
				m.compare(t, m.keysOf(into))
			}
			if err := into.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
