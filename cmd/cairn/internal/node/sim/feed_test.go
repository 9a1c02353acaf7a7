package sim

import (
	"context"
	"io"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/feedcheck"
	"github.com/cairndb/cairn/tools/soak"
)

// addFeedCheck makes a consumer follow the change feed in each round of a run.
func addFeedCheck(s *Sim, run *durability.Run) {
	run.Checks = append(run.Checks, &feedcheck.Check{
		Members: []string{s.nodes[0].Addr(), s.nodes[1].Addr(), s.nodes[2].Addr()}, Logf: s.Logf,
		Follow: func(ctx context.Context, addr, from string, once bool, out io.Writer) error {
			o := changes.Options{From: from, Once: once, Resync: true}
			return changes.Follow(ctx, wire.Endpoint{Addr: addr, Dialer: s.Dial}, o, func(e *changes.Event) error {
				_, err := out.Write(append(e.AppendJSON(nil), '\n'))
				return err
			})
		},
		Export: func(ctx context.Context, addr string, out io.Writer) error {
			o := export.Options{Match: "*", Losses: loss.NewPolicy(func(string) {}, map[loss.Option]bool{loss.NoSnapshot: true})}
			_, err := export.Live(ctx, wire.Endpoint{Addr: addr, Dialer: s.Dial}, o, out)
			return err
		},
	})
}

// TestFeedScenarios checks that a consumer of the change feed ends up equal to the cluster.
func TestFeedScenarios(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	scripts := []string{"move+kill", "reshard,promote"}
	if soak.Enabled {
		scripts = append(scripts, "slow-link,force-promote", "blackout", "pause", "isolate", "restore", "stop-replica,wipe", "remove", "add-shard")
	}
	for i, script := range scripts {
		t.Run(script, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				run := startRun(t, s, layout{3, 2}, uint64(i), "")
				addFeedCheck(s, run)
				if _, err := run.ScriptedRound(t.Context(), script); err != nil {
					t.Fatal(err)
				}
				t.Log(run)
			})
		})
	}
}
