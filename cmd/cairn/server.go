package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/daemon"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/service"
	"github.com/cairndb/cairn/server/config"
)

// serverCmd exists only for the help. Its arguments use Redis's syntax; see runServer.
type serverCmd struct{}

func (serverCmd) Run(out *output) error { return runServer(nil, out) }

// Help returns the text for the man page. "cairn server --help" bypasses kong.
func (serverCmd) Help() string { return serverHelp }

const serverHelp = `Usage: cairn server [FILE] [--directive value ...] [-]

Runs a node. SIGTERM or SIGINT shuts it down gracefully; a second signal stops it immediately.

  FILE                 a configuration file in Redis's format; cairn.conf shows every directive
  --directive value    overrides the file: --port 7000 --dir /var/lib/cairn --appendfsync always
  -                    reads more configuration from standard input

Redis configuration files work: directives that do not apply to Cairn are ignored with a warning.

  cairn server
  cairn server /etc/cairn.conf
  cairn server --port 7001 --cluster-enabled yes --dir ./node1

With --daemonize yes the node runs in the background, and the command exits with 0 once it is ready.
Under systemd, use Type=notify and --supervised systemd. SIGHUP reopens the log file. Exit codes: 0 clean shutdown, 1 failure, 2 invalid configuration.
`

// runServer runs a node with the arguments that follow "cairn server".
func runServer(args []string, out *output) error {
	if len(args) == 1 && (args[0] == "--help" || args[0] == "-h") {
		_, err := io.WriteString(out.stdout, serverHelp)
		return err
	}
	if len(args) == 1 && (args[0] == "--version" || args[0] == "-v") {
		return versionCmd{}.Run(out)
	}
	var stdin bytes.Buffer
	conf, ignored, err := loadConfig(args, io.TeeReader(os.Stdin, &stdin))
	if err != nil {
		return exitError{exitUsage, err}
	}
	return serverError(service.Run(service.Options{
		Config: conf, Ignored: ignored, Version: programVersion(), Stdout: out.stdout, Args: args, Stdin: stdin.Bytes(),
	}))
}

// serverError attaches the exit code to the result of a node.
func serverError(err error) error {
	var child service.StartError
	switch {
	case errors.Is(err, service.ErrAborted):
		return errReported
	case errors.As(err, &child):
		return exitError{max(exitFailure, child.State.ExitCode()), err}
	case errors.As(err, new(daemon.ConfigError)):
		return exitError{exitUsage, err}
	}
	return err
}

// loadConfig parses [FILE] [--directive value ...] [-], where "-" reads from input.
func loadConfig(args []string, input io.Reader) (*config.Config, []string, error) {
	path := ""
	var stdin io.Reader
	if len(args) > 0 && args[len(args)-1] == "-" {
		stdin, args = input, args[:len(args)-1]
	}
	if len(args) > 0 && args[0] == "-" {
		stdin, args = input, args[1:]
	} else if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		if path, args = args[0], args[1:]; path == "" {
			return nil, nil, fmt.Errorf("configuration file: %w", errEmptyValue)
		}
	}
	return config.LoadNode(path, stdin, args)
}
