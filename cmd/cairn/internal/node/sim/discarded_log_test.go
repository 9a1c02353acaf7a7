package sim

import (
	"crypto/rand"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
)

const lacksLog = "has log that the backup lacks"

// writeLog appends about the given amount of log, and leaves no key.
func writeLog(t *testing.T, n *Node, kib int) {
	t.Helper()
	var value strings.Builder
	for value.Len() < 100<<10 {
		value.WriteString(rand.Text())
	}
	for range kib / 100 {
		do(t, n, "SET", "filler", value.String())
		do(t, n, "DEL", "filler")
	}
}

// writeDuringOutage disconnects the storage, and returns the only offset at which a key exists.
func (b *backupStorage) writeDuringOutage(n *Node) uint64 {
	awaitArchived(b.t, n)
	b.disconnect()
	do(b.t, n, "SET", "key", "unarchived")
	at, err := strconv.ParseUint(info(b.t, n, "replication", "master_repl_offset"), 10, 64)
	b.check(err)
	do(b.t, n, "DEL", "key")
	return at
}

// wantRestorable restores the offset that writeDuringOutage has returned. Times are meaningless
// here, because the storage's clock is the real one.
func (b *backupStorage) wantRestorable(at uint64) {
	b.t.Helper()
	ctx, opened := b.t.Context(), b.open()
	l, err := repo.Load(ctx, opened)
	b.check(err)
	cut := &repo.Cut{Title: "outage"}
	for _, h := range l.Heads {
		if h.Slots != "" && h.Offset >= at {
			position := repo.Position{Terms: h.Terms.Before(at), Offset: at}
			cut.Wall, cut.Lines = h.Wall, []repo.CutLine{{Line: h.Line, Position: position, Slots: h.Slots}}
		}
	}
	if cut.Lines == nil {
		b.t.Fatalf("the archive has lost the log before %d", at)
	}
	b.check(repo.Put(ctx, opened, cut))
	l, err = repo.Load(ctx, opened)
	b.check(err)
	plan, err := repo.Plan(l, repo.Target{Cut: cut.Title})
	b.check(err)
	o := engine.Options{FS: vfs.NewMem(), CacheBytes: 8 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 1 << 20, LogSegmentBytes: 1 << 20, FreeSpaceReserve: 1}
	b.check((&backup.Fetcher{Bucket: opened, FS: o.FS}).Fetch(ctx, "restored", &plan.Lines[0]))
	b.check(engine.Install("restored", o))
	store, err := engine.Open("restored", o)
	b.check(err)
	defer store.Close()
	if got := store.SlotCounts(12539).Keys; got != 1 { // the slot of "key"
		b.t.Errorf("got %d keys in the restored slot, want 1", got)
	}
}

func awaitLink(t *testing.T, n *Node) {
	t.Helper()
	poll.Within(t, "the replica has synced", 5*time.Minute, func() bool { return info(t, n, "replication", "master_link_status") == "up" })
}

func TestFormerStandalonePrimaryArchivesItsLog(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for _, event := range []string{"reachable", "outage", "crash", "accepted gap", "failover"} {
		t.Run(event, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				storage := newBackupStorage(t)
				old := s.StartNodes(1, storage.args("--cluster-enabled", "no")...)[0]
				next := s.StartNodes(1, "--cluster-enabled", "no")[0]
				replicaOf := func(n, primary *Node) { do(t, n, "REPLICAOF", primary.IP.String(), strconv.Itoa(Port)) }
				do(t, old, "SET", "first", "v")
				if event == "failover" {
					replicaOf(next, old)
					awaitLink(t, next)
				}
				at := storage.writeDuringOutage(old)
				switch event {
				case "reachable":
					storage.reconnect()
					replicaOf(old, next)
				case "failover": // discards no log, so replication need not wait
					do(t, old, "FAILOVER")
					poll.Until(t, "the roles have changed", func() bool { return info(t, next, "replication", "role") == "master" })
					awaitLink(t, old)
					storage.reconnect()
					time.Sleep(2 * time.Minute)
				default:
					replicaOf(old, next)
					if event == "crash" {
						old.PowerOff()
						old.Start()
					}
					awaitLog(t, lacksLog, old)
					if event == "accepted gap" {
						do(t, old, "CONFIG", "SET", "backup-max-held", "1")
						awaitLink(t, old)
						return
					}
					storage.reconnect()
				}
				awaitLink(t, old)
				storage.wantRestorable(at)
			})
		})
	}
}

