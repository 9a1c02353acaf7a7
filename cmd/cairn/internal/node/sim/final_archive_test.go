package sim

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
)

// backupStorage is a directory for backups that can become unreachable.
type backupStorage struct {
	t   *testing.T
	dir string
}

func newBackupStorage(t *testing.T) *backupStorage {
	b := &backupStorage{t, filepath.Join(t.TempDir(), "backup")}
	b.check(os.Mkdir(b.dir, 0o700))
	return b
}

func (b *backupStorage) check(errs ...error) {
	b.t.Helper()
	if err := errors.Join(errs...); err != nil {
		b.t.Fatal(err)
	}
}

func (b *backupStorage) args(more ...string) []string {
	return append(more, "--backup-url", "file://"+b.dir, "--backup-recipients", "none")
}

func (b *backupStorage) disconnect() {
	b.check(os.Rename(b.dir, b.dir+".gone"), os.WriteFile(b.dir, nil, 0o600))
}

func (b *backupStorage) reconnect() { b.check(os.Remove(b.dir), os.Rename(b.dir+".gone", b.dir)) }

func (b *backupStorage) open() bucket.Bucket {
	opened, err := bucket.Open("file://"+b.dir, bucket.Options{})
	b.check(err)
	return opened
}

func (b *backupStorage) holes() (holes []repo.Hole) {
	opened := b.open()
	l, err := repo.Load(b.t.Context(), opened)
	b.check(err)
	for _, head := range l.Heads {
		holes = append(holes, head.Holes...)
	}
	return holes
}

func awaitArchived(t *testing.T, n *Node) {
	t.Helper()
	end, _ := strconv.Atoi(info(t, n, "replication", "master_repl_offset"))
	poll.Within(t, "the log is archived", 5*time.Minute, func() bool {
		at, _ := strconv.Atoi(info(t, n, "backup", "backup_archived_offset"))
		return at >= end && info(t, n, "backup", "backup_state") == "ok"
	})
}

// The former primary never returns, so only the new replica can archive the log before its sync.
func TestNewReplicaContinuesTheArchive(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		storage := newBackupStorage(t)
		args := storage.args("--log-segment-size", "1mb")
		nodes := oneShard(t, s, 1, 2, args...)
		old := nodes[0]
		for range 30 { // once this log is dropped, a replica needs a full sync
			do(t, old, "SET", "large", strings.Repeat(idOf(t, old), 2500))
			do(t, old, "DEL", "large")
		}
		awaitArchived(t, old)
		storage.disconnect()
		do(t, old, "SET", "key", "unarchived")
		added := s.StartNodes(1, args...)[0]
		follow(t, added, old)
		awaitHealthy(t, append(nodes, added), 1)
		awaitLog(t, "mode=full", added)
		makePrimary(t, added)
		old.Kill()
		storage.reconnect()
		awaitArchived(t, added)
		if holes := storage.holes(); len(holes) > 0 {
			t.Errorf("got the holes %+v, want none", holes)
		}
	})
}

// drainDuringOutage returns a cluster whose second node has lost its only slot since the storage
// became unreachable. Its unarchived log has the value.
func drainDuringOutage(t *testing.T, s *Sim, value string) ([]*Node, *backupStorage) {
	storage := newBackupStorage(t)
	nodes := oneShard(t, s, 1, 3, storage.args()...)
	m := move{nodes[0], nodes[1], 0, 0}
	m.start(t)
	awaitState(t, m.source, "success")
	awaitArchived(t, m.target)
	storage.disconnect()
	do(t, m.target, "SET", tagIn(0), value)
	m.reversed().start(t)
	awaitState(t, m.target, "success")
	return nodes, storage
}

func TestEmptiedPrimaryWaitsForItsArchive(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, storage := drainDuringOutage(t, s, "unarchived")
		drained := nodes[1]
		time.Sleep(time.Minute)
		if info(t, drained, "replication", "role") != "master" {
			t.Fatal("the emptied primary has not waited for its archive")
		}
		storage.reconnect()
		awaitRole(t, drained, "slave", time.Minute)
	})
}

// removeNode runs cairn cluster remove.
func removeNode(t *testing.T, s *Sim, seed, n *Node, force bool) error {
	o := &lifecycle.Operator{
		Seed: seed.Addr(), Access: wire.Access{Dialer: s.Dial}, Timeout: 10 * time.Second, Wait: 40 * time.Second, Force: force, Logf: s.Logf,
	}
	defer o.Close()
	plan, err := o.Remove(t.Context(), lifecycle.Removal{Nodes: []string{n.Addr()}})
	if err != nil {
		return err
	}
	return o.Execute(t.Context(), plan)
}

