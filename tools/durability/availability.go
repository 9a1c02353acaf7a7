package durability

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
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
	return slices.DeleteFunc(r.running(machines), func(m int) bool { return r.hindered[m] || r.diskIsFaulty(m) || m == r.destroyed })
}

// hasCurrentCopy reports whether a sound member is certain to have the shard's writes. It relies
// only on the injected faults, not on the nodes' own opinion.
func (r *round) hasCurrentCopy(s shard) bool {
	sound := r.sound(s)
	return len(sound) == len(s) || slices.ContainsFunc(sound, func(m int) bool { return !r.behind[m] })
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

// mustServe reports whether a quorum and a current copy of each shard are sound. All shards are
// needed because of cluster-require-full-coverage. They are unknown while a command changes them.
func (r *round) mustServe() bool {
	for _, s := range r.shards {
		if !r.hasCurrentCopy(s) || len(r.sound(s)) <= r.acks {
			return false
		}
	}
	voters, total := r.voters(r.sound(members(r.shards)))
	return len(r.reserved) == 0 && 2*len(voters) > total
}

// checkAvailable checks that every shard accepts writes while the faults persist.
func (r *round) checkAvailable(ctx context.Context) error {
	r.served++
	for _, s := range r.shards {
		if err := poll.Retry(ctx, outageTimeout, func() (errs error) {
			// A paused node takes long to fail the probe, so the sound ones come first.
			for _, m := range append(r.sound(s), without(s, r.sound(s)...)...) {
				err := r.probe(m)
				if err == nil {
					return nil
				}
				errs = errors.Join(errs, fmt.Errorf("node%d: %w", m, err))
			}
			_ = wake.Sleep(ctx, repairInterval)
			return errs
		}); err != nil && r.mustServe() {
			return fmt.Errorf("%w: the shard %v has accepted no write for %v, although %v are sound: %w", ErrOutage, s, outageTimeout, r.sound(r.inUse), err)
		}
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
