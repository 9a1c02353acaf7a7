// Package durability checks that a cluster with asynchronous replication never loses old data.
//
// The invariant: a write that WAITAOF has confirmed on all members of its shard survives every
// later sequence of faults and operations, until a client overwrites or deletes it.
//
// A Run consists of rounds. Each round starts with a healthy cluster in which every shard has at
// least two members, and injects overlapping faults while clients write. It then ends the faults,
// repairs the cluster as the manual tells an operator to, and reads every key from every member of
// its shard. A round destroys at most one disk, so the faults alone never destroy every copy.
// A corrupt node must repair itself, and scrubs must never report a difference between members.
//
// The machines are behind the Testbed interface, which both the simulation
// (cmd/cairn/internal/sim) and real processes (tools/torture) implement.
package durability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/lincheck"
)

const (
	// Machines is the number of machines that a testbed needs. Those without a member of the
	// cluster are spares, which are stopped and have empty disks.
	Machines = 7
	zones    = 3
)

// Zone returns the availability zone of a machine. If the first three machines are primaries and
// the next three their replicas, each shard spans two zones. The same holds for two and two.
func Zone(machine int) string { return fmt.Sprint("zone-", (machine+2*(machine/zones))%zones) }

// Testbed controls the machines, which are numbered in the order of their addresses. Only Operate
// is called concurrently with other methods. A fault that the testbed cannot inject returns
// errors.ErrUnsupported.
type Testbed interface {
	// Start starts a node and waits until it accepts clients.
	Start(machine int) error
	Running(machine int) bool
	// Stop shuts a running node down gracefully. The node has exited even if Stop fails.
	Stop(machine int) error
	// Kill ends a node's process, if it has one.
	Kill(machine int)
	// PowerOff is like Kill, but also discards unsynced writes if the testbed can.
	PowerOff(machine int)
	// DataDir returns the data directory of a node. The result is valid until the node stops.
	DataDir(machine int) (fs vfs.FS, dir string)

	// Lag makes a running node respond late by about the given time.
	Lag(machine int, by time.Duration) error
	// Isolate partitions a machine from the others, but not from the clients.
	Isolate(machine int) error
	FillDisk(machine int) error
	// Heal undoes Lag, Isolate and FillDisk on all machines.
	Heal() error

	// Operate runs a command against the cluster of the node at seed. It interrupts the command
	// when ctx is done.
	Operate(ctx context.Context, seed string, c Command) error
}

// Options configures a Run.
type Options struct {
	Testbed Testbed
	// Cluster has the addresses of all machines, including the spares. The first is a member.
	Cluster lincheck.Cluster
	Seed    uint64
	// Faults limits random rounds to the named faults, unless it is empty.
	Faults []string
	Logf   func(format string, args ...any)
}

// Run is a sequence of rounds on one cluster.
type Run struct {
	Options
	rng      *rand.Rand
	ledger   *Ledger
	enabled  []fault
	shards   []shard // as of the end of the last round
	injected map[string]int
	scrubber *Scrubber
	outcomes map[string]int // of repairs
}

// Start writes the initial keys to a healthy cluster.
func Start(ctx context.Context, o Options) (r *Run, err error) {
	r = &Run{Options: o, rng: rand.New(rand.NewPCG(o.Seed, 0)), enabled: faults, injected: make(map[string]int)}
	r.scrubber, r.outcomes = &Scrubber{Cluster: o.Cluster, Interval: failoverTime}, make(map[string]int)
	if len(o.Faults) > 0 {
		if r.enabled, err = faultsNamed(o.Faults); err != nil {
			return nil, err
		}
	}
	if r.shards, err = r.readShards(0); err != nil {
		return nil, err
	}
	r.ledger = NewLedger(o.Cluster, o.Seed)
	return r, r.ledger.Load(ctx)
}

// String summarizes the rounds so far.
func (r *Run) String() string {
	return fmt.Sprintf("%v; %v; faults: %s; repairs: %s", r.ledger, r.scrubber, tally(r.injected), tally(r.outcomes))
}

