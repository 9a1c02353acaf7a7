package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// campaign is a complete run. Each round injects faults under load, heals them and checks the
// histories.
type campaign struct {
	seed       uint64
	duration   time.Duration
	workers    int
	interval   time.Duration
	faultNames string // comma-separated fault names; "" for the default
	useProxy   bool
	// firstRounds has the scripts of the first rounds. They run regardless of duration.
	firstRounds []string
	fleet       fleetOptions
	out         io.Writer

	mu           sync.Mutex // guards out
	began        time.Time
	cluster      *fleet
	store        *lincheck.Workload
	router       *lincheck.Router
	probes       []*probe
	tracker      *lincheck.OwnerTracker
	cold         *coldRun  // nil without -cold
	churn        *churn    // nil without maxdisk
	proxy        *proxyRun // nil without -proxy
	search       *searchRun
	faults       *durability.Run
	indexedKeys  []string // a sample, whose slots migrate
	purges       purges
	scrubber     *durability.Scrubber
	storage      storageStats
	checked      int
	compared     int // keys compared with their replicas
	inconclusive int // objects whose linearizability check timed out or does not apply
	injected     map[string]*faultStats
}

// faultStats holds the statistics for one kind of fault.
type faultStats struct {
	times int
	gaps  []time.Duration
}

// random returns an independent random stream derived from the run's seed.
func (c *campaign) random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(c.seed, stream)) }

// choose returns a random element of from.
func choose[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

// violation reports a broken guarantee.
type violation struct{ text string }

func (v violation) Error() string { return "VIOLATION: " + v.text }

// errInterrupted fails a run that has found no violation, but has not completed its checks.
var errInterrupted = errors.New("interrupted before the last checks were complete")

func (c *campaign) logf(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.out, "%9.3f  %s\n", time.Since(c.began).Seconds(), fmt.Sprintf(format, args...))
}

// run starts the cluster and injects faults until the duration elapses, ctx is done or a check
// fails. On failure, the directory is kept.
func (c *campaign) run(ctx context.Context) (err error) {
	c.began, c.injected, c.fleet.logf = time.Now(), make(map[string]*faultStats), c.logf
	c.logf("seed %d, %d shards with %d replicas each, replication-acks %d, directory %s", c.seed, c.fleet.shards, c.fleet.replicas, c.fleet.acks, c.fleet.dir)
	if c.cluster, err = newFleet(ctx, c.fleet); err != nil {
		return err
	}
	bed := c.newTestbed()
	defer func() {
		if err = errors.Join(err, bed.Heal()); err != nil {
			c.cluster.saveDiagnostics()
		}
		c.cluster.close(err != nil)
		c.report(err)
	}()
	c.logf("cluster formed")
	c.store, c.router, c.tracker = lincheck.NewWorkload(c.seed, c.began), lincheck.NewRouter(c.cluster.Cluster), &lincheck.OwnerTracker{Cluster: c.cluster.Cluster}
	if err := c.prepareFaults(ctx, bed); err != nil {
		return err
	}
	if c.search, err = c.startSearch(ctx); err != nil {
		return err
	}
	defer c.search.stop()
	c.logf("search indexes created")
	if c.fleet.cold {
		if c.cold, err = c.startCold(ctx); err != nil {
			return err
		}
		defer c.cold.stop()
	}
	if c.fleet.maxDisk > 0 {
		if c.churn, err = c.startChurn(ctx); err != nil {
			return err
		}
		defer c.churn.stop()
	}
	if c.useProxy {
		if c.proxy, err = c.startProxy(); err != nil {
			return err
		}
		defer c.proxy.node.Kill()
	}
	stop := c.load(ctx)
	defer stop()
	c.scrubber = &durability.Scrubber{Cluster: c.cluster.Cluster, Interval: scrubInterval}
	stopScrubs := c.scrubber.Begin(ctx, false)
	return cmp.Or(c.rounds(ctx), stopScrubs())
}

