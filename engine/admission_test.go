package engine

import (
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

// writeInSlotOrder flushes n tables as a restore or a migration does. Each overlaps only its
// neighbors, so it adds a sublevel, although no key is in more than two tables. It returns the
// keys, whose value is "second".
func writeInSlotOrder(t *testing.T, s *Store, n int) []string {
	t.Helper()
	names := make([]string, n+1) // by slot
	for i, missing := 0, len(names); missing > 0; i++ {
		name := strconv.Itoa(i)
		if slot := int(keys.Slot([]byte(name))); slot < len(names) && names[slot] == "" {
			names[slot] = name
			missing--
		}
	}
	for slot := range n {
		poll.Until(t, "writes are admitted", func() bool {
			admitted, err := s.TryAdmitWrite()
			return admitted && err == nil && int(s.Stats().L0Sublevels) < s.o.L0Sublevels
		})
		mustSet(t, s, names[slot], "second")
		mustSet(t, s, names[slot+1], "first")
		noError(t, s.Flush(t.Context()))
	}
	return names[:n]
}

func awaitShallowLevelZero(t *testing.T, s *Store, names []string) {
	t.Helper()
	poll.Until(t, "level 0 is too shallow to delay imports", func() bool {
		return int(s.Stats().L0Sublevels) < s.o.L0Sublevels/2
	})
	noError(t, s.AdmitWrite(t.Context()))
	for _, name := range names {
		if got, _ := get(t, s, name); got != "second" {
			t.Errorf("%s is %q, want the second value", name, got)
		}
	}
}

func TestWritesInSlotOrderDoNotStall(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	awaitShallowLevelZero(t, s, writeInSlotOrder(t, s, 2*s.o.L0Sublevels))
}

// TestOpenWithFullLevelZero opens a store that has stopped during a stall.
func TestOpenWithFullLevelZero(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	deep := o
	deep.L0Sublevels = 1000
	s := openTest(t, "d", deep)
	limit := DefaultOptions().L0Sublevels
	names := writeInSlotOrder(t, s, 2*limit)
	if got := int(s.Stats().L0Sublevels); got < limit {
		t.Fatalf("level 0 has %d sublevels, want at least %d", got, limit)
	}
	mustSet(t, s, "unflushed", "v")
	noError(t, s.CloseUnflushed())

	checked := make(chan error, 1)
	go func() {
		_, err := Check(t.Context(), "d", o)
		checked <- err
	}()
	poll.Until(t, "the offline check has finished", func() bool { return len(checked) > 0 })
	noError(t, <-checked)
	awaitShallowLevelZero(t, openTest(t, "d", o), names)
}
