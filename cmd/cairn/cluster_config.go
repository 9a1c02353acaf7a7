package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/config"
)

type clusterConfigCmd struct {
	Get clusterConfigGetCmd `cmd:"" help:"Show directives on all nodes, and where they differ."`
	Set clusterConfigSetCmd `cmd:"" help:"Set directives on all nodes, and save them for the next start."`
}

// Help is shown by "cairn cluster config --help".
func (clusterConfigCmd) Help() string {
	return `The address may also precede get or set.

  cairn cluster config get 10.0.0.1:7000 'repl*'
  cairn cluster config set 10.0.0.1:7000 appendfsync always`
}

var negativeNumber = regexp.MustCompile(`^-\d+$`)

// literalPrefix precedes a negative number, which kong would take for a flag. No real argument
// can contain a zero byte.
const literalPrefix = "\x00"

// normalizeConfigArgs rewrites the forms of "cairn cluster config" that kong cannot parse: the
// address before get or set, and negative values.
func normalizeConfigArgs(root *kong.Node, args []string) []string {
	args = slices.Clone(args)
	node, rest := selectCommand(root, args)
	if node.FullPath() == "cairn cluster config" && len(rest) > 1 && looksLikeAddress(args[rest[0]]) {
		args[rest[0]], args[rest[1]] = args[rest[1]], args[rest[0]]
		node, rest = selectCommand(root, args)
	}
	if node.FullPath() == "cairn cluster config set" {
		for _, i := range rest {
			if negativeNumber.MatchString(args[i]) {
				args[i] = literalPrefix + args[i]
			}
		}
	}
	return args
}

type clusterConfigGetCmd struct {
	target     `embed:""`
	Name       []string `arg:"" optional:"" help:"Directives or glob patterns (default: all)."`
	Diff       bool     `help:"Show only the directives that differ between nodes."`
	adminFlags `embed:"" set:"timeout=5s"`
	jsonFlag   `embed:""`
}

// Help is shown by "cairn cluster config get --help".
func (clusterConfigGetCmd) Help() string {
	return `Shows the values in effect. Passwords are masked. The exit code is 1 if a node could not be read.

  cairn cluster config get 7000 appendfsync
  cairn cluster config get 10.0.0.1:7000 'backup-*' --json
  cairn cluster config get 10.0.0.1:7000 --diff`
}

func (c *clusterConfigGetCmd) Run(out *output, access *accessFlags) error {
	client, addrs, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	client.AllowStandalone = true
	nodes, err := client.Cluster(ctx, addrs)
	if err != nil {
		return err
	}
	settings := client.Settings(ctx, nodes, c.Name...)
	if err := c.checkNames(settings); err != nil {
		return err
	}
	if c.Diff {
		settings.Settings = settings.Differences()
	}
	switch {
	case c.JSON:
		err = printJSON(out, settings)
	case c.Diff && len(settings.Settings) == 0 && len(settings.Failed) == 0:
		fmt.Fprintln(out.stdout, "No directive differs between the nodes.")
	default:
		fmt.Fprint(out.stdout, settings)
	}
	for _, f := range settings.Failed {
		fmt.Fprintf(out.stderr, "%s: %s\n", f.Address, f.Error)
		err = fmt.Errorf("%d of %d nodes could not be read", len(settings.Failed), len(nodes))
	}
	return err
}

// checkNames rejects names that neither this release nor the nodes know.
func (c *clusterConfigGetCmd) checkNames(s *admin.Settings) error {
	for _, name := range c.Name {
		reported := slices.ContainsFunc(s.Settings, func(one admin.Setting) bool { return strings.EqualFold(one.Name, name) })
		if _, err := config.Canonical(name); err != nil && !reported && !strings.ContainsAny(name, "*?[") {
			return usageError("%s: %w", name, err)
		}
	}
	if len(s.Settings) == 0 && len(s.Nodes) > 0 {
		return fmt.Errorf("no directive matches %s", strings.Join(c.Name, " "))
	}
	return nil
}

type clusterConfigSetCmd struct {
	target          `embed:""`
	Pairs           []string `arg:"" name:"name-value" allowempty:"" help:"A directive and its value. Several pairs are applied together."`
	SkipUnreachable bool     `help:"Change the nodes that respond, even if others do not. The exit code is then 1."`
	Partial         bool     `help:"Apply a value even if a node's command line overrides it at the next start."`
	AllowEmpty      bool     `help:"Allow an empty value for a password, which removes it."`
	adminFlags      `embed:"" set:"timeout=10s"`
	changeFlags     `embed:""`
}

// Help is shown by "cairn cluster config set --help".
func (clusterConfigSetCmd) Help() string {
	return `Every node validates the values before any node is changed. Each node then applies them, and saves them in its
configuration file or, if it has none that it can write, in cairn.auto.conf in its data directory. A directive that cannot
change at run time is only saved, and the command names the nodes to restart. It fails if a node's command line would
override the saved value, and warns if keys would be evicted or writes would stop.

Directives that are specific to a node, such as port and dir, are rejected. Setting requirepass also sets masterauth,
unless the nodes have a masteruser. After a failure or an interruption, run the same command again.

For a password or another secret, the value - reads a line of standard input. A terminal prompts for it.

  cairn cluster config set 7000 appendfsync always
  cairn cluster config set 10.0.0.1:7000 maxdisk 500gb maxmemory-policy allkeys-lru --yes
  cairn cluster config set 10.0.0.1:7000 masterauth - --yes < password.txt
  cairn cluster config set 10.0.0.1:7000 compression good --dry-run`
}

func (c *clusterConfigSetCmd) Run(out *output, access *accessFlags) error {
	client, addrs, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	set, err := c.assignments(out)
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	client.AllowStandalone = true
	change, err := client.PlanSettings(ctx, addrs[0], set, c.SkipUnreachable)
	if err == nil {
		err = change.CheckPersistent(out.policy(map[loss.Option]bool{loss.Partial: c.Partial}))
	}
	if err != nil {
		return err
	}
	fmt.Fprint(c.text(out), change.Plan())
	approved, err := c.approve(ctx, out, "Apply this change?")
	if err != nil {
		return err
	}
	if approved {
		display := out.stderr
		if len(change.Nodes) == 1 {
			display = io.Discard
		}
		bar := progress.NewBar(display, "Applying", "nodes", int64(len(change.Nodes)))
		err = change.Apply(ctx, bar.Set)
		bar.End()
		fmt.Fprint(c.text(out), change.Result())
	}
	return c.finish(out, change, err)
}

func (c *clusterConfigSetCmd) assignments(out *output) ([]admin.Assignment, error) {
	for i, word := range c.Pairs {
		c.Pairs[i] = strings.TrimPrefix(word, literalPrefix)
	}
	set, err := admin.ParseAssignments(c.Pairs)
	if err != nil {
		return nil, usageError("%w", err)
	}
	var names []string
	var values []*string
	for i, a := range set {
		if a.Value == fromStdin && config.Secret(a.Name) {
			names, values = append(names, a.Name), append(values, &set[i].Value)
		}
		if a.Value == "" && config.Secret(a.Name) && !c.AllowEmpty {
			return nil, usageError("%s: %w To remove the password, pass --allow-empty", a.Name, errEmptyValue)
		}
	}
	secrets, err := out.readSecrets(names)
	for i, secret := range secrets {
		*values[i] = secret
	}
	return set, err
}