// load starts workers and probes.
func (c *campaign) load(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for i := range c.workers {
		wg.Go(func() { c.store.RunWorker(ctx, i, c.workloadRouter(), c.interval) })
	}
	for i := range 2 * c.fleet.shards {
		p := newProbe(c.workloadRouter(), probeKey(i, 2*c.fleet.shards), c.seed+uint64(i))
		c.probes = append(c.probes, p)
		wg.Go(func() { p.run(ctx) })
	}
	for i := range c.fleet.shards {
		wg.Go(func() { newFiller(c.workloadRouter(), c.seed+uint64(100+i)).run(ctx) })
	}
	if c.fleet.acks == 0 {
		wg.Go(func() { c.tracker.Run(ctx) })
	}
	if c.proxy != nil {
		c.proxy.finishClients = c.startProxyClients(ctx)
		wg.Go(func() { <-ctx.Done(); c.proxy.finishClients() })
	}
	return func() { cancel(); wg.Wait() }
}

// probeKey returns a key in the i-th of n equal slot ranges.
func probeKey(i, n int) string {
	for try := 0; ; try++ {
		key := fmt.Sprintf("probe:%d", try)
		if int(keys.Slot([]byte(key)))*n/(1<<14) == i {
			return key
		}
	}
}

const (
	// recoveryTimeout is the time within which the cluster must recover unaided once all faults are
	// healed.
	recoveryTimeout = 90 * time.Second
	settleTime      = 700 * time.Millisecond
)

func (c *campaign) rounds(ctx context.Context) error {
	rng := c.random(1)
	_ = wake.Sleep(ctx, time.Second)
	for round := 1; ctx.Err() == nil && (round <= max(1, len(c.firstRounds)) || time.Since(c.began) < c.duration); round++ {
		if err := c.round(ctx, round); err != nil {
			return err
		}
		if err := c.damageStorage(ctx, rng, round); err != nil {
			return err
		}
		if err := c.cold.violation(); err != nil {
			return err
		}
		if round%10 == 0 {
			if err := c.recheckSettled(ctx); err != nil {
				return err
			}
			c.progress()
		}
	}
	return c.finalCheck(ctx)
}

// prepareFaults sets up the rounds. A ledger runs beside the campaign's own workloads.
func (c *campaign) prepareFaults(ctx context.Context, bed *testbed) (err error) {
	o := durability.Options{
		Testbed: bed, Cluster: c.cluster.Cluster, Seed: c.seed, Logf: c.logf, Faults: cmp.Or(c.faultNames, defaultFaults),
		Keys: func() []string { return append(c.store.KeysInUse(), c.indexedKeys...) },
	}
	if c.fleet.replicas > 0 && c.fleet.acks > 0 { // the log is too short for complete rollback files
		ledger, err := durability.NewLedger(ctx, o.Cluster, c.seed)
		if err != nil {
			return err
		}
		o.Checks = append(o.Checks, ledger)
	}
	c.faults, err = durability.Start(o)
	return err
}

// defaultFaults omits the destructive faults, which can leave gaps in the backup and make cold
// reads fail. The campaign damages files between rounds instead.
const defaultFaults = "graceful,transient"

func (c *campaign) injectFaults(ctx context.Context, round int) (*durability.Report, error) {
	if round <= len(c.firstRounds) {
		return c.faults.ScriptedRound(ctx, c.firstRounds[round-1])
	}
	return c.faults.RandomRound(ctx)
}

// round injects faults, waits for the cluster to recover, and checks the operations that ran in the
// meantime.
func (c *campaign) round(ctx context.Context, round int) error {
	purge, err := c.startPurge(ctx)
	if err != nil {
		return err
	}
	defer purge.stop()
	from := time.Now()
	report, err := c.injectFaults(ctx, round)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return violation{err.Error()}
	}
	c.recordDowntime(from, report)
	_ = wake.Sleep(ctx, settleTime)
	if err := c.checkPurge(ctx, purge); err != nil && ctx.Err() == nil {
		return err
	}
	if err := errors.Join(c.checkChurn(), c.checkSearch(ctx), c.checkProxy(ctx)); err != nil {
		return err
	}
	return c.checkObjects(ctx, c.store.TakeRetired())
}

