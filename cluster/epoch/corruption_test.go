package epoch

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/fstest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
	"github.com/cairndb/cairn/tools/soak"
)

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// openRaw opens a store as releases without checksums do.
func openRaw(t *testing.T, dir string) Store {
	t.Helper()
	s, err := openWAL(nil, dir, slog.New(slog.DiscardHandler))
	noError(t, err)
	return s
}

func openVerified(dir string) (*verifiedStore, error) {
	raw, err := openWAL(nil, dir, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	s, err := verifyStore(raw, stateDir{vfs.Default, dir})
	if err != nil {
		_ = raw.Close()
	}
	return s, err
}

// writeTerm stores a snapshot, three entries and a vote.
func writeTerm(t *testing.T, s Store, term uint64) {
	t.Helper()
	last, _ := s.LastIndex()
	for i := range uint64(3) {
		noError(t, s.StoreLog(&raft.Log{Index: last + i + 1, Term: term, Data: []byte("a decision")}))
	}
	voters := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(nid(0)), Address: raftAddress(nid(0), 7)}}}
	sink, err := s.Snapshots().Create(1, last+1, term, voters, 1, &raft.InmemTransport{})
	noError(t, err)
	noError(t, snapshot{configure(empty(), last+1, []slotmap.NodeID{nid(0)})}.Persist(sink),
		s.SetUint64([]byte(currentTerm), term), s.SetUint64([]byte(voteTerm), term), s.Set([]byte(voteCandidate), []byte(nid(int(term)))))
}

func flipIn(text string) func([]byte) []byte {
	return func(b []byte) []byte {
		b[bytes.Index(b, []byte(text))] ^= 1
		return b
	}
}

// TestFlippedBitsInAMember flips bits in all of a member's files. The store must be rejected, or
// have the same content and survive a write.
func TestFlippedBitsInAMember(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "member")
	want, err := openVerified(dir)
	noError(t, err)
	writeTerm(t, want, 7)
	noError(t, want.Close())
	files := fstest.MapFS{}
	noError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			var b []byte
			b, err = os.ReadFile(filepath.Join(dir, name))
			if filepath.Ext(name) == ".wal" {
				b = b[:1024] // the rest is preallocated
			}
			files[name] = &fstest.MapFile{Data: b}
		}
		return err
	}))
	for name, f := range files {
		for bit := 0; bit < 8*len(f.Data); bit += soak.Size(151, 1) {
			if near := f.Data[max(0, bit/8-8) : bit/8+1]; len(bytes.Trim(near, "\x00")) == 0 {
				continue // unused space
			}
			f.Data[bit/8] ^= 1 << (bit % 8)
			noError(t, os.RemoveAll(dir), os.CopyFS(dir, files))
			f.Data[bit/8] ^= 1 << (bit % 8)
			got, err := openVerified(dir)
			if err == nil {
				w := got.watermark()
				w.Term = min(w.Term, 7) // Raft may always advance to a later term
				if w != want.watermark() || !reflect.DeepEqual(got.entries[len(got.entries)-2:], want.entries[1:]) {
					t.Errorf("%s, bit %d: accepted %+v %v", name, bit, w, got.entries)
				}
				err = errors.Join(got.SetUint64([]byte(currentTerm), 8), got.SetUint64([]byte(voteTerm), 8), got.Close())
			}
			if err != nil && !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s, bit %d: %v", name, bit, err)
			}
		}
	}
}

// TestStoreSharedWithOlderRelease alternates between releases, and then corrupts an entry that has
// no checksum of its own.
func TestStoreSharedWithOlderRelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for term := uint64(1); term < 5; term += 2 {
		old := openRaw(t, dir)
		writeTerm(t, old, term)
		noError(t, old.Close())
		s, err := openVerified(dir)
		noError(t, err)
		writeTerm(t, s, term+1)
		last, _ := s.LastIndex()
		noError(t, s.DeleteRange(last, last), s.Close())
	}
	alter(t, dir, "log/*1-*0.wal", flipIn("decision"))
	if _, err := openVerified(dir); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}

