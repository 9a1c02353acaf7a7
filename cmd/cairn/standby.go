package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/standby"
)

type standbyCmd struct {
	Run        standbyRunCmd        `cmd:"" help:"Keep a second cluster a read-only copy of the first."`
	Status     standbyStatusCmd     `cmd:"" help:"Show a cluster's role, and the state and lag of a standby."`
	Switchover standbySwitchoverCmd `cmd:"" help:"Swap the roles of an active cluster and its standby, without losing writes."`
	Promote    standbyPromoteCmd    `cmd:"" help:"Make a standby active after the loss of the active cluster."`
	Rejoin     standbyRejoinCmd     `cmd:"" help:"Make a cluster that returns after a promotion the standby."`
}

// pairFlags are the credentials of a command that connects to two clusters.
type pairFlags struct {
	passwordFlag `embed:"" set:"password_help=Authenticate with this password at addresses that are not URLs."`
	SourceAccess sideFlags `embed:"" prefix:"source-" envprefix:"CAIRN_SOURCE_" group:"Connection flags for the first address"`
	TargetAccess sideFlags `embed:"" prefix:"target-" envprefix:"CAIRN_TARGET_" group:"Connection flags for the second address"`
}

// withPair calls fn with the two clusters, and a context that Ctrl-C cancels.
func (f *pairFlags) withPair(out *output, access *accessFlags, first, second string, fn func(ctx context.Context, first, second *standby.Cluster) error) error {
	source, sourceErr := f.SourceAccess.endpoint(out, first, f.Password, access)
	target, targetErr := f.TargetAccess.endpoint(out, second, f.Password, access)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return usageError("%w", err)
	}
	ctx, stop := interruptible()
	defer stop()
	a, err := standby.Open(ctx, source)
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := standby.Open(ctx, target)
	if err != nil {
		return err
	}
	defer b.Close()
	return fn(ctx, a, b)
}

// withCluster is like withPair for one cluster.
func withCluster(out *output, access *accessFlags, addr, password string, fn func(context.Context, *standby.Cluster) error) error {
	e, err := new(sideFlags).endpoint(out, addr, password, access)
	if err != nil {
		return usageError("%w", err)
	}
	ctx, stop := interruptible()
	defer stop()
	c, err := standby.Open(ctx, e)
	if err != nil {
		return err
	}
	defer c.Close()
	return fn(ctx, c)
}

func (f *changeFlags) standbyOptions(ctx context.Context, out *output, accepted map[loss.Option]bool) standby.Options {
	logf := func(format string, args ...any) { fmt.Fprintf(f.text(out), format+"\n", args...) }
	return standby.Options{Losses: out.policy(accepted), Logf: logf, Approve: func(plan string) (bool, error) {
		logf("%s", plan)
		return f.approve(ctx, out, "Proceed?")
	}}
}

type standbyRunCmd struct {
	Active    string `arg:"" help:"A node of the active cluster: PORT, HOST:PORT, redis://user@host:port, or rediss:// for TLS."`
	Standby   string `arg:"" help:"A node of the standby."`
	Replace   bool   `help:"Make a cluster a standby although it has data, which is then deleted."`
	pairFlags `embed:""`
}

// Help is shown by "cairn standby run --help".
func (standbyRunCmd) Help() string {
	return `Makes the second cluster a standby of the first, and copies keys, functions, search indexes and cluster-wide users until Ctrl-C. The clusters can have different numbers of shards. Run it as a service at the standby's site.

It stores its position on the standby, and resumes from there. After a switchover it copies in the other direction, with the same arguments. It exits with 1 if another run takes over.

  cairn standby run east.example.com:7000 west.example.com:7000`
}

func (c *standbyRunCmd) Run(out *output, access *accessFlags) error {
	return c.withPair(out, access, c.Active, c.Standby, func(ctx context.Context, active, second *standby.Cluster) error {
		return standby.Run(ctx, active, second, out.policy(map[loss.Option]bool{loss.Replace: c.Replace}), func(format string, args ...any) {
			fmt.Fprintf(out.stderr, "%s %s\n", time.Now().Format(time.RFC3339), fmt.Sprintf(format, args...))
		})
	})
}

type standbyStatusCmd struct {
	target       `embed:""`
	jsonFlag     `embed:""`
	passwordFlag `embed:""`
}

// Help is shown by "cairn standby status --help".
func (standbyStatusCmd) Help() string {
	return `The role is active, standby, none, or fenced during a switchover. A standby is copying, live or disconnected, and may lack the writes of the last lag_ms milliseconds.

Exit codes: 0 a live standby, or a cluster that accepts writes; 1 otherwise.

  cairn standby status west.example.com:7000`
}

