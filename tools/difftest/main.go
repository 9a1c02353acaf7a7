// Command difftest sends the same seeded random commands to Cairn and to an oracle (Redis 7.0,
// Redis 8.8 or Valkey 9.1) and compares the replies.
//
//	go run ./tools/difftest -commands 200000
//	go run ./tools/difftest -redis "$VALKEY" -events
//	go run ./tools/difftest -proxy 3
//	go run ./tools/difftest -redis "$REDIS8" -boundaries -restarts 2 -for 1h
//
// A difference is printed with its seed, the shortest sequence found that reproduces it, and both
// replies. Intended differences are listed in docs/reference/differences.md.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/testnode"
)

// maxPrintedSteps is the number of steps printed before a difference. The seed reproduces the rest.
const maxPrintedSteps = 40

// options configures a run.
type options struct {
	seed       uint64
	commands   int           // total number of commands
	duration   time.Duration // if positive, it limits the run instead of commands
	boundaries bool          // run boundary cases; families then names their shapes
	audit      bool          // end each case with an audit; see auditor
	perCase    int           // commands per case; each case starts empty
	families   []string
	small      bool // use low packing limits, so that most collections are unpacked
	restarts   int  // cases between restarts; 0 for two restarts mid-run
	maxDiffs   int
	shrinkFor  time.Duration
	replyStats bool // print the reply statistics at the end
	events     bool // also compare keyspace notifications
	proxy      proxySetup
	out        io.Writer
}

func main() {
	var o options
	var names, redis, cairn, both string
	var nodes int
	var selfPlay bool
	flag.Uint64Var(&o.seed, "seed", rand.Uint64N(1e9), "seed of the first case; case n has seed+n")
	flag.IntVar(&o.commands, "commands", 200_000, "commands to compare")
	flag.DurationVar(&o.duration, "for", 0, "run for this long, instead of for a number of commands")
	flag.BoolVar(&o.boundaries, "boundaries", false, "grow and shrink one value per case across its storage thresholds; implies -audit; -families selects from "+strings.Join(workload.Shapes(oracle.Redis8), ","))
	flag.BoolVar(&o.audit, "audit", false, "after each case, compare Cairn with its replica, kill it, run \"cairn check\" and compare it with its earlier state")
	flag.IntVar(&o.perCase, "case", 1000, "commands per case; each case starts with empty servers")
	flag.StringVar(&names, "families", "", "comma-separated command families: "+strings.Join(workload.Families(), ",")+" (default all)")
	flag.IntVar(&o.maxDiffs, "max-diffs", 10, "stop after this many kinds of differences")
	flag.DurationVar(&o.shrinkFor, "shrink", 10*time.Second, "time to spend shrinking a failing sequence")
	flag.StringVar(&redis, "redis", "redis-server", "server to compare with: "+oracle.Any.String())
	flag.StringVar(&both, "both", "", "additional arguments for both servers, such as \"--set-max-intset-entries 4\"")
	flag.StringVar(&cairn, "cairn", "", "additional arguments for Cairn, such as \"--packed-max-bytes 64\"")
	flag.IntVar(&nodes, "cluster", 0, "run this many Cairn nodes and migrate the keys' slots between them; Redis runs as a single-node cluster")
	flag.IntVar(&o.proxy.shards, "proxy", 0, "run \"cairn proxy\" in front of this many shards; a single shard accepts cross-slot requests")
	flag.BoolVar(&o.proxy.namespace, "namespace", false, "with -proxy: run in a namespace, with untagged keys")
	flag.BoolVar(&o.proxy.splitTransactions, "split-transactions", false, "with -proxy: let transactions span slots")
	flag.IntVar(&o.restarts, "restarts", 0, "restart once every this many cases (default: twice in the middle of the run)")
	flag.BoolVar(&o.small, "small", false, "start each case with low packing limits, so that most collections are unpacked")
	flag.BoolVar(&o.replyStats, "census", false, "report how often each command and option was sent, was rejected and returned an empty reply")
	flag.BoolVar(&o.events, "events", false, "also compare keyspace notifications")
	flag.BoolVar(&selfPlay, "self-play", false, "compare Redis with itself, to check the tester")
	flag.Parse()
	o.out = os.Stdout
	o.families, o.audit = o.validFamilies(), o.audit || o.boundaries
	if names != "" {
		o.families = strings.Split(names, ",")
	}
	if nodes > 0 && names == "" {
		o.families = workload.DataFamilies()
	}
	if err := run(o, redis, selfPlay, nodes, strings.Fields(both), strings.Fields(cairn)); err != nil {
		slog.Error("difftest", "err", err)
		os.Exit(1)
	}
}

func (o options) validFamilies() []string {
	if o.boundaries {
		return workload.Shapes(oracle.Redis8)
	}
	return workload.Families()
}

