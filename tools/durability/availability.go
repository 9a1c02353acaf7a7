package durability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// ErrOutage reports a violation of the fourth promise.
var ErrOutage = errors.New("needless outage")

// outageTimeout leaves time for the slowest automatic response, the handover from a full disk.
const outageTimeout = 45 * time.Second

// hinder records that a fault affects machines until the faults end.
func (r *round) hinder(machines ...int) {
	for _, m := range machines {
		r.hindered[m], r.behind[m] = true, true
	}
}

// sound returns those of the machines that run, and that no fault affects at present.
func (r *round) sound(machines []int) []int {
	return slices.DeleteFunc(r.running(machines), func(m int) bool {
		return r.hindered[m] || r.diskIsFaulty(m) || m == r.destroyed && r.damage != resolved
	})
}

// hasCurrentCopy reports whether a sound member is certain to have the shard's writes. It relies
// only on the injected faults, not on the nodes' own opinion.
func (r *round) hasCurrentCopy(s shard) bool {
	sound := without(r.sound(s), r.destroyed)
	return len(sound) == len(s) || slices.ContainsFunc(sound, func(m int) bool { return !r.behind[m] })
}

// hasOtherCopy is hasCurrentCopy for the shard of the destroyed machine m, without the machines
// that a command may be adding or erasing.
func (r *round) hasOtherCopy(m int) bool {
	return r.hasCurrentCopy(without(r.shardOf(m), r.reserved...))
}

// voters returns those of the machines that vote, and the size of the Raft group.
func (r *round) voters(machines []int) (voters []int, total int) {
	for _, m := range machines {
		v, _ := r.Cluster.Query(r.addr(m), "CLUSTER", "INFO") // empty if the node is down
		info := wire.Fields(v.Text)
		if slices.Contains([]string{"leader", "follower", "candidate"}, info["cluster_group_state"]) {
			voters = append(voters, m)
		}
		n, _ := strconv.Atoi(info["cluster_group_voters"])
		total = max(total, n)
	}
	return voters, total
}

// hasQuorum reports whether most voters are sound.
func (r *round) hasQuorum() bool {
	voters, total := r.voters(r.sound(without(r.inUse, r.forgotten...)))
	return 2*len(voters) > total
}

// mustServe reports whether a quorum and a current copy of each shard are sound. All shards are
// needed because of cluster-require-full-coverage. A command may have made any of the machines that
// it reserves the only current copy, so they must all be sound.
func (r *round) mustServe() bool {
	for _, s := range r.shards {
		if s = without(s, r.forgotten...); !r.hasCurrentCopy(s) || len(r.sound(s)) <= r.acks {
			return false
		}
	}
	return len(r.sound(r.reserved)) == len(r.reserved) && r.hasQuorum()
}

// checkAvailable checks that every shard accepts writes without an operator.
func (r *round) checkAvailable(ctx context.Context) error {
	r.served++
	err := poll.Retry(ctx, outageTimeout, func() error {
		err := r.probeShards()
		if err != nil {
			_ = wake.Sleep(ctx, repairInterval)
		}
		return err
	})
	if err != nil && r.mustServe() {
		return fmt.Errorf("%w: a shard has accepted no write for %v, although %v are sound: %w", ErrOutage, outageTimeout, r.sound(r.inUse), err)
	}
	return nil
}

// probeShards probes the owners of all slots, according to a sound node.
func (r *round) probeShards() error {
	table, err := r.Cluster.Table(r.addr(pick(r.rng, r.sound(r.inUse))))
	served := 0
	for _, n := range table {
		m := slices.Index(r.Cluster.Addrs(), n.Address)
		if len(n.Slots) == 0 || m == none {
			continue
		}
		if err := r.probe(m); err != nil {
			return fmt.Errorf("node%d: %w", m, err)
		}
		for range n.EachSlot {
			served++
		}
	}
	if served != slotmap.Slots {
		return errors.Join(fmt.Errorf("only %d slots are served", served), err)
	}
	return nil
}

// awaitSync waits until all members of a node's shard have synced their primary's log. A node that
// an interrupted command has erased may stay listed until repair runs the command again.
func (r *round) awaitSync(ctx context.Context, m int) error {
	if err := poll.Retry(ctx, repairTimeout, func() error {
		_ = wake.Sleep(ctx, repairInterval)
		table, err := r.Cluster.Table(r.addr(m))
		self := lincheck.Myself(table)
		for _, n := range table {
			if n.ID == cmp.Or(self.Primary, self.ID) {
				return confirm(senderTo(r.Cluster, n.Address), r.addrs(without(r.reserved, m)...)...)
			}
		}
		return errors.Join(errors.New("its primary is unknown"), err)
	}); err != nil {
		return fmt.Errorf("node%d has not rejoined its shard in %v: %w", m, repairTimeout, err)
	}
	return nil
}

// probe returns nil if a node acknowledges a write. It tries two slots, because one may be open.
func (r *round) probe(m int) error {
	err := errors.New("it serves no slots")
	for _, key := range r.ownedKeys(m, 2) {
		if _, err = r.Cluster.Query(r.addr(m), "SET", key, "probe"); err == nil {
			break
		}
	}
	return err
}
