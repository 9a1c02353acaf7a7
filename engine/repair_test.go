package engine

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/tools/seeds"
)

// corruptStore returns a store that was killed with 2000 keys, and has a flipped bit in the log
// file with the given index.
func corruptStore(t *testing.T, applyAll bool, file int) *vfs.MemFS {
	t.Helper()
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.MemTableBytes = 8 << 20
	o.LogBacklogBytes = 1 << 30
	s := openTest(t, "d", o)
	fill(t, s, 2000)
	if applyAll {
		if err := s.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}
		mustSet(t, s, "after", "x")
	}
	if err := s.log.Sync(); err != nil {
		t.Fatal(err)
	}
	mem = mem.CrashClone(vfs.CrashCloneCfg{})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	flip(t, mem, files(t, mem, "d/"+datadir.LogDir, "*.log")[file], 0.4)
	return mem
}

func repairLog(t *testing.T, mem vfs.FS) *LogRepair {
	t.Helper()
	p, err := PlanLogRepair("d", testOptions(mem))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if p.Damage == nil {
		t.Fatal("the corruption went undetected")
	}
	if kept, err := p.Apply(); err != nil {
		t.Fatal(err)
	} else if _, err := mem.Stat(kept); err != nil {
		t.Fatal(err)
	}
	if again, err := PlanLogRepair("d", testOptions(mem)); err == nil {
		t.Error("the directory is not locked", again.Close())
	}
	return p
}

func wantIntact(t *testing.T, mem vfs.FS) {
	t.Helper()
	r, err := Check(context.Background(), "d", testOptions(mem))
	if err == nil {
		err = r.Err()
	}
	if err != nil {
		t.Fatal(err)
	}
	p, err := PlanLogRepair("d", testOptions(mem))
	if err != nil {
		t.Fatal(err)
	}
	if p.Damage != nil {
		t.Error(p.Damage)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// TestRepairLog checks that unapplied records are preserved up to the corruption.
func TestRepairLog(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	mem := corruptStore(t, false, 1)
	if s, err := Open("d", testOptions(mem)); err == nil {
		t.Fatal("Open succeeded with a corrupt log", s.Close())
	}
	p := repairLog(t, mem)
	if p.Applied != 0 || p.Log.Records == 0 || p.Log.Lost.Records == 0 || p.Log.Records+p.Log.Lost.Records > 2002 {
		t.Errorf("%+v, %+v", p, p.Log)
	}
	wantIntact(t, mem)
	s := openTest(t, "d", testOptions(mem))
	if _, ok := get(t, s, "fill0"); !ok {
		t.Error("the first key was lost")
	}
	if _, ok := get(t, s, "fill1999"); ok {
		t.Error("the last key survived the repair")
	}
	fill(t, s, 2000)
	wantKeys(t, s, 2000)
}

// TestRepairLogOfAnAppliedStore checks that nothing is lost if the corrupt records were already
// applied.
func TestRepairLogOfAnAppliedStore(t *testing.T) {
	t.Parallel()
	mem := corruptStore(t, true, 0)
	p := repairLog(t, mem)
	if p.Applied == 0 || p.Log.From != p.Applied || p.Log.Lost.End != p.Log.End {
		t.Errorf("%+v, %+v", p, p.Log)
	}
	wantIntact(t, mem)
	s := openTest(t, "d", testOptions(mem))
	wantKeys(t, s, 2000)
	if _, ok := get(t, s, "after"); !ok {
		t.Error("a key written after the applied offset was lost")
	}
}

// TestRepairMissingLog checks that a missing log is replaced by one that starts at the applied
// offset.
func TestRepairMissingLog(t *testing.T) {
	t.Parallel()
	mem := corruptStore(t, true, 0)
	if err := mem.RemoveAll("d/" + datadir.LogDir); err != nil {
		t.Fatal(err)
	}
	if p := repairLog(t, mem); p.Log.Records != 0 || p.Log.End != p.Applied {
		t.Errorf("%+v, %+v", p, p.Log)
	}
	wantIntact(t, mem)
	wantKeys(t, openTest(t, "d", testOptions(mem)), 2000)
}

// TestRepairLogBehindStore checks that both the plan and the next start report a write that is in
// the store but was lost from the log.
func TestRepairLogBehindStore(t *testing.T) {
	t.Parallel()
	mem := vfs.NewCrashableMem()
	s := openTest(t, "d", testOptions(mem))
	fill(t, s, 100)
	last := key("drained")
	inTxn(t, s, last.Slot, func(tx *Txn) error { return tx.Put(last, stringHeader, []byte("v")) })
	if err := s.drainer.drainSlots(last.Slot); err != nil {
		t.Fatal(err)
	}
	if err := s.db.Flush(); err != nil { // syncs the log, too
		t.Fatal(err)
	}
	mem = mem.CrashClone(vfs.CrashCloneCfg{})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	flip(t, mem, files(t, mem, "d/"+datadir.LogDir, "*.log")[0], 0.4)
	p := repairLog(t, mem)
	if p.Applied != 0 || p.Log.End >= p.Reach || p.Reach > p.Log.Lost.End {
		t.Errorf("%+v, %+v", p, p.Log)
	}
	wantIntact(t, mem)
	var logged bytes.Buffer
	o := testOptions(mem)
	o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	if err := mem.MkdirAll("d/"+datadir.SearchDir, 0o755); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	if s.dir.HasSearch() {
		t.Error("the search indexes were kept, although they may lack the key")
	}
	if _, ok := get(t, s, "drained"); !ok {
		t.Error("a key that was already in the store was lost")
	}
	noError(t, s.Close()) // stops the workers, which may log
	if !strings.Contains(logged.String(), "the tail of the log is missing") {
		t.Errorf("Open logged:\n%s", &logged)
	}
}

func TestUnattendedLogRepairsAreBounded(t *testing.T) {
	t.Parallel()
	mem := corruptStore(t, false, 1)
	for _, old := range []string{"auto-8", "auto-9", "auto-10", "20260101T000000"} {
		noError(t, mem.MkdirAll("d/log-damaged-"+old, 0o755))
	}
	if _, err := Open("d", testOptions(mem)); !NeedsLogRepair(err) {
		t.Fatalf("got %v", err)
	}
	lost := files(t, mem, "d/log", "*.log")[1:]
	p, err := PlanLogRepair("d", testOptions(mem))
	noError(t, err)
	kept, err := p.ApplyUnattended()
	noError(t, errors.Join(err, p.Close()))
	if got := files(t, mem, kept, "*.log"); len(got) != len(lost) || mem.PathBase(got[0]) != mem.PathBase(lost[0]) {
		t.Errorf("kept %v, want %v", got, lost)
	}
	if got := files(t, mem, "d", "log-damaged-*"); len(got) != 4 || slices.Contains(got, "d/log-damaged-auto-8") {
		t.Errorf("got %v", got)
	}
	if !openTest(t, "d", testOptions(mem)).Stats().Recovery.LogRepaired {
		t.Error("the store does not report the repair")
	}
}

// A truncated MANIFEST looks the same, and the start after a repair would delete its tables.
func TestNoUnattendedRepairOfStoreBeforeLog(t *testing.T) {
	t.Parallel()
	mem := corruptStore(t, false, 1)
	noError(t, mem.Remove(files(t, mem, "d/log", "*.log")[0]))
	p, err := PlanLogRepair("d", testOptions(mem))
	noError(t, err)
	defer p.Close()
	if _, err := p.ApplyUnattended(); err == nil {
		t.Error("the log was replaced")
	}
}
