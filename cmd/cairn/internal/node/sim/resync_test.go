package sim

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
)

// tightShard is a shard whose replica has a small disk.
type tightShard struct {
	t                *testing.T
	nodes            []*Node
	primary, replica *Node
	random           *rand.ChaCha8
}

const tightBytes = 8 << 20

func startTightShard(t *testing.T, s *Sim, disk int64, args ...string) *tightShard {
	t.Helper()
	nodes := oneShard(t, s, 2, 1, append([]string{"--repl-timeout", "3"}, args...)...)
	nodes[1].Stop()
	nodes[1].SetDiskSize(disk)
	nodes[1].Start()
	awaitHealthy(t, nodes, 1)
	return &tightShard{t, nodes, nodes[0], nodes[1], rand.NewChaCha8([32]byte{})}
}

// each runs a command on the primary for count keys, and then saves.
func (h *tightShard) each(count int, command func(key string) []string) {
	h.t.Helper()
	conn := dial(h.t, h.primary)
	for i := 0; i < count; {
		var batch [][]string
		for ; i < count && len(batch) < 100; i++ {
			batch = append(batch, command(fmt.Sprint("key", i)))
		}
		if v, err := conn.Pipeline(batch...); err != nil || v.IsError() {
			h.t.Fatalf("got %v, %v", v, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	do(h.t, h.primary, "SAVE")
}

func (h *tightShard) write(bytes, size int) {
	h.t.Helper()
	h.each(bytes/size, func(key string) []string { return []string{"SET", key, h.value(size), "EX", "100000"} })
}

func (h *tightShard) value(size int) string {
	value := make([]byte, size)
	_, _ = h.random.Read(value) // never fails
	return string(value)
}

// fallBehind restarts the replica at 80 % of its disk, after it has missed more than the log holds.
func (h *tightShard) fallBehind(size int, meanwhile func()) {
	h.t.Helper()
	h.write(tightBytes, size)
	do(h.t, h.replica, "SAVE")
	time.Sleep(2 * time.Second)
	h.replica.SetDiskSize(h.replica.DiskUsed() * 5 / 4)
	h.replica.Stop()
	time.Sleep(5 * time.Second)
	h.write(3<<20, size)
	time.Sleep(2 * time.Second)
	meanwhile()
	do(h.t, h.primary, "CONFIG", "SET", "replication-sync-bandwidth", "1mb")
	h.replica.Start()
	awaitLog(h.t, "resyncing in place", h.replica)
}

func (h *tightShard) checkEqual() {
	h.t.Helper()
	awaitHealthy(h.t, h.nodes, 1)
	if err := durability.ScrubClean(h.t.Context(), target(h.nodes), h.primary.Addr()); err != nil {
		h.t.Fatal(err)
	}
	if got, want := do(h.t, h.replica, "DBSIZE"), do(h.t, h.primary, "DBSIZE"); got != want {
		h.t.Errorf("the replica has %s keys, want %s", got, want)
	}
}

func TestResyncAtEightyPercent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size int
		disk int64 // while the store is written; on a large one, each file spans all slots
	}{"tables": {450, 20 << 20}, "blob files": {4000, 20 << 20}, "wide blob files": {4000, 0}} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				h := startTightShard(t, s, c.disk, "--log-retention", "0")
				h.fallBehind(c.size, func() {
					do(t, h.primary, "FT.CREATE", "docs", "PREFIX", "1", "doc", "SCHEMA", "tag", "TAG")
					do(t, h.primary, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 'loaded' end)")
				})
				w := newWriter(t, h.nodes, "tight", time.Second, 50*time.Millisecond)
				for i := range 20 {
					do(t, h.primary, "HSET", fmt.Sprint("doc", i), "tag", "x")
					time.Sleep(300 * time.Millisecond)
				}
				awaitHealthy(t, h.nodes, 1)
				w.stop()
				h.checkEqual()
				eventually(t, h.replica, "CLUSTER", "FAILOVER")
				awaitRole(t, h.replica, "master", 10*time.Second)
				w.checkNothingLost()
				if got := do(t, h.replica, "FCALL", "f", "0"); got != "loaded" {
					t.Errorf("FCALL: got %s", got)
				}
				poll.Until(t, "the index has all documents", func() bool {
					v, err := h.replica.Do("FT.SEARCH", "docs", "@tag:{x}", "LIMIT", "0", "0")
					return err == nil && len(v.Elems) > 0 && v.Elems[0].Int() == 20
				})
			})
		})
	}
}

func TestHalfReplacedReplicaIsNotPromoted(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		h := startTightShard(t, s, 20<<20, "--cluster-replica-validity-factor", "0")
		h.fallBehind(4000, func() {})
		time.Sleep(3 * time.Second)
		v, err := dial(t, h.primary).Pipeline([]string{"SET", "key", "1"}, []string{"WAIT", "1", "500"})
		if err != nil || v.Int() != 0 {
			t.Errorf("WAIT: got %v, %v; want 0", v, err)
		}
		if v, _ := dial(t, h.replica).Pipeline([]string{"READONLY"}, []string{"GET", "key1"}); !strings.HasPrefix(v.Text, "MOVED") {
			t.Errorf("GET: got %.20q, want a redirection", v.Text)
		}
		h.primary.Kill()
		for range 2 {
			time.Sleep(10 * time.Second)
			awaitRole(t, h.replica, "slave", 0)
			expectError(t, h.replica, "sync", "CLUSTER", "FAILOVER", "TAKEOVER")
			expectError(t, h.replica, "only copy", "CLUSTER", "RESET", "SOFT")
			h.replica.PowerOff()
			h.replica.Start()
		}
		h.primary.Start()
		h.checkEqual()
	})
}