func TestCorruptionIsNotReplicated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	leader, err1 := openVerified(dir)
	follower, err2 := openVerified(t.TempDir())
	noError(t, err1, err2)
	defer leader.Close()
	defer follower.Close()
	writeTerm(t, leader, 1)
	alter(t, dir, "log/*.wal", flipIn("decision"))
	alter(t, dir, "snapshots/*/meta.json", flipIn("1,"))
	var l raft.Log
	noError(t, leader.Store.GetLog(1, &l)) // as an older release would
	if follower.StoreLog(&l) == nil {
		t.Fatalf("the follower stored %q", l.Data)
	}
	noError(t, leader.GetLog(1, &l), follower.StoreLog(&l))
	if all, err := leader.Snapshots().List(); err != nil || len(all) != 1 || all[0].Version != 1 {
		t.Errorf("snapshots: %v, %v", all, err)
	}
}

func TestFlippedBitsInSmallFiles(t *testing.T) {
	t.Parallel()
	files := vfs.NewMem()
	g := &Group{o: Options{FS: files, Logger: slog.New(slog.DiscardHandler)}, dir: stateDir{files, ""}, ctx: t.Context()}
	g.view.Store(&View{})
	table, promised := configure(empty(), 9, []slotmap.NodeID{nid(1)}), ballot{3, nid(2)}
	put := func(name string, body []byte, at int, mask byte) {
		b := appendChecksum(body)
		b[at%len(b)] ^= mask
		f, err := files.Create(name, vfs.WriteCategoryUnspecified)
		noError(t, err)
		_, err = f.Write(b)
		noError(t, err, f.Close())
	}
	for bit := range 8 * 100 {
		put(tableFile, appendTable(nil, table, false), bit/8, 1<<(bit%8))
		put(ballotFile, appendAcceptor(nil, acceptor{promised: promised}), bit/8, 1<<(bit%8))
		g.acceptor = acceptor{}
		g.loadTable()
		if err := g.loadAcceptor(); err != nil || g.acceptor.promised != promised || g.Table().Digest() != table.Digest() {
			t.Fatalf("bit %d was not corrected (%v)", bit, err)
		}
	}
	put(ballotFile, appendAcceptor(nil, acceptor{promised: promised}), 0, 0xff)
	for range 2 {
		noError(t, g.loadAcceptor())
		if v, err := g.vote(proposal{}); err != nil || !v.abstains {
			t.Errorf("a node that has lost its ballot votes: %+v, %v", v, err)
		}
	}
}

// TestLostTableIsNotReplayed restarts a voter whose snapshot is older than its corrupt table.
func TestLostTableIsNotReplayed(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		c.form()
		n := c.leader()
		n.compact()
		version := n.get().Table().Version
		n.stop()
		alter(t, n.dir, tableFile, func(b []byte) []byte { return b[1:] })
		n.start()
		c.eventually("it has a table", func() bool { return n.get().Table().Formed() })
		if got := n.get().Table().Version; got < version {
			t.Errorf("the table went back from version %d to %d", version, got)
		}
	})
}

// TestVoterWithCorruptMetadataRejoins corrupts bbolt's pages under a running voter.
func TestVoterWithCorruptMetadataRejoins(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		c.form()
		n := c.leader()
		old := n.get().member()
		alter(t, onDisk(n.dir).memberDir(old.id), "log/wal-meta.db", func(b []byte) []byte {
			return bytes.ReplaceAll(b, []byte("stable"), []byte("stablf"))
		})
		_ = old.raft.LeadershipTransfer() // the next term has to be written
		c.eventually("it rejoins", func() bool {
			m := n.get().member()
			return m != nil && m.id != old.id && m.isFollowing(time.Second)
		})
	})
}

func TestCorruptSoleVoterRecovers(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 2)
		c.form()
		voter, other := c.nodes[0], c.nodes[1]
		dir := onDisk(voter.dir).memberDir(voter.get().member().id)
		voter.kill()
		other.kill()
		alter(t, dir, "log/*.wal", flipIn("Servers"))
		voter.start()
		time.Sleep(10 * testLease)
		if voter.get().member() != nil {
			t.Fatal("it recovered without the other node's table")
		}
		other.start()
		c.eventually("both serve", func() bool { return voter.get().Serving() && other.get().Serving() })
	})
}

