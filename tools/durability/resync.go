package durability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// This file has the faults that force a full sync.

const (
	fillerSize = 8 << 10
	// outrunBytes exceeds the backlog, the held log and a segment of the testbeds' nodes.
	outrunBytes = 2560 << 10
	// bulkBytes is large enough for a fifth of the disk to hold several log segments.
	bulkBytes = 24 << 20
)

// ownedKeys returns up to n keys in the slots of a node, which no workload uses.
func (r *round) ownedKeys(m, n int) (keys []string) {
	var owned [slotmap.Slots]bool
	self := r.self(m)
	for slot := range self.EachSlot {
		owned[slot] = true
	}
	for i := 0; len(self.Slots) > 0 && len(keys) < n; i++ {
		if key := fmt.Sprint("filler:", i); owned[slotOf(key)] {
			keys = append(keys, key)
		}
	}
	return keys
}

// pipeline sends commands to a node, and returns the first error.
func (r *round) pipeline(ctx context.Context, addr string, commands [][]string) error {
	conn, err := r.Cluster.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Timeout = failoverTime
	replies, err := lincheck.Exchange(conn, commands, false)
	for _, v := range replies {
		err = cmp.Or(err, v.Err())
	}
	return err
}

// writeLog makes a primary's log grow without adding data, unless a fault prevents that.
func (r *round) writeLog(ctx context.Context, m, bytes int) {
	for _, key := range r.ownedKeys(m, 1) {
		var commands [][]string
		for i := range bytes / fillerSize { // replication would compress a repeated value
			commands = append(commands, []string{"SET", key, noise(fmt.Sprint(i), fillerSize)})
		}
		r.Logf("writing %d bytes of log on node%d: %v", bytes, m, r.pipeline(ctx, r.addr(m), append(commands, []string{"DEL", key})))
	}
}

func (r *round) outrunReplica(ctx context.Context) error {
	s := r.anyShard()
	if len(s) < 2 || len(r.self(s.primary()).Slots) == 0 {
		return errSkipped
	}
	return r.outrun(ctx, s.primary(), pick(r.rng, s.replicas()))
}

// outrun stops a replica, and makes its primary drop the log that it misses, as if log-retention
// had passed. The primary restarts, which ends its hold on the log for that replica.
func (r *round) outrun(ctx context.Context, primary, replica int) error {
	r.halt(replica)
	r.writeLog(ctx, primary, outrunBytes)
	r.halt(primary)
	if err := r.start(primary); err != nil {
		return err
	}
	r.report.impaired[primary] = true
	r.configure(primary, "log-retention", "0")
	r.flush(primary)
	return nil
}

// tightResync names the fault whose rounds start with loadBulk.
const tightResync = "tight-resync"

// loadBulk adds so much data to the round's shard that the store takes up most of each member's
// files.
func (r *round) loadBulk(ctx context.Context) error {
	if len(r.focus) < 2 {
		return nil
	}
	for _, m := range r.focus { // retained log would make room for a second store
		r.configure(m, "log-retention", "0")
	}
	r.bulk = r.ownedKeys(r.focus.primary(), bulkBytes/fillerSize)
	return r.replicate(ctx, r.bulk, func(key string) []string { return []string{"SET", key, noise(key, fillerSize)} })
}

func (r *round) deleteBulk(ctx context.Context) error {
	return r.replicate(ctx, r.bulk, func(key string) []string { return []string{"DEL", key} })
}

// resyncOnSmallDisk starts a full sync of a replica whose disk is 80% full. The replica has no
// complete copy meanwhile, so its disk counts as destroyed.
func (r *round) resyncOnSmallDisk(ctx context.Context) error {
	i := slices.IndexFunc(r.focus, func(m int) bool { return len(r.self(m).Slots) > 0 })
	if i < 0 {
		return errSkipped
	}
	primary := r.focus[i]
	return r.onOneOf(without(r.focus, primary), func(r *round, replica int) error {
		if !r.claimDisk(replica, squeezed) {
			return errSkipped
		}
		r.flush(replica)
		_ = wake.Sleep(ctx, failoverTime)
		if err := r.noteFull(replica, r.Testbed.ShrinkDisk(replica, 0.8)); err != nil {
			return err
		}
		err := r.outrun(ctx, primary, replica)
		r.configure(primary, "replication-sync-bandwidth", "8mb") // so that later faults interrupt it
		return errors.Join(err, wake.Sleep(ctx, failoverTime), r.start(replica))
	})
}

// replicate runs a command for each key on a healthy cluster, at a pace that replicas can follow.
func (r *round) replicate(ctx context.Context, keys []string, command func(key string) []string) error {
	for batch := range slices.Chunk(keys, 64) {
		if err := poll.Retry(ctx, verifyTimeout, func() error {
			table, err := r.Cluster.Table(r.addr(r.inUse[0]))
			for _, n := range table {
				var commands [][]string
				for _, key := range batch {
					if n.Owns(slotOf(key)) {
						commands = append(commands, command(key))
					}
				}
				if len(commands) > 0 {
					err = errors.Join(err, r.pipeline(ctx, n.Address, commands), confirm(senderTo(r.Cluster, n.Address)))
				}
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}
