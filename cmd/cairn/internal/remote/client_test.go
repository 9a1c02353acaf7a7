package remote

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/bubble"
)

// The replies of fakeNodes that are not error replies.
const (
	ok         = "OK"
	disconnect = "disconnect"
	hang       = "hang"
)

// fakeNodes answers the commands to all addresses from one script, and then with OK.
type fakeNodes struct {
	script   chan string
	received chan string // the host of each command, followed by "?" for ASKING
}

func (f fakeNodes) dial(_ context.Context, addr string) (*wire.Conn, error) {
	client, server := net.Pipe()
	go f.serve(server, strings.TrimSuffix(addr, ":1"))
	conn := wire.NewConn(client)
	conn.Timeout = time.Second
	return conn, nil
}

func (f fakeNodes) serve(conn net.Conn, host string) {
	defer conn.Close()
	for in := bufio.NewReader(conn); ; {
		command, err := wire.ReadValue(in)
		if err != nil {
			return
		}
		if command.Elems[0].Text == "ASKING" {
			f.received <- host + "?"
		} else {
			f.received <- host
		}
		switch reply := cmp.Or(<-f.script, ok); reply {
		case disconnect:
			time.Sleep(time.Millisecond) // until the client reads, so that it gets EOF
			return
		case hang:
		case ok:
			fmt.Fprint(conn, "+OK\r\n")
		default:
			fmt.Fprintf(conn, "-%s\r\n", reply)
		}
	}
}

// rule is a request that starts at node a, and its result in the form "hosts: reply".
type rule struct {
	name       string
	client     Client
	permanent  bool // send marks its errors with Permanent
	script     []string
	want       string
	idempotent string // the result for an idempotent request, if it differs
}

func (r rule) play(ctx context.Context, idempotent Idempotence) string {
	ctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
	defer cancel()
	nodes := fakeNodes{make(chan string, len(r.script)), make(chan string, 1000)}
	for _, reply := range r.script {
		nodes.script <- reply
	}
	close(nodes.script)
	v, err := r.client.Do(ctx, "a:1", idempotent, func(to wire.Hop) (v wire.Value, err error) {
		conn, err := Open(ctx, nodes.dial, to.Addr)
		if err != nil {
			return v, err
		}
		defer conn.Close()
		if v, err = conn.DoHop(to, []string{"INCR", "k"}); r.permanent {
			err = Permanent(cmp.Or(err, v.Err()))
		}
		return v, err
	})
	if err != nil {
		v.Text = "failed: " + err.Error()
	}
	var hosts []string
	for len(nodes.received) > 0 {
		hosts = append(hosts, <-nodes.received)
	}
	return strings.Join(hosts, " ") + ": " + v.Text
}

func TestRoutingRules(t *testing.T) {
	t.Parallel()
	const moved, ask = "MOVED 1 b:1", "ASK 1 c:1"
	type script = []string
	retrying := Client{RetryFor: 250 * time.Millisecond}
	rerouting := Client{RetryFor: time.Second, Reroute: func(error, time.Duration) string { return "d:1" }}
	loop := slices.Repeat(script{moved}, maxHops)
	rules := []rule{
		{name: "redirections", script: script{moved, ask}, want: "a b c? c: OK"},
		{name: "NoAsk", client: Client{NoAsk: true}, script: script{moved, ask}, want: "a b: " + ask},
		{name: "NoRedirect", client: Client{NoRedirect: true}, script: script{moved}, want: "a: " + moved},
		{name: "loop", script: loop, want: "a b b b b: " + moved},
		{name: "loop is retried", client: retrying, script: loop, want: "a b b b b b: OK"},
		{name: "no retries", script: script{"TRYAGAIN"}, want: "a: TRYAGAIN"},
		{name: "retry at the owner", client: retrying, script: script{moved, ask, ok, "TRYAGAIN"}, want: "a b c? c b: OK"},
		{name: "ASKING is rejected", client: retrying, script: script{ask, "LOADING"}, want: "a c? a: OK"},
		{name: "lost reply", client: retrying, script: script{moved, disconnect}, want: "a b: failed: EOF", idempotent: "a b b: OK"},
		{name: "timeout", client: retrying, script: script{hang}, want: "a: failed: read pipe: i/o timeout", idempotent: "a a: OK"},
		{name: "failover", client: rerouting, script: script{disconnect}, want: "a: failed: EOF", idempotent: "a d: OK"},
		{name: "permanent failure", client: retrying, permanent: true, script: script{disconnect}, want: "a: failed: EOF"},
		{name: "permanent redirection", client: retrying, permanent: true, script: script{moved}, want: "a: failed: " + moved},
		{name: "permanent success", client: retrying, permanent: true, want: "a: OK"},
		{
			name: "RetryFor ends", client: retrying, script: slices.Repeat(script{"LOADING"}, 9),
			want: "a a a a: failed: still unavailable after 250ms: LOADING",
		},
		{
			name: "context ends", client: Client{RetryFor: time.Hour}, script: slices.Repeat(script{hang}, 9),
			want: "a: failed: read pipe: i/o timeout", idempotent: "a a: failed: " + io.ErrClosedPipe.Error(),
		},
	}
	for outcome, replies := range map[Outcome][]string{
		Final:     {"ERR syntax error", "BUSYKEY exists", "MOVED by a script's own error", resp.ErrNotWritten},
		Transient: {"MOVED 1 :1", "TRYAGAIN x", "CLUSTERDOWN x", "LOADING x"},
		Blocked:   {"BUSY x", "MASTERDOWN x", resp.ErrNoReplicas},
		ReadOnly:  {"READONLY x"},
		Uncertain: {resp.ErrNotAcked, resp.ErrWriteUncertain + "disk full"},
	} {
		for _, reply := range replies {
			if got := Classify(fmt.Errorf("node: %w", wire.ReplyError(reply))); got != outcome {
				t.Errorf("%s: got outcome %d, want %d", reply, got, outcome)
			}
			r := rule{name: reply, client: retrying, script: script{reply}, want: "a: " + reply}
			if outcome == Transient {
				r.want = "a a: OK"
			} else if outcome != Final {
				r.idempotent = "a a: OK"
			}
			rules = append(rules, r)
		}
	}
	bubble.Test(t, func(t *testing.T) {
		for _, r := range rules {
			for idempotent, want := range map[Idempotence]string{NotIdempotent: r.want, Idempotent: cmp.Or(r.idempotent, r.want)} {
				if got := r.play(t.Context(), idempotent); got != want {
					t.Errorf("%s, idempotent=%v: got %q, want %q", r.name, idempotent, got, want)
				}
			}
		}
	})
}
