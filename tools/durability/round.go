package durability

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

const (
	// none stands for no machine.
	none = -1
	// failoverTime is enough for an automatic failover with a node timeout of one second.
	failoverTime = 2500 * time.Millisecond
)

// step is a fault, and the time until the next one.
type step struct {
	fault
	hold time.Duration
	// probed is set if the shards must then serve, unless the faults so far excuse them.
	probed bool
}

// round is the state of one round.
type round struct {
	*Run
	scripted bool
	report   Report
	// focus is the shard that most faults hit, because data is lost when faults meet in one shard.
	focus shard

	inUse   []int        // the members, and the spares that the round has started
	stopped map[int]bool // machines whose node was stopped on purpose
	full    map[int]bool // machines with a full or small disk
	// restarted lists the machines that were down at some time.
	restarted []int
	// destroyed is the machine whose copy the round has damaged, or none.
	destroyed   int
	destroyedID string // its node ID at that time
	damage      damage
	flipped     []Flip // on any machine
	// forgotten lists the machines that were replaced while they were down.
	forgotten []int
	bulk      []string // the keys of loadBulk
	// flips holds the damage of flipAll, by machine.
	flips map[int][]Flip
	// hindered holds the machines that a current fault may keep from voting or serving, although
	// they run. behind holds those that may have missed writes at any time of the round.
	hindered, behind map[int]bool
	// reverts undoes the changes of directives, if called in reverse order.
	reverts []func()
	// command is the round's operator command, if any. It may discard the copies on the reserved
	// machines, or depend on them, so their disks are not destroyed.
	command  *Command
	reserved []int
	// recovered is set after a recovery, from which the Raft group may still have too few voters to
	// lose a disk.
	recovered bool
	// resharding is set once a key-by-key migration has started.
	resharding bool
	moved      []uint16       // the slots of all planned migrations
	background sync.WaitGroup // commands and migrations
}

func (r *Run) newRound(scripted bool) *round {
	return &round{
		Run: r, scripted: scripted, focus: pick(r.rng, r.shards), inUse: members(r.shards),
		report:  Report{Lossless: true, maxLoss: r.maxLoss, forced: make(map[int]bool), impaired: make(map[int]bool), dataDir: r.Testbed.DataDir},
		stopped: make(map[int]bool), full: make(map[int]bool), flips: make(map[int][]Flip), destroyed: none,
		hindered: make(map[int]bool), behind: make(map[int]bool),
	}
}

func (r *round) run(ctx context.Context, plan []step) (*Report, error) {
	r.Logf("new round; the shards are %v, primaries first", r.shards)
	if slices.ContainsFunc(plan, func(s step) bool { return s.name == tightResync }) {
		if err := r.loadBulk(ctx); err != nil {
			return nil, err
		}
	}
	var stops []func() error
	for _, c := range r.Checks {
		stops = append(stops, c.Begin(ctx, !slices.ContainsFunc(plan, r.mayLoseWrites)))
	}
	err := r.inject(ctx, plan)
	if err == nil {
		r.report.Healed = time.Now()
		err = r.repair(ctx)
	}
	if err == nil {
		err = r.deleteBulk(ctx)
	}
	r.report.Recovered, r.report.Members = time.Now(), r.addrs(members(r.shards)...)
	for _, stop := range stops {
		err = errors.Join(stop(), err)
	}
	for _, c := range r.Checks {
		if err == nil {
			err = c.Verify(ctx, &r.report)
		}
	}
	if err != nil {
		r.logTables()
		return nil, fmt.Errorf("after %v: %w", r.report.Faults, err)
	}
	r.slotsOpen.Store(false)
	return &r.report, nil
}

func (r *round) mayLoseWrites(s step) bool { return s.class != graceful && r.acks == 0 }

// acceptLoss records that the operator has promoted one of some machines, however far it is behind.
// The others may then need a sync.
func (r *round) acceptLoss(machines []int) {
	for _, m := range machines {
		r.report.forced[m], r.behind[m] = true, true
	}
}

// shardOf returns the machines that share a machine's shard, or may have joined it in this round.
func (r *round) shardOf(m int) shard {
	for _, s := range r.shards {
		if slices.Contains(s, m) {
			return slices.Concat(s, without(r.inUse, members(r.shards)...))
		}
	}
	return r.inUse
}

// inject injects the faults and then ends them.
func (r *round) inject(ctx context.Context, plan []step) error {
	ctx, interrupt := context.WithCancel(ctx)
	defer r.background.Wait()
	defer interrupt()
	for _, s := range plan {
		r.Logf("fault: %s", s.name)
		err := s.inject(r, ctx)
		if !r.scripted && errors.Is(err, errSkipped) || errors.Is(err, errors.ErrUnsupported) {
			r.Logf("skipped %s", s.name)
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		r.injected[s.name]++
		r.report.Faults = append(r.report.Faults, s.name)
		r.report.Lossless = r.report.Lossless && !r.mayLoseWrites(s)
		if err = wake.Sleep(ctx, s.hold); err == nil && s.probed && r.mustServe() {
			_ = wake.Sleep(ctx, failoverTime-s.hold) // a failed primary may still have its lease
			err = r.checkAvailable(ctx)
		}
		if err = errors.Join(err, r.checkForgotten()); err != nil {
			return err
		}
	}
	return r.endFaults()
}

// delay returns the time until the next event within a fault.
func (r *round) delay() time.Duration {
	if r.scripted {
		return failoverTime
	}
	return randomDelay(r.rng)
}

// request sends a command that other faults may cause to fail, and reports whether it succeeded.
func (r *round) request(m int, command ...string) bool {
	_, err := r.Cluster.Query(r.addr(m), command...)
	r.Logf("%s on node%d: %v", strings.Join(command, " "), m, err)
	return err == nil
}

func (r *round) shuffled(machines []int) []int {
	machines = slices.Clone(machines)
	r.rng.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	return machines
}

// endFaults heals the network and the disks, and starts the stopped nodes in random order.
func (r *round) endFaults() error {
	for _, m := range without(r.inUse, r.running(r.inUse)...) {
		if !r.stopped[m] {
			return fmt.Errorf("node%d exited unexpectedly", m)
		}
	}
	if err := errors.Join(r.Testbed.Heal(), r.undoFlips()); err != nil {
		return err
	}
	for m := range r.full {
		if r.has(m, squeezed) {
			continue
		}
		if err := r.Testbed.GrowDisk(m); err != nil {
			return err
		}
	}
	clear(r.full)
	clear(r.hindered)
	for _, revert := range slices.Backward(r.reverts) {
		revert()
	}
	r.reverts = nil
	return r.start(r.shuffled(r.inUse)...)
}
