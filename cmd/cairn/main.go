// Cairn is a durable, disk-backed cluster database that speaks the Redis protocol.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/cmd/cairn/timespec"
)

// Exit codes, as --help tells them.
const (
	exitOK      = 0
	exitFailure = 1 // it ran and failed
	exitUsage   = 2 // the command line or the configuration is not valid
	exitDamage  = 3 // check, backup verify, or repair-log at its end, found damage
)

// exitError is an error with an exit code of its own.
type exitError struct {
	code int
	err  error
}

func (e exitError) Error() string { return e.err.Error() }
func (e exitError) Unwrap() error { return e.err }

func usageError(format string, args ...any) error {
	return exitError{exitUsage, fmt.Errorf(format, args...)}
}

type commandLine struct {
	Server    serverCmd    `cmd:"" help:"Run a node: cairn server [redis.conf] [--directive value ...]"`
	Cluster   clusterCmd   `cmd:"" help:"Run a cluster of several nodes on this machine, or show how a cluster is."`
	Console   consoleCmd   `cmd:"" help:"Serve a page that shows a cluster, or a node, and looks after it."`
	Ping      pingCmd      `cmd:"" help:"Tell whether a node answers, for probes."`
	Load      loadCmd      `cmd:"" help:"Load many records into a node or cluster: commands from a file or standard input, or a demo data set."`
	Compare   compareCmd   `cmd:"" help:"Verify that two servers or clusters (Redis, Valkey or Cairn) hold the same data."`
	Backup    backupCmd    `cmd:"" help:"Look after backups: keys, what there is, whether it is whole, what is deleted."`
	Restore   restoreCmd   `cmd:"" help:"Make a data folder of a backup, as it was at any moment."`
	Check     checkCmd     `cmd:"" help:"Verify a data folder: log, store, counters, expiry index."`
	RepairLog repairLogCmd `cmd:"" help:"Make a node with a damaged log start again, without what is lost."`
	Version   versionCmd   `cmd:"" help:"Print the version."`
	Help      helpCmd      `cmd:"" help:"Show the help of a command, like COMMAND --help."`

	Completion completionCmd `cmd:"" help:"Print the script by which a shell completes cairn's command lines."`
	Manual     manualCmd     `cmd:"" hidden:"" help:"Print the page for man(1)."`

	Access accessFlags `embed:"" group:"Reaching nodes"`

	PrintVersion kong.VersionFlag `name:"version" short:"v" help:"Print the version."`
}

const description = `Cairn is a durable, disk-backed cluster database that speaks the Redis protocol.

  cairn cluster up          three primaries with a replica each on this machine, to try things
  cairn server cairn.conf   one node

Exit codes: 0 success, 1 failure, 2 wrong usage or configuration, 3 damage was found.
cairn cluster status: 0 healthy, 1 degraded, 2 unusable.`

// output is where commands print: results to stdout, progress and errors to stderr.
type output struct {
	stdout, stderr io.Writer
	terminal       *terminal // nil if no user can answer questions
}

func main() {
	time.Local = timespec.LocalZone().Location()
	os.Exit(run(os.Args[1:], &output{stdout: os.Stdout, stderr: os.Stderr, terminal: processTerminal()}))
}

// run runs a command line and returns the exit code.
func run(args []string, out *output) int {
	err := runWords(args, out)
	if err == nil {
		return exitOK
	}
	fmt.Fprintf(out.stderr, "cairn: %v\n", err)
	var e exitError
	if errors.As(err, &e) {
		return e.code
	}
	return exitFailure
}

func runWords(args []string, out *output) error {
	if len(args) > 0 && args[0] == "server" {
		return runServer(args[1:], out) // Redis's grammar of arguments, not kong's
	}
	return runKong(args, out)
}

type helpCmd struct {
	Command []string `arg:"" optional:"" help:"Its words, such as cluster status; none for all commands."`
}

func (c helpCmd) Run(out *output) error { return runWords(append(c.Command, "--help"), out) }

// helped is what runKong panics with to leave kong after it has printed its help.
type helped struct{}

// newParser returns a parser for one command line, whose values it stores in cli.
func newParser(cli *commandLine, out *output) (*kong.Kong, error) {
	return kong.New(cli, kong.Name("cairn"), kong.Description(description), kong.UsageOnError(),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: 110}), kong.PostBuild(strictValues),
		kong.Writers(out.stdout, out.stderr), kong.Exit(func(int) { panic(helped{}) }), kong.Bind(out, &cli.Access),
		kong.Vars{"version": "cairn " + programVersion(), "backup_url": urlHelp})
}

func runKong(args []string, out *output) (err error) {
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(helped); !ok {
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
	ctx, err := parser.Parse(args)
	if err != nil {
		return usageError("%w (see cairn --help)", err)
	}
	return ctx.Run()
}
