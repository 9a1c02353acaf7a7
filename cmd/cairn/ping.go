package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
)

type pingCmd struct {
	Addr    string        `arg:"" optional:"" default:"127.0.0.1:6379" help:"The node: a port, host:port or URL."`
	Timeout time.Duration `default:"2s" help:"The timeout for the node's response."`

	InStep       bool          `help:"Also require that the node is ready for clients."`
	SafeToStop   bool          `help:"Also require that the cluster stays available without this node."`
	Wait         time.Duration `help:"Retry for up to this long before failing."`
	NoAuth       bool          `help:"Ignore any password, as a liveness probe should."`
	passwordFlag `embed:"" set:"password_help=Also require that the node accepts this password."`
}

// Help is shown by "cairn ping --help".
func (pingCmd) Help() string {
	return `Check one node, for the probes of supervisors and containers. Exit code 0 means that the node answers requests;
1 that it is down, still replaying its log, or stalled. This needs no password. If one is given, also in
CAIRN_PASSWORD or a URL, the node must accept it.

--in-step also fails for a replica that is not in sync, for a restarted voter that grants no leases yet, and for an
empty node that has not joined the cluster behind its cluster-seeds.

--safe-to-stop also fails if the Raft group would lose its quorum, or another member of the shard is unavailable.

To check a whole cluster, use "cairn cluster status".`
}

func (c *pingCmd) Run(out *output, access *accessFlags) error {
	if c.Timeout <= 0 {
		return usageError("--timeout %v: must be positive", c.Timeout)
	}
	addr, settings, err := access.resolve(c.Addr, c.Password)
	if err != nil {
		return exitError{exitFailure, err} // a probe fails with 1, whatever the cause
	}
	c.Addr, settings.Pin = addr, nil // a probe reports on whichever node has the address
	if c.NoAuth {
		settings.Password, settings.Source = "", nil
	}
	deadline := time.Now().Add(c.Wait)
	for {
		answer, err := c.check(settings)
		if err == nil {
			fmt.Fprintln(out.stdout, answer)
			return nil
		}
		if !time.Now().Before(deadline) {
			return fmt.Errorf("%s: %w", c.Addr, err)
		}
		time.Sleep(min(time.Second, time.Until(deadline)))
	}
}

// check runs all requested checks once, and returns the node's reply to PING.
func (c *pingCmd) check(access wire.Access) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	client := &admin.Client{Access: access, Timeout: c.Timeout}
	answer, err := c.ping(ctx, access)
	if err == nil && c.InStep {
		err = client.Ready(ctx, c.Addr)
	}
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("no answer within %v", c.Timeout)
	}
	if err == nil && c.SafeToStop { // the timeout applies to each node
		err = client.SafeToStop(context.Background(), c.Addr)
	}
	return answer, err
}

// ping returns the node's reply to PING, or an error if the node is not processing requests or
// rejects the password.
func (c *pingCmd) ping(ctx context.Context, access wire.Access) (string, error) {
	conn, err := access.Dial(ctx, c.Addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer conn.CloseOnDone(ctx)()
	if access.Password != "" {
		if err := access.Login(conn); err != nil {
			return "", err
		}
	}
	v, err := conn.Do("PING")
	if err == nil && !slices.ContainsFunc(rejections, func(r string) bool { return strings.HasPrefix(v.Text, r) }) {
		err = v.Err()
	}
	return v.Text, err
}

// rejections are prefixes of replies from a node that is alive but rejects this client.
var rejections = []string{"NOAUTH ", "NOPERM ", "ERR max number of clients reached"}
