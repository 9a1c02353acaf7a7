package server

import (
	"crypto/tls"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// slowQuery has no timeout, and takes many minutes on the documents of fillIndex.
var slowQuery = slices.Concat(
	strings.Fields("FT.AGGREGATE i * TIMEOUT 0 DIALECT 2 PARAMS 2 s "+strings.Repeat("a", 50_000)),
	slices.Repeat([]string{"APPLY", strings.Repeat("contains($s,'a')+", 10) + "@n", "AS", "n"}, 250),
)

// fillIndex creates the index i, and documents in the slot of the key a.
func fillIndex(t *testing.T, c *wire.Conn) {
	t.Helper()
	expect(t, c, "FT.CREATE i SCHEMA n NUMERIC", "+OK")
	var writes [][]string
	for i := range 500 {
		writes = append(writes, []string{"HSET", "{a}" + strconv.Itoa(i), "n", "1"})
	}
	if _, err := c.Pipeline(writes...); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the index is complete", func() bool { return do(t, c, "FT.SEARCH i * LIMIT 0 0") == "*[:500]" })
}

func submit(t *testing.T, c *wire.Conn, requests ...[]string) {
	t.Helper()
	for _, r := range requests {
		_ = c.Send(r...) // Flush reports a failure
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
}

func (s *testServer) awaitQueries(running int) {
	s.t.Helper()
	poll.Until(s.t, strconv.Itoa(running)+" queries are running", func() bool { return s.node.Search.Stats().Running == running })
}

func TestQueryEndsWhenItsClientDisconnects(t *testing.T) {
	if testing.Short() {
		t.Skip("the queries use a second of CPU each")
	}
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c := srv.dial()
		fillIndex(t, c)
		submit(t, c, slowQuery)
		srv.awaitQueries(1)
		_ = c.Close()

		// A client that has only shut down its sending side receives all replies.
		request := "*" + strconv.Itoa(len(slowQuery)) + "\r\n"
		for _, arg := range slowQuery {
			request += "$" + strconv.Itoa(len(arg)) + "\r\n" + arg + "\r\n"
		}
		const want = "-ERR the query was canceled because the client has closed the connection\r\n*1\r\n$1\r\ni\r\n"
		if got := finish(t, srv.addr, request+"FT._LIST\r\n"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		srv.awaitQueries(0)
	})
}

func TestQueryEndsWhenItsTLSClientDisconnects(t *testing.T) {
	if testing.Short() {
		t.Skip("the queries use a second of CPU each")
	}
	t.Parallel()
	for name, s := range map[string]setup{"loop": {}, "portable": {portable: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := testnode.NewAuthority(t)
			srv := startTLS(t, s, a, "--tls-auth-clients", "no")
			withoutAlert := func(c *tls.Conn) error { return c.NetConn().Close() }
			for _, end := range []func(*tls.Conn) error{(*tls.Conn).Close, withoutAlert} {
				conn, err := tls.Dial("tcp", srv.addr, clientTLSConfig(t, a, ""))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = conn.Close() })
				c := wire.NewConn(conn)
				do(t, c, "FLUSHALL")
				fillIndex(t, c)
				submit(t, c, slowQuery)
				srv.awaitQueries(1)
				if err := end(conn); err != nil {
					t.Fatal(err)
				}
				srv.awaitQueries(0)
			}
		})
	}
}

func TestCanceledQueryReportsShutdown(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	c := srv.dial()
	fillIndex(t, c)
	submit(t, c, slowQuery)
	srv.awaitQueries(1)
	srv.node.Cancel()
	if v, err := c.Receive(); err != nil || !strings.Contains(v.Text, "because the server is shutting down") {
		t.Errorf("got %v, %v", v, err)
	}
}

func TestQueryEndsAtClientKillAndShutdown(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		admin, c := srv.dial(), srv.dial()
		fillIndex(t, admin)
		id := do(t, c, "CLIENT ID")[1:]
		submit(t, c, slowQuery)
		srv.awaitQueries(1)
		// Fill the input buffer, so that the server cannot see the end of the input.
		submit(t, c, []string{"ECHO", strings.Repeat("x", inputBuffer)})
		expect(t, admin, "CLIENT KILL ID "+id, ":1")
		srv.awaitQueries(0)

		submit(t, admin, slowQuery)
		srv.awaitQueries(1)
		stopGracefully(t, srv)
	})
}

func TestQueryInTransactionObeysSearchTimeout(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	fillIndex(t, c)
	expect(t, c, "CONFIG SET search-timeout 20", "+OK")
	expect(t, c, "MULTI", "+OK")
	expect(t, c, strings.Join(slowQuery, " "), "+QUEUED")
	expect(t, c, "SET k v", "+QUEUED")
	expect(t, c, "EXEC", "*[-"+search.ErrTimeout.Error()+" +OK]")
}

func TestScriptKillEndsQuery(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--search-timeout", "3600000", "--busy-reply-threshold", "1"}})
	admin, c := srv.dial(), srv.dial()
	fillIndex(t, admin)
	before := srv.node.Search.Stats().Queries
	submit(t, c, append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, slowQuery...))
	poll.Until(t, "the query has started", func() bool { return srv.node.Search.Stats().Queries > before })
	poll.Until(t, "the script is killed", func() bool { return do(t, admin, "SCRIPT KILL") == "+OK" })
	if v, err := c.Receive(); err != nil || !strings.Contains(v.String(), "Script killed by user") {
		t.Fatalf("got %v, %v", v, err)
	}
}

func TestCanceledQueryEndsOnOtherShards(t *testing.T) {
	t.Parallel()
	nodes, conns := shardPair(t)
	fillIndex(t, conns[1])
	c := nodes[0].dial()
	id := do(t, c, "CLIENT ID")[1:]
	submit(t, c, slowQuery)
	nodes[1].awaitQueries(1)
	expect(t, conns[0], "CLIENT KILL ID "+id, ":1")
	nodes[1].awaitQueries(0)
}
