package log

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/tools/seeds"
)

// flipRecord flips a bit in the payload of the i-th record.
func flipRecord(t *testing.T, fs vfs.FS, records []Record, i int) {
	t.Helper()
	for _, name := range segmentFiles(t, fs) {
		b := readFile(t, fs, name)
		start, _ := parseSegmentName(fs.PathBase(name))
		at := (&segment{start: start}).position(records[i].Start)
		if start > records[i].Start || at >= int64(len(b)) {
			continue
		}
		if h, err := decodeRecordHeader(b[at:], records[i].Start, int64(len(b))); err == nil && h.offset == records[i].Start {
			b[at+recordHeaderSize] ^= 4
			writeFile(t, fs, name, b)
			return
		}
	}
	t.Fatalf("record %d is not in any segment", i)
}

func mustPlan(t *testing.T, fs vfs.FS, from uint64) *Repair {
	t.Helper()
	p, err := PlanRepair(fs, testDir, from)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// checkRepaired checks that the log opens, holds the given records and accepts more.
func checkRepaired(t *testing.T, fs vfs.FS, from uint64, want []Record) {
	t.Helper()
	l, err := Open(testDir, Options{FS: fs, SegmentSize: 600})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	got := mustReadAll(t, l)
	if l.Start() != from || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("from %d: got %d records, want %d from %d", l.Start(), len(got), len(want), from)
	}
	appendN(t, l, 0, 20)
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	if n := len(mustReadAll(t, l)); n != len(want)+20 {
		t.Fatalf("got %d records after appending 20, want %d", n, len(want)+20)
	}
}

// TestRepair corrupts one record and repairs the log from every other one. All records up to the
// corruption are retained, and only later ones are lost.
func TestRepair(t *testing.T) {
	t.Parallel()
	const n = 30
	for corrupted := range n {
		for _, needed := range []int{0, corrupted / 2, corrupted, corrupted + 1, n - 1, n} {
			fs := makeLog(t, n, corrupted%2 == 0)
			l, err := Open(testDir, Options{FS: fs, ReadOnly: true})
			if err != nil {
				t.Fatal(err)
			}
			records, end := mustReadAll(t, l), l.End()
			l.Close()
			flipRecord(t, fs, records, corrupted)
			from, upTo := end, n
			if needed < n {
				from = records[needed].Start
			}
			if needed <= corrupted {
				upTo = corrupted
			}
			want := records[min(needed, upTo):upTo]
			p := mustPlan(t, fs, from)
			lost := max(0, n-upTo-1)
			if int(p.Records) != len(want) || int(p.Lost.Records) != lost || p.Lost.Slots != lost {
				t.Fatalf("record %d corrupt, needed from %d: unexpected plan %+v", corrupted, needed, p)
			}
			if lost > 0 && p.Lost.End != end {
				t.Fatalf("log ended at %d: unexpected plan %+v", end, p)
			}
			before := segmentFiles(t, fs)
			if err := p.Apply("/data/kept"); err != nil {
				t.Fatal(err)
			}
			checkRepaired(t, fs, from, want)
			for _, name := range before {
				if _, err := fs.Stat("/data/kept/" + fs.PathBase(name)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// TestRepairWithoutFiles repairs a log with missing segments, headers or state file.
func TestRepairWithoutFiles(t *testing.T) {
	t.Parallel()
	const n = 60
	for i := range segmentFiles(t, makeLog(t, n, true)) {
		for _, how := range []string{"remove", "empty", "header", "state"} {
			fs := makeLog(t, n, true)
			name := segmentFiles(t, fs)[i]
			b := readFile(t, fs, name)
			switch how {
			case "remove":
				if err := fs.Remove(name); err != nil {
					t.Fatal(err)
				}
			case "empty":
				writeFile(t, fs, name, nil)
			case "header":
				b[20] ^= 1
				writeFile(t, fs, name, b)
			case "state":
				writeFile(t, fs, testDir+"/"+stateName, bytes.Repeat([]byte("x"), 40))
			}
			start, _ := parseSegmentName(fs.PathBase(name))
			p := mustPlan(t, fs, 0)
			whole := how == "header" || how == "state"
			if whole && p.Records != n || !whole && p.End != start {
				t.Fatalf("%s of segment %d at %d: %+v", how, i, start, p)
			}
			if err := p.Apply("/data/kept"); err != nil {
				t.Fatal(err)
			}
			l := openTest(t, fs, Options{})
			checkRecords(t, mustReadAll(t, l), int(p.Records))
			l.Close()
		}
	}
}

// If the store has applied more of the log than is still readable, the repaired log starts at the
// store's applied offset.
func TestRepairBeyondEnd(t *testing.T) {
	t.Parallel()
	fs := makeLog(t, 10, true)
	p := mustPlan(t, fs, 1<<40)
	if err := p.Apply("/data/kept"); err != nil {
		t.Fatal(err)
	}
	checkRepaired(t, fs, 1<<40, nil)
}

// readFrom opens the log without repairing it and reads the records from the given offset.
func readFrom(fs vfs.FS, from uint64) ([]Record, error) {
	l, err := Open(testDir, Options{FS: fs, ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer l.Close()
	return readAll(l, from)
}

// TestRepairCrash checks that a crash at any point in a repair leaves a log that either fails to
// open or holds the retained records, and that the repair can be repeated.
func TestRepairCrash(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n = 40
	errStop := errors.New("stop")
	for _, needed := range []int{0, 5, 21, 30} {
		for stop := 1; ; stop++ {
			rng := rand.New(rand.NewPCG(seeds.Next(t), uint64(stop)))
			fs := makeLog(t, n, false)
			l, err := Open(testDir, Options{FS: fs, ReadOnly: true})
			if err != nil {
				t.Fatal(err)
			}
			records := mustReadAll(t, l)
			l.Close()
			flipRecord(t, fs, records, 20)
			want := records[needed:]
			if needed <= 20 {
				want = records[needed:20]
			}
			from, left := records[needed].Start, stop
			err = mustPlan(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
					left--
				}
				if left < 0 {
					return errStop
				}
				return nil
			})), from).Apply("/data/kept")
			if err != nil && !errors.Is(err, errStop) {
				t.Fatal(err)
			}
			crashed := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
			if got, err := readFrom(crashed, from); err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("stopped at %d: got %d records after reopening, want %d", stop, len(got), len(want))
			} else if err != nil && !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			if err := mustPlan(t, crashed, from).Apply("/data/again"); err != nil {
				t.Fatal(err)
			}
			checkRepaired(t, crashed, from, want)
			if err == nil {
				break
			}
		}
	}
}
