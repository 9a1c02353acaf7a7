package durability

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// class groups faults by what they entitle a cluster to.
type class string

const (
	// graceful faults are no failures, so they must lose no acknowledged write.
	graceful class = "graceful"
	// transient faults leave all synced data intact.
	transient class = "transient"
	// destructive faults damage files, or lose nodes permanently.
	destructive class = "destructive"
)

// fault is a kind of fault or operation. weight is its relative frequency in random rounds.
type fault struct {
	name   string
	class  class
	weight int
	inject injector
}

type injector func(*round, context.Context) error

// errSkipped reports that the earlier faults of the round rule a fault out.
var errSkipped = errors.New("not possible in this state")

var catalog = []fault{
	{"stop", graceful, 3, onMember((*round).stop)},
	{"stop-replica", graceful, 3, onReplica((*round).stop)},
	{"start", graceful, 3, (*round).startOne},
	{"swap-gracefully", graceful, 2, swap((*round).stop)},
	{"restart-all", graceful, 2, (*round).restartAll},
	{"slow-link", graceful, 5, (*round).slowLink},
	{"unequal", graceful, 2, onReplica((*round).unequal)},
	{"wait", graceful, 1, (*round).outlast},
	{"move", graceful, 5, (*round).move},
	{"reshard", graceful, 4, (*round).reshard},
	{"promote", graceful, 1, onReplica((*round).requestFailover)},
	{"failover", graceful, 1, operation(failover(""))},
	{"add-replica", graceful, 1, operation((*round).addReplica)},
	{"add-shard", graceful, 1, operation((*round).addShard)},
	{"remove", graceful, 2, operation((*round).remove)},
	{"replace", graceful, 1, operation((*round).replace)},
	{"rebalance", graceful, 1, operation((*round).rebalance)},
	{"restart", graceful, 1, (*round).rollingRestart},

	{"kill", transient, 4, onMember((*round).kill)},
	{"kill-two", transient, 1, (*round).killTwo},
	{"kill-all", transient, 1, (*round).killAll},
	{"power", transient, 3, onMember((*round).powerOff)},
	{"vanish", transient, 1, onMember((*round).vanish)},
	{"zone", transient, 2, onMember((*round).loseZone)},
	{"blackout", transient, 2, (*round).blackout},
	{"swap", transient, 5, swap((*round).kill)},
	{"swap-stale", transient, 2, (*round).swapStale},
	{"outrun-replica", transient, 4, (*round).outrunReplica},
	{"new-ports", transient, 3, onMember((*round).changePorts)},
	{"pause", transient, 2, onMember((*round).pause)},
	{"stutter", transient, 1, onMember((*round).stutter)},
	{"lag", transient, 1, onMember((*round).lag)},
	{"lag-replica", transient, 2, onReplica((*round).lag)},
	{"slow-raft", transient, 1, onMember((*round).slowRaft)},
	{"clock", transient, 2, onMember((*round).stepClock)},
	{"isolate", transient, 3, onMember((*round).isolate)},
	{"mute", transient, 1, onMember((*round).mute)},
	{"deafen", transient, 1, onMember((*round).deafen)},
	{"split", transient, 2, (*round).split},
	{"link", transient, 2, (*round).cutLink},
	{"full-disk", transient, 3, onMember((*round).fillDisk)},
	{"small-disk", transient, 2, onMember((*round).shrinkDisk)},
	{"force-promote", transient, 1, onReplica((*round).forceFailover)},
	{"force-failover", transient, 1, operation(failover("--force"))},

	{"flip", destructive, 4, onMember((*round).flip)},
	{"flip-log", destructive, 2, onMember(flipUnder("log/"))},
	{"flip-raft", destructive, 2, onMember(flipUnder("epochs/"))},
	{"flip-any", destructive, 3, onMember(flipUnder(""))},
	{"flip-all", destructive, 3, (*round).flipAll},
	{"break-repair", destructive, 4, (*round).breakRepair},
	{"wipe", destructive, 2, onMember((*round).wipe)},
	{"wipe-data", destructive, 2, onMember((*round).wipeData)},
	{"recover", destructive, 1, (*round).recoverQuorum},
	{"restore", destructive, 2, (*round).restoreSnapshot},
	{tightResync, destructive, 1, (*round).resyncOnSmallDisk},
	{"forget", destructive, 1, (*round).forgetMember},
	{"forget-quorum", destructive, 2, (*round).forgetQuorum},
}

// FaultNames returns the names of the classes of faults, and of all faults.
func FaultNames() []string {
	names := []string{string(graceful), string(transient), string(destructive)}
	for _, f := range catalog {
		names = append(names, f.name)
	}
	return names
}

func faultsNamed(names []string) (named []fault, err error) {
	for _, name := range names {
		if !slices.Contains(FaultNames(), name) {
			return nil, fmt.Errorf("unknown fault %q; the faults are %s", name, strings.Join(FaultNames(), ","))
		}
		for _, f := range catalog {
			if f.name == name || f.class == class(name) {
				named = append(named, f)
			}
		}
	}
	return named, nil
}

// anyShard returns a shard with the roles that it had at the start of the round.
func (r *round) anyShard() shard {
	if r.scripted || r.rng.IntN(4) > 0 {
		return r.focus
	}
	return pick(r.rng, r.shards)
}

func (r *round) running(machines []int) []int {
	return slices.DeleteFunc(slices.Clone(machines), func(m int) bool { return !r.Testbed.Running(m) })
}

// onMember applies a fault to a running node. In a scripted round, that is the primary.
func onMember(inject func(*round, int) error) injector {
	return func(r *round, _ context.Context) error {
		if r.scripted {
			return r.onOneOf(r.focus[:1], inject)
		}
		joining := without(r.inUse, members(r.shards)...)
		return r.onOneOf(append(joining, r.anyShard()...), inject)
	}
}

// onReplica applies a fault to a running replica.
func onReplica(inject func(*round, int) error) injector {
	return func(r *round, _ context.Context) error { return r.onOneOf(r.anyShard().replicas(), inject) }
}

func (r *round) onOneOf(machines []int, inject func(*round, int) error) error {
	if machines = r.running(machines); len(machines) == 0 {
		return errSkipped
	}
	return inject(r, pick(r.rng, machines))
}

// recuperate ends the faults so far, and continues the round with a healthy cluster.
func (r *round) recuperate(ctx context.Context) error {
	if err := r.endFaults(); err != nil {
		return err
	}
	r.background.Wait()
	err := r.repair(ctx)
	r.focus, r.reserved = pick(r.rng, r.shards), nil
	return err
}
