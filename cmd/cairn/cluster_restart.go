package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
)

type clusterRestartCmd struct {
	target      `embed:""`
	Exec        string        `placeholder:"COMMAND" help:"The shell command that restarts one node. Without it, you are asked to restart each node."`
	Wait        time.Duration `default:"15m" help:"How long to wait for each node to return and catch up."`
	Failback    bool          `default:"true" negatable:"" help:"Make each former primary the primary again after its restart."`
	FromStart   bool          `help:"Restart all nodes, including those that an interrupted run has restarted."`
	State       string        `type:"path" placeholder:"FILE" help:"Where to record the progress (default: in the user's cache directory)."`
	adminFlags  `embed:"" set:"timeout=5s"`
	changeFlags `embed:""`
}

// Help is shown by "cairn cluster restart --help".
func (clusterRestartCmd) Help() string {
	return `Restarts the replicas, and then each primary after a failover. A node is stopped only while all others are running and
caught up, so the Raft group keeps its quorum. To resume after an interruption, run the same command within a day.

--exec runs in sh. The node is passed as data, in the variables CAIRN_NODE_ADDR, CAIRN_NODE_HOST, CAIRN_NODE_PORT and
CAIRN_NODE_ID; {addr}, {host}, {port} and {id} are short for them, and $1 is the address. The command must return, and may do
so before the node is ready.

  cairn cluster restart 10.0.0.1:7000 --dry-run
  cairn cluster restart 10.0.0.1:7000
  cairn cluster restart 10.0.0.1:7000 --exec 'ssh {host} sudo systemctl restart cairn'`
}

func (c *clusterRestartCmd) Run(out *output, access *accessFlags) error {
	client, addrs, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	if c.Wait <= 0 {
		return usageError("--wait %v: must be positive", c.Wait)
	}
	ctx, stop := interruptible()
	defer stop()
	o := &lifecycle.Operator{Seed: addrs[0], Access: client.Access, Timeout: client.Timeout, Wait: c.Wait}
	defer o.Close()
	r := &lifecycle.Restart{Operator: o, FailBack: c.Failback, StateFile: c.stateFile(addrs[0]), FromStart: c.FromStart}
	plan, err := r.Plan(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(c.text(out), plan)
	if c.Exec == "" {
		fmt.Fprintln(c.text(out), "You will be asked to restart each node; --exec automates that.")
	}
	approved, err := c.approve(ctx, out, "Start the rolling restart?")
	if err != nil {
		return err
	}
	if approved {
		err = c.execute(ctx, out, r, plan)
	}
	return c.finish(out, plan, err)
}

func (c *clusterRestartCmd) execute(ctx context.Context, out *output, r *lifecycle.Restart, plan *lifecycle.RestartPlan) error {
	screen, total, done := progress.NewStatus(c.text(out)), len(plan.Steps), 0
	show := func(text string) {
		const width = 12
		filled := width * done / total
		screen.Set(fmt.Sprintf("[%s%s] %d of %d nodes%s", strings.Repeat("#", filled), strings.Repeat("-", width-filled), done, total, text), false)
	}
	var lastEvent time.Time
	r.Logf = func(format string, args ...any) {
		lastEvent = time.Now()
		screen.Printf(format, args...)
	}
	r.Waiting = func(reason string) {
		if time.Since(lastEvent) > 3*time.Second { // do not report brief waits
			show("; " + reason)
		}
	}
	r.Restarted = func(n int64) { done = int(n); show("") }
	if c.Exec != "" {
		r.Exec = lifecycle.ShellRestart(c.Exec, out.stderr)
	}
	err := r.Execute(ctx, plan)
	screen.End()
	if err == nil {
		fmt.Fprintln(c.text(out), "The rolling restart is complete.")
	}
	return err
}

// stateFile returns the path of the progress file, or "" if --state is unset and the user has no
// cache directory.
func (c *clusterRestartCmd) stateFile(addr string) string {
	dir, err := os.UserCacheDir()
	if c.State != "" || err != nil {
		return c.State
	}
	return filepath.Join(dir, "cairn", "restart-"+url.PathEscape(addr)+".json")
}
