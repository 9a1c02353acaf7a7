package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// replyPoller is a connection that polls a node for expected replies.
type replyPoller struct {
	t     *testing.T
	node  *testnode.Node
	first []string // sent first on each new connection
	conn  *wire.Conn
}

func newReplyPoller(t *testing.T, n *testnode.Node, first ...string) *replyPoller {
	t.Helper()
	a := &replyPoller{t: t, node: n, first: first}
	a.dial()
	return a
}

func (a *replyPoller) dial() {
	a.t.Helper()
	conn, err := a.node.Dial()
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { _ = conn.Close() })
	a.conn = conn
	if len(a.first) > 0 {
		if _, err := conn.Must(a.first...); err != nil {
			a.t.Fatal(err)
		}
	}
}

// await polls until command returns want, and accepts only the replies in before until then. A
// pattern that ends in a space is a prefix. It reconnects if the connection is closed, which a
// primary does if its lease ends between a command and the reply.
func (a *replyPoller) await(command, want string, before ...string) {
	a.t.Helper()
	is := func(got, want string) bool {
		return got == want || strings.HasSuffix(want, " ") && strings.HasPrefix(got, want)
	}
	poll.Succeeds(a.t, 60*time.Second, func() error {
		v, err := a.conn.Do(strings.Fields(command)...)
		if errors.Is(err, io.EOF) {
			a.dial()
			return fmt.Errorf("%s: %w", command, err)
		}
		if err != nil {
			a.t.Fatalf("%s: %v", command, err)
		}
		got := v.String()
		switch {
		case is(got, want):
			return nil
		case slices.ContainsFunc(before, func(b string) bool { return is(got, b) }):
			return fmt.Errorf("%s: %s", command, got)
		}
		a.t.Fatalf("%s: %s, want %s", command, got, want)
		return nil
	})
}

// TestNoStaleReadWhenDown checks that a primary that was paused during a failover serves no stale
// data, even though it may serve reads while it considers the cluster down.
func TestNoStaleReadWhenDown(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 2, 1, detectFailures...)
	for _, n := range nodes {
		do(t, n.Port, "CONFIG", "SET", "cluster-allow-reads-when-down", "yes")
	}
	const key = "b"
	var primary *testnode.Node
	poll.Until(t, "the key is written", func() bool {
		primary = owner(t, nodes, key)
		v, err := primary.Do("SET", key, "old")
		return err == nil && v.Text == "OK"
	})
	p, next := newReplyPoller(t, primary), newReplyPoller(t, replicaOf(t, nodes, primary))
	mustDo(t, p.conn, "PING")
	if err := primary.Pause(); err != nil {
		t.Fatal(err)
	}
	next.await("SET "+key+" new", "+OK", "-MOVED ", "-CLUSTERDOWN ")
	if err := errors.Join(p.conn.Send("GET", key), p.conn.Flush(), primary.Resume()); err != nil {
		t.Fatal(err)
	}
	if v, err := p.conn.Receive(); err == nil && v.Kind != '-' {
		t.Errorf("old primary replied %v to a request sent while it was paused, want an error", v)
	}
	newReplyPoller(t, primary).await("GET "+key, "-MOVED ", "-CLUSTERDOWN ", "-LOADING ")
}

// TestStaleReplicaRedirects checks that a replica serves READONLY clients, but redirects them to
// its primary if its data may be stale.
func TestStaleReplicaRedirects(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 1, 1)
	eventually(t, nodes[0], "SET", "a", "1")
	conn, err := nodes[1].Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	answers := func(begin string) {
		t.Helper()
		poll.Succeeds(t, 30*time.Second, func() error {
			if v, err := conn.Do("GET", "a"); err != nil || !strings.HasPrefix(v.String(), begin) {
				return fmt.Errorf("GET: %v, %v", v, err)
			}
			return nil
		})
	}
	answers("-MOVED ")
	for _, args := range [][]string{{"READONLY"}, {"CONFIG", "SET", "replica-max-staleness", "60000"}} {
		if _, err := conn.Must(args...); err != nil {
			t.Fatal(err)
		}
	}
	poll.Until(t, "the replica's slot statistics count reads", func() bool {
		answers(`$"1"`)
		v, err := conn.Do("CLUSTER", "SLOT-STATS", "ORDERBY", "cpu-usec", "LIMIT", "1")
		return err == nil && len(v.Elems) == 1 && v.Elems[0].Elems[0].Int() == 15495 && v.Elems[0].Elems[1].Elems[3].Int() > 0
	})
	if _, err := conn.Must("CONFIG", "SET", "replica-max-staleness", "1"); err != nil {
		t.Fatal(err)
	}
	answers(fmt.Sprintf("-MOVED 15495 %s", nodes[0].Addr()))
	if _, err := conn.Must("READWRITE"); err != nil {
		t.Fatal(err)
	}
	answers("-MOVED ")
}
