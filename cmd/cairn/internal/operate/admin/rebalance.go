package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Rebalance balances keys, bytes, slots or load across the shards of a cluster. Its fields
// correspond to the flags of "cairn cluster rebalance". Tolerance is in percent.
type Rebalance struct {
	Seeds         []string // host:port
	By            string   // keys, bytes, slots, or ByLoad
	Tolerance     float64
	Drain         []string // primaries to drain, by ID or host:port
	Spare         []string // IDs of primaries without slots that must not receive any
	Access        wire.Access
	Over          time.Duration // how long to measure the load
	Timeout, Wait time.Duration
	Force         bool // move slots even to shards that lack the capacity

	// Planned and Removed anticipate a change of membership, for a plan that is only displayed.
	// Planned lists the members of each new shard, primary first. Removed lists IDs of replicas.
	Planned [][]Capacity
	Removed []string

	// Logf reports events to the user. Moving is called before slots move, and its set function
	// receives the number moved so far.
	Logf   func(format string, args ...any)
	Moving func(slots int) (set func(moved int64), end func())

	// members maps the ID of each node in a shard to drain to the ID of the primary that the user
	// named, because a replica may be promoted during the rebalance.
	members map[string]string
	// replicas are the nodes named in Drain that are replicas, such as a previously drained
	// primary.
	replicas []NodeEntry
	sizes    [keys.Slots]int64 // the stored bytes of each slot
}

// Plan queries the cluster through the first seed that responds, and returns the migrations to run.
// Plan.Err reports whether they may run.
func (c *Rebalance) Plan(ctx context.Context) (*Plan, error) {
	shards, err := c.shards(ctx, c.Seeds)
	if err != nil {
		return nil, err
	}
	if len(c.replicas) > 0 {
		return &Plan{note: replicasNote(shards, c.replicas)}, nil
	}
	load, err := c.loads(ctx, shards)
	if err != nil {
		return nil, err
	}
	if c.By == ByLoad {
		if sum := totalLoad(load); sum < c.Over.Microseconds()/idleLoadDivisor {
			note := fmt.Sprintf("There is almost no load: commands took %v in %v.\n", loadText(sum), c.Over)
			if len(c.Drain) == 0 {
				return &Plan{note: note}, nil
			}
			// Without load, balance the number of slots.
			plan := planRebalance(shards, new([keys.Slots]int64), c.By, c.Tolerance/100)
			plan.note = note
			return c.inspect(ctx, plan)
		}
	}
	return c.inspect(ctx, planRebalance(shards, load, c.By, c.Tolerance/100))
}

// Execute calls Migrate, then FinishDrain.
func (c *Rebalance) Execute(ctx context.Context, plan *Plan) error {
	plan, err := c.Migrate(ctx, plan)
	if err != nil {
		return err
	}
	return c.FinishDrain(ctx, plan)
}

// Migrate runs the plan's migrations. If one fails, it waits for the cluster to recover and plans
// again. It returns the last plan.
func (c *Rebalance) Migrate(ctx context.Context, plan *Plan) (*Plan, error) {
	for stuck := 0; plan.slots > 0; {
		if err := plan.Err(); err != nil {
			return nil, err
		}
		for _, s := range plan.shards {
			if !slices.Contains(c.Seeds, s.addr) {
				c.Seeds = append(c.Seeds, s.addr)
			}
		}
		if err := c.copyLibraries(ctx, plan); err != nil {
			return nil, err
		}
		moved, err := c.move(ctx, plan)
		if err == nil {
			break
		}
		if moved > 0 {
			stuck = 0
		}
		// The source has already waited for a replica that is down.
		if errors.Is(err, errCancelled) || strings.Contains(err.Error(), replicaStalled) {
			stuck = rebalanceTries
		}
		if stuck++; stuck < rebalanceTries && ctx.Err() == nil {
			c.Logf("%v\nWaiting for the cluster to recover before moving the remaining slots.", err)
			plan, err = c.replan(ctx)
		}
		if ctx.Err() != nil {
			return nil, errors.New("interrupted: completed migrations are kept; run the command again to resume")
		}
		if err != nil || stuck >= rebalanceTries {
			return nil, fmt.Errorf("%w; completed migrations are kept; run the command again to resume", err)
		}
		c.Logf("Left to move: %s.", human.Count(plan.slots, "slot", "slots"))
		for _, warning := range plan.warnings {
			c.Logf("Warning: %s", warning)
		}
	}
	return plan, nil
}

