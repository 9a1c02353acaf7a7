package sim

import (
	"context"
	"fmt"
	"io"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/standby"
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

// addStandbyCheck makes a standby of two shards, which no fault affects, follow the cluster.
func addStandbyCheck(t *testing.T, s *Sim, run *durability.Run) {
	site := wire.Endpoint{Addr: formShards(t, s.StartNodes(2), 2)[0].Addr(), Dialer: s.Dial}
	run.Checks = append(run.Checks, &feedcheck.Standby{
		Members: []string{s.nodes[0].Addr(), s.nodes[1].Addr(), s.nodes[2].Addr()}, Logf: s.Logf,
		Run: func(ctx context.Context, addr string) error {
			var sides [2]*standby.Cluster
			for i, e := range []wire.Endpoint{{Addr: addr, Dialer: s.Dial}, site} {
				c, err := standby.Open(ctx, e)
				if err != nil {
					return err
				}
				defer c.Close()
				sides[i] = c
			}
			return standby.Run(ctx, sides[0], sides[1], nil, s.Logf)
		},
		Compare: func(ctx context.Context, addr string) error {
			result, err := compare.Run(ctx, compare.Server{Addr: addr, Dial: site.Dial}, compare.Server{Addr: site.Addr, Dial: site.Dial}, compare.Options{})
			if err == nil && !result.Equal() {
				err = fmt.Errorf("%v, such as %v", result, result.Differences[0])
			}
			return err
		},
	})
}

// TestFeedScenarios checks that a consumer of the change feed and a standby end up equal to the
// cluster.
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
				l := layout{3, 2}
				if script == "add-shard" { // it needs two spare machines
					l.shards = 2
				}
				run := startRun(t, s, l, uint64(i), "")
				addFeedCheck(s, run)
				addStandbyCheck(t, s, run)
				if _, err := run.ScriptedRound(t.Context(), script); err != nil {
					t.Fatal(err)
				}
				t.Log(run)
			})
		})
	}
}