func run(o options, redis string, selfPlay bool, nodes int, both, cairn []string) error {
	for _, name := range o.families {
		if !slices.Contains(o.validFamilies(), name) {
			return fmt.Errorf("unknown family %q; valid families: %s", name, strings.Join(o.validFamilies(), ", "))
		}
	}
	switch {
	case o.proxy.shards > 0 && (nodes > 0 || selfPlay):
		return errors.New("-proxy cannot be combined with -cluster or -self-play")
	case o.audit && (o.proxy.shards > 0 || nodes > 0 || selfPlay):
		return errors.New("-audit and -boundaries need a standalone Cairn")
	case o.proxy.shards == 0 && o.proxy != proxySetup{}:
		return errors.New("-namespace and -split-transactions need -proxy")
	case o.proxy.shards > 1 && o.events:
		return errors.New("-events needs a single shard, because the notifications of several have no common order")
	}
	dir, err := os.MkdirTemp("", "difftest")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if nodes > 0 {
		both = append(both, clusterArgs...)
	}
	other := testnode.RedisOptions(redis, filepath.Join(dir, "other"), both...)
	if !selfPlay {
		binary, err := testnode.Build()
		if err != nil {
			return err
		}
		args := slices.Concat([]string{"--enable-debug-command", "yes"}, both, cairn)
		other = testnode.CairnOptions(binary, filepath.Join(dir, "cairn"), args...)
	}
	c := &comparison{}
	if c.redis, err = startServer(testnode.RedisOptions(redis, filepath.Join(dir, "redis"), both...)); err != nil {
		return err
	}
	defer c.redis.node.Kill()
	if o.proxy.shards > 0 {
		c.cairn, err = startProxy(other.Command[0], dir, o.proxy, slices.Concat(both, cairn)...)
	} else {
		c.cairn, err = startServer(other)
	}
	if err != nil {
		return err
	}
	defer c.cairn.kill()
	if nodes > 0 {
		end, err := c.startCluster(other, nodes, o.seed)
		if err != nil {
			return err
		}
		defer end()
	}
	if o.audit {
		end, err := c.startAudits(o, other.Command[0], dir)
		if err != nil {
			return err
		}
		defer end()
	}
	found, err := c.campaign(o)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, c.cairn.node.LogTail(4000))
	}
	if found > 0 {
		return fmt.Errorf("%d differences", found)
	}
	return nil
}

func startServer(o testnode.Options) (*server, error) {
	n, err := testnode.New(o)
	if err != nil {
		return nil, err
	}
	return &server{node: n}, n.Start()
}

// startAudits starts the nodes for audits and boundary cases, which run until end is called.
func (c *comparison) startAudits(o options, program, dir string) (end func(), err error) {
	if c.auditor, err = startAuditor(program, c.cairn.node, filepath.Join(dir, "replica")); err != nil {
		return nil, err
	}
	if !o.boundaries {
		return c.auditor.replica.Kill, nil
	}
	reference, err := startServer(testnode.CairnOptions(program, filepath.Join(dir, "reference"), "--enable-debug-command", "yes"))
	if err != nil {
		c.auditor.replica.Kill()
		return nil, err
	}
	c.own = &comparison{redis: reference, cairn: c.cairn, oracle: oracle.Redis8, auditor: c.auditor, cairnIsOracle: true}
	return func() { c.auditor.replica.Kill(); reference.kill() }, nil
}

// startCluster turns Redis into a single-node cluster and Cairn into a cluster of the given size.
// Slots migrate between Cairn's nodes until end is called.
func (c *comparison) startCluster(o testnode.Options, nodes int, seed uint64) (end func(), err error) {
	all := []*testnode.Node{c.cairn.node}
	kill := func() {
		for _, n := range all[1:] {
			n.Kill()
		}
	}
	for i := 1; i < nodes && err == nil; i++ {
		options := o
		options.Dir = fmt.Sprint(o.Dir, i)
		var s *server
		if s, err = startServer(options); s != nil {
			all = append(all, s.node)
		}
	}
	if err = errors.Join(err, c.formClusters(all, seed)); err != nil {
		kill()
		return nil, err
	}
	c.cairn.cluster.mover.start()
	return func() { c.cairn.cluster.mover.close(); kill() }, nil
}

// formClusters forms both clusters.
func (c *comparison) formClusters(nodes []*testnode.Node, seed uint64) error {
	if err := testnode.FormCluster([]*testnode.Node{c.redis.node}, retryTimeout); err != nil {
		return err
	}
	c.cairn.cluster = newCluster(nodes, seed)
	return testnode.FormCluster(nodes, retryTimeout)
}

// clusterArgs enables cluster mode with a short node timeout, so that a killed node's grants do not
// block the other nodes for long.
var clusterArgs = []string{"--cluster-enabled", "yes", "--cluster-node-timeout", "2000"}

