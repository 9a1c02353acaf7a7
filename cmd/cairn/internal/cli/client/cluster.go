package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/proxy"
	"github.com/cairndb/cairn/server/wire"
)

// A node answers some commands without keys for its own shard only. In a cluster, the client runs
// them through an embedded proxy, whose reply covers all shards or is an error.

// Scope selects the nodes for such commands.
type Scope int

const (
	// Automatic covers all shards, but rejects a command that would delete the keys of several.
	Automatic Scope = iota
	// AllShards also runs the commands that delete keys on all shards.
	AllShards
	// ThisNode sends every command without keys to the current node only.
	ThisNode
)

const (
	// clusterRetry is how long a command waits for an unavailable shard. A listing waits for
	// proxy.DefaultRetryFor, so that a failover does not waste its progress.
	clusterRetry = 5 * time.Second
	// clusterAddr stands for the embedded proxy.
	clusterAddr = "cluster:0"
)

// spansShards reports whether one shard's reply or effect would pass for that of the cluster.
func (r request) spansShards() bool {
	return r.replacesKeyspace() || r.is("keys", "scan", "dbsize", "randomkey", "script|load", "script|exists",
		"script|flush", "function|load", "function|delete", "function|flush", "function|restore")
}

func (r request) replacesKeyspace() bool { return r.is("flushall", "flushdb", "swapdb") }

// reach describes how much of the keyspace the current node has.
type reach int

const (
	entireKeyspace reach = iota
	otherPrimary         // the only shard has another primary
	severalShards
)

// reachOf returns entireKeyspace if r can go to the current node. It uses a separate connection,
// because the session's may be in a transaction.
func (c *Client) reachOf(ctx context.Context, r request) (reach, error) {
	if !r.spansShards() || c.opts.Scope == ThisNode || c.standalone {
		return entireKeyspace, nil
	}
	conn, needsLogin, err := c.dial(ctx, c.opts.Endpoint, c.addr)
	if seed := c.opts.Endpoint.Addr; err != nil && c.addr != seed && !c.tx.open && !r.replacesKeyspace() {
		c.addr = seed
		conn, needsLogin, err = c.dial(ctx, c.opts.Endpoint, c.addr)
	}
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer conn.CloseOnDone(ctx)()
	if needsLogin { // the node rejects r too
		return entireKeyspace, nil
	}
	conn.Timeout = cmp.Or(c.opts.Timeout, wire.DialTimeout)
	// ACLs cannot deny HELLO, so a standalone server logs no denial.
	if hello, _ := conn.Do("HELLO"); hello.Field("mode").Text != "" && hello.Field("mode").Text != "cluster" {
		c.standalone = true
		return entireKeyspace, nil
	}
	t, err := conn.Topology(c.addr)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%w; pass --this-node to run %s on that node only", err, displayName(r.name))
	case !t.Cluster, len(t.Shards) == 0:
		return entireKeyspace, nil
	case len(t.Shards) > 1, t.Covered() != nil:
		return severalShards, nil
	}
	if open, _ := conn.Do("CAIRN.PROXY", "OPENSLOTS"); len(open.Elems) > 0 { // keys are moving to a second shard
		return severalShards, nil
	}
	if id, _ := conn.Do("CLUSTER", "MYID"); id.Text != t.Shards[0].ID {
		return otherPrimary, nil
	}
	return entireKeyspace, nil
}

// runOnCluster runs a command for which the current node does not suffice.
func (c *Client) runOnCluster(ctx context.Context, r request, where reach) error {
	switch name := displayName(r.name); {
	case c.tx.open:
		return c.reject(ctx, r, name+" in a transaction would cover only this node; send it outside the transaction, "+
			"or start cairn cli with --this-node")
	case r.replacesKeyspace() && c.opts.Scope != AllShards:
		cause := "the cluster has several shards"
		if where == otherPrimary {
			cause = "this node is not the primary"
		}
		return c.reject(ctx, r, name+" was not run, because "+cause+"; start cairn cli with --all-shards or --this-node")
	}
	l, err := c.connectCluster(ctx, clusterRetry)
	if err != nil {
		return err
	}
	if r.writes {
		c.written[l] = true
	}
	if _, neededByWait := c.written[l]; !neededByWait {
		defer c.drop(l)
	}
	v, err := c.exchange(ctx, l, r.args...)
	if err != nil {
		return fmt.Errorf("%s on all shards: %w; the command may have been executed", displayName(r.name), err)
	}
	return c.print(ctx, r, v)
}

// connectCluster returns the link to an embedded proxy, and opens it if necessary.
func (c *Client) connectCluster(ctx context.Context, retryFor time.Duration) (*link, error) {
	if l := c.links[clusterAddr]; l != nil {
		if c.resume(ctx, l) {
			return l, nil
		}
		c.drop(l)
	}
	e := c.opts.Endpoint
	access := wire.Access{TLS: e.TLS, Dialer: e.Dialer, User: e.User, Password: e.Password, Source: e.Source, Pin: e.Pin}
	if c.settings.ownLogin {
		access.User, access.Password = c.settings.credentials()
		access.Source = nil
	}
	if c.opts.Timeout > 0 { // the proxy's error names the cause
		retryFor = min(retryFor, c.opts.Timeout/2)
	}
	e.TLS, e.Dialer = nil, func(ctx context.Context, _ string) (net.Conn, error) {
		return proxy.Embed(ctx, []string{c.addr, c.opts.Endpoint.Addr}, access, retryFor)
	}
	return c.open(ctx, e, clusterAddr)
}

// scanCount is the number of keys that a step of Scan examines.
const scanCount = "1000"

// Scan prints the keys that match a glob pattern as it finds them. It returns an error unless it
// has printed every key that existed throughout.
func (c *Client) Scan(ctx context.Context, pattern string) error {
	r := newRequest([]string{"SCAN", "0", "MATCH", pattern, "COUNT", scanCount})
	where, err := c.reachOf(ctx, r)
	if err != nil {
		return err
	}
	var l *link
	if where == entireKeyspace {
		l, err = c.connect(ctx, c.addr)
	} else {
		l, err = c.connectCluster(ctx, proxy.DefaultRetryFor)
	}
	if err != nil {
		return err
	}
	for {
		v, err := c.exchange(ctx, l, r.args...)
		if err = cmp.Or(err, v.Err()); err == nil && len(v.Elems) != 2 {
			err = errors.New("unexpected reply to SCAN")
		}
		if err != nil {
			return fmt.Errorf("the list of keys is incomplete: %w", err)
		}
		if err := c.printEach(r, v.Elems[1].Elems); err != nil {
			return err
		}
		if r.args[1] = v.Elems[0].Text; r.args[1] == "0" {
			break
		}
	}
	if where == entireKeyspace {
		if where, err = c.reachOf(ctx, r); err == nil && where != entireKeyspace {
			err = errors.New("the list of keys may be incomplete, because slots have left the node meanwhile; repeat the command")
		}
	}
	return err
}

func (c *Client) printEach(r request, values []wire.Value) error {
	var text []byte
	for _, v := range values {
		text = append(text, c.opts.Format(r.args, v)...)
	}
	_, err := c.opts.Stdout.Write(text)
	return err
}