func TestFullReplicaResyncsAfterDeletes(t *testing.T) {
	t.Parallel()
	const size, count = 10000, 2000
	for name, kept := range map[string]int{"beside the store": 1, "in place": 500} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				h := startTightShard(t, s, 20<<20, "--free-space-reserve", "8mb", "--repl-backlog-size", "100mb")
				do(t, h.replica, "CONFIG", "SET", "repl-backlog-size", "512kb")
				// The replica stops at half of its reserve. It checks each second, and then flushes every
				// three, so a faster writer could leave it without the space for that flush.
				for i := range 20 {
					h.each(count/20, func(key string) []string { return []string{"SET", fmt.Sprint(i, key), h.value(size)} })
					time.Sleep(3 * time.Second)
				}
				time.Sleep(20 * time.Second)
				if got := do(t, h.replica, "DBSIZE"); len(got) != 4 || got == fmt.Sprint(count) {
					t.Fatalf("the replica has %s keys, want it to keep those that fit", got)
				}
				do(t, h.primary, "FLUSHALL")
				h.write(kept*size, size)
				h.checkEqual()
				if inPlace := strings.Contains(h.replica.Log(), "resyncing in place"); kept > 1 && !inPlace {
					t.Error("the replica did not resync in place")
				}
			})
		})
	}
}

// A store cannot be set aside with unflushed writes, because its log is discarded.
func TestResyncWaitsForSpaceToFlush(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		h := startTightShard(t, s, 20<<20, "--free-space-reserve", "1mb", "--repl-backlog-size", "100mb")
		do(t, h.replica, "CONFIG", "SET", "repl-backlog-size", "512kb")
		h.write(5<<20, 10000)
		time.Sleep(5 * time.Second)
		do(t, h.replica, "SAVE") // otherwise the next write can be the one that triggers a flush
		if v, err := dial(t, h.primary).Pipeline([]string{"SET", "unflushed", h.value(100 << 10)}, []string{"WAIT", "1", "0"}); err != nil || v.Int() != 1 {
			t.Fatalf("WAIT: got %v, %v", v, err)
		}
		h.replica.SetDiskSize(h.replica.DiskUsed() / 2) // so that deleting log frees nothing
		time.Sleep(2 * time.Second)
		do(t, h.primary, "FLUSHALL")
		h.write(1<<20, 10000)
		time.Sleep(time.Minute)
		awaitLog(t, "flushing the store for an in-place resync: engine: the disk is full", h.replica)
		h.replica.SetDiskSize(20 << 20)
		h.checkEqual()
	})
}

// flipValue flips a bit of a key's value in a node's store.
func (h *storedShard) flipValue(n *Node, key string) {
	h.t.Helper()
	names, _ := n.Disk.List(DataDir + "/store")
	for _, name := range names {
		f, err := n.Disk.OpenReadWrite(DataDir+"/store/"+name, vfs.WriteCategoryUnspecified)
		if err != nil {
			h.t.Fatal(err)
		}
		defer f.Close()
		content, _ := io.ReadAll(f)
		if at := strings.Index(string(content), h.values[key][40:60]); at >= 0 {
			if _, err := f.WriteAt([]byte{content[at] ^ 1}, int64(at)); err == nil {
				return
			}
		}
	}
	h.t.Fatalf("failed to damage %s on %v", key, n)
}

func TestMembersDamagedInDifferentSlots(t *testing.T) {
	t.Parallel()
	tags := make([]string, storedTags)
	for i := range tags {
		tags[i] = fmt.Sprintf("{stored%d}", i)
	}
	slices.SortFunc(tags, func(a, b string) int { return cmp.Compare(keys.Slot([]byte(a)), keys.Slot([]byte(b))) })
	for name, c := range map[string]struct {
		key      string
		scrubbed []int
	}{"tables": {"old0", []int{0, 1}}, "latent on the primary": {"old2", []int{1}}, "latent on the replica": {"old2", []int{0}}} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				h := startStoredShard(t, s, "--replication-acks", "1")
				h.skip(0) // empties the caches
				h.flipValue(h.nodes[0], tags[0]+c.key)
				h.flipValue(h.nodes[1], tags[storedTags-1]+c.key)
				w := newWriter(t, h.nodes, strings.Trim(tags[storedTags/2], "{}"), time.Second, 100*time.Millisecond)
				for _, i := range c.scrubbed {
					do(t, h.nodes[i], "CAIRN.SCRUB", "START")
				}
				h.awaitRepairs(h.nodes[0], 1)
				h.awaitRepairs(h.nodes[1], 1)
				h.checkHealed(w)
			})
		})
	}
}
