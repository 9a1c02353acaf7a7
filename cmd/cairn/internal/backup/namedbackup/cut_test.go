package namedbackup

import (
	"bufio"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/bubble"
)

// TestCheckCut checks that a cut must include every shard that owns slots, and both sides of each
// migrating slot.
func TestCheckCut(t *testing.T) {
	t.Parallel()
	shard := func(line, slots, owners string, others int64, open ...repo.OpenSlot) *shardBackup {
		return &shardBackup{position: repo.CutLine{Line: line, Slots: slots, Open: open}, slotMapID: owners, shardCount: others}
	}
	for _, c := range []struct {
		name          string
		shards        []*shardBackup
		good, changed bool
	}{
		{"two shards", []*shardBackup{shard("a", "0-9", "0-1", 2), shard("b", "10-16383", "0-1", 2)}, true, false},
		{"one knows of a newer owner", []*shardBackup{shard("a", "0-9", "0-1", 2), shard("b", "10-16383", "0-2", 2)}, false, false},
		{"a third shard has received slots", []*shardBackup{shard("a", "0-9", "0-2", 3), shard("b", "11-16383", "0-2", 3)}, false, true},
		{"a slot is migrating to a missing shard without slots", []*shardBackup{shard("a", "0-16383", "0-1", 1, repo.OpenSlot{Line: "c"})}, false, true},
		{"the target shard is included", []*shardBackup{shard("a", "0-16383", "0-1", 1, repo.OpenSlot{Line: "c"}), shard("c", "", "0-1", 1)}, true, false},
	} {
		err := (&clusterBackup{shards: c.shards}).checkCut()
		if (err == nil) != c.good || errors.Is(err, errShardChanged) != c.changed {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// slowPrimary returns a connection to a primary on which every pause expires before the cut ends.
func slowPrimary(t *testing.T) *wire.Conn {
	t.Helper()
	const position = "*8\r\n+line\r\n+a\r\n+slots\r\n+0-16383\r\n+shards\r\n:1\r\n+terms\r\n*1\r\n*2\r\n+b\r\n:0\r\n"
	client, server := net.Pipe()
	t.Cleanup(func() { _ = client.Close() })
	go func() {
		for r := bufio.NewReader(server); ; {
			request, err := wire.ReadValue(r)
			if err != nil {
				return
			}
			reply := ":0\r\n"
			if request.Elems[1].Text == "BEGIN" {
				reply = position
			}
			_, _ = io.WriteString(server, reply)
		}
	}()
	return wire.NewConn(client)
}

func TestInexactCutNeedsOption(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		b := &clusterBackup{shards: []*shardBackup{{primary: slowPrimary(t), members: []string{"primary"}}}}
		var result Result
		err := b.cut(t.Context(), &result)
		if refusal, ok := errors.AsType[*loss.Error](err); !ok || refusal.Option != loss.AllowInexact {
			t.Fatalf("got %v, want an error that names %s", err, loss.AllowInexact)
		}
		reports := 0
		b.req.Losses = loss.NewPolicy(func(string) { reports++ }, map[loss.Option]bool{loss.AllowInexact: true})
		if err := b.cut(t.Context(), &result); err != nil || result.Exact || reports != 1 {
			t.Errorf("got %v, exact %v and %d reports, want an inexact cut and one report", err, result.Exact, reports)
		}
	})
}
