package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"syscall"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/daemon"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/tuning"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load/bulk"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/slotshare"
	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/server/config"
)

// offlineFlags are the flags of a load that builds a data directory.
type offlineFlags struct {
	Dir    string `placeholder:"DIR" type:"path" help:"Build this new data directory offline, instead of sending commands to a node."`
	Node   string `placeholder:"N/OF" help:"With --dir: load only this node's share of the slots; 2/5 is the second of five nodes."`
	Memory string `placeholder:"SIZE" help:"With --dir: the memory to use, such as 2gb; by default half of the machine's or the cgroup's."`
	Config string `placeholder:"FILE" type:"path" help:"With --dir: the node's configuration file, for its compression and its limits on packed collections."`
}

const minLoadMemory = 64 << 20

// build runs an offline load.
func (c *loadCmd) build(out *output) error {
	if c.Addr != "" || c.follows() || c.Demo != "" || c.Limit != 0 || c.Scan || c.Replace && c.wantsDataset() || c.Verify || c.NoVerify {
		return usageError("--dir loads files without a server, so it excludes --addr, --demo, --follow (or CAIRN_FOLLOW) and their options")
	}
	o, conf, err := c.bulkOptions()
	if err != nil {
		return exitError{exitUsage, err}
	}
	if o.Inputs, err = c.offlineInputs(out); err != nil {
		return err
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(o.Memory))
	}
	result, err := runBulk(o, out.stderr)
	if err != nil {
		return explainLoadError(c.Dir, err)
	}
	for _, in := range o.Inputs {
		printIndented(out.stderr, in.Left.Lines())
		result.Failed += in.Left.Failed
	}
	fmt.Fprintf(out.stdout, "%d keys loaded\n", result.Keys)
	printNextSteps(out.stdout, c.Dir, o.Slots)
	if result.Databases > conf.Databases() {
		directive := "databases"
		if conf.ClusterEnabled() {
			directive = "cluster-databases"
		}
		fmt.Fprintf(out.stdout, "Database %d has keys, so set %s to at least %d.\n", result.Databases-1, directive, result.Databases)
	}
	if result.Failed > 0 {
		return fmt.Errorf("%d commands or values failed; %s holds the result of all others", result.Failed, c.Dir)
	}
	return c.checkSkipped(o.Inputs[0].Left)
}

// offlineInputs opens the files. With --key, they form a single input.
func (c *loadCmd) offlineInputs(out *output) (inputs []*load.Input, err error) {
	if c.wantsDataset() {
		left := new(load.LeftOut)
		d, err := c.openDataset(context.Background(), left) // its files stay open until the process exits
		if err != nil {
			return nil, err
		}
		return []*load.Input{d.Input()}, c.examine(out, d, left)
	}
	for _, path := range c.paths() {
		in, err := load.OpenInput(path, c.Commands, c.Encoding)
		if err != nil {
			return nil, err
		}
		in.Left.AllowPartial, in.Left.Loss = c.Partial, c.losses(out)
		if len(inputs) > 0 {
			in.FollowsOthers()
		}
		inputs = append(inputs, in)
	}
	return inputs, nil
}

// bulkOptions parses the flags, and also returns the configuration of the future node.
func (c *offlineFlags) bulkOptions() (o bulk.Options, conf *config.Config, err error) {
	o.Dir = c.Dir
	var overrides []string
	if c.Node != "" {
		share, err := slotshare.Parse(c.Node)
		if err != nil {
			return o, nil, err
		}
		o.Slots = share.Slots()
		overrides = []string{"--cluster-enabled", "yes"}
	}
	if o.Memory, err = c.memory(); err != nil {
		return o, nil, err
	}
	if conf, _, err = config.Load(c.Config, overrides); err != nil {
		return o, nil, err
	}
	if conf.ClusterEnabled() && o.Slots == nil { // the only primary of a cluster
		o.Slots = slotshare.All().Slots()
	}
	o.Store = daemon.StoreOptions(conf, daemon.Env{SetHeapLimit: tuning.SetHeapLimit})
	o.RedisVersion = conf.RedisVersion().String()
	return o, conf, nil
}

// memory returns the budget in bytes. The default is half of the available memory, which leaves the
// rest to the page cache and to the process that produces the input.
func (c *offlineFlags) memory() (int64, error) {
	if c.Memory == "" {
		return max(cmp.Or(tuning.AvailableMemory(), 1<<30)/2, minLoadMemory), nil
	}
	return parseMemoryFlag(c.Memory, minLoadMemory)
}

// parseMemoryFlag parses --memory as the memory-limit directive, so that it accepts the same units.
func parseMemoryFlag(text string, minimum int64) (int64, error) {
	conf, _, err := config.Load("", []string{"--memory-limit", text})
	if err != nil || conf.MemoryLimit() < minimum {
		return 0, fmt.Errorf("--memory %s: expected a size of at least %dmb, such as 512mb or 2gb", text, minimum>>20)
	}
	return conf.MemoryLimit(), nil
}

var errLoadInterrupted = errors.New("the load was interrupted")

// runBulk runs a load and shows its progress. On a signal it returns immediately: the load may be
// blocked on its input, and it tolerates the end of the process at any point.
func runBulk(o bulk.Options, stderr io.Writer) (bulk.Result, error) {
	ctx, stop := interruptible()
	defer stop()
	var bar *progress.Bar
	var barPhase bulk.Phase
	o.Progress = func(phase bulk.Phase, done, total int64) {
		if bar == nil || phase != barPhase {
			if bar != nil {
				bar.End()
			}
			barPhase, bar = phase, progress.NewBar(stderr, string(phase), "commands", total)
		}
		bar.Set(done)
	}
	o.OnProblem = func(text string) { bar.Println("  " + text) }
	var result bulk.Result
	done := make(chan error, 1)
	go func() {
		var err error
		if result, err = bulk.Run(ctx, o); bar != nil {
			bar.End()
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil && ctx.Err() != nil {
			err = errLoadInterrupted
		}
		return result, err
	case <-ctx.Done():
		return bulk.Result{}, errLoadInterrupted
	}
}

// explainLoadError adds the state of the directory, and the next step, to an error.
func explainLoadError(dir string, err error) error {
	switch {
	case errors.Is(err, engine.ErrLocked):
		return datadir.OpenError(dir, err)
	case errors.Is(err, errLoadInterrupted):
		return fmt.Errorf("%w; to resume, run this again with the same input: %s", err, shell.Command(os.Args))
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), errors.Is(err, engine.ErrDiskFull), errors.Is(err, wal.ErrNoSpace):
		return fmt.Errorf("%w; free disk space and run the same command again to resume", err)
	}
	return err
}