// recordDowntime records how long slots were unavailable for writes, under each fault of the round.
func (c *campaign) recordDowntime(from time.Time, round *durability.Report) {
	var gaps []time.Duration
	for _, p := range c.probes {
		gaps = append(gaps, p.longest(from, round.Recovered.Add(time.Second)).Round(10*time.Millisecond))
	}
	for _, name := range round.Faults {
		t := cmp.Or(c.injected[name], new(faultStats))
		c.injected[name] = &faultStats{t.times + 1, append(t.gaps, gaps...)}
	}
	c.logf("healthy after %.2f s; longest write outage per slot range: %v", round.Recovered.Sub(round.Healed).Seconds(), gaps)
}

// readTimeout limits the final read of an object on a healthy cluster.
const readTimeout = time.Minute

// checkObjects does a final read of each object and checks its history.
func (c *campaign) checkObjects(ctx context.Context, objects []*lincheck.Object) error {
	cl := lincheck.NewClient(c.workloadRouter(), c.seed)
	defer cl.Close()
	for _, o := range objects {
		text, err := c.readAll(ctx, cl, o)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if err := c.checkHistory(o); err != nil {
			return err
		}
		c.checked++
		c.deleteObject(ctx, cl, c.store.Settle(o, text))
	}
	return nil
}

// readAll reads the complete state of an object that is no longer written.
func (c *campaign) readAll(ctx context.Context, cl *lincheck.Client, o *lincheck.Object) (text string, err error) {
	limited, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if text, err = o.ReadAll(limited, cl); err != nil && ctx.Err() == nil {
		return "", c.reportViolation(o, fmt.Sprintf("%s was unreadable for %v", o.Name(), readTimeout))
	}
	return text, nil
}

func (c *campaign) checkHistory(o *lincheck.Object) error {
	if c.fleet.acks == 0 {
		if wrong := c.tracker.Check(o); wrong != "" {
			return c.reportViolation(o, wrong)
		}
		return nil
	}
	switch o.Check() {
	case porcupine.Illegal:
		return c.reportViolation(o, "the history of "+o.Name()+" is not linearizable")
	case porcupine.Unknown:
		c.inconclusive++
	}
	return nil
}

// reportViolation saves the history of the offending object and returns the violation.
func (c *campaign) reportViolation(o *lincheck.Object, text string) error {
	path := filepath.Join(c.fleet.dir, "history-"+strings.ReplaceAll(o.Name(), ":", "-")+".txt")
	if err := os.WriteFile(path, []byte(text+"\n"+o.String()), 0o644); err != nil {
		return errors.Join(violation{text}, err)
	}
	return violation{fmt.Sprintf("%s (slot %d; see %s)", text, o.Slot(), path)}
}

// deleteObject deletes the keys of an object that will not be checked again.
func (c *campaign) deleteObject(ctx context.Context, cl *lincheck.Client, o *lincheck.Object) {
	if o == nil {
		return
	}
	cl.Do(ctx, append([]string{"DEL"}, o.Keys()...))
}

// recheckSettled checks that verified objects have not changed. It does nothing without replica
// acknowledgements, because a failover may then lose writes.
func (c *campaign) recheckSettled(ctx context.Context) error {
	if c.fleet.acks == 0 {
		return nil
	}
	cl := lincheck.NewClient(c.workloadRouter(), c.seed)
	defer cl.Close()
	for _, s := range c.store.AllSettled() {
		text, err := c.readAll(ctx, cl, s.Object)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if text != s.Text {
			return c.reportViolation(s.Object, fmt.Sprintf("%s was %q at its last read and is %q now", s.Object.Name(), s.Text, text))
		}
	}
	return nil
}

