package names

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/bubble"
)

// fakeSource has one name in each slot.
type fakeSource struct {
	purging      bool
	read, pauses atomic.Int64
}

func (*fakeSource) Keys() int64        { return keys.Slots }
func (*fakeSource) HasRoom(int64) bool { return true }
func (s *fakeSource) Purging() bool    { return s.purging }

func (s *fakeSource) ReadNames(slot uint16, _ uint64, add func(db uint8, name []byte)) (uint64, error) {
	s.read.Add(1)
	add(0, fmt.Appendf(nil, "name:%d", slot))
	return 0, nil
}

// startBuild returns an index that has yet to read its first name.
func startBuild(t *testing.T, s *fakeSource) *Index {
	t.Helper()
	cache := pebble.NewCache(8 << 20)
	t.Cleanup(cache.Unref)
	x := Open(Options{
		FS: vfs.NewMem(), Dir: "names", Logger: slog.New(slog.DiscardHandler), Source: s, Cache: cache, MemTableBytes: 4 << 20,
		NewPacer: func() func() { return func() { s.pauses.Add(1) } },
	}, "")
	t.Cleanup(func() { x.Close("") })
	x.NoteScan(buildWaste, 0, false)
	if x.step(); x.Stats().State != "building" {
		t.Fatalf("the index is %q, want building", x.Stats().State)
	}
	return x
}

func TestScansOfClientsSpeedUpTheBuild(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s := new(fakeSource)
		x := startBuild(t, s)
		pauses := func() bool { x.step(); return s.pauses.Swap(0) > 0 }
		if x.NoteScan(1000, 0, true); !pauses() {
			t.Error("a background scan has suspended the pauses")
		}
		if x.NoteScan(1000, 0, false); pauses() {
			t.Error("the build paused right after a client's scan")
		}
		if time.Sleep(1000 * recordCredit); !pauses() {
			t.Error("the build does not pause after it has used the scan's credit")
		}
	})
}

func TestBuildWaitsForPurge(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s := &fakeSource{purging: true}
		x := startBuild(t, s)
		if x.step(); s.read.Load() > 0 {
			t.Error("the build has read names during a purge")
		}
		x.NoteScan(1000, 0, false)
		if x.step(); s.read.Load() == 0 {
			t.Error("the build waits for a purge although clients need the index")
		}
	})
}

func TestFlushesPauseUnlessHurried(t *testing.T) {
	t.Parallel()
	for _, hurried := range []bool{false, true} {
		s := new(fakeSource)
		x := startBuild(t, s)
		x.step()
		x.step() // applies the names
		in := x.current.Load()
		in.pacing.hurried.Store(hurried)
		s.pauses.Store(0)
		if err := in.db.Flush(); err != nil {
			t.Fatal(err)
		}
		if paused := s.pauses.Load() > 0; paused == hurried {
			t.Errorf("hurried: %v, paused: %v", hurried, paused)
		}
	}
}
