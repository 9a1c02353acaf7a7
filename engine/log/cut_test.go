package log

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestCutKeepsTheIntactPrefix loses power at every step, and restarts as a node does.
func TestCutKeepsTheIntactPrefix(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 1))
	for corrupt := 14; corrupt < 22; corrupt++ {
		fs := makeLog(t, 30, true)
		records, err := readFrom(fs, 0)
		if err != nil {
			t.Fatal(err)
		}
		flipRecord(t, fs, records, corrupt)
		var disks []*vfs.MemFS
		crash := func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				disks = append(disks, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng}))
			}
			return nil
		}
		applied := records[14].Start
		if err := mustPlan(t, errorfs.Wrap(fs, errorfs.InjectorFunc(crash)), applied).ApplyKeepingLost("/data/kept"); err != nil {
			t.Fatal(err)
		}
		for _, disk := range append(disks, fs) {
			if _, err = readFrom(disk, applied); errors.Is(err, ErrCorrupt) && disk != fs {
				err = mustPlan(t, disk, applied).ApplyKeepingLost("/data/again")
			}
			if err != nil {
				t.Fatal(err)
			}
			checkRepaired(t, disk, 0, records[:corrupt])
			checkCut(t, disk, records[corrupt:])
		}
	}
}

// checkCut checks that the first repair that got far enough has recorded the lost records.
func checkCut(t *testing.T, fs vfs.FS, lost []Record) {
	t.Helper()
	c, err := ReadCut(fs, "/data/kept")
	if isNotExist(err) {
		c, err = ReadCut(fs, "/data/again")
	}
	if err != nil || c.From != lost[0].Start || c.End != lost[len(lost)-1].End {
		t.Fatalf("got %+v and %v", c, err)
	}
	var got []string
	err = c.Salvage(c.From, func(rec *Record) { got = append(got, fmt.Sprint(*rec)) })
	if err != nil || fmt.Sprint(got) != fmt.Sprint(lost[1:]) {
		t.Fatalf("salvaged %d records, want %d (%v)", len(got), len(lost)-1, err)
	}
}

func TestCutOfALogThatEndsBeforeTheStore(t *testing.T) {
	t.Parallel()
	fs := makeLog(t, 10, true)
	if err := mustPlan(t, fs, 1<<20).ApplyKeepingLost("/data/kept"); err != nil {
		t.Fatal(err)
	}
	if got, err := readFrom(fs, 1<<20); len(got) != 0 || err != nil {
		t.Fatalf("got %d records and %v at the end", len(got), err)
	}
	if got, err := readFrom(fs, 0); len(got) != 10 || !errors.Is(err, ErrCorrupt) {
		t.Fatalf("got %d records and %v before the gap", len(got), err)
	}
}
