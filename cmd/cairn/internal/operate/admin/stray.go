package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// Stray keys are those that a primary holds in slots that it does not own, as when a data directory
// that was built offline is given the wrong slots. INFO keyspace counts them, but no client can
// read them.

// strayKeys describes the stray keys of a node.
type strayKeys struct {
	keys        int64
	first, last int // the lowest and the highest of their slots
}

// findStrayKeys fills in NodeState.stray. A node that rejects the commands is not checked.
func (a *Client) findStrayKeys(ctx context.Context, answers []NodeState) {
	var wg sync.WaitGroup
	for i := range answers {
		answer := &answers[i]
		if answer.Err != nil || answer.standalone || answer.keys <= 0 || answer.Self().Primary != "" {
			continue
		}
		wg.Go(func() {
			_ = a.Session(ctx, answer.Addr, func(conn *wire.Conn) (err error) {
				answer.stray, err = countStrayKeys(conn, answer)
				return err
			})
		})
	}
	wg.Wait()
}

// countStrayKeys counts the keys in the slots that the node neither owns nor imports, both before
// and after the count.
func countStrayKeys(conn *wire.Conn, answer *NodeState) (stray strayKeys, err error) {
	var counts [keys.Slots]int64
	slots := answer.Self().foreignSlots()
	for _, db := range answer.usedDatabases {
		if db != 0 {
			if _, err := conn.Must("SELECT", strconv.Itoa(db)); err != nil {
				return stray, err
			}
		}
		if err := countKeys(conn, slots, &counts); err != nil {
			return stray, err
		}
	}
	v, err := conn.Must("CLUSTER", "NODES")
	if err != nil {
		return stray, err
	}
	self := (&NodeState{nodes: parseNodes(v.Text, answer.Addr)}).Self()
	if self.Primary != "" {
		return stray, nil
	}
	for _, slot := range self.foreignSlots() {
		if counts[slot] == 0 {
			continue
		}
		if stray.keys == 0 {
			stray.first = slot
		}
		stray.keys, stray.last = stray.keys+counts[slot], slot
	}
	return stray, nil
}

// countKeys adds the keys that the selected database has in each of the slots to counts.
func countKeys(conn *wire.Conn, slots []int, counts *[keys.Slots]int64) error {
	const pipeline = 1024 // the replies fit into the socket's buffer
	for batch := range slices.Chunk(slots, pipeline) {
		for _, slot := range batch {
			_ = conn.Send("CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(slot)) // Flush returns the first error
		}
		if err := conn.Flush(); err != nil {
			return err
		}
		for _, slot := range batch {
			v, err := conn.Receive()
			if err == nil {
				err = v.Err()
			}
			if err != nil {
				return err
			}
			counts[slot] += v.Int()
		}
	}
	return nil
}

// foreignSlots returns the slots that the node neither owns nor has open, in ascending order.
func (n NodeEntry) foreignSlots() (slots []int) {
	var own [keys.Slots]bool
	for _, r := range n.Slots {
		for slot := r.First; slot <= r.Last; slot++ {
			own[slot] = true
		}
	}
	for _, o := range n.Open {
		own[o.Slot] = true
	}
	for slot := range own {
		if !own[slot] {
			slots = append(slots, slot)
		}
	}
	return slots
}

// checkStrayKeys warns tentatively, because the target of a slot migration has the keys shortly
// before it learns that it owns them.
func (a *assessment) checkStrayKeys() {
	for i := range a.answers {
		n := &a.answers[i]
		if n.stray.keys == 0 {
			continue
		}
		a.warnTentatively(fmt.Sprintf("keys from slot %d on %s", n.stray.first, n.Self().ID), -1,
			"%s: clients cannot read its keys in slots that it does not own (%s in %s)",
			n.Addr, human.Count(n.stray.keys, "key", "keys"), slotRange{n.stray.first, n.stray.last})
		a.suggest("If its data directory was built for other slots, form the cluster again with those.", "")
	}
}

// checkQuarantine warns of replicas that keep data which a recovered Raft group does not know of.
func (a *assessment) checkQuarantine() {
	for i := range a.answers {
		if n := &a.answers[i]; n.number("cluster_quarantined") > 0 {
			a.warn("%s: quarantined: it may have the only copy of slots that were assigned to it before the Raft group was recovered", n.Addr)
			a.suggest("Save its data directory. Then discard its data:", "redis-cli -u redis://%s cluster replicate %s", n.Addr, n.Self().Primary)
		}
	}
}
