package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

// openDamaged opens a copy of a store after flipping a bit in one of its files.
func openDamaged(t *testing.T, o Options, pattern string) (*Store, Options) {
	o = cloned(t, o)
	file := largestFile(t, o.FS, "d/store", pattern)
	flipInPlace(t, o.FS, file, int64(len(readAll(t, o.FS, file))/3))
	s := openTest(t, "d", o)
	_ = scrubAll(t.Context(), s)
	awaitDamage(t, s, file)
	return s, o
}

func slotsIn(ranges ...SlotRange) (slots []uint16) {
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; slot++ {
			slots = append(slots, slot)
		}
	}
	return slots
}

func TestDeletingDamagedSlotsHeals(t *testing.T) {
	t.Parallel()
	small := filledStore(t) // its only blob file holds the shutdown summary
	large := cloned(t, small)
	s, value := openTest(t, "d", large), make([]byte, 100<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	mustSet(t, s, "large", string(value))
	noError(t, errors.Join(s.Flush(t.Context()), s.db.Compact(t.Context(), []byte{0}, keys.NodePrefix, false), s.Close()))
	for name, intact := range map[string]Options{
		"drop L0.sst": small, "drop L6.sst": large, "drop.blob": large, "singly.sst": large,
		"flush.sst": small, "flush.blob": large, "flush summary.blob": small,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, o := openDamaged(t, intact, "*"+path.Ext(name))
			follower := intact
			follower.Follow = true
			replica, _ := openDamaged(t, follower, "*"+path.Ext(name))
			slots, snap := slotsIn(s.Health().Damage[0].Slots...), s.db.NewSnapshot()
			switch {
			case strings.HasPrefix(name, "flush"):
				slots = slotsIn(SlotRange{0, keys.Slots - 1})
				flushAllForShrink(t, s)
			case strings.HasPrefix(name, "singly"):
				for _, slot := range slots {
					_, err := s.DropSlots([]uint16{slot})
					noError(t, err)
				}
			default:
				_, err := s.DropSlots(slots)
				noError(t, err)
			}
			if _, err := snap.NewIter(nil); err == nil {
				t.Error("a snapshot that has lost keys is still readable")
			}
			noError(t, snap.Close())
			o.FS = o.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
			fill(t, s, healthKeys/2)
			catchUp(t, rand.New(rand.NewPCG(1, 2)), s, replica)
			for s, rewritten := range map[*Store]int{s: healthKeys / 2, replica: healthKeys / 2, openTest(t, "d", o): 0} {
				poll.Until(t, "the damage is gone", func() bool { return len(s.Health().Damage) == 0 })
				for i := range healthKeys {
					k := fmt.Sprint("fill", i)
					_, dropped := slices.BinarySearch(slots, key(k).Slot)
					if _, found := get(t, s, k); found != (i < rewritten || !dropped) {
						t.Fatalf("%s: found is %v", k, found)
					}
				}
				noError(t, scrubAll(t.Context(), s))
				checkStore(t, s)
			}
		})
	}
}

func TestDropKeepsRewrittenDamagedSlots(t *testing.T) {
	t.Parallel()
	s, _ := openDamaged(t, filledStore(t), "*.sst")
	slots, name := slotsIn(s.Health().Damage[0].Slots...), ""
	for i := 0; name == "" || key(name).Slot != slots[0]; i++ {
		name = fmt.Sprint("new", i)
	}
	_, err := s.DropSlots(slots[:1])
	noError(t, err)
	mustSet(t, s, name, "v")
	noError(t, s.Flush(t.Context()))
	snap := s.db.NewSnapshot()
	_, err = s.DropSlots(slots[1:])
	noError(t, errors.Join(err, snap.Err(), snap.Close())) // nothing was excised
}

func TestCorruptionErrorNamesFile(t *testing.T) {
	t.Parallel()
	s, _ := openDamaged(t, filledStore(t), "*.sst")
	_, _, err := s.Digest(t.Context())
	text := fmt.Sprint(err)
	if !errors.Is(err, ErrCorrupt) || strings.ContainsAny(text, "<\n") || !strings.Contains(text, path.Base(s.Health().Damage[0].File)) {
		t.Errorf("got %q, want one line that names the file", text)
	}
}

// TestStartWithDeletedDamage has thousands of deleted slots before a bad block.
func TestStartWithDeletedDamage(t *testing.T) {
	t.Parallel()
	o := filledStore(t)
	table := largestFile(t, o.FS, "d/store", "*.sst")
	s := openTest(t, "d", o)
	_, err := s.DropSlots(slotsIn(SlotRange{0, keys.Slots - 1}))
	noError(t, errors.Join(err, s.CloseUnflushed()))
	flipInPlace(t, o.FS, table, int64(len(readAll(t, o.FS, table))/2))
	var reads atomic.Int64
	o.ReadOnly, o.FS = true, errorfs.Wrap(o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Path == table && op.Kind == errorfs.OpFileReadAt {
			reads.Add(1)
		}
		return nil
	}))
	if lost := openTest(t, "d", o).slotsWithoutCounters(); len(lost) > 0 || reads.Load() > 100 {
		t.Errorf("got %d reads of the table, and lost the counters of %v", reads.Load(), lost)
	}
}