func (c *standbyStatusCmd) Run(out *output, access *accessFlags) error {
	return withCluster(out, access, c.Addr, c.Password, func(ctx context.Context, cluster *standby.Cluster) error {
		s, err := cluster.Status(ctx)
		if err != nil {
			return err
		}
		if !c.JSON {
			fmt.Fprintf(out.stdout, "role: %s\ncluster_id: %s\n", s.Role, s.ClusterID)
			if s.PeerID != "" {
				fmt.Fprintf(out.stdout, "peer_id: %s\n", s.PeerID)
			}
			if s.LagMillis != nil {
				fmt.Fprintf(out.stdout, "state: %s\nlag_ms: %d\n", s.State, *s.LagMillis)
			}
		}
		return c.finish(out, s, s.Err())
	})
}

type standbySwitchoverCmd struct {
	Active      string        `arg:"" help:"A node of the active cluster: PORT, HOST:PORT, redis://user@host:port, or rediss:// for TLS."`
	Standby     string        `arg:"" help:"A node of its standby."`
	Wait        time.Duration `default:"10s" help:"Cancel the switchover if the standby lacks the last writes after this long."`
	NoVerify    bool          `help:"Proceed even if a sample of the keys differs, or cannot be compared."`
	changeFlags `embed:""`
	pairFlags   `embed:""`
}

// Help is shown by "cairn standby switchover --help".
func (standbySwitchoverCmd) Help() string {
	return `Compares a sample of the keys, stops the writes of the active cluster, waits until cairn standby run has copied the last ones, and makes the standby active. The other cluster then follows it without a new copy. Point the clients at the new active cluster afterwards.

To resume after an interruption, run the same command again.

  cairn standby switchover east.example.com:7000 west.example.com:7000`
}

func (c *standbySwitchoverCmd) Run(out *output, access *accessFlags) error {
	if c.Wait <= 0 {
		return usageError("--wait must be positive")
	}
	return c.withPair(out, access, c.Active, c.Standby, func(ctx context.Context, from, to *standby.Cluster) error {
		result, err := standby.Switchover(ctx, from, to, c.Wait, c.standbyOptions(ctx, out, map[loss.Option]bool{loss.NoVerify: c.NoVerify}))
		return c.finish(out, result, err)
	})
}

type standbyPromoteCmd struct {
	Standby      string `arg:"" help:"A node of the standby: PORT, HOST:PORT, redis://user@host:port, or rediss:// for TLS."`
	Force        bool   `help:"Proceed even if the active cluster responds, or the first copy has not finished."`
	changeFlags  `embed:""`
	passwordFlag `embed:""`
}

// Help is shown by "cairn standby promote --help".
func (standbyPromoteCmd) Help() string {
	return `Lets cairn standby run apply the changes that it has received, makes the standby active, and prints complete_until: the time after which writes may be lost. If both clusters are up, use cairn standby switchover instead.

The lost cluster accepts writes when it returns. Keep clients away from it, and run cairn standby rejoin.

  cairn standby promote west.example.com:7000`
}

func (c *standbyPromoteCmd) Run(out *output, access *accessFlags) error {
	return withCluster(out, access, c.Standby, c.Password, func(ctx context.Context, cluster *standby.Cluster) error {
		o := c.standbyOptions(ctx, out, map[loss.Option]bool{loss.Force: c.Force})
		result, err := standby.Promote(ctx, cluster, o)
		if result.Promoted {
			o.Logf("%s is active.", cluster)
			if !result.CompleteUntil.IsZero() {
				o.Logf("complete_until: %s", result.CompleteUntil.Format(time.RFC3339))
			}
			if !result.Consistent {
				o.Logf("The last transactions may be partly applied.")
			}
		}
		return c.finish(out, result, err)
	})
}

type standbyRejoinCmd struct {
	Active      string `arg:"" help:"A node of the promoted cluster: PORT, HOST:PORT, redis://user@host:port, or rediss:// for TLS."`
	Old         string `arg:"" help:"A node of the cluster that has returned."`
	Output      string `short:"o" required:"" placeholder:"FILE" help:"Export the keys that the promoted cluster may lack to this new file."`
	Force       bool   `help:"Proceed even if the second cluster is the one that was promoted."`
	changeFlags `embed:""`
	pairFlags   `embed:""`
}

// Help is shown by "cairn standby rejoin --help".
func (standbyRejoinCmd) Help() string {
	return `Stops the writes of the returning cluster, and exports the keys that it has changed since the last copy. FILE.deleted lists the keys that it has deleted. The cluster then becomes a standby, and cairn standby run replaces its data.

  cairn standby rejoin west.example.com:7000 east.example.com:7000 -o lost.jsonl`
}

func (c *standbyRejoinCmd) Run(out *output, access *accessFlags) error {
	return c.withPair(out, access, c.Active, c.Old, func(ctx context.Context, active, old *standby.Cluster) error {
		o := c.standbyOptions(ctx, out, map[loss.Option]bool{loss.Force: c.Force})
		result, err := standby.Rejoin(ctx, active, old, c.Output, o)
		return c.finish(out, result, err)
	})
}
