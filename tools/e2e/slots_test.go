package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// startUnevenCluster starts a node for each count, and assigns that many slots to it, in order.
// Each slot takes time to migrate, so uneven counts let a test empty or fill a node quickly.
func startUnevenCluster(t *testing.T, counts []int, args ...string) []*testnode.Node {
	t.Helper()
	nodes, first := testnode.StartClusterNodes(t, len(counts), args...), 0
	for i, n := range nodes {
		if counts[i] > 0 {
			do(t, n, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(first), strconv.Itoa(first+counts[i]-1))
			do(t, n, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
			first += counts[i]
		}
		if i > 0 {
			do(t, n, "CLUSTER", "MEET", nodes[0].Host(), strconv.Itoa(nodes[0].Port))
		}
	}
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// movedSlots is the number of slots, starting with slot 0, that a test migrates if it needs several
// migration groups.
var movedSlots = soak.Size(384, 5460)

// smallFirstNode holds the slot counts of three nodes. The first node has movedSlots slots.
var smallFirstNode = []int{movedSlots, (testnode.Slots - movedSlots) / 2, (testnode.Slots - movedSlots) / 2}

// slotOwners parses CLUSTER NODES and returns the owner of each slot, or "" if it has none.
func slotOwners(text string) []string {
	owners := make([]string, testnode.Slots)
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		for _, w := range words[min(8, len(words)):] {
			a, b, pair := strings.Cut(w, "-")
			if !pair {
				b = a
			}
			first, err1 := strconv.Atoi(a)
			last, err2 := strconv.Atoi(b)
			if err1 != nil || err2 != nil { // a migrating or importing slot
				continue
			}
			for slot := first; slot <= last; slot++ {
				owners[slot] = words[0]
			}
		}
	}
	return owners
}

func slotOwner(text string, slot int) string { return slotOwners(text)[slot] }

// slotsOf returns the number of slots that a node reports owning.
func slotsOf(t *testing.T, n *testnode.Node) (total int) {
	t.Helper()
	id := idOf(t, n)
	for _, owner := range slotOwners(do(t, n, "CLUSTER", "NODES")) {
		if owner == id {
			total++
		}
	}
	return total
}

// keysInSlots counts a node's keys in each slot from first to last.
func keysInSlots(n *testnode.Node, first, last int) ([]int, error) {
	conn, err := n.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for slot := first; slot <= last; slot++ {
		if err := conn.Send("CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(slot)); err != nil {
			return nil, err
		}
	}
	if err := conn.Flush(); err != nil {
		return nil, err
	}
	counts := make([]int, last-first+1)
	for i := range counts {
		v, err := conn.Receive()
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return nil, err
		}
		counts[i] = int(v.Int())
	}
	return counts, nil
}

// ownedOnce returns an error if two primaries own or have keys in the same slot. redis-cli
// --cluster-search-multiple-owners checks this too, but needs a round trip per slot and node.
func ownedOnce(nodes []*testnode.Node) error {
	ports := make([]int, testnode.Slots)
	for _, n := range nodes {
		text, err := n.Do("CLUSTER", "NODES")
		if err != nil {
			return err
		}
		if strings.Contains(text.Text, "myself,slave") {
			continue
		}
		id, err := n.Do("CLUSTER", "MYID")
		if err != nil {
			return err
		}
		counts, err := keysInSlots(n, 0, testnode.Slots-1)
		if err != nil {
			return err
		}
		for slot, owner := range slotOwners(text.Text) {
			if owner != id.Text && counts[slot] == 0 {
				continue
			}
			if ports[slot] != 0 {
				return fmt.Errorf("slot %d is on port %d and on port %d", slot, ports[slot], n.Port)
			}
			ports[slot] = n.Port
		}
	}
	return nil
}
