package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestTermsReachEveryNode(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(4, "--cluster-node-timeout", "30000"), 3)
		eventually(t, nodes[0], createIndex...)
		home, count := owner(t, nodes, "idx"), 0
		add := func(groups int) {
			for range groups {
				do(t, home, "FT.SYNUPDATE", "idx", strconv.Itoa(count), fmt.Sprintf("%0200d", count))
				count++
			}
		}
		add(290) // enough to count as a bulk load
		// A primary that has missed an update needs the whole entry.
		s.Isolate(without(nodes[1:3], home)[0])
		add(1)
		s.Heal()
		add(2)
		for _, n := range nodes {
			if v, err := n.Do("FT.SYNDUMP", "idx"); err != nil || len(v.Elems) != 2*count {
				t.Errorf("%v has %d of %d terms: %v", n, len(v.Elems)/2, count, err)
			}
			if got := info(t, n, "engine", "engine_data_format"); got != "3" {
				t.Errorf("%v has stored no update: its format is %s", n, got)
			}
		}
	})
}

// temporaryTimeout is in virtual time.
const temporaryTimeout = 4 * time.Second

var createTemporary = strings.Fields("FT.CREATE idx TEMPORARY 4 PREFIX 1 doc: SCHEMA n NUMERIC")

// keepsTemporary calls use regularly for longer than the timeout, and checks that n keeps the index.
func keepsTemporary(t *testing.T, n *Node, why string, use func()) {
	t.Helper()
	for range 4 {
		use()
		time.Sleep(temporaryTimeout * 3 / 4)
		if !slices.Contains(listIndexes(t, n), "idx") {
			t.Fatalf("the index has expired despite %s", why)
		}
	}
}

func awaitExpiry(t *testing.T, nodes []*Node) {
	t.Helper()
	for _, n := range nodes {
		poll.Within(t, "the index expires", time.Minute, func() bool { return len(listIndexes(t, n)) == 0 })
	}
}

func expectKeys(t *testing.T, want int64, primaries ...*Node) {
	t.Helper()
	var got int64
	for _, n := range primaries {
		v, err := n.Do("DBSIZE")
		if got += v.Int(); err != nil {
			t.Fatal(err)
		}
	}
	if got != want {
		t.Errorf("got %d keys, want %d", got, want)
	}
}

func TestTemporaryIndexInACluster(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(4), 3)
		home, replica := owner(t, nodes, "idx"), nodes[3]
		remote := "doc:{" + tagIn(0) + "}"
		if owner(t, nodes, remote) == home {
			remote = "doc:{" + tagIn(keys.Slots-1) + "}"
		}
		loadDocs(t, nodes, 20, docName)
		do(t, owner(t, nodes, "other"), "HSET", "other", "n", "1")
		eventually(t, home, createTemporary...)

		keepsTemporary(t, home, "writes to another shard", func() { do(t, owner(t, nodes, remote), "HINCRBY", remote, "n", "1") })
		keepsTemporary(t, home, "its use on a replica", func() { do(t, replica, "FT.EXPLAIN", "idx", "*") })
		replica.Stop()
		keepsTemporary(t, home, "an unreachable node", func() {})
		expectKeys(t, 22, nodes[:3]...)
		replica.Start()
		started := time.Now()
		awaitExpiry(t, nodes)
		if time.Since(started) < temporaryTimeout {
			t.Error("the timer has not started again")
		}
		expectKeys(t, 1, nodes[:3]...)
	})
}

func TestResetForgetsTemporaryIndexes(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(4), 3)
		eventually(t, nodes[0], strings.Fields("FT.CREATE idx TEMPORARY 1000 SCHEMA n NUMERIC")...)
		for _, n := range []*Node{nodes[3], nodes[2]} { // a replica and a primary
			eventually(t, n, "FT.EXPLAIN", "idx", "*")
			do(t, n, "CLUSTER", "RESET", "HARD")
			if got := listIndexes(t, n); len(got) > 0 {
				t.Errorf("%v would bring %q to its next cluster", n, got)
			}
		}
		if len(listIndexes(t, nodes[0])) != 1 {
			t.Error("the cluster has lost the index")
		}
	})
}

func TestTemporaryIndexWithoutACluster(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(3, "--cluster-enabled", "no")
		primary, chained := nodes[0], nodes[2]
		for i, n := range nodes[1:] {
			do(t, n, "REPLICAOF", nodes[i].IP.String(), strconv.Itoa(Port))
		}
		do(t, primary, "HSET", "doc:1", "n", "1")
		do(t, primary, "SET", "doc:string", "v")
		do(t, primary, createTemporary...)
		search := []string{"FT.SEARCH", "idx", "*"}
		eventually(t, chained, search...)

		keepsTemporary(t, primary, "queries", func() { do(t, primary, search...) })
		keepsTemporary(t, primary, "queries on a replica", func() { do(t, chained, search...) })
		keepsTemporary(t, primary, "restarts", func() { primary.Stop(); primary.Start() })
		do(t, primary, "CONFIG", "SET", "import-mode", "yes")
		keepsTemporary(t, primary, "import mode", func() {})
		do(t, primary, "CONFIG", "SET", "import-mode", "no")
		expectKeys(t, 2, primary)
		awaitExpiry(t, nodes)
		expectKeys(t, 1, primary)
	})
}
