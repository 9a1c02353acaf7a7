package load

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// loadRandom loads incompressible strings into the slot of the key "b", on the primary.
func (c *stagingCluster) loadRandom(left *LeftOut, keys, size int) {
	c.Helper()
	l, err := New(c.Context(), c.client.Access.Endpoint(c.primary.Addr()))
	if err != nil {
		c.Fatal(err)
	}
	l.Input = left
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, size)
	_, failed, err := l.Load(func(yield func([]string) error) (err error) {
		for i := 0; i < keys && err == nil; i++ {
			_, _ = random.Read(value)
			err = yield([]string{"SET", "{b}" + strconv.Itoa(i), string(value)})
		}
		return err
	}, func(int64) {})
	if err != nil || failed > 0 {
		c.Fatalf("got %v and %q", err, l.Samples())
	}
}

// expectLoaded waits until a node serves the slot of loadRandom, and counts its keys.
func (c *stagingCluster) expectLoaded(n *sim.Node, keys int) {
	c.Helper()
	c.do(n, "LLEN", "b")
	if got := c.do(n, "DBSIZE").Int() - 1; got != int64(keys) {
		c.Errorf("got %d keys, want %d: loaded keys were lost", got, keys)
	}
}

func TestLoadSurvivesFaultsAfterSuccess(t *testing.T) {
	t.Parallel()
	const keys = 100
	for _, source := range []string{"commands", "rollback file"} {
		for _, fault := range []string{"failover", "dead replica"} {
			t.Run(source+","+fault, func(t *testing.T) {
				sim.Run(t, func(t *testing.T, s *sim.Sim) {
					c, left := newStagingCluster(t, s), new(LeftOut)
					c.do(c.primary, "CONFIG", "SET", "appendfsync", "everysec")
					if source == "rollback file" {
						info := wire.Fields(c.do(c.primary, "INFO", "replication").Text)
						left.noteFork(forkInField, fmt.Sprintf("%s-%.12s", info["master_repl_offset"], info["master_replid"]))
					}
					if fault == "dead replica" {
						c.replica.Kill()
						c.loadRandom(left, keys, 1000)
						c.primary.PowerOff()
						c.primary.Start()
						c.expectLoaded(c.primary, keys)
						return
					}
					s.Throttle(c.primary, c.replica, 400_000)
					c.loadRandom(left, keys, 1000)
					c.primary.PowerOff()
					c.replica.PowerOff()
					c.replica.Start()
					poll.Within(t, "the replica is promoted", time.Minute, func() bool {
						_, _ = c.replica.Do("CLUSTER", "FAILOVER", "FORCE")
						return c.do(c.replica, "ROLE").Elems[0].Text == "master"
					})
					c.expectLoaded(c.replica, keys)
				})
			})
		}
	}
}

func TestLoadKeepsSlowReplicaInSync(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		const keys, size, rate = 800, 20_000, 10 << 20
		c := newStagingCluster(t, s)
		changes := func() int { return strings.Count(c.primary.Log(), "in-sync set updated") }
		before := changes()
		s.Throttle(c.primary, c.replica, rate)
		c.loadRandom(nil, keys, size)
		c.do(c.primary, "WAIT", "1", "0")
		if n := changes() - before; before == 0 || n != 0 {
			t.Errorf("got %d changes of the in-sync set after the first %d, want none", n, before)
		}
	})
}

func TestLoadConfirmsWithFewPermissions(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	proxy := testnode.StartProxy(t, testnode.StartCluster(t, 2)[0])
	run(t, node, "ACL SETUSER default -@all +@write +@connection +acl")
	commands := strings.Repeat("SET a 1\nSET b 2\n", batchCommands)
	if err := loadFile(t, node, "commands", commands); err != nil {
		t.Error(err)
	}
	run(t, node, "ACL SETUSER default -cairn.waitsync")
	wantError(t, loadFile(t, node, "commands", commands), "failed to confirm that the data is on disk")
	// A load does not recognize a proxy if its user may not run INFO.
	expect(t, proxy, "SET a 1; CAIRN.WAITSYNC PACE; CAIRN.WAITSYNC", ":0")
}
