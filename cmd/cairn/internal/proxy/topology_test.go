package proxy

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// startLoad runs clients that accept no error, and no repeated or reordered write. The returned
// function waits until each has made further progress.
func startLoad(t *testing.T, addr string) (progress, stop func()) {
	const stableKeys = 300
	fill(connect(t, addr), "k", stableKeys)
	steps := []func(c testClient, key string, i int){
		func(c testClient, key string, i int) {
			c.play(fmt.Sprintf("INCR %s => %d; GET %[1]s => %[2]d; INCR %[1]s => %[3]d", key, 2*i-1, 2*i))
		},
		func(c testClient, key string, i int) { c.play(fmt.Sprintf("INCR %s => %d", key, i)) },
		func(c testClient, key string, i int) {
			c.play(fmt.Sprintf("MSET %s %d {c}%[1]s %[2]d => OK; MGET {c}%[1]s k7 %[1]s => [%[2]d 7 %[2]d]", key, i))
		},
		func(c testClient, key string, i int) {
			c.play(fmt.Sprintf("MULTI => OK; INCR %s => QUEUED; EXEC => [%d]", key, i))
		},
		func(c testClient, key string, i int) {
			c.play(fmt.Sprintf("EVAL return~~redis.call('incr',KEYS[1]) 1 %s => %d", key, i))
		},
		func(c testClient, _ string, _ int) {
			if found := len(c.scanAll("MATCH", "k*", "COUNT", "100")); found != stableKeys {
				t.Errorf("SCAN found %d keys", found)
			}
		},
		func(c testClient, _ string, _ int) {
			if got := c.do("KEYS k*"); len(strings.Fields(got)) != stableKeys {
				t.Errorf("KEYS returned %d words: %.100s", len(strings.Fields(got)), got)
			}
		},
	}
	subscriber := connect(t, addr)
	subscriber.play("SUBSCRIBE load => ...; PSUBSCRIBE loa? => ...")
	steps = append(steps, steps[1], steps[1], steps[1], func(c testClient, _ string, i int) {
		c.play(fmt.Sprintf("PUBLISH load %d => ...", i))
		subscriber.expect(fmt.Sprintf("[message load %d]", i), fmt.Sprintf("[pmessage loa? load %d]", i))
	})
	counts := make([]atomic.Int64, len(steps))
	var stopped atomic.Bool
	var wg sync.WaitGroup
	for id, step := range steps {
		c := connect(t, addr)
		wg.Go(func() {
			for !stopped.Load() && !t.Failed() {
				step(c, fmt.Sprint("{b}", id), int(counts[id].Add(1)))
				time.Sleep(time.Millisecond) // leaves the processors to other tests
			}
		})
	}
	progress = func() {
		t.Helper()
		for id := range counts {
			want := counts[id].Load() + 2
			poll.Until(t, "the clients continue", func() bool { return counts[id].Load() >= want || t.Failed() })
		}
		if t.Failed() {
			t.Fatal("a client has failed")
		}
	}
	return progress, func() { stopped.Store(true); wg.Wait() }
}

func TestTopologyChanges(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 4, "--cluster-node-timeout", testnode.NodeTimeout, "--cluster-allow-replica-migration", "no")
	check(t, testnode.FormCluster(nodes[:3], time.Minute))
	first, second, replica := connect(t, nodes[0].Addr()), connect(t, nodes[1].Addr()), connect(t, nodes[3].Addr())
	firstID, secondID := first.do("CLUSTER MYID"), second.do("CLUSTER MYID")
	replica.play(fmt.Sprintf("CLUSTER MEET 127.0.0.1 %d => OK", nodes[0].Port))
	poll.Until(t, "the replica joins", func() bool { return replica.do("CLUSTER REPLICATE "+firstID) == "OK" })
	check(t, testnode.WaitVoters(nodes, 3, time.Minute))

	f := fixture{nodes, startProxy(t, nodes[0].Addr())}
	blocked, subscriber, c := connect(t, f.addr), connect(t, f.addr), connect(t, f.addr)
	blocked.send("BLPOP {b}list 0")
	subscriber.play("SUBSCRIBE x => ...")
	progress, stop := startLoad(t, f.addr)
	defer stop()
	progress()

	first.play("CLUSTER MIGRATESLOTS SLOTSRANGE 3000 3599 NODE " + secondID + " => OK")
	poll.Until(t, "the slots have moved", func() bool { return f.cluster.view.Load().owner(3599) == nodes[1].Addr() })
	progress()

	// Slot b returns key by key.
	slot := fmt.Sprint(slotOfKey("b"))
	poll.Until(t, "the slot is open", func() bool { return first.do("CLUSTER SETSLOT "+slot+" IMPORTING "+secondID) == "OK" })
	second.play("CLUSTER SETSLOT " + slot + " MIGRATING " + firstID + " => OK")
	inSlot := c.scanAll("MATCH", "{b}*", "COUNT", "1000")
	for _, key := range inSlot {
		second.play(fmt.Sprintf("MIGRATE 127.0.0.1 %d %s 0 30000 => OK", nodes[0].Port, key))
		if found := c.scanAll("MATCH", "{b}*", "COUNT", "1000"); len(found) != len(inSlot) {
			t.Errorf("SCAN found %v, want %v", found, inSlot)
		}
	}
	progress()
	first.play("CLUSTER SETSLOT " + slot + " NODE " + firstID + " => OK")
	second.play("CLUSTER SETSLOT " + slot + " NODE " + firstID + " => OK")
	progress()

	poll.Until(t, "the proxy knows the replica", func() bool { return len(f.cluster.view.Load().replicas()) == 1 })
	sha := c.do("SCRIPT LOAD return~~7")
	c.play("SET b 1 => OK")
	testnode.Promote(t, nodes[3])
	progress()
	c.play("WAIT 1 0 => -ERR a primary...; EVALSHA " + sha + " 1 b => 7; WAIT 1 0 => 1; PUBLISH x m => 1")
	subscriber.expect("[message x m]")

	check(t, nodes[0].Stop(time.Minute)) // the seed and the hub
	progress()
	connect(t, f.addr).play("SUBSCRIBE x => [subscribe x 1]")
	c.play("PUBLISH x n => 2; RPUSH {b}list e => 1")
	subscriber.expect("[message x n]")
	blocked.expect("[{b}list e]")
}