// FinishDrain waits until the drained shards have dropped their data, without which they cannot be
// removed, and then reports the next steps.
func (c *Rebalance) FinishDrain(ctx context.Context, plan *Plan) error {
	empty, _ := splitDrained(plan.shards)
	for _, s := range empty {
		for deadline := time.Now().Add(c.Wait); ; {
			err := c.checkDropped(ctx, s.addr)
			if err == nil {
				break
			}
			if ctx.Err() != nil || time.Now().After(deadline) {
				return fmt.Errorf("%s has no slots, but may still have their data: %w; run the command again before you remove the node", s.addr, err)
			}
			_ = wake.Sleep(ctx, rebalancePoll)
		}
		c.awaitReplicas(ctx, s.addr)
	}
	if next := plan.next(); next != "" {
		c.Logf("%s", strings.TrimSuffix(next, "\n"))
	}
	return nil
}

// replicaTimeout limits the wait for a drained shard's nodes to become replicas of another shard.
// With cluster-allow-replica-migration no, they never do.
const replicaTimeout = 10 * time.Second

// awaitReplicas waits until the nodes of a drained shard replicate another shard and are in sync.
// They cannot be removed during the full sync.
func (c *Rebalance) awaitReplicas(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, min(c.Wait, replicaTimeout))
	defer cancel()
	for ctx.Err() == nil && !c.allInSync(ctx, addr) {
		_ = wake.Sleep(ctx, rebalancePoll)
	}
}

func (c *Rebalance) allInSync(ctx context.Context, addr string) bool {
	var nodes []NodeEntry
	err := c.session(ctx, addr, func(conn *wire.Conn) error {
		v, err := conn.Must("CLUSTER", "NODES")
		nodes = parseNodes(v.Text, addr)
		return err
	})
	if err != nil {
		return false
	}
	for _, n := range nodes {
		if c.members[n.ID] == "" {
			continue
		}
		err := c.session(ctx, n.addr, func(conn *wire.Conn) error {
			v, err := conn.Must("INFO", "replication")
			if f := wire.Fields(v.Text); err == nil && (f["role"] != "slave" || f["master_link_status"] != "up") {
				err = errors.New("it is not yet an in-sync replica")
			}
			return err
		})
		if err != nil {
			return false
		}
	}
	return true
}

// checkDropped returns an error until the node has dropped the data of all slots that it gave up.
func (c *Rebalance) checkDropped(ctx context.Context, addr string) error {
	return c.session(ctx, addr, func(conn *wire.Conn) error {
		v, err := conn.Must("INFO", "cluster")
		if err != nil {
			return err
		}
		answer := NodeState{fields: map[string]string{}}
		answer.add(v.Text)
		if left := answer.fields["cluster_slot_migration_slots_to_drop"]; left != "0" {
			return fmt.Errorf("it has yet to drop %s slots", left)
		}
		return nil
	})
}

// replan retries Plan until it succeeds with all targets available, or c.Wait has elapsed.
func (c *Rebalance) replan(ctx context.Context) (*Plan, error) {
	for deadline := time.Now().Add(c.Wait); ; {
		plan, err := c.Plan(ctx)
		if err == nil && len(plan.unavailable) == 0 || ctx.Err() != nil || time.Now().After(deadline) {
			return plan, err
		}
		_ = wake.Sleep(ctx, rebalancePause)
	}
}

// replicaStalled is part of the message of a migration that a replica of its target has blocked.
const replicaStalled = "a replica cannot store the data"

const (
	// rebalanceChunk is the number of slots per migration. It bounds the amount of copying that an
	// interruption can waste.
	rebalanceChunk = 128
	rebalancePoll  = 100 * time.Millisecond
	// rebalanceTries limits both the attempts at one step and the consecutive rounds without
	// progress.
	rebalanceTries = 3
	rebalancePause = time.Second
)

