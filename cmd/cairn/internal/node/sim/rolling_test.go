package sim

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
	"github.com/cairndb/cairn/server/wire"
)

// TestClusterRestartCommand kills each node in turn, so that only the command's order and
// failovers protect the writes. The first run fails while the seed is stopped; the second resumes.
func TestClusterRestartCommand(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(4), 2)
		w := startWriter(t, nodes, "tag")
		w.progress(10)
		w.resetGap()
		var order []*Node
		o := &lifecycle.Operator{Seed: nodes[0].Addr(), Access: wire.Access{Dialer: s.Dial}, Timeout: time.Second, Wait: time.Minute, Logf: s.Logf}
		defer o.Close()
		r := &lifecycle.Restart{
			Operator: o, FailBack: true, StateFile: filepath.Join(t.TempDir(), "state"),
			Exec: func(_ context.Context, addr, _ string) error {
				n := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n.Addr() == addr })]
				if n.Running() {
					if role := info(t, n, "replication", "role"); role != "slave" {
						t.Errorf("%v is stopped as a %s", n, role)
					}
					n.Kill()
					if order = append(order, n); n == nodes[0] {
						return errors.New("the machine did not boot")
					}
				}
				n.Start()
				return nil
			},
		}
		run := func() error {
			plan, err := r.Plan(t.Context())
			if err != nil {
				return err
			}
			return r.Execute(t.Context(), plan)
		}
		if err := run(); err == nil || !strings.Contains(err.Error(), "did not boot") {
			t.Fatalf("the first run: %v", err)
		}
		if err := run(); err != nil {
			t.Fatal(err)
		}
		if len(order) != 4 || len(without(nodes, order...)) > 0 || len(without(nodes[2:], order[:2]...)) > 0 {
			t.Errorf("restarted %v, want each node once and the replicas first", order)
		}
		for _, n := range nodes[:2] {
			if role := info(t, n, "replication", "role"); role != "master" {
				t.Errorf("%v is a %s at the end", n, role)
			}
		}
		if gap := w.longestGap(); gap > 3*time.Second {
			t.Errorf("no write succeeded for %v", gap)
		}
		w.checkNothingLost()

		nodes[3].Kill()
		if err := run(); err == nil || !strings.Contains(err.Error(), nodes[3].Addr()+" is unreachable") {
			t.Errorf("with a node down: %v", err)
		}
	})
}
