// Command crash kills a cairn process at random times while clients write every data type. After
// each kill it verifies that no acknowledged write is lost, that no write is torn, that random
// search indexes agree with their keys, and that "cairn check" passes.
//
//	go run ./tools/crash -kills 100
//	go run ./tools/crash -kills 100 -cold    most reads go to table files; see package coldreads
//
// Arguments after "--" are directives for the node.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// campaign is a run against one server.
type campaign struct {
	node    *testnode.Node
	kills   int
	workers int
	seed    uint64
	longest time.Duration // maximum time between kills
	redis70 bool          // the server is Redis 7.0, not cairn
	check   func() error  // verifies the data directory while the node is down
	out     io.Writer
	args    []string   // directives
	cold    *coldRun   // nil without -cold
	search  *searchRun // nil with -cold, as it would distort the share of cached reads
}

func main() {
	policies := flag.String("policies", "always,everysec,no", "comma-separated appendfsync policies")
	kills := flag.Int("kills", 100, "number of kills per policy")
	workers := flag.Int("workers", 4, "number of writing connections")
	seed := flag.Uint64("seed", rand.Uint64N(1e9), "random seed for operations and kill times")
	longest := flag.Duration("longest", time.Second, "maximum time between kills")
	cold := flag.Bool("cold", false, "use tiny caches, a larger workload and periodic FLUSHALL")
	flag.Parse()
	binary, err := testnode.Build()
	if err != nil {
		slog.Error("crash", "err", err)
		os.Exit(1)
	}
	for policy := range strings.SplitSeq(*policies, ",") {
		if err := runPolicy(binary, policy, *cold, campaign{kills: *kills, workers: *workers, seed: *seed, longest: *longest, out: os.Stdout, args: flag.Args()}); err != nil {
			slog.Error("crash", "policy", policy, "seed", *seed, "err", err)
			os.Exit(1)
		}
	}
}

func runPolicy(binary, policy string, cold bool, c campaign) error {
	dir, err := os.MkdirTemp("", "cairn-crash")
	if err != nil {
		return err
	}
	c.args = slices.Concat([]string{"--appendfsync", policy}, smallSearchMemory, c.args)
	node, err := testnode.New(testnode.CairnOptions(binary, filepath.Join(dir, "node"), c.args...))
	if err != nil {
		return err
	}
	fmt.Fprintf(c.out, "appendfsync %s, seed %d, data in %s\n", policy, c.seed, dir)
	c.node, c.check = node, checkDir(binary, node.Dir)
	if cold {
		c.cold = newColdRun(node, c.seed, c.args)
	} else {
		c.search = newSearchRun(node, c.seed)
	}
	if err := c.run(); err != nil {
		return fmt.Errorf("%w (data kept in %s)", err, dir)
	}
	return os.RemoveAll(dir)
}

// checkDir returns a function that runs "cairn check" on dir.
func checkDir(binary, dir string) func() error {
	return func() error {
		out, err := exec.Command(binary, "check", dir).CombinedOutput()
		if err != nil {
			return fmt.Errorf("cairn check: %w\n%s", err, out)
		}
		return nil
	}
}

// run starts the node and then, for each kill, lets the workers write, kills the node, checks its
// data directory, restarts it and verifies the data.
func (c *campaign) run() error {
	rng := rand.New(rand.NewPCG(c.seed, 1))
	var workers []*worker
	for i := range c.workers {
		workers = append(workers, newWorker(i, c.seed))
		workers[i].redis70 = c.redis70
		if c.cold != nil {
			workers[i].interval = coldInterval
		}
	}
	if err := c.start(); err != nil {
		return err
	}
	defer func() { c.node.Kill() }()
	start, lastReport := time.Now(), time.Now()
	for kill := 1; kill <= c.kills; kill++ {
		if err := errors.Join(c.cold.prepare(kill, workers), c.search.prepare(kill)); err != nil {
			return fmt.Errorf("before kill %d: %w", kill, err)
		}
		if err := c.writeUntilKilled(workers, time.Duration(rng.Int64N(int64(c.longest)))); err != nil {
			return fmt.Errorf("before kill %d: %w", kill, err)
		}
		if err := c.check(); err != nil {
			return fmt.Errorf("after kill %d: %w", kill, err)
		}
		if err := c.restartAndVerify(workers); err != nil {
			return fmt.Errorf("after kill %d: %w", kill, err)
		}
		if time.Since(lastReport) > 5*time.Second || kill == c.kills {
			lastReport = time.Now()
			fmt.Fprintf(c.out, "  %d of %d kills, %d acknowledged operations verified, %v\n", kill, c.kills, acknowledged(workers), time.Since(start).Round(time.Second))
		}
	}
	c.search.report(c.out)
	return errors.Join(c.cold.report(c.out, acknowledged(workers)), c.node.Stop(30*time.Second))
}

func (c *campaign) start() error {
	c.cold.configure()
	return c.node.Start()
}

func acknowledged(workers []*worker) (n int) {
	for _, w := range workers {
		n += w.acked
	}
	return n
}

// writeUntilKilled runs all workers and kills the node after the given time.
func (c *campaign) writeUntilKilled(workers []*worker, after time.Duration) error {
	errs := make([]error, len(workers)+1)
	var wg sync.WaitGroup
	for i, w := range workers {
		wg.Go(func() { errs[i] = w.run(c.node) })
	}
	wg.Go(func() { errs[len(workers)] = c.search.write() })
	stopCold := c.cold.start()
	time.Sleep(after)
	c.node.Kill()
	wg.Wait()
	return errors.Join(append(errs, stopCold())...)
}

func (c *campaign) restartAndVerify(workers []*worker) error {
	if err := c.start(); err != nil {
		return err
	}
	conn, err := c.node.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	total := int64(0)
	for _, w := range workers {
		if err := w.verify(conn); err != nil {
			return err
		}
		total += int64(len(w.model))
	}
	v, err := conn.Must("DBSIZE")
	if err == nil && v.Int() != total {
		err = fmt.Errorf("DBSIZE is %d, want %d", v.Int(), total)
	}
	if err != nil {
		return err
	}
	return errors.Join(verifyExpires(conn, workers), c.cold.verify(), c.search.verify())
}

// verifyExpires compares the expires count in INFO with the number of keys that have a TTL.
func verifyExpires(conn *wire.Conn, workers []*worker) error {
	expires := 0
	for _, w := range workers {
		for k := range w.model {
			v, err := conn.Must("PTTL", k)
			if err != nil {
				return err
			}
			if v.Int() > 0 {
				expires++
			}
		}
	}
	v, err := conn.Must("INFO", "keyspace")
	if err != nil {
		return err
	}
	if want := fmt.Sprintf(",expires=%d,", expires); expires > 0 && !strings.Contains(v.Text, want) {
		return fmt.Errorf("%d keys have an expiry, but INFO reports %q", expires, v.Text)
	}
	return nil
}
