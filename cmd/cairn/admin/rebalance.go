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

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// Rebalance evens out what the shards of a cluster have. Its numbers are those of cairn cluster
// rebalance; Tolerance is in percent.
type Rebalance struct {
	Seeds         []string // host:port
	By            string   // keys, bytes, slots, or ByLoad
	Tolerance     float64
	Drain         []string // primaries that are to have no slots, by ID or host:port
	User          string   // whose password Password is, "" for the user of the command line
	Password      string
	Over          time.Duration // how long the load is measured
	Timeout, Wait time.Duration

	// Say tells people what happens, Moving is called before slots move: set tells how many have.
	Say    func(format string, args ...any)
	Moving func(slots int) (set func(moved int64), end func())

	// members are the nodes of the shards to drain, by ID, with the ID of the primary that was
	// named: a replica may take its place on the way.
	members map[string]string
	// replicas are nodes to drain that have no slots: a primary that was drained is one.
	replicas []Line
}

// Plan asks the nodes, the first of the seeds that answers and those that it knows, and says what
// is to be moved.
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
		if sum := totalLoad(load); sum < c.Over.Microseconds()/hardlyAnyLoad {
			note := fmt.Sprintf("There is hardly any load: commands took %v in %v.\n", loadText(sum), c.Over)
			if len(c.Drain) == 0 {
				return &Plan{note: note}, nil
			}
			// Slots are all that there is to even out.
			plan := planRebalance(shards, new([keys.Slots]int64), c.By, c.Tolerance/100)
			plan.note = note
			return c.inspect(ctx, plan), nil
		}
	}
	return c.inspect(ctx, planRebalance(shards, load, c.By, c.Tolerance/100)), nil
}

// CarryOut moves what the plan says, and waits for what Drained does. When a move fails it waits
// until the cluster is whole again, and plans anew.
func (c *Rebalance) CarryOut(ctx context.Context, plan *Plan) error {
	for stuck := 0; plan.slots > 0; {
		for _, s := range plan.shards {
			if !slices.Contains(c.Seeds, s.addr) {
				c.Seeds = append(c.Seeds, s.addr)
			}
		}
		if err := c.copyLibraries(ctx, plan); err != nil {
			return err
		}
		moved, err := c.move(ctx, plan)
		if err == nil {
			break
		}
		if moved > 0 {
			stuck = 0
		}
		if errors.Is(err, errCancelled) {
			stuck = rebalanceTries
		}
		if stuck++; stuck < rebalanceTries && ctx.Err() == nil {
			c.Say("%v\nWaiting for the cluster to be whole, to go on with what is left.", err)
			plan, err = c.planAgain(ctx)
		}
		if ctx.Err() != nil {
			return errors.New("interrupted: what has moved has moved; run it again to go on")
		}
		if err != nil || stuck >= rebalanceTries {
			return fmt.Errorf("%w; what has moved has moved, run it again to go on", err)
		}
		c.Say("Left to move: %s.", Counted(plan.slots, "slot", "slots"))
		for _, warning := range plan.warnings {
			c.Say("Warning: %s", warning)
		}
	}
	return c.Drained(ctx, plan)
}

// Drained says what to do next with shards that have no slots any more, as soon as they have
// dropped the data, before which they can't be taken out.
func (c *Rebalance) Drained(ctx context.Context, plan *Plan) error {
	empty, _ := splitDrained(plan.shards)
	for _, s := range empty {
		for deadline := time.Now().Add(c.Wait); ; {
			err := c.dropped(ctx, s.addr)
			if err == nil {
				break
			}
			if ctx.Err() != nil || time.Now().After(deadline) {
				return fmt.Errorf("%s has no slots any more, but may have their data: %w; run it again before you take the node out", s.addr, err)
			}
			select {
			case <-time.After(rebalancePoll):
			case <-ctx.Done():
			}
		}
		c.awaitReplicas(ctx, s.addr)
	}
	if next := plan.next(); next != "" {
		c.Say("%s", strings.TrimSuffix(next, "\n"))
	}
	return nil
}

// replicaPatience bounds how long a drained shard's nodes are waited for that become replicas of
// another one. They need not: cluster-allow-replica-migration no keeps them.
const replicaPatience = 10 * time.Second

// awaitReplicas returns when the nodes of a drained shard follow another one and have its data:
// while they get them, they can't be taken out.
func (c *Rebalance) awaitReplicas(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, min(c.Wait, replicaPatience))
	defer cancel()
	for ctx.Err() == nil && !c.follow(ctx, addr) {
		select {
		case <-time.After(rebalancePoll):
		case <-ctx.Done():
		}
	}
}

func (c *Rebalance) follow(ctx context.Context, addr string) bool {
	var nodes []Line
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
				err = errors.New("it does not follow yet")
			}
			return err
		})
		if err != nil {
			return false
		}
	}
	return true
}

// dropped says, by an error, that a node has not yet dropped the data of all slots that it gave
// away.
func (c *Rebalance) dropped(ctx context.Context, addr string) error {
	return c.session(ctx, addr, func(conn *wire.Conn) error {
		v, err := conn.Must("INFO", "cluster")
		if err != nil {
			return err
		}
		answer := Answer{fields: map[string]string{}}
		answer.add(v.Text)
		if left := answer.fields["cluster_slot_migration_slots_to_drop"]; left != "0" {
			return fmt.Errorf("it has yet to drop %s slots", left)
		}
		return nil
	})
}

// planAgain plans as soon as all is there for it.
func (c *Rebalance) planAgain(ctx context.Context) (*Plan, error) {
	for deadline := time.Now().Add(c.Wait); ; {
		plan, err := c.Plan(ctx)
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return plan, err
		}
		select {
		case <-time.After(rebalancePause):
		case <-ctx.Done():
		}
	}
}

const (
	// rebalanceChunk is how many slots are asked for at a time: an interruption costs no more than
	// their copies.
	rebalanceChunk = 128
	rebalancePoll  = 100 * time.Millisecond
	// rebalanceTries is how often one step is tried, and how many rounds in which nothing moves
	// there may be.
	rebalanceTries = 3
	rebalancePause = time.Second
)

// move runs the plan: each source works off its moves, all sources at the same time. It returns how
// many slots have moved.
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
	// errFailed: the source has tried often enough by itself.
	errFailed = errors.New("the migration has failed")
	// errCancelled: somebody wants no slots to move.
	errCancelled = errors.New("the migration was cancelled")
)

// moveChunk moves some slots, and waits until they have.
func (c *Rebalance) moveChunk(ctx context.Context, addr string, slots []int, to *shardLoad) (err error) {
	for range rebalanceTries {
		if err = c.tryMove(ctx, addr, slots, to); err == nil || ctx.Err() != nil || errors.Is(err, errFailed) || errors.Is(err, errCancelled) {
			return err
		}
		select {
		case <-time.After(rebalancePause):
		case <-ctx.Done():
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
		select {
		case <-time.After(rebalancePoll):
		case <-ctx.Done():
		}
	}
}

// job finds the newest migration of these slots.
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
		return errors.New("the node knows nothing of the migration any more: it has been started again")
	})
	return job, err
}

// migrationsOf reads the reply of CLUSTER GETSLOTMIGRATIONS.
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

// cancel ends the migrations of a node, although this program has been interrupted.
func (c *Rebalance) cancel(addr string) error {
	return c.session(context.Background(), addr, func(conn *wire.Conn) error {
		_, err := conn.Do("CLUSTER", "CANCELSLOTMIGRATIONS") // it may just have ended
		return err
	})
}
