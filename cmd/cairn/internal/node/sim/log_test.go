package sim

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/tools/poll"
)

// flipInLog flips a bit in the newest log file that contains text.
func flipInLog(t *testing.T, n *Node, text string) {
	t.Helper()
	names, err := n.Disk.List(path.Join(DataDir, "log"))
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		f, err := n.Disk.OpenReadWrite(path.Join(DataDir, "log", name), vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		at := bytes.Index(content, []byte(text))
		if at >= 0 {
			_, err = f.WriteAt([]byte{content[at] ^ 1}, int64(at))
		}
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			t.Fatal(err)
		}
		if at >= 0 {
			return
		}
	}
	t.Fatalf("the log of %v lacks %q: %v", n, text, err)
}

// writeMarks writes two records that flipInLog can find, and waits until their sync is recorded.
func writeMarks(t *testing.T, primary *Node) {
	t.Helper()
	eventually(t, primary, "SET", "first", "first mark")
	eventually(t, primary, "SET", "last", "last mark")
	time.Sleep(2 * time.Second)
}

// wantRejoined checks that both members have the marks, and that neither has copied a store.
func wantRejoined(t *testing.T, nodes []*Node) {
	t.Helper()
	awaitHealthy(t, nodes, 1)
	for _, n := range nodes[:2] {
		poll.Within(t, "the member is intact", time.Minute, func() bool {
			return info(t, n, "engine", "engine_health") == "ok" && do(t, n, "DBSIZE") == "2"
		})
		if strings.Contains(n.Log(), "mode=full") {
			t.Errorf("%v has sent a copy of its store", n)
		}
	}
}

func TestUnneededLogCorruptionCostsNothing(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		primary, replica := nodes[0], nodes[1]
		for _, text := range []string{"first mark", "last mark", "CAIRNLOG", "cairn-log-state"} {
			writeMarks(t, primary)
			replica.Stop()
			flipInLog(t, replica, text)
			replica.Start()
			flipInLog(t, primary, text)
			do(t, primary, "CAIRN.SCRUB", "START")
			time.Sleep(time.Second)
			wantRejoined(t, nodes)
			if info(t, primary, "replication", "role") != "master" || strings.Contains(replica.Log(), "was cut") {
				t.Fatalf("%s: there was a failover or a repair", text)
			}
		}
	})
}

func TestNeededLogCorruptionIsRepaired(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		for _, victim := range []*Node{nodes[1], nodes[0]} {
			writeMarks(t, nodes[0])
			victim.Kill()
			flipInLog(t, victim, "first mark")
			victim.Start()
			wantRejoined(t, nodes)
			if _, err := victim.Disk.Stat(path.Join(DataDir, "log-damaged-auto-1")); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestLogRepairNeedsAnotherCopy(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for autoRepair, members := range map[string]int{"yes": 1, "no": 2} {
		t.Run("auto-repair="+autoRepair, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				n := oneShard(t, s, members, 1, "--auto-repair", autoRepair)[0]
				writeMarks(t, n)
				n.Kill()
				flipInLog(t, n, "first mark")
				if err := n.TryStart(); err == nil || !strings.Contains(err.Error(), "cairn repair-log") {
					t.Fatalf("got %v", err)
				}
			})
		})
	}
}

// TestShardPeersAreSavedPromptly checks the fact that decides whether a killed node repairs its log.
func TestShardPeersAreSavedPromptly(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 2)
		primary, replica := nodes[0], nodes[2]
		for i := 1; i <= 6; i++ {
			want := i%2 == 0
			follow(t, replica, nodes[i%2])
			poll.Until(t, "the primary knows of the change", func() bool {
				return strings.Contains(do(t, primary, "CLUSTER", "NODES"), "slave "+idOf(t, primary)) == want
			})
			time.Sleep(300 * time.Millisecond)
			if got := cluster.HasShardPeers(primary.Disk, path.Join(DataDir, "nodes.conf")); got != want {
				t.Fatalf("change %d: nodes.conf lists a replica: %v, want %v", i, got, want)
			}
		}
	})
}

func TestSlowMigrationYieldsItsLog(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(2, "--free-space-reserve", "8mb", "--slot-migration-max-bandwidth", "10kb"), 2)
		m, value := move{nodes[0], nodes[1], 0, 0}, strings.Repeat("v", 256<<10)
		random, incompressible := rand.NewChaCha8([32]byte{}), make([]byte, 2500)
		for i := range 100 {
			_, _ = random.Read(incompressible) // never fails
			eventually(t, m.source, "SET", nameIn(0, strconv.Itoa(i)), string(incompressible))
		}
		m.source.SetDiskSize(32 << 20)
		m.start(t)
		for i := range 128 {
			if do(t, m.source, "SET", tagIn(1), value); i%8 == 0 {
				do(t, m.source, "SAVE")
				time.Sleep(time.Second)
			}
		}
		do(t, m.source, "CONFIG", "SET", "slot-migration-max-bandwidth", "0")
		awaitLog(t, "held log was released", m.source)
		awaitState(t, m.source, "success")
		if got := do(t, m.target, "DBSIZE"); got != "100" {
			t.Errorf("the target has %s keys", got)
		}
	})
}
