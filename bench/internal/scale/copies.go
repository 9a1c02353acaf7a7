package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// The steps in this file copy the data: to another shard, to a replica, to a backup and back.

const scaleMovedSlots = 1000

func isMoved(record int) bool { return keys.Slot([]byte(checked.Key(record))) < scaleMovedSlots }

// move moves slots to an empty primary.
func (r *scaleRun) move(ctx context.Context) error {
	source, err := r.startClone(ctx, "--cluster-enabled", "yes")
	if err != nil {
		return err
	}
	target, err := r.start(filepath.Join(r.work, "target"), "--cluster-enabled", "yes")
	if err != nil {
		return err
	}
	if err := joinEmptyPrimary(ctx, source, target); err != nil {
		return err
	}
	if err := r.warmHotKeys(ctx, source); err != nil {
		return err
	}
	var took time.Duration
	err = r.probeHotKeys(ctx, source, "during a slot move", func(ctx context.Context) (err error) {
		took, err = harness.MigrateSlots(ctx, source, target, scaleMovedSlots)
		return err
	})
	if err != nil {
		return err
	}
	const name = "moving 1,000 slots"
	r.reportCopy(name, took, harness.StoreBytes(r.data)*scaleMovedSlots/testnode.Slots)
	return errors.Join(
		r.verifyMove(ctx, source, target),
		r.reportPeak(name+": peak resident memory of the source, MiB", source),
		r.reportPeak(name+": peak resident memory of the target, MiB", target))
}

// joinEmptyPrimary forms a cluster in which the source owns all slots.
func joinEmptyPrimary(ctx context.Context, source, target *testnode.Node) error {
	v, err := source.Do("CLUSTER", "ADDSLOTSRANGE", "0", strconv.Itoa(testnode.Slots-1))
	if err := errors.Join(err, v.Err()); err != nil {
		return err
	}
	v, err = target.Do("CLUSTER", "MEET", source.Host(), strconv.Itoa(source.Port))
	if err := errors.Join(err, v.Err()); err != nil {
		return err
	}
	if err := testnode.WaitClusterOK([]*testnode.Node{source, target}, time.Minute); err != nil {
		return err
	}
	return harness.AwaitRaftGroup(ctx, source)
}

// verifyMove checks that the target has exactly the keys that the source has given up.
func (r *scaleRun) verifyMove(ctx context.Context, source, target *testnode.Node) error {
	var moved int64
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := harness.Await(ctx, source, func() (bool, error) {
		left, err1 := source.Do("DBSIZE")
		arrived, err2 := target.Do("DBSIZE")
		moved = arrived.Int()
		return moved > 0 && left.Int()+moved == int64(r.records), errors.Join(err1, err2)
	})
	if err != nil {
		return fmt.Errorf("the nodes' keys do not add up to %d: %w", r.records, err)
	}
	return r.verify(ctx, target, int(moved), func(i int) checked.Request {
		if isMoved(i) {
			return checked.Get(i)
		}
		return checked.Request{Args: []string{"PING"}, Check: func(v wire.Value) (int, bool) { return 0, v.Text == "PONG" }}
	})
}

// sync attaches an empty replica.
func (r *scaleRun) sync(ctx context.Context) error {
	primary, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	replica, err := r.start(filepath.Join(r.work, "replica"))
	if err != nil {
		return err
	}
	start := time.Now()
	if err := harness.Follow(primary, replica); err != nil {
		return err
	}
	if err := harness.AwaitFullSync(ctx, primary, replica); err != nil {
		return err
	}
	r.reportCopy("full sync", time.Since(start), harness.StoreBytes(r.data))
	return errors.Join(
		r.verify(ctx, replica, r.records, checked.Get),
		r.reportPeak("full sync: peak resident memory of the primary, MiB", primary),
		r.reportPeak("full sync: peak resident memory of the replica, MiB", replica))
}

// startWithBackups runs a node that backs up into a new directory. It starts its first snapshot
// immediately.
func (r *scaleRun) startWithBackups(ctx context.Context, args ...string) (n *testnode.Node, bucket string, err error) {
	bucket = filepath.Join(r.work, "bucket")
	if err := os.Mkdir(bucket, 0o755); err != nil {
		return nil, "", err
	}
	n, err = r.startClone(ctx, append(args, "--backup-url", "file://"+bucket, "--backup-recipients", "none")...)
	return n, bucket, err
}

// hotDuringBackup probes hot keys for a row's time, or less if the backup is complete earlier.
func (r *scaleRun) hotDuringBackup(ctx context.Context, name string) error {
	n, _, err := r.startWithBackups(ctx)
	if err != nil {
		return err
	}
	if err := r.warmHotKeys(ctx, n); err != nil {
		return err
	}
	return r.probeHotKeys(ctx, n, name, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, r.o.RowTime)
		defer cancel()
		if _, err := harness.NamedBackup(ctx, n, "probed"); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		return nil
	})
}

// backup makes a backup without a bandwidth limit and restores it.
func (r *scaleRun) backup(ctx context.Context) error {
	n, bucket, err := r.startWithBackups(ctx, "--backup-max-bandwidth", "0")
	if err != nil {
		return err
	}
	if _, err := harness.NamedBackup(ctx, n, "scale"); err != nil {
		return err
	}
	size := harness.StoreBytes(r.data)
	r.reportCopy("backup", time.Since(n.Launched), size)
	if err := r.reportPeak("backup: peak resident memory, MiB", n); err != nil {
		return err
	}
	r.stopNodes()
	if err := errors.Join(os.RemoveAll(n.Dir), harness.EvictPageCache(bucket)); err != nil {
		return err
	}
	return r.restore(ctx, bucket, size)
}

// restore restores the backup. If the disk cannot hold a third copy, the restored directory
// replaces the loaded data.
func (r *scaleRun) restore(ctx context.Context, bucket string, size int64) error {
	dir := filepath.Join(r.work, "restored")
	replace := harness.CheckFreeSpace(r.work, size+size/4) != nil
	if replace {
		harness.Progress("disk space is short; the restored data will replace %s", r.data)
		if err := os.RemoveAll(r.data); err != nil {
			return err
		}
	}
	run, err := r.runTool(ctx, nil, "restore", "file://"+bucket, dir, "--at", "scale")
	if err != nil {
		return err
	}
	r.reportCopy("restore", run.took, size)
	r.reportMemory("restore: peak resident memory, MiB", run.peakRSS)
	if replace {
		if err := os.Rename(dir, r.data); err != nil {
			return err
		}
		if err := harness.CloneData(r.data, dir); err != nil {
			return err
		}
	}
	n, err := r.start(dir)
	if err != nil {
		return err
	}
	return r.verify(ctx, n, r.records, checked.Get)
}