// promoteNewReplica fails a shard over during an outage, to a replica that has been fully synced
// after the given amount of unarchived log.
func promoteNewReplica(t *testing.T, s *Sim, kib int) (old, added *Node, storage *backupStorage, at uint64) {
	storage = newBackupStorage(t)
	nodes := oneShard(t, s, 1, 3, storage.args()...)
	old = nodes[0]
	writeLog(t, old, 3000) // once this log is dropped, a replica needs a full sync
	at = storage.writeDuringOutage(old)
	writeLog(t, old, kib)
	added = s.StartNodes(1, storage.args()...)[0]
	follow(t, added, old)
	awaitHealthy(t, append(nodes, added), 1)
	awaitLog(t, "mode=full", added)
	makePrimary(t, added)
	awaitHealthy(t, append(nodes, added), 1)
	return old, added, storage, at
}

// A full sync carries two segments of unarchived log, which here is 2 MiB.
func TestBacklogOfAFullSync(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	const below, above = 500, 6000
	run := func(name string, test func(*testing.T, *Sim)) { t.Run(name, func(t *testing.T) { Run(t, test) }) }
	run("below the limit", func(t *testing.T, s *Sim) {
		old, added, storage, at := promoteNewReplica(t, s, below)
		storage.check(removeNode(t, s, added, old, false))
		storage.reconnect()
		awaitArchived(t, added)
		storage.wantRestorable(at)
	})
	run("removal", func(t *testing.T, s *Sim) {
		old, added, storage, at := promoteNewReplica(t, s, above)
		wantErrorReply(t, old, lacksLog, "CLUSTER", "RESET", "SOFT")
		if err := removeNode(t, s, added, old, false); err == nil || !strings.Contains(err.Error(), lacksLog) {
			t.Fatalf("got %v, want an error with %q", err, lacksLog)
		}
		storage.reconnect()
		storage.check(removeNode(t, s, added, old, false))
		awaitArchived(t, added)
		storage.wantRestorable(at)
	})
	run("forced removal", func(t *testing.T, s *Sim) {
		old, added, storage, _ := promoteNewReplica(t, s, above)
		storage.check(removeNode(t, s, added, old, true))
	})
	run("repair", func(t *testing.T, s *Sim) {
		old, added, storage, at := promoteNewReplica(t, s, above)
		do(t, old, "CAIRN.SCRUB", "REPAIR")
		awaitLog(t, lacksLog, old)
		storage.reconnect()
		awaitArchived(t, added)
		time.Sleep(2 * time.Minute)
		storage.wantRestorable(at)
	})
	run("accepted gap", func(t *testing.T, s *Sim) {
		old, _, _, _ := promoteNewReplica(t, s, above)
		do(t, old, "CAIRN.SCRUB", "REPAIR")
		awaitLog(t, "set backup-max-held to 1", old)
		do(t, old, "CONFIG", "SET", "backup-max-held", "1")
		poll.Within(t, "the repair has finished", 5*time.Minute, func() bool {
			status, err := durability.ReadScrubStatus(target([]*Node{old}), old.Addr())
			return err == nil && status.Succeeded("repair", time.Time{}) == 1
		})
	})
	run("full sync", func(t *testing.T, s *Sim) {
		old, added, storage, at := promoteNewReplica(t, s, above)
		end := info(t, old, "replication", "master_repl_offset")
		old.Stop()
		writeLog(t, added, 6000)
		storage.reconnect()
		dropArchived(t, added, end)
		storage.disconnect()
		old.Start()
		awaitLog(t, lacksLog, old)
		storage.reconnect()
		awaitLink(t, old)
		storage.wantRestorable(at)
	})
}

// A primary that has all unarchived log knows that even after a restart without the storage.
func TestStaleReplicaResyncsDuringOutage(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		storage := newBackupStorage(t)
		nodes := oneShard(t, s, 2, 2, storage.args()...)
		primary, stale := nodes[0], nodes[1]
		writeLog(t, primary, 100)
		awaitArchived(t, primary)
		end := info(t, primary, "replication", "master_repl_offset")
		stale.Stop()
		writeLog(t, primary, 4000)
		dropArchived(t, primary, end)
		storage.disconnect()
		primary.Stop()
		primary.Start()
		stale.Start()
		awaitLog(t, "mode=full", stale)
		awaitLink(t, stale)
	})
}

// dropArchived waits until a primary's log starts after an offset. The restart releases the log
// that is held for a merge.
func dropArchived(t *testing.T, n *Node, offset string) {
	t.Helper()
	awaitArchived(t, n)
	n.Stop()
	n.Start()
	end, _ := strconv.Atoi(offset)
	poll.Within(t, "the archived log is dropped", 5*time.Minute, func() bool {
		start, _ := strconv.Atoi(info(t, n, "replication", "repl_backlog_first_byte_offset"))
		return start > end+1
	})
}