func TestCommandsKeepUnarchivedLog(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, _ := drainDuringOutage(t, s, "unarchived")
		drained, unused := nodes[1], nodes[2]
		time.Sleep(5 * time.Second)
		drained.Stop()
		drained.Start()
		awaitHealthy(t, nodes, 0)
		const want = "has log that the backup lacks"
		wantErrorReply(t, drained, want, "CLUSTER", "REPLICATE", idOf(t, nodes[0]))
		wantErrorReply(t, drained, want, "CLUSTER", "RESET", "SOFT")
		wantErrorReply(t, nodes[0], want, "CLUSTER", "FORGET", idOf(t, drained))
		do(t, unused, "CLUSTER", "REPLICATE", idOf(t, nodes[0])) // no restore needs its log

		if err := removeNode(t, s, nodes[0], drained, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want an error with %q", err, want)
		}
		if err := removeNode(t, s, nodes[0], drained, true); err != nil {
			t.Fatal(err)
		}
	})
}

func TestNewShardWaitsForItsFirstBackup(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		storage := newBackupStorage(t)
		nodes := oneShard(t, s, 1, 2, storage.args()...)
		awaitArchived(t, nodes[0])
		storage.disconnect()
		wantErrorReply(t, nodes[1], "until it is backed up", "CLUSTER", "SETSLOT", "0", "IMPORTING", idOf(t, nodes[0]))
		m := move{nodes[0], nodes[1], 0, 0}
		m.start(t)
		time.Sleep(time.Minute)
		if got := ownerOfSlots(t, nodes, 0, 0); got != m.source {
			t.Fatalf("got the owner %v, want %v", got, m.source)
		}
		storage.reconnect()
		m.settle(t, nodes)
	})
}

func TestDownNodeWithUnarchivedLogStays(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, storage := drainDuringOutage(t, s, "unarchived")
		drained := nodes[1]
		time.Sleep(5 * time.Second)
		drained.Kill()
		storage.reconnect()
		time.Sleep(time.Minute)
		const want = "may have log that the backup lacks"
		if err := removeNode(t, s, nodes[0], drained, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want an error with %q", err, want)
		}
		if err := removeNode(t, s, nodes[0], drained, true); err != nil {
			t.Fatal(err)
		}
	})
}

// The former primary is removed after a failover, with or without a hole in the archive.
func TestDownReplicaStaysWhileTheArchiveLacksLog(t *testing.T) {
	skipVariant(t)
	for _, hole := range []bool{false, true} {
		t.Run(strconv.FormatBool(hole), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				storage := newBackupStorage(t)
				nodes := oneShard(t, s, 3, 3, storage.args("--log-segment-size", "1mb")...)
				old := nodes[0]
				awaitArchived(t, old)
				if hole {
					storage.disconnect()
					do(t, old, "CONFIG", "SET", "backup-max-held", "1")
					for range 60 {
						do(t, old, "SET", "large", strings.Repeat(idOf(t, old), 2500))
						do(t, old, "DEL", "large")
					}
					time.Sleep(time.Minute)
					storage.reconnect()
					awaitArchived(t, old)
				}
				makePrimary(t, nodes[1])
				old.Kill()
				time.Sleep(time.Minute)
				if got := len(storage.holes()) > 0; got != hole {
					t.Fatalf("got the holes %v, want any: %v", storage.holes(), hole)
				}
				err := removeNode(t, s, nodes[1], old, false)
				if refused := err != nil && strings.Contains(err.Error(), "its primary lacks that log too"); refused != hole || !hole && err != nil {
					t.Errorf("got %v, want a refusal: %v", err, hole)
				}
			})
		})
	}
}

// loseKey deletes a key from the store of a stopped node, as a bug would: all checksums stay valid.
func loseKey(t *testing.T, n *Node, name string) {
	t.Helper()
	o := durability.StoreOptions()
	o.FS = n.Disk
	db, err := pebble.Open(DataDir+"/store", o)
	if err != nil {
		t.Fatal(err)
	}
	key := keys.AppendMeta(nil, keys.Slot([]byte(name)), 0, []byte(name))
	if err := errors.Join(db.Delete(key, pebble.NoSync), db.Flush(), db.Close()); err != nil {
		t.Fatal(err)
	}
}

// The data must really differ, because a primary compares such slots again and clears a false
// verdict.
func TestDifferingReplicaTakesNoSnapshot(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 3, newBackupStorage(t).args()...)
		primary, replica := nodes[0], nodes[1]
		storeOldKey(t, primary, 1)
		awaitArchived(t, primary)
		replica.Stop()
		loseKey(t, replica, tagIn(0))
		replica.Start()
		awaitHealthy(t, nodes, 1)
		takesSnapshots := func(n *Node) bool { return do(t, n, "CAIRN.CUT", "SNAPSHOT") == "1" }
		poll.Within(t, "the replica takes the snapshots", time.Minute, func() bool { return takesSnapshots(replica) })

		do(t, primary, "CAIRN.SCRUB", "START")
		for _, n := range nodes[:2] {
			poll.Within(t, n.String()+" knows of the difference", time.Minute, func() bool {
				return info(t, n, "engine", "scrub_different_slots") == "1"
			})
		}
		if onPrimary, onReplica := takesSnapshots(primary), takesSnapshots(replica); !onPrimary || onReplica {
			t.Errorf("got snapshots by the primary: %v, and by the replica: %v, want only the first", onPrimary, onReplica)
		}
	})
}
