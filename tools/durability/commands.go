package durability

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// CommandWait is the value of --wait for a Command. A command that gives up is run again.
const CommandWait = 5 * time.Second

// Command is a subcommand of "cairn cluster". The commands remove and replace must be run with
// --ignore-missing.
type Command struct {
	// Name is add, remove, replace, failover, rebalance, restart or recover.
	Name string
	// Nodes are the addresses that follow the seed on the command line.
	Nodes []string
	// Flag is empty, or --as-replicas for add, --keep-shards for remove, or --force or --takeover
	// for failover.
	Flag string
	// Restart is the --exec of restart. It must be called before Operate returns.
	Restart func(addr string) error
}

// String returns the command line without the seed.
func (c Command) String() string {
	return strings.TrimSpace(fmt.Sprint("cluster ", c.Name, " ", strings.Join(c.Nodes, " "), " ", c.Flag))
}

// planner returns a command and the machines that it reserves, or nil if it is not possible.
type planner func(*round) (c *Command, reserved []int)

// operation runs a command in the background.
func operation(plan planner) injector {
	return func(r *round, ctx context.Context) error {
		seed, err := r.prepareCommand(plan)
		if c := r.command; err == nil {
			r.interruptible(ctx, c.String(), func(ctx context.Context) error { return r.operate(ctx, seed, *c) })
		}
		return err
	}
}

// prepareCommand sets the round's command, and reserves its machines. A round has one command, and
// no command leaves a shard with fewer than two members.
func (r *round) prepareCommand(plan planner) (seed int, err error) {
	if r.command != nil {
		return none, errSkipped
	}
	c, reserved := plan(r)
	seeds := r.running(without(without(members(r.shards), reserved...), r.destroyed))
	if c == nil || slices.Contains(reserved, r.destroyed) || len(seeds) == 0 {
		return none, errSkipped
	}
	r.command, r.reserved = c, reserved
	for _, m := range without(reserved, r.inUse...) {
		err = errors.Join(err, r.startSpare(m))
	}
	return pick(r.rng, seeds), err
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
	for _, m := range r.machines() {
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
	return &Command{Name: "add", Nodes: r.addrs(added...), Flag: flag}, added
}

// remove removes a shard's third member, or else a third shard.
func (r *round) remove() (*Command, []int) {
	if !r.elastic {
		return nil, nil
	}
	for _, s := range r.shards {
		if len(s) > 2 {
			return &Command{Name: "remove", Nodes: r.addrs(pick(r.rng, s)), Flag: "--keep-shards"}, s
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

func failover(flag string) planner {
	return func(r *round) (*Command, []int) {
		replicas := r.anyShard().replicas()
		if len(replicas) == 0 {
			return nil, nil
		}
		if flag != "" {
			r.acceptLoss(r.shardOf(replicas[0]))
		}
		return &Command{Name: "failover", Nodes: r.addrs(pick(r.rng, replicas)), Flag: flag}, nil
	}
}

func (r *round) rebalance() (*Command, []int) { return &Command{Name: "rebalance"}, nil }

// rollingRestart runs "cairn cluster restart", which the other faults may prevent.
func (r *round) rollingRestart(ctx context.Context) error {
	if r.command != nil {
		return errSkipped
	}
	return r.onOneOf(without(members(r.shards), r.destroyed), func(r *round, seed int) (failed error) {
		err := r.operate(ctx, seed, Command{Name: "restart", Restart: func(addr string) error {
			m := slices.Index(r.Cluster.Addrs(), addr)
			if r.Testbed.Running(m) {
				failed = r.stop(m)
			}
			failed = errors.Join(failed, r.start(m))
			return failed
		}})
		r.Logf("cluster restart ended: %v", err)
		if r.scripted && len(r.report.Faults) == 0 {
			return err
		}
		return failed
	})
}

func (r *round) requestFailover(m int) error {
	r.request(m, "CLUSTER", "FAILOVER")
	return nil
}

func (r *round) forceFailover(m int) error {
	r.acceptLoss(r.shardOf(m))
	r.request(m, "CLUSTER", "FAILOVER", "FORCE")
	return nil
}
