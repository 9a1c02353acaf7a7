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
func (r *round) pipeline(ctx context.Context, m int, commands [][]string) error {
	conn, err := r.Cluster.Dial(ctx, r.addr(m))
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
		r.Logf("writing %d bytes of log on node%d: %v", bytes, m, r.pipeline(ctx, m, append(commands, []string{"DEL", key})))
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

// resyncOnSmallDisk checks that a replica whose disk is 80% full completes a full sync.
func (r *round) resyncOnSmallDisk(ctx context.Context) error {
	primary, replica := r.focus.primary(), pick(r.rng, r.focus.replicas())
	var sets, deletes [][]string
	for _, key := range r.ownedKeys(primary, bulkBytes/fillerSize) {
		sets, deletes = append(sets, []string{"SET", key, noise(key, fillerSize)}), append(deletes, []string{"DEL", key})
	}
	for _, m := range r.focus { // retained log would make room for a second store
		r.configure(m, "log-retention", "0")
	}
	if err := r.replicate(ctx, sets); err != nil {
		return err
	}
	r.flush(replica)
	_ = wake.Sleep(ctx, failoverTime)
	if err := r.Testbed.ShrinkDisk(replica, 0.8); err != nil {
		return errors.Join(err, r.replicate(ctx, deletes))
	}
	r.report.impaired[replica] = true
	if err := errors.Join(r.outrun(ctx, primary, replica), wake.Sleep(ctx, failoverTime), r.start(replica)); err != nil {
		return err
	}
	if err := r.repair(ctx); err != nil {
		return err
	}
	return r.replicate(ctx, deletes)
}

// replicate runs commands on the round's shard, at a pace that its replicas can follow.
func (r *round) replicate(ctx context.Context, commands [][]string) error {
	for batch := range slices.Chunk(commands, 64) {
		if err := poll.Retry(ctx, verifyTimeout, func() error {
			m := r.focus[max(0, slices.IndexFunc(r.focus, func(m int) bool { return len(r.self(m).Slots) > 0 }))]
			return errors.Join(r.pipeline(ctx, m, batch), confirm(senderTo(r.Cluster, r.addr(m))))
		}); err != nil {
			return err
		}
	}
	return nil
}