// campaign runs cases until it has sent the requested number of commands, and returns the number of
// differences. By default, the middle case includes a graceful restart and the next one a SIGKILL.
func (c *comparison) campaign(o options) (int, error) {
	info, err := c.redis.node.Info("server")
	if err != nil {
		return 0, err
	}
	if c.oracle, err = oracle.Identify(info); err != nil {
		return 0, err
	}
	if o.boundaries && len(c.shapes(o.families)) == 0 || !o.boundaries && !workload.Supports(c.oracle, o.families) {
		return 0, fmt.Errorf("%v has no commands of the families %q", c.oracle, o.families)
	}
	c.small = o.small
	if c.cairn.proxied() {
		c.redis.restrictions = newRestrictions(c.cairn.setup)
		defer fmt.Fprintln(o.out, c.redis.restrictions)
	}
	if o.replyStats {
		c.replyStats = newReplyStats()
		defer func() { c.replyStats.print(o.out) }()
	}
	if o.events {
		c.subscribers = &subscribers{}
	}
	shapes := c.shapes(o.families)
	cases := max((o.commands+o.perCase-1)/o.perCase, 2)
	executed, skipped, resets, found, start := 0, 0, 0, 0, time.Now()
	kinds := make(map[string]bool)
	progress := time.Now()
	for i := 0; o.duration <= 0 && i < cases || time.Since(start) < o.duration; i++ {
		seed, by := o.seed+uint64(i), c
		if o.boundaries && workload.IsOwn(shapeOf(seed, shapes)) {
			by, c.own.replyStats = c.own, c.replyStats
		}
		by.skipped, by.resets = 0, 0
		steps, d, err := by.runSeed(o, seed, shapes, o.restart(i, cases))
		if err != nil {
			return found, fmt.Errorf("seed %d: %w", seed, err)
		}
		executed, skipped, resets = executed+len(steps), skipped+by.skipped, resets+by.resets
		if d != nil {
			found++
			// Report only the first difference of each kind.
			if !kinds[d.kind()] {
				kinds[d.kind()] = true
				by.report(o, seed, steps, d)
			}
			if len(kinds) >= o.maxDiffs {
				break
			}
		}
		if time.Since(progress) > 5*time.Second {
			progress = time.Now()
			fmt.Fprintf(o.out, "%d cases, %d commands, %d differences, %v\n", i+1, executed, found, time.Since(start).Round(time.Second))
		}
	}
	fmt.Fprintf(o.out, "%d commands compared, %d skipped, %d differences from %v, %d resets, seeds from %d, %v\n", executed-skipped, skipped, found, c.oracle, resets, o.seed, time.Since(start).Round(time.Millisecond))
	if c.cairn.cluster != nil {
		fmt.Fprintln(o.out, c.cairn.cluster)
	}
	return found, checkSkipped(skipped, executed)
}

// runSeed generates and runs a case.
func (c *comparison) runSeed(o options, seed uint64, shapes []string, restart string) ([]step, *difference, error) {
	if o.boundaries {
		g := workload.New(workload.Options{Seed: seed, Oracle: c.oracle})
		return c.runBoundaries(g, shapeOf(seed, shapes), o.perCase, restart)
	}
	draw := workload.Options{Seed: seed, Oracle: c.oracle, Families: o.families, Proxy: c.cairn.proxied(), Tags: c.cairn.setup.tags(seed)}
	draw.Namespace, draw.SplitTransactions = c.cairn.setup.namespace, c.cairn.setup.splitTransactions
	if cl := c.cairn.cluster; cl != nil {
		draw.Tags = caseTags(seed)
		cl.mover.use(slotsOf(draw.Tags))
	}
	steps := workload.New(draw).Steps(o.perCase, restart)
	d, err := c.runCase(steps)
	return steps, d, err
}

// restart returns the kind of restart for case i, or "" for none.
func (o options) restart(i, cases int) string {
	kinds := []string{"TERM", "KILL"}
	switch {
	case o.restarts > 0 && i%o.restarts == o.restarts/2:
		return kinds[i/o.restarts%2]
	case o.restarts > 0:
		return ""
	case cases == 2:
		return kinds[i]
	}
	return map[int]string{cases / 2: kinds[0], cases/2 + 1: kinds[1]}[i]
}

// caseTags returns the hash tags for a case's keys in a cluster.
func caseTags(seed uint64) []string {
	return []string{fmt.Sprint("a", seed%1000), fmt.Sprint("b", seed%1000)}
}

func slotsOf(tags []string) (slots []uint16) {
	for _, tag := range tags {
		slots = append(slots, keys.Slot([]byte(tag)))
	}
	return slots
}

func (c *comparison) report(o options, seed uint64, steps []step, d *difference) {
	short, last := steps[:min(d.index+1, len(steps))], d
	if o.shrinkFor > 0 {
		short, last = c.shrink(steps, d, o.shrinkFor)
	}
	fmt.Fprintf(o.out, "difference with seed %d at step %d of %d\n", seed, d.index, len(steps))
	before := short[:max(0, min(last.index, len(short)))]
	if omitted := len(before) - maxPrintedSteps; omitted > 0 {
		fmt.Fprintf(o.out, "    (%d earlier steps omitted)\n", omitted)
		before = before[omitted:]
	}
	for _, s := range before {
		fmt.Fprintf(o.out, "    %v\n", s)
	}
	fmt.Fprintf(o.out, "  %v\n", last)
}
