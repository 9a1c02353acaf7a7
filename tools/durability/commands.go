package durability

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// CommandWait is the value of --wait for a Command. A command that gives up is run again.
const CommandWait = 5 * time.Second

// Command is a subcommand of "cairn cluster". The commands remove and replace must be run with
// --ignore-missing.
type Command struct {
	// Name is add, remove, replace, failover, rebalance or recover.
	Name string
	// Nodes are the addresses that follow the seed on the command line.
	Nodes []string
	// Flag is empty, or --as-replicas for add, --keep-shards for remove, or --force or --takeover
	// for failover.
	Flag string
}

// String returns the command line without the seed.
func (c Command) String() string {
	return strings.TrimSpace(fmt.Sprint("cluster ", c.Name, " ", strings.Join(c.Nodes, " "), " ", c.Flag))
}

// operation starts the command that plan returns, if any, and reserves its machines. A round has
// one command, and no command leaves a shard with fewer than two members.
func operation(plan func(*round) (c *Command, reserved []int)) func(*round, context.Context) error {
	return func(r *round, ctx context.Context) error {
		if r.command != nil {
			return errSkipped
		}
		c, reserved := plan(r)
		seeds := r.running(without(without(members(r.shards), reserved...), r.destroyed))
		if c == nil || slices.Contains(reserved, r.destroyed) || len(seeds) == 0 {
			return errSkipped
		}
		r.command, r.reserved = c, reserved
		for _, m := range without(reserved, r.inUse...) {
			if err := r.startSpare(m); err != nil {
				return err
			}
		}
		seed := pick(r.rng, seeds)
		r.interruptible(ctx, c.String(), func(ctx context.Context) error { return r.operate(ctx, seed, *c) })
		return nil
	}
}

func (r *round) operate(ctx context.Context, seed int, c Command) error {
	r.Logf("running %v through node%d", c, seed)
	if err := r.Testbed.Operate(ctx, r.addr(seed), c); err != nil {
		return fmt.Errorf("%v: %w", c, err)
	}
	return nil
}

// spares returns n unused machines, or nil if there are fewer.
func (r *round) spares(n int) (found []int) {
	for m := range Machines {
		if !slices.Contains(r.inUse, m) {
			if found = append(found, m); len(found) == n {
				return found
			}
		}
	}
	return nil
}

func (r *round) startSpare(m int) error {
	r.inUse, r.stopped[m] = append(r.inUse, m), true
	return r.start(m)
}

func (r *round) addReplica() (*Command, []int) { return r.add(1, "--as-replicas") }
func (r *round) addShard() (*Command, []int)   { return r.add(2, "") }

func (r *round) add(nodes int, flag string) (*Command, []int) {
	added := r.spares(nodes)
	if added == nil {
		return nil, nil
	}
	return &Command{"add", r.addrs(added...), flag}, added
}

// remove removes a shard's third member, or else a third shard.
func (r *round) remove() (*Command, []int) {
	for _, s := range r.shards {
		if len(s) > 2 {
			return &Command{"remove", r.addrs(pick(r.rng, s)), "--keep-shards"}, s
		}
	}
	if len(r.shards) < 3 {
		return nil, nil
	}
	s := pick(r.rng, r.shards)
	return &Command{Name: "remove", Nodes: r.addrs(s...)}, s
}

func (r *round) replace() (*Command, []int) {
	added := r.spares(1)
	if added == nil {
		return nil, nil
	}
	pair := []int{pick(r.rng, r.anyShard()), added[0]}
	return &Command{Name: "replace", Nodes: r.addrs(pair...)}, pair
}

func (r *round) failover() (*Command, []int) {
	return &Command{"failover", r.addrs(pick(r.rng, r.anyShard().replicas())), pick(r.rng, []string{"", "--force"})}, nil
}

func (r *round) rebalance() (*Command, []int) { return &Command{Name: "rebalance"}, nil }

// loseQuorum cuts the power of one voter per shard, and rebuilds the Raft group without them. The
// manual forbids a recovery while the missing voters run out of reach, so the other faults end
// first, and the voters return before the next fault.
func (r *round) loseQuorum(ctx context.Context) error {
	if r.destroyed != none || len(r.flips) > 0 || r.command != nil {
		return errSkipped
	}
	if err := r.endFaults(); err != nil {
		return err
	}
	for _, s := range r.shards {
		voters := slices.DeleteFunc(slices.Clone(s), func(m int) bool {
			v, _ := r.Cluster.Query(r.addr(m), "CLUSTER", "INFO")
			return wire.Fields(v.Text)["cluster_group_state"] == "learner"
		})
		_ = r.onOneOf(voters, (*round).powerOff) // a shard may have no voter
	}
	r.recovered = true
	seed := pick(r.rng, r.running(r.inUse))
	for _, limit := range []time.Duration{r.delay(), 4 * CommandWait} {
		limited, cancel := context.WithTimeout(ctx, limit)
		// The command fails if a quorum is left.
		r.Logf("cluster recover ended: %v", r.operate(limited, seed, Command{Name: "recover"}))
		cancel()
	}
	if err := r.endFaults(); err != nil {
		return err
	}
	return wake.Sleep(ctx, failoverTime)
}