// move runs the plan's migrations: sequentially for each source, and concurrently across sources.
// It returns the number of slots moved.
func (c *Rebalance) move(ctx context.Context, plan *Plan) (moved int64, err error) {
	bySource := map[string][]*slotMove{}
	for _, m := range plan.moves {
		bySource[m.from.addr] = append(bySource[m.from.addr], m)
	}
	set, end := c.Moving(plan.slots)
	defer end()
	var done atomic.Int64
	var wg sync.WaitGroup
	errs := make(chan error, len(bySource))
	for addr, moves := range bySource {
		wg.Go(func() {
			for _, m := range moves {
				for chunk := range slices.Chunk(m.slots, rebalanceChunk) {
					if err := c.moveChunk(ctx, addr, chunk, m.to); err != nil {
						errs <- fmt.Errorf("from %s to %s: %w", addr, m.to.addr, err)
						return
					}
					set(done.Add(int64(len(chunk))))
				}
			}
		})
	}
	wg.Wait()
	close(errs)
	var all []error
	for err := range errs {
		all = append(all, err)
	}
	return done.Load(), errors.Join(all...)
}

var (
	// errFailed means that the source has exhausted its own retries.
	errFailed = errors.New("the migration has failed")
	// errCancelled means that an operator canceled the migration.
	errCancelled = errors.New("the migration was cancelled")
)

// moveChunk migrates slots and waits for completion, with retries.
func (c *Rebalance) moveChunk(ctx context.Context, addr string, slots []int, to *shardLoad) (err error) {
	for range rebalanceTries {
		if err = c.tryMove(ctx, addr, slots, to); err == nil || ctx.Err() != nil || errors.Is(err, errFailed) || errors.Is(err, errCancelled) {
			return err
		}
		if wake.Sleep(ctx, rebalancePause) != nil {
			return ctx.Err()
		}
	}
	return err
}

func (c *Rebalance) tryMove(ctx context.Context, addr string, slots []int, to *shardLoad) error {
	args := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}
	ranges := make([]string, 0, len(slots))
	for _, r := range slotRanges(slots) {
		args = append(args, strconv.Itoa(r.First), strconv.Itoa(r.Last))
		ranges = append(ranges, fmt.Sprintf("%d-%d", r.First, r.Last))
	}
	if err := c.session(ctx, addr, func(conn *wire.Conn) error {
		_, err := conn.Must(append(args, "NODE", to.ID)...)
		return err
	}); err != nil {
		return err
	}
	for {
		job, err := c.job(ctx, addr, strings.Join(ranges, " "))
		switch {
		case ctx.Err() != nil:
			return errors.Join(ctx.Err(), c.cancel(addr))
		case err != nil:
			return err
		case job["state"] == "success":
			return nil
		case job["state"] == "failed":
			return fmt.Errorf("%w: %s", errFailed, job["message"])
		case job["state"] == "cancelled":
			return errCancelled
		}
		_ = wake.Sleep(ctx, rebalancePoll)
	}
}

// job returns the most recent migration of these slots.
func (c *Rebalance) job(ctx context.Context, addr, ranges string) (job map[string]string, err error) {
	err = c.session(ctx, addr, func(conn *wire.Conn) error {
		v, err := conn.Must("CLUSTER", "GETSLOTMIGRATIONS")
		if err != nil {
			return err
		}
		for _, m := range migrationsOf(v) {
			if m["operation"] == "EXPORT" && m["slot_ranges"] == ranges {
				job = m
				return nil
			}
		}
		return errors.New("the node no longer lists the migration, because it has restarted")
	})
	return job, err
}

// migrationsOf parses the reply to CLUSTER GETSLOTMIGRATIONS.
func migrationsOf(v wire.Value) (all []map[string]string) {
	for _, entry := range v.Elems {
		m := map[string]string{}
		words := entry.Strings()
		for i := 0; i+1 < len(words); i += 2 {
			m[words[i]] = words[i+1]
		}
		all = append(all, m)
	}
	return all
}

// cancel cancels a node's migrations. It uses a new context because it runs after an interrupt.
func (c *Rebalance) cancel(addr string) error {
	return c.session(context.Background(), addr, func(conn *wire.Conn) error {
		_, err := conn.Do("CLUSTER", "CANCELSLOTMIGRATIONS") // they may have just finished
		return err
	})
}
