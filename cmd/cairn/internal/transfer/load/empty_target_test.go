package load

import (
	"context"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestTargetOutlivesIncompleteSnapshot(t *testing.T) {
	testnode.Parallel(t)
	for _, snapshot := range []string{"first", "second"} {
		t.Run(snapshot, func(t *testing.T) {
			source := startRedis(t, "--rdbcompression", "no", "--enable-debug-command", "yes", "--repl-diskless-sync", "yes")
			target := startRedis(t)
			run(t, source, "SET k v")
			m := migration(t, source.Addr(), target)
			if snapshot == "second" {
				m.live(t)
			}
			// These keys are not replicated, so only the incomplete snapshot has them. Loading them
			// would take many seconds under the race detector.
			run(t, source, "DEBUG POPULATE 1000 key 20000")
			run(t, target, "SET old v")
			run(t, source, "CONFIG SET rdb-key-save-delay 30000", "CONFIG RESETSTAT", "DEBUG CHANGE-REPL-ID", "CLIENT KILL TYPE replica")
			if snapshot == "first" {
				ctx, cancel := context.WithCancel(t.Context())
				s, err := m.Follow(ctx)
				if err != nil {
					t.Fatal(err)
				}
				defer func() { cancel(); _ = s.Cutover() }()
			}
			poll.Until(t, "part of the snapshot is sent", func() bool {
				info, _ := source.Info("stats")
				sent, _ := strconv.Atoi(info["total_net_repl_output_bytes"])
				return sent > 1<<20
			})
			expect(t, target, "GET old", `$"v"`)
		})
	}
}

func TestTargetOutlivesUnreadableSource(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), startRedis(t)
	run(t, source, "ACL SETUSER limited on >pw ~* +@all -scan", "SET k v")
	run(t, target, "SET old v")
	wantError(t, migration(t, "limited:pw@"+source.Addr(), target).scan(t), "NOPERM")
	expect(t, target, "GET old", `$"v"`)
}