func tally(counts map[string]int) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		texts = append(texts, fmt.Sprint(name, " ", counts[name]))
	}
	return cmp.Or(strings.Join(texts, ", "), "none")
}

// RandomRound runs a round of three to six random faults.
func (r *Run) RandomRound(ctx context.Context) error {
	var weighted []fault
	for _, f := range r.enabled {
		weighted = append(weighted, slices.Repeat([]fault{f}, f.weight)...)
	}
	planned := make([]fault, 3+r.rng.IntN(4))
	for i := range planned {
		planned[i] = pick(r.rng, weighted)
	}
	return r.newRound(false).run(ctx, planned)
}

// ScriptedRound runs a round that injects the named faults into one shard, and gives each of them
// time to take effect.
func (r *Run) ScriptedRound(ctx context.Context, names ...string) error {
	planned, err := faultsNamed(names)
	if err != nil {
		return err
	}
	return r.newRound(true).run(ctx, planned)
}

// none stands for no machine.
const none = -1

// round is the state of one round.
type round struct {
	*Run
	scripted bool
	// focus is the shard that most faults hit, because data is lost when faults meet in one shard.
	focus shard

	inUse   []int        // the members, and the spares that the round has started
	stopped map[int]bool // machines whose node was stopped on purpose
	full    map[int]bool // machines with a full disk
	// restarted lists the machines that were down at some time.
	restarted []int
	// destroyed is the machine whose disk was wiped or corrupted, or none.
	destroyed   int
	destroyedID string // its node ID at that time
	corrupt     bool
	// flips holds the damage of flipAll, by machine.
	flips map[int][]Flip
	// throttled lists the machines whose full syncs are slow.
	throttled []int
	// command is the round's operator command, if any. It may discard the copies on the reserved
	// machines, or depend on them, so their disks are not destroyed.
	command  *Command
	reserved []int
	// recovered is set after a recovery, from which the Raft group may still have too few voters to
	// lose a disk.
	recovered bool
	// resharding is set once a key-by-key migration has started.
	resharding bool
	background sync.WaitGroup // commands and migrations
}

func (r *Run) newRound(scripted bool) *round {
	return &round{
		Run: r, scripted: scripted, focus: pick(r.rng, r.shards), inUse: members(r.shards),
		stopped: make(map[int]bool), full: make(map[int]bool), flips: make(map[int][]Flip), destroyed: none,
	}
}

func (r *round) run(ctx context.Context, planned []fault) error {
	r.Logf("new round; the shards are %v, primaries first", r.shards)
	stop := r.ledger.StartClients(ctx)
	stopScrubs := r.scrubber.Start(ctx, r.rng.Uint64())
	err := r.inject(ctx, planned)
	if err == nil {
		err = r.repair(ctx)
	}
	if stopScrubs(); err == nil {
		err = r.scrubber.Finish(ctx, r.addrs(members(r.shards)...))
	}
	if err = errors.Join(stop(), err); err != nil {
		return err
	}
	return r.ledger.Verify(ctx, r.addr(r.shards[0].primary()))
}

// failoverTime is enough for an automatic failover with a node timeout of one second.
const failoverTime = 2500 * time.Millisecond

// inject injects the faults and then ends them.
func (r *round) inject(ctx context.Context, planned []fault) error {
	ctx, interrupt := context.WithCancel(ctx)
	defer r.background.Wait()
	defer interrupt()
	for _, f := range planned {
		r.Logf("fault: %s", f.name)
		err := f.inject(r, ctx)
		if !r.scripted && (errors.Is(err, errSkipped) || errors.Is(err, errors.ErrUnsupported)) {
			r.Logf("skipped %s", f.name)
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		r.injected[f.name]++
		if err := wake.Sleep(ctx, r.delay()); err != nil {
			return err
		}
	}
	return r.endFaults()
}

// delay returns the time until the next event. Its scale is that of a request, of a slot migration
// or of a failover.
func (r *round) delay() time.Duration {
	if r.scripted {
		return failoverTime
	}
	scale := pick(r.rng, []time.Duration{20 * time.Millisecond, 700 * time.Millisecond, failoverTime})
	return time.Duration(r.rng.Int64N(int64(scale)))
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }
