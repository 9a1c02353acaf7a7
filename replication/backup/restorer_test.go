package backup

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/seeds"
)

// member is a Line with a fixed role.
type member Role

func (m member) BackupRole() Role { return Role(m) }

// backUpLines creates a bucket with a named backup "all" of three lines, and returns the keys in
// each half of the slots.
func backUpLines(t *testing.T, m *combineModel) (b *buckettest.Memory, halves [2]map[string][]byte) {
	t.Helper()
	b = buckettest.NewMemory(time.Now)
	halves = [2]map[string][]byte{{}, {}}
	owners := &repo.Map{Table: 1, Wall: 1, Slots: map[string]string{}}
	set := slotmap.SetOf([]slotmap.Range{{First: 0, Last: slotmap.Slots - 1}})
	slots := make([]*slotmap.Set, combineLines)
	for i := range slots {
		slots[i] = slotmap.Intersect(set, m.lines[i].Slots)
		owners.Slots[m.lines[i].Line] = repo.FormatSlots(slots[i])
	}
	cut := &repo.Cut{Title: "all", Exact: true, Wall: time.Now().UnixMilli()}
	var last *Manager
	for i := range slots {
		o := m.options()
		s, err := engine.Open("data", o)
		if err != nil {
			t.Fatal(err)
		}
		for slot := uint16(0); slot < slotmap.Slots; slot += 100 {
			if slots[i].Has(slot) {
				m.put(s, slot, 0, 4, "value")
			}
		}
		for name, payload := range m.keysOf(s) {
			halves[slotOf(name)/(slotmap.Slots/2)][name] = payload
		}
		role := member{
			Cluster: m.lines[0].Line, Line: m.lines[i].Line, Node: m.lines[i].Line, Archives: true, Snapshots: true,
			Slots: repo.FormatSlots(slots[i]), Maps: []*repo.Map{owners},
		}
		settings := DefaultSettings()
		settings.LogInterval = 10 * time.Millisecond
		manager, err := New(Options{
			Dir: "data", FS: o.FS, Store: func() *engine.Store { return s }, Line: role, Bucket: b, Recipients: []string{repo.Plain},
			Settings: func() Settings { return settings }, Version: "test", retry: time.Millisecond,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			manager.Close()
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
		if isSnapshotNode, err := manager.BeginPart(t.Context()); !isSnapshotNode || err != nil {
			t.Fatal(isSnapshotNode, err)
		}
		if err := manager.Last().run.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		at := repo.Position{Terms: s.Log().Terms(), Offset: s.Log().End()}
		if err := manager.Archived(t.Context(), at.Terms.Last(), at.Offset); err != nil {
			t.Fatal(err)
		}
		if err := manager.Archived(t.Context(), strings.Repeat("f", 40), at.Offset); !errors.Is(err, ErrOtherHistory) {
			t.Errorf("position in another history: got %v, want ErrOtherHistory", err)
		}
		cut.Lines = append(cut.Lines, repo.CutLine{Line: role.Line, Position: at, Slots: role.Slots})
		last = manager
	}
	if err := last.PutCut(t.Context(), cut); err != nil {
		t.Fatal(err)
	}
	return b, halves
}

// TestRestorerResumes restores half of the slots of three lines, failing each storage read in turn.
func TestRestorerResumes(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	m := newCombineModel(t)
	b, halves := backUpLines(t, m)
	listing, err := repo.Load(t.Context(), b)
	if err != nil {
		t.Fatal(err)
	}
	for half, want := range halves {
		fs := vfs.NewMem()
		o := m.options()
		o.FS = fs
		faulty := buckettest.New(b)
		wanted := slotmap.SetOf([]slotmap.Range{{First: uint16(half * slotmap.Slots / 2), Last: uint16((half+1)*slotmap.Slots/2 - 1)}})
		plan, err := repo.Plan(listing, repo.Target{Cut: "all", Slots: wanted})
		if err != nil {
			t.Fatal(err)
		}
		runs := 0
		for ; ; runs++ {
			reads := 0
			faulty.Rule(func(c buckettest.Call) buckettest.Fault {
				if c.Op == buckettest.Get {
					reads++
				}
				if reads > 4+runs { // a line with slots in transit is fetched again in each run
					return buckettest.Fault{Err: buckettest.ErrFault}
				}
				return buckettest.Fault{}
			})
			r, err := BeginRestore(fs, "new", "cairn restore", RestoreState{URL: "memory", Want: []string{fmt.Sprint(half)}})
			if err != nil {
				t.Fatal(err)
			}
			if (runs > 0) != r.Resumed {
				t.Errorf("run %d: Resumed = %v", runs, r.Resumed)
			}
			g := &Restorer{Bucket: faulty, Plan: plan, Options: o}
			if g.Snapshots, err = LoadSnapshots(t.Context(), faulty, plan); err != nil {
				t.Fatal(err)
			}
			if err = g.Run(t.Context(), r); err == nil {
				break
			}
			if !errors.Is(err, buckettest.ErrFault) || runs > 100 {
				t.Fatal(err)
			}
			if err := CheckRestored(fs, "new"); !errors.Is(err, ErrRestoring) {
				t.Errorf("partial restore: got %v, want ErrRestoring", err)
			}
		}
		if runs < 3 {
			t.Errorf("the restore finished after only %d failures", runs)
		}
		if err := CheckRestored(fs, "new"); err != nil {
			t.Error(err)
		}
		if _, err := fs.Stat("new/" + scratchName); err == nil {
			t.Error("the scratch directory remains")
		}
		s, err := engine.Open("new", o)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.keysOf(s); !maps.EqualFunc(got, want, func(a, b []byte) bool { return string(a) == string(b) }) {
			t.Errorf("half %d: got %d keys, want %d", half, len(got), len(want))
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