// finalCheck verifies all objects, the replicas and a restored backup.
func (c *campaign) finalCheck(ctx context.Context) error {
	if ctx.Err() != nil {
		return errInterrupted
	}
	c.store.RetireAll()
	if err := poll.Retry(ctx, readTimeout, c.store.InUse); err != nil && ctx.Err() == nil {
		return violation{fmt.Sprintf("operation hangs on a healthy cluster: %v", err)}
	}
	if err := c.checkObjects(ctx, c.store.TakeRetired()); err != nil {
		return err
	}
	if err := c.recheckSettled(ctx); err != nil {
		return err
	}
	c.search.stop()
	if c.proxy != nil {
		c.proxy.finishClients()
	}
	if err := errors.Join(c.checkSearch(ctx), c.checkProxy(ctx)); err != nil {
		return err
	}
	if err := c.finishCold(ctx); err != nil {
		return err
	}
	if err := c.finishChurn(ctx); err != nil && ctx.Err() == nil {
		return err
	}
	if err := c.compareReplicas(ctx); err != nil {
		return err
	}
	if err := c.scrubber.Verify(ctx, &durability.Report{Members: c.cluster.addrs()}); err != nil && ctx.Err() == nil {
		return violation{err.Error()}
	}
	survivors, err := c.compareSurvivors(ctx)
	if err != nil && ctx.Err() == nil {
		return err
	}
	c.logf("%d keys match between primaries and replicas", c.compared+len(survivors))
	if err := c.restore(ctx, survivors); err != nil {
		return err
	}
	if ctx.Err() != nil { // the checks above then end early
		return errInterrupted
	}
	c.progress()
	return nil
}

func (c *campaign) progress() {
	operations, unknown, rejected := c.store.Counts()
	c.logf("%d operations, %d with unknown outcome, %d rejected; %d histories checked, %d inconclusive; no violations", operations, unknown, rejected, c.checked, c.inconclusive)
	c.logf("%d deletes by pattern checked, %d of them run again after a failure; %d keys evicted", c.purges.verified, c.purges.repeated, c.churn.evicted())
	c.logf("%v", c.faults)
	c.logf("%v", c.search)
	c.logf("%v; %v", c.scrubber, c.storage)
	if c.proxy != nil {
		c.logf("%v", c.proxy)
	}
	if c.cold != nil {
		// The error is ignored, because the minimum share applies only to the complete run.
		text, _ := c.coldShare()
		c.logf("%s", text)
	}
}

// report prints the summary of the run.
func (c *campaign) report(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.out, "\nWrite outage per slot range, in seconds\n%-28s %6s %8s %8s\n", "rounds with", "times", "median", "worst")
	for _, name := range slices.Sorted(maps.Keys(c.injected)) {
		t := c.injected[name]
		slices.Sort(t.gaps)
		fmt.Fprintf(c.out, "%-28s %6d %8.2f %8.2f\n", name, t.times, t.gaps[len(t.gaps)/2].Seconds(), t.gaps[len(t.gaps)-1].Seconds())
	}
	if c.router != nil {
		fmt.Fprintln(c.out, "\nError replies other than redirects")
		counts := c.errorCounts()
		for _, text := range slices.Sorted(maps.Keys(counts)) {
			fmt.Fprintf(c.out, "%7d  %s\n", counts[text], text)
		}
	}
	if c.scrubber != nil {
		fmt.Fprintf(c.out, "\n%v\n%v\n", c.scrubber, c.storage)
	}
	if err != nil {
		fmt.Fprintf(c.out, "\n%v\nLogs and histories are kept in %s; seed %d\n", err, c.fleet.dir, c.seed)
		return
	}
	fmt.Fprintf(c.out, "\nNo violations found.\n")
}
