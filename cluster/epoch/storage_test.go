package epoch

import (
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
)

// corruptions lists ways in which a disk can corrupt a member's directory.
var corruptions = map[string]func(t *testing.T, dir string){
	"corrupt segment header": func(t *testing.T, dir string) {
		alter(t, dir, "log/*.wal", func(b []byte) []byte { b[3] ^= 1; return b })
	},
	"empty wal-meta.db": func(t *testing.T, dir string) { alter(t, dir, "log/wal-meta.db", func([]byte) []byte { return nil }) },
	"truncated wal-meta.db": func(t *testing.T, dir string) {
		// Keep only the two header pages. Corrupting any other page may have no effect, because it
		// may be unused.
		alter(t, dir, "log/wal-meta.db", func(b []byte) []byte { return b[:2*os.Getpagesize()] })
	},
	"garbage in wal-meta.db": func(t *testing.T, dir string) {
		alter(t, dir, "log/wal-meta.db", func(b []byte) []byte { clear(b); return b })
	},
	"corrupt snapshot": func(t *testing.T, dir string) {
		alter(t, dir, "snapshots/*/state.bin", func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
	},
	"snapshot without metadata": func(t *testing.T, dir string) {
		alter(t, dir, "snapshots/*/meta.json", func([]byte) []byte { return nil })
	},
	"no snapshots": func(t *testing.T, dir string) {
		if err := os.RemoveAll(filepath.Join(dir, "snapshots")); err != nil {
			t.Fatal(err)
		}
	},
	"corrupt identity": func(t *testing.T, dir string) {
		alter(t, filepath.Dir(dir), identityFile, func(b []byte) []byte { b[5] ^= 1; return b })
	},
}

// alter rewrites the newest file that matches the pattern.
func alter(t *testing.T, dir, pattern string, edit func([]byte) []byte) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s: no %s (%v)", dir, pattern, err)
	}
	path := files[len(files)-1]
	b, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, edit(b), 0o640)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// write commits a no-op request and waits until the member has stored it.
func (n *testNode) write() {
	n.c.t.Helper()
	res := n.c.propose(n, Request{Op: OpForget, Node: slotmap.NewNodeID()})
	n.c.eventually("the entry is stored", func() bool {
		last, err := n.get().member().log.LastIndex()
		return err == nil && last >= res.Version
	})
}

// compact makes a member write a snapshot and truncate its log, as it does every thousand entries.
func (n *testNode) compact() {
	n.c.t.Helper()
	n.write()
	m := n.get().member()
	if err := m.raft.Snapshot().Error(); err != nil {
		n.c.t.Fatal(err)
	}
	known, err := m.snaps.List()
	if err != nil || len(known) == 0 {
		n.c.t.Fatal("no snapshot", err)
	}
	if err := m.log.DeleteRange(1, known[0].Index-1); err != nil {
		n.c.t.Fatal(err)
	}
	n.write()
}

// TestCorruptVoterIsReplaced checks that a node starts regardless of corruption in its Raft state,
// does not vote based on that state, and rejoins as a new voter.
func TestCorruptVoterIsReplaced(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		c.form()
		for name, corrupt := range corruptions {
			var victim *testNode
			c.eventually("all nodes are voters", func() bool {
				victim = nil
				for _, n := range c.nodes {
					m := n.get().member()
					if m == nil || !m.isFollowing(time.Second) || len(n.get().Table().Voters) != 3 {
						return false
					}
					if !m.isLeader() {
						victim = n
					}
				}
				return victim != nil
			})
			victim.compact()
			old := victim.get().member().id
			victim.kill()
			corrupt(t, onDisk(victim.dir).memberDir(old))
			victim.start()
			if m := victim.get().member(); m != nil && m.id == old {
				t.Fatalf("%s: node kept its voter identity", name)
			}
			c.eventually(name+": the node rejoins with a new incarnation", func() bool {
				m := victim.get().member()
				return m != nil && m.id.incarnation != old.incarnation && m.isFollowing(time.Second)
			})
		}
	})
}

// TestStuckLogIsReopened covers a log that rejects all entries after failing to create a segment.
func TestStuckLogIsReopened(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		c.form()
		victim := c.nodes[0]
		if victim.get().member().isLeader() {
			victim = c.nodes[1]
		}
		stuck := victim.get().member()
		dir := filepath.Join(onDisk(victim.dir).memberDir(stuck.id), "log")
		movedDir := dir + ".away"
		if err := os.Rename(dir, movedDir); err != nil { // no file can be created there
			t.Fatal(err)
		}
		last, err := stuck.log.LastIndex()
		for i := 0; err == nil && i < 20; i++ { // more than a segment holds
			last++
			err = stuck.log.StoreLog(&raft.Log{Index: last, Term: 1, Data: make([]byte, walSegment/8)})
		}
		if err == nil {
			t.Fatal("the log created a segment in a missing directory")
		}
		if err := os.Rename(movedDir, dir); err != nil {
			t.Fatal(err)
		}
		c.eventually("the voter is reopened and follows", func() bool {
			m := victim.get().member()
			return m != nil && m != stuck && m.isFollowing(time.Second) && m.log.failingSince.Load() == 0
		})
	})
}

// fullStore rejects writes of the term and the vote.
type fullStore struct{ Store }

func (fullStore) SetUint64([]byte, uint64) error { return syscall.ENOSPC }

// TestVoterStartsAndStopsOnFullDisk would hang if Raft waited to rewrite its term at startup.
func TestVoterStartsAndStopsOnFullDisk(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		c.form()
		victim := c.nodes[0]
		victim.write()
		victim.stop()
		victim.opts = func(o *Options) {
			o.OpenStore = func(files vfs.FS, dir string, log *slog.Logger) (Store, error) {
				s, err := openWAL(files, dir, log)
				return fullStore{s}, err
			}
		}
		victim.start()
		if victim.get().member() == nil {
			t.Error("the node is no longer a voter")
		}
		time.Sleep(10 * testElection)
		victim.stop()
	})
}

// TestTermWriteIsRetried checks that a failed write of the term, on which Raft would panic, is
// retried.
func TestTermWriteIsRetried(t *testing.T) {
	t.Parallel()
	m := openLogged(t, t.TempDir())
	if err := m.log.Store.(*verifiedStore).Store.(*walStore).meta.Close(); err != nil { // like a full disk: every write fails
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- m.log.SetUint64([]byte(currentTerm), 7) }()
	if err := m.log.SetUint64([]byte("LastVoteTerm"), 7); err == nil {
		t.Error("a failed vote write returned no error")
	}
	select {
	case err := <-written:
		t.Errorf("the write returned instead of retrying: %v", err)
	default:
	}
	m.log.end()
	if err := <-written; err != nil {
		t.Errorf("the write returned an error, which is fatal to Raft: %v", err)
	}
	_ = m.close()
}
