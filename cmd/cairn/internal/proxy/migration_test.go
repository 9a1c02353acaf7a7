package proxy

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// openSlot starts to migrate the slot of a key, key by key. It returns the slot and the target's
// ID.
func openSlot(t *testing.T, key string, source, target testClient) (slot, targetID string) {
	t.Helper()
	slot, targetID = fmt.Sprint(slotOfKey(key)), target.do("CLUSTER MYID")
	poll.Until(t, "the slot is open", func() bool {
		return target.do("CLUSTER SETSLOT "+slot+" IMPORTING "+source.do("CLUSTER MYID")) == "OK"
	})
	source.play("CLUSTER SETSLOT " + slot + " MIGRATING " + targetID + " => OK")
	return slot, targetID
}

func TestKeyspaceDuringKeyMigration(t *testing.T) {
	testnode.Parallel(t)
	const inSlot, total = 1200, 1300 // the slot needs several pages
	nodes := testnode.StartCluster(t, 2)
	f := fixture{nodes, startProxy(t, nodes[0].Addr())}
	f.onNodes(t, "ACL SETUSER plain on nopass ~* +@all -cairn.keys|scan => OK")
	source, target := connect(t, nodes[0].Addr()), connect(t, nodes[1].Addr())
	fill(connect(t, f.addr), "{b}", inSlot)
	fill(connect(t, f.addr), "k", total-inSlot)
	slot, _ := openSlot(t, "b", source, target)

	verify := func(c testClient) {
		names, err := c.Must("KEYS", "*")
		distinct := slices.Compact(slices.Sorted(slices.Values(names.Strings())))
		if size := c.do("DBSIZE"); err != nil || len(names.Elems) != total || len(distinct) != total || size != fmt.Sprint(total) {
			t.Errorf("KEYS returned %d keys, %d distinct (%v), and DBSIZE %s; want %d", len(names.Elems), len(distinct), err, size, total)
		}
	}
	clients := []testClient{connect(t, f.addr), connect(t, f.addr)}
	clients[1].play("AUTH plain x => OK")
	// Both nodes have a key between its transfer and its deletion.
	source.play(fmt.Sprintf("MIGRATE 127.0.0.1 %d {b}0 0 30000 COPY => OK", nodes[1].Port))
	var readers sync.WaitGroup
	moved := make(chan struct{})
	for _, c := range clients {
		verify(c)
		readers.Go(func() {
			for running := true; running && !t.Failed(); verify(c) {
				select {
				case <-moved:
					running = false
				default:
				}
			}
		})
	}
	defer readers.Wait()
	defer close(moved)
	for range 8 {
		names, err := source.Must("CLUSTER", "GETKEYSINSLOT", slot, "100")
		check(t, err)
		_, err = source.Must(append([]string{"MIGRATE", "127.0.0.1", fmt.Sprint(nodes[1].Port), "", "0", "30000", "REPLACE", "KEYS"}, names.Strings()...)...)
		check(t, err)
	}
}

func TestBlockedClientsKeepTheirOrder(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 3, "--cluster-allow-replica-migration", "no")
	check(t, testnode.FormCluster(nodes[:2], time.Minute))
	first, second, replica := connect(t, nodes[0].Addr()), connect(t, nodes[1].Addr()), connect(t, nodes[2].Addr())
	replica.play(fmt.Sprintf("CLUSTER MEET 127.0.0.1 %d => OK", nodes[0].Port))
	poll.Until(t, "the replica joins", func() bool { return replica.do("CLUSTER REPLICATE "+first.do("CLUSTER MYID")) == "OK" })
	check(t, testnode.WaitVoters(nodes, 3, time.Minute))
	f := fixture{nodes, startProxy(t, nodes[0].Addr())}
	awaitBlocked := func(node testClient, n int) {
		t.Helper()
		poll.Until(t, fmt.Sprint(n, " clients are blocked"), func() bool {
			return strings.Contains(node.do("INFO clients"), fmt.Sprintf("\nblocked_clients:%d\r", n))
		})
	}
	// disrupt moves the slot of b. The elements are pushed while the clients may still be moving.
	verify := func(name string, from testClient, disrupt func()) {
		t.Helper()
		clients, push := make([]testClient, 12), "RPUSH b"
		for i := range clients {
			clients[i], push = connect(t, f.addr), fmt.Sprint(push, " ", i)
			clients[i].send([]string{"BLPOP b 0", fmt.Sprint("BLPOP {b}", i%4, " b 600")}[i%2])
			awaitBlocked(from, i+1)
		}
		disrupt()
		connect(t, f.addr).play(push + " => ...")
		for i, c := range clients {
			if !c.expect(fmt.Sprintf("[b %d]", i)) {
				t.Fatalf("%s: the order has changed", name)
			}
		}
	}
	slot := fmt.Sprint(slotOfKey("b"))
	verify("slot migration", first, func() {
		first.play("CLUSTER MIGRATESLOTS SLOTSRANGE " + slot + " " + slot + " NODE " + second.do("CLUSTER MYID") + " => OK")
		poll.Until(t, "the slot has moved", func() bool { return f.cluster.view.Load().owner(slotOfKey("b")) == nodes[1].Addr() })
	})
	verify("key by key", second, func() {
		_, id := openSlot(t, "b", second, first)
		awaitBlocked(first, 1) // the second client has several keys, so the others wait for the end
		first.play("CLUSTER SETSLOT " + slot + " NODE " + id + " => OK")
		second.play("CLUSTER SETSLOT " + slot + " NODE " + id + " => OK")
	})
	verify("failover", first, func() { testnode.Promote(t, nodes[2]) })
}
