// Cairn is a durable, disk-backed cluster database that speaks the Redis protocol.
//
// This command is both the server ("cairn server") and the operator's tool for managing clusters,
// loading and comparing data, backup and restore, and checking data directories. Run "cairn --help"
// for the list of subcommands.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/timespec"
)

// Exit codes, as documented in --help.
const (
	exitOK      = 0
	exitFailure = 1 // the command ran and failed
	exitUsage   = 2 // invalid command line or configuration
	exitCorrupt = 3 // check, cluster scrub, backup verify, restore or repair-log found corruption
)

// exitError is an error that carries an exit code.
type exitError struct {
	code int
	err  error
}

func (e exitError) Error() string { return e.err.Error() }
func (e exitError) Unwrap() error { return e.err }

// errReported makes the command fail without a message, because its log or output has one.
var errReported = errors.New("see the log")

func usageError(format string, args ...any) error {
	return exitError{exitUsage, fmt.Errorf(format, args...)}
}

type commandLine struct {
	Server    serverCmd    `cmd:"" help:"Run a node: cairn server [redis.conf] [--directive value ...]"`
	Cluster   clusterCmd   `cmd:"" help:"Manage a cluster: its status, nodes, slots, settings and users."`
	CLI       cliCmd       `cmd:"" name:"cli" help:"Send commands to a node or cluster, or open a prompt."`
	Console   consoleCmd   `cmd:"" help:"Serve the web console for a cluster or a node."`
	Proxy     proxyCmd     `cmd:"" help:"Serve a whole cluster at one address, for clients that are not cluster-aware."`
	Ping      pingCmd      `cmd:"" help:"Check whether a node responds, for liveness and readiness probes."`
	Keys      keysCmd      `cmd:"" help:"Show which prefixes use the disk, delete keys by pattern, or show earlier values of a key."`
	Export    exportCmd    `cmd:"" help:"Export keys as JSON Lines, CSV or Parquet, from a node, a cluster or a backup."`
	Changes   changesCmd   `cmd:"" help:"Print the changes of a node or cluster as JSON Lines, with a cursor to resume from."`
	Load      loadCmd      `cmd:"" aliases:"import" help:"Bulk-load a node or cluster from a file, standard input, a running Redis or a demo data set."`
	Compare   compareCmd   `cmd:"" help:"Verify that two servers or clusters (Redis, Valkey or Cairn) hold the same data."`
	Standby   standbyCmd   `cmd:"" help:"Keep a standby cluster at another site, and switch over to it."`
	Backup    backupCmd    `cmd:"" help:"Create, list, verify and prune backups."`
	Restore   restoreCmd   `cmd:"" help:"Restore a named backup or any point in time."`
	Check     checkCmd     `cmd:"" help:"Verify a data directory: log, store, counters and expiry index."`
	RepairLog repairLogCmd `cmd:"" help:"Repair a corrupt log so that the node can start, discarding the unrecoverable part."`
	Version   versionCmd   `cmd:"" help:"Print the version."`
	Help      helpCmd      `cmd:"" help:"Show help for a command, like COMMAND --help."`

	Completion completionCmd `cmd:"" help:"Print a shell completion script."`
	Manual     manualCmd     `cmd:"" hidden:"" help:"Print the man page."`

	Access accessFlags `embed:"" group:"Connection flags"`

	PrintVersion kong.VersionFlag `name:"version" short:"v" help:"Print the version."`
}

const description = `Cairn is a durable, disk-backed cluster database that speaks the Redis protocol.

  cairn cluster up          run a local test cluster of six nodes
  cairn cli 7000            open a prompt on that cluster
  cairn server cairn.conf   run one node

Exit codes: 0 success, 1 failure, 2 invalid usage or configuration, 3 corruption found.
cairn cluster status: 0 healthy, 1 degraded, 2 unusable.`

// output is where commands print: results to stdout, progress and errors to stderr.
type output struct {
	stdout, stderr io.Writer
	terminal       *terminal // nil if no user can answer questions
}

// policy returns the policy of a command whose flags accept the given losses.
func (o *output) policy(accepted map[loss.Option]bool) *loss.Policy {
	return loss.NewPolicy(func(line string) { fmt.Fprintln(o.stderr, line) }, accepted)
}

func printJSON(out *output, v any) error {
	encoder := json.NewEncoder(out.stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// interruptible returns a context that is canceled by SIGINT or SIGTERM.
func interruptible() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
}

// privateUmask keeps every new file from users outside its owner and group. The group can still
// read, which backup agents need.
const privateUmask = 0o027

func main() {
	hideArguments()
	syscall.Umask(syscall.Umask(privateUmask) | privateUmask)
	time.Local = timespec.LocalZone().Location()
	os.Exit(run(os.Args[1:], &output{stdout: os.Stdout, stderr: os.Stderr, terminal: processTerminal()}))
}

// run runs a command line and returns the exit code.
func run(args []string, out *output) int {
	err := dispatch(args, out)
	if err == nil {
		return exitOK
	}
	if !errors.Is(err, errReported) {
		fmt.Fprintf(out.stderr, "cairn: %s\n", redactError(err.Error(), args))
	}
	if e, ok := errors.AsType[exitError](err); ok {
		return e.code
	}
	return exitFailure
}

func dispatch(args []string, out *output) error {
	if len(args) > 0 && args[0] == "server" {
		return runServer(args[1:], out) // uses Redis's argument syntax, not kong's
	}
	return runKong(args, out)
}

// helpPrinted is the panic value that unwinds out of kong after it has printed help.
type helpPrinted struct{}

// newParser returns a parser for one command line, whose values it stores in cli.
func newParser(cli *commandLine, out *output) (*kong.Kong, error) {
	return kong.New(cli, kong.Name("cairn"), kong.Description(description), kong.UsageOnError(), kong.Help(printHelp),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: 110}), kong.PostBuild(strictValues),
		kong.Writers(out.stdout, out.stderr), kong.Exit(func(int) { panic(helpPrinted{}) }), kong.Bind(out, &cli.Access),
		kong.Vars{"version": "cairn " + programVersion(), "backup_url": urlHelp})
}

func runKong(args []string, out *output) (err error) {
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(helpPrinted); !ok {
				panic(r)
			}
			err = nil
		}
	}()
	parser, err := newParser(new(commandLine), out)
	if err != nil {
		return err
	}
	if len(args) == 0 {
		args = []string{"--help"}
	}
	args = normalizeConfigArgs(parser.Model.Node, args)
	ctx, err := parser.Parse(args)
	if err != nil {
		return explainParseError(parser.Model.Node, args, err)
	}
	return ctx.Run()
}
