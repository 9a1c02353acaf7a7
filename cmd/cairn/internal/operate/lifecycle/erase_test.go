package lifecycle

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
)

// The operator sends no password to the empty node, which must not make that node look lost.
func TestReplaceAtSameAddressWithPassword(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(3)
		f, lost := create(t, s, nodes, 2), nodes[2]
		lost.Kill()
		lost.Disk = vfs.NewCrashableMem()
		lost.Start()
		f.access.User, f.access.Password, f.access.Pin = "default", "any", new(wire.Pin)
		p, err := f.attempt(f.replace(lost, lost), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if want := "a new node has its address"; !strings.Contains(p.Result, want) {
			t.Errorf("got %q, want %q", p.Result, want)
		}
	})
}

func TestRepeatedRemovalStillReportsLostNode(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4)
		f, lost := create(t, s, nodes, 3), nodes[3]
		lost.Kill()
		for range 2 {
			p, err := f.attempt(remove(lost), time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(p.NotErased, []string{lost.Addr()}) {
				t.Errorf("got %q as not erased, want %s", p.NotErased, lost.Addr())
			}
		}
	})
}
