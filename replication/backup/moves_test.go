package backup

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
)

// fixedLine is the primary of a shard.
type fixedLine struct{ role atomic.Pointer[Role] }

func (l *fixedLine) BackupRole() Role { return *l.role.Load() }

// A target whose clock is ahead records the import at a later time than the source records the drop.
func TestRestoreBetweenDropAndImport(t *testing.T) {
	t.Parallel()
	b, ids := memory(), []string{strings.Repeat("a", 40), strings.Repeat("b", 40)}
	var nodes []*node
	for _, id := range ids {
		n, line := prepareNode(t, b), new(fixedLine)
		line.role.Store(&Role{Cluster: ids[0], Line: id, Node: id, Archives: true, Snapshots: true, Slots: "0-16383"})
		n.line = line
		n.start()
		t.Cleanup(n.stop)
		n.write(3)
		n.fatal(n.m.AwaitRestorable(t.Context()))
		nodes = append(nodes, n)
	}
	source, target := nodes[0], nodes[1]
	pause := func() time.Time {
		began := time.Now()
		poll.Until(t, "the clock has advanced", func() bool { return time.Since(began) > 50*time.Millisecond })
		return began.Add(25 * time.Millisecond)
	}
	step := func(change func([]uint16) (uint64, error)) time.Time {
		_, err := change([]uint16{7})
		source.fatal(err)
		return pause()
	}
	pause()
	before := step(target.store.DropSlots)
	source.fatal(repo.Put(t.Context(), b, &repo.Map{Table: 1, Slots: map[string]string{ids[0]: "0-7", ids[1]: "8-16383"}}))
	source.fatal(repo.Put(t.Context(), b, &repo.Map{Table: 2, Wall: time.Now().UnixMilli(), Slots: map[string]string{ids[0]: "0-6", ids[1]: "7-16383"}}))
	dropped, begun, ended := step(source.store.DropSlots), step(target.store.BeginImport), step(target.store.EndImport)
	for _, n := range nodes {
		n.fatal(n.m.AwaitRestorable(t.Context()))
	}
	l, err := repo.Load(t.Context(), b)
	source.fatal(err)
	for at, want := range map[time.Time]error{before: nil, dropped: ErrSlotInTransit, begun: ErrSlotInTransit, ended: nil} {
		plan, err := repo.Plan(l, repo.Target{Time: at})
		source.fatal(err)
		if err := (&Fetcher{Bucket: b}).CheckMoves(t.Context(), plan); !errors.Is(err, want) {
			t.Errorf("%v after the start: got %v, want %v", at.Sub(before), err, want)
		}
	}
}