// TestDivergentTableIsReplaced gives a node a wrong table that no checksum can detect.
func TestDivergentTableIsReplaced(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"Leader", "Follower", "learner"} {
		t.Run(state, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 4, 4)
				c.form()
				time.Sleep(3 * auditInterval)
				var g *Group
				for _, n := range c.nodes {
					if n.get().Status().State == state {
						g = n.get()
					}
				}
				right := g.Table()
				wrong, slots := *right, *right.slots
				slots[0], wrong.slots = slots[slotmap.Slots-1], &slots
				g.table.Store(&wrong)
				if m := g.member(); m != nil {
					m.fsm.set(&wrong)
				}
				if g.Confirmed(t.Context(), &wrong) || !g.Confirmed(t.Context(), right) {
					t.Error("the voters confirm the wrong table")
				}
				g.lease.mu.Lock()
				r := g.lease.holder.renewal()
				g.lease.mu.Unlock()
				r.table = stampOf(&wrong)
				for _, id := range without(right.Voters, g.o.Self) {
					if g.lease.ask(id, r).Granted {
						t.Errorf("%s grants a lease for the wrong table", id)
					}
				}
				c.eventually("it notices", g.Diverged)
				if g.Serving() {
					t.Error("it still serves")
				}
				c.eventually("it serves again", g.Serving)
				c.propose(c.leader(), Request{Op: OpOpen})
				time.Sleep(testLease)
				for _, n := range c.nodes {
					if *n.get().Table().slots != *right.slots {
						t.Errorf("%s has the wrong table", n.id)
					}
				}
			})
		})
	}
}

// TestReturningPrimaryAsksFirst lets only a slow survey report a later generation.
func TestReturningPrimaryAsksFirst(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*cluster, *testNode){
		"restart": func(_ *cluster, n *testNode) {
			n.stop()
			n.start()
		},
		"partition": func(c *cluster, n *testNode) {
			c.net.cut(true, []slotmap.NodeID{n.id}, c.ids())
			time.Sleep(2 * testLease)
			c.net.cut(false, []slotmap.NodeID{n.id}, c.ids())
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 4, 4, func(o *Options) {
					if o.Manual = true; o.Self == nid(3) {
						o.Survey = func(ctx context.Context, _ slotmap.NodeID) uint64 { <-ctx.Done(); return 1 }
					}
				})
				c.form()
				n := c.nodes[3]
				c.eventually("it serves", n.get().Serving)
				leave(c, n)
				for range 1000 {
					if poll(); n.get().Serving() {
						t.Fatal("it serves")
					}
				}
				if err := n.get().Recover(t.Context()); !errors.Is(err, ErrSuperseded) {
					t.Errorf("Recover: got %v", err)
				}
			})
		})
	}
}

// TestTruncatedLogsAreIntact checks that sealed and truncated segments do not pass for corrupt.
func TestTruncatedLogsAreIntact(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := openVerified(dir)
	noError(t, err)
	writeTerm(t, s, 1)
	reopen := func(errs ...error) {
		t.Helper()
		want := s.watermark()
		noError(t, append(errs, s.Close())...)
		if s, err = openVerified(dir); err != nil || s.watermark() != want {
			t.Fatalf("did not reopen at %+v: %v", want, err)
		}
	}
	for i := uint64(4); i <= 12; i++ {
		noError(t, s.StoreLog(&raft.Log{Index: i, Term: 1, Data: make([]byte, walSegment/4+i)}))
	}
	reopen()
	reopen(s.DeleteRange(1, 1))
	reopen(s.DeleteRange(6, 12))
	reopen(s.StoreLog(&raft.Log{Index: 6, Term: 2}))
	reopen(s.DeleteRange(2, 6))
	reopen(s.StoreLog(&raft.Log{Index: 2, Term: 3}))
	noError(t, s.Close())
}
