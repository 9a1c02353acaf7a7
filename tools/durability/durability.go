// Package durability injects faults into a cluster, and checks the four promises of
// docs/reference/guarantees.md. It has the only catalog of faults.
//
// A Run consists of rounds. Each one starts with a healthy cluster, and injects overlapping faults
// while the workloads of its Checks run. It then ends the faults, repairs the cluster as the manual
// tells an operator to, and lets each Check verify the result. A round destroys at most one disk,
// so the faults alone never destroy every copy.
//
// The round itself checks that there is no needless outage. A Ledger checks the promises on lost
// writes, and a Scrubber that the members of a shard never differ.
//
// The machines are behind the Testbed interface, which both the simulation
// (cmd/cairn/internal/node/sim) and real processes (tools/torture) implement.
package durability

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/lincheck"
)

// Options configures a Run.
type Options struct {
	Testbed Testbed
	// Cluster has the addresses of all machines, of which the first is a member. If there are no
	// spares, no node is added or removed.
	Cluster lincheck.Cluster
	Seed    uint64
	// Faults limits random rounds to a comma-separated list of FaultNames, unless it is empty.
	Faults string
	Checks []Check
	// Keys, if set, returns keys whose slots are worth migrating, besides those of a Ledger.
	Keys func() []string
	Logf func(format string, args ...any)
}

// Check is a workload, and a property that must hold for it.
type Check interface {
	// Begin starts the workload before a round's first fault. lossless is set if the planned faults
	// may lose no write. stop returns any violation that the workload has already seen.
	Begin(ctx context.Context, lossless bool) (stop func() error)
	// Verify is called after stop, if the cluster is healthy again.
	Verify(ctx context.Context, round *Report) error
}

// Report describes a round, and what its faults entitle the cluster to lose.
type Report struct {
	// Faults lists the injected faults, which ended at Healed. The cluster was healthy at
	// Recovered.
	Faults            []string
	Healed, Recovered time.Time
	// Members has the addresses of the cluster's nodes.
	Members []string
	// Lossless is set if no acknowledged write may be lost: all faults were graceful, or the nodes
	// use replication-acks and the operator has not overridden it.
	Lossless bool

	// maxLoss is the period whose writes a failover may lose, or 0 if there is no bound.
	maxLoss time.Duration
	// destroyed lists erased writes that had no other copy: unsynced ones in a power failure, and
	// those after the snapshot to which a shard's only current disk is restored.
	destroyed []erasure
	// forced holds the members of the shards in which the operator has accepted a larger loss, and
	// a primary whose erased disk had the only current copy.
	forced map[int]bool
	// erased lists the writes that the faults themselves have removed from disks.
	erased []erasure
	// impaired holds the machines that may have been unable to read or save discarded writes.
	impaired map[int]bool
	dataDir  func(machine int) (vfs.FS, string)
}

// erasure is a period whose writes may be missing from a machine's disk.
type erasure struct {
	machine  int
	from, to time.Time
}

// Run is a sequence of rounds on one cluster.
type Run struct {
	Options
	settings
	// plans is separate from rng, whose use depends on timing, so that a seed fixes the faults.
	plans, rng *rand.Rand
	enabled    []fault
	shards     []shard // as of the end of the last round
	elastic    bool    // the run started with spares
	injected   map[string]int
	outcomes   map[string]int // of repairs
	served     int            // checks that the shards serve during faults

	reshards  atomic.Int64
	slotsOpen atomic.Bool
}

// Start prepares a run on a healthy cluster.
func Start(o Options) (r *Run, err error) {
	r = &Run{
		Options: o, plans: rand.New(rand.NewPCG(o.Seed, 2)), rng: rand.New(rand.NewPCG(o.Seed, 0)),
		enabled: catalog, injected: make(map[string]int), outcomes: make(map[string]int),
	}
	if o.Faults != "" {
		if r.enabled, err = faultsNamed(strings.Split(o.Faults, ",")); err != nil {
			return nil, err
		}
	}
	if r.settings, err = readSettings(o.Cluster); err != nil {
		return nil, err
	}
	r.shards, err = r.readShards(0)
	r.elastic = len(members(r.shards)) < len(r.machines())
	return r, err
}

// String summarizes the rounds so far.
func (r *Run) String() string {
	return fmt.Sprintf("%v; %d checks of availability; faults: %s; repairs: %s", r.Checks, r.served, tally(r.injected), tally(r.outcomes))
}

func tally(counts map[string]int) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		texts = append(texts, fmt.Sprint(name, " ", counts[name]))
	}
	return cmp.Or(strings.Join(texts, ", "), "none")
}

// RandomRound runs a round of three to six random faults. Without replication-acks, all of them are
// graceful in a third of the rounds.
func (r *Run) RandomRound(ctx context.Context) (*Report, error) {
	onlyGraceful := r.plans.IntN(3) == 0 && r.acks == 0 && slices.ContainsFunc(r.enabled, func(f fault) bool { return f.class == graceful })
	var weighted []fault
	for _, f := range r.enabled {
		if f.class == graceful || !onlyGraceful {
			weighted = append(weighted, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	plan := make([]step, 3+r.plans.IntN(4))
	for i := range plan {
		plan[i] = step{pick(r.plans, weighted), randomDelay(r.plans), r.plans.IntN(5) < 2}
	}
	if r.plans.IntN(2) == 0 {
		plan[len(plan)-1].hold = failoverTime
	}
	return r.newRound(false).run(ctx, plan)
}

// ScriptedRound runs a round that injects faults into one shard. In a script such as
// "move+kill,start", a comma gives the previous fault time to take effect, unlike a plus sign.
func (r *Run) ScriptedRound(ctx context.Context, script string) (*Report, error) {
	var plan []step
	for group := range strings.SplitSeq(script, ",") {
		faults, err := faultsNamed(strings.Split(group, "+"))
		if err != nil {
			return nil, err
		}
		for _, f := range faults {
			plan = append(plan, step{fault: f, hold: upTo(r.plans, requestTimeout)})
		}
		plan[len(plan)-1].hold = failoverTime
	}
	plan[len(plan)-1].probed = true
	return r.newRound(true).run(ctx, plan)
}

// randomDelay returns a time on the scale of a request, of a slot migration or of a failover.
func randomDelay(rng *rand.Rand) time.Duration {
	return upTo(rng, pick(rng, []time.Duration{20 * time.Millisecond, 700 * time.Millisecond, failoverTime}))
}

func upTo(rng *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(limit)))
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }
