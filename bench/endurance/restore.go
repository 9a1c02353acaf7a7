package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/cairndb/cairn/bench/internal/applications"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/testnode"
)

// verifyData checks that a restore of the pruned backup and all replicas equal the primaries. The
// workloads must have ended.
func (c *cluster) verifyData(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*operationTimeout)
	defer cancel()
	log.Print("restoring the backup")
	// Without a new snapshot, the restore has to replay the archived log.
	if err := errors.Join(c.setIntervals("8760", "0"), c.awaitArchive(ctx)); err != nil {
		return err
	}
	restored := &process{name: "restored"}
	if err := c.cairn(ctx, "restore", c.backupURL(), c.scratch(restored.name)); err != nil {
		return err
	}
	if err := c.launch(restored, testnode.CairnOptions(c.binary(), c.scratch(restored.name), "--total-memory", "1gb")); err != nil {
		return err
	}
	log.Print("comparing it with the cluster")
	if err := errors.Join(
		c.cairn(ctx, "compare", c.seed(), restored.Addr()),
		c.awaitMatches(ctx, restored, applications.MixIndex, "*"),
		c.awaitMatches(ctx, restored, applications.MixIndex, "@version:[2 +inf]"),
	); err != nil {
		return err
	}
	log.Print("the restore equals the cluster; comparing the replicas")
	return c.cairn(ctx, "cluster", "scrub", c.seed(), "--bandwidth", "0")
}

// awaitArchive waits until the backup of each shard has reached the time of the call.
func (c *cluster) awaitArchive(ctx context.Context) error {
	// The margin covers the resolution of restorable times.
	target := time.Now().Add(2 * time.Second)
	for _, n := range c.nodes[:shards] {
		primary, err := c.primaryOf(n)
		if err == nil {
			err = harness.Await(ctx, primary.Node, func() (bool, error) {
				maxLag := time.Since(target).Milliseconds()
				lag, err := harness.InfoNumber(primary.Node, "backup", "backup_lag_ms")
				return lag >= 0 && lag < maxLag, err
			})
		}
		if err != nil {
			return fmt.Errorf("waiting for the log archive: %w", err)
		}
	}
	return nil
}

// awaitMatches waits until an index of p, which may still be scanning its keys, has as many matches
// for a query as the workload's index in the cluster.
func (c *cluster) awaitMatches(ctx context.Context, p *process, index, query string) error {
	want, err := c.proxy.matches(applications.MixIndex, query)
	if err != nil {
		return err
	}
	for {
		got, err := p.matches(index, query)
		if err == nil && got == want {
			return nil
		}
		if wake.Sleep(ctx, time.Second) != nil {
			return errors.Join(fmt.Errorf("index %s on %s: got %d matches for %q, want %d", index, p.name, got, query, want), err)
		}
	}
}

func (p *process) matches(index, query string) (int64, error) {
	v, err := p.Do("FT.SEARCH", index, query, "LIMIT", "0", "0")
	if err := errors.Join(err, v.Err()); err != nil {
		return 0, fmt.Errorf("FT.SEARCH on %s: %w", p.name, err)
	}
	return v.Elems[0].Int(), nil
}
