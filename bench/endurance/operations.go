package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/cairndb/cairn/bench/internal/applications"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	operationTimeout = 10 * time.Minute
	migratedSlots    = 256
)

// operations run in turn, one per day. A cycle restores all roles and slots, so that any two cycles
// are comparable.
var operations = []struct {
	name string
	run  func(*cluster, context.Context) error
}{
	{"planned failover", (*cluster).failOver},
	{"slot migration", (*cluster).migrate},
	{"failback", (*cluster).failBack},
	{"restart of a primary", (*cluster).restart},
	{"index rebuild and named backup", (*cluster).deploy},
	{"replacement of a replica", (*cluster).replace},
}

// operate starts an operation in the middle of each day, or when the previous one has ended.
func (r *run) operate(ctx context.Context) error {
	for i, due := 0, r.day/2; max(due, time.Since(r.start)) < r.duration; i, due = i+1, due+r.day {
		if err := wake.Sleep(ctx, due-time.Since(r.start)); err != nil {
			return err
		}
		op, began := operations[i%len(operations)], time.Now()
		limited, cancel := context.WithTimeout(ctx, operationTimeout)
		err := op.run(r.cluster, limited)
		cancel()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			r.fail(fmt.Errorf("%s: %w", op.name, err))
		default:
			r.operated++
			log.Printf("day %d: %s took %v", i+1, op.name, time.Since(began).Round(100*time.Millisecond))
		}
	}
	return nil
}

func (c *cluster) failOver(ctx context.Context) error {
	return c.cairn(ctx, "cluster", "failover", c.nodes[shards].Addr(), "--yes")
}

func (c *cluster) failBack(ctx context.Context) error {
	return c.cairn(ctx, "cluster", "failover", c.nodes[shards].Addr(), "--demote", "--yes")
}

// migrate moves slots to another shard and back. A rebalance would return different ones.
func (c *cluster) migrate(ctx context.Context) error {
	from, err1 := c.primaryOf(c.nodes[0])
	to, err2 := c.primaryOf(c.nodes[1])
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if _, err := harness.MigrateSlots(ctx, from.Node, to.Node, migratedSlots); err != nil {
		return err
	}
	_, err := harness.MigrateSlots(ctx, to.Node, from.Node, migratedSlots)
	return err
}

// restart promotes a replica and restarts it, which fails its shard back.
func (c *cluster) restart(ctx context.Context) error {
	n := c.restarted()
	if err := c.cairn(ctx, "cluster", "failover", n.Addr(), "--yes"); err != nil {
		return err
	}
	if err := errors.Join(n.checkFaults(ctx), n.Stop(time.Minute), n.Start()); err != nil {
		return err
	}
	return harness.Await(ctx, n.Node, func() (bool, error) {
		info, err := n.Info("replication")
		return info["master_link_status"] == "up", err
	})
}

// deploy takes and verifies a named backup, and builds and drops a second search index.
func (c *cluster) deploy(ctx context.Context) error {
	name := fmt.Sprint("deploy-", time.Now().Unix())
	return errors.Join(
		c.cairn(ctx, "backup", c.seed(), "--name", name),
		c.cairn(ctx, "backup", "verify", c.backupURL()),
		c.proxy.must(applications.CreateIndex(name)...),
		c.awaitMatches(ctx, c.proxy, name, "*"),
		c.proxy.must("FT.DROPINDEX", name),
	)
}

// replace erases a replica, and replaces it with an empty node at the same address.
func (c *cluster) replace(ctx context.Context) error {
	n := c.restarted()
	faults := n.checkFaults(ctx)
	if err := errors.Join(n.Stop(time.Minute), os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o755), n.Start()); err != nil {
		return err
	}
	return errors.Join(faults, c.cairn(ctx, "cluster", "replace", c.seed(), n.Addr(), "--yes"))
}
