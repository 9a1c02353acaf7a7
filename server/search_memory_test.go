package server

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

var largeField = strings.Repeat("v", 400<<10)

// indexLarge creates the index i, and documents with a largeField in the slot of the key a.
func indexLarge(t *testing.T, c *wire.Conn, documents int) {
	t.Helper()
	expect(t, c, "FT.CREATE i SCHEMA n NUMERIC", "+OK")
	for i := range documents {
		expect(t, c, "HSET {a}"+strconv.Itoa(i)+" n 1 large "+largeField, ":2")
	}
	poll.Until(t, "the index is complete", func() bool {
		return do(t, c, "FT.SEARCH i * LIMIT 0 0") == "*[:"+strconv.Itoa(documents)+"]"
	})
}

func countLarge(v wire.Value) (n int) {
	if v.Text == largeField {
		n++
	}
	for _, e := range v.Elems {
		n += countLarge(e)
	}
	return n
}

// expectWaits checks that each request waits for memory, and then returns two largeFields.
func (s *testServer) expectWaits(t *testing.T, requests ...string) {
	t.Helper()
	release := s.occupy()
	var replies []func() wire.Value
	for i, line := range requests {
		replies = append(replies, sendAll(t, s.dial(), line))
		s.awaitWaiting(int64(i + 1))
	}
	expect(t, s.dial(), "FT.SEARCH i * LIMIT 0 0", "*[:3]")
	release()
	for i, reply := range replies {
		if v := reply(); countLarge(v) != 2 {
			t.Errorf("%s: got %.200s", requests[i], v)
		}
	}
	poll.Until(t, "the memory is released", func() bool { return s.reserved() < budget.Small })
}

func TestQueriesWaitForMemory(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--search-timeout", "0")
		srv := startLowMemory(t, s)
		c := srv.dial()
		indexLarge(t, c, 3)
		for _, name := range []string{"x", "y"} {
			do(t, c, "FT.SUGADD words w"+name+" 1 PAYLOAD "+largeField)
			do(t, c, "VADD vectors VALUES 1 1 "+name+" SETATTR "+largeField)
		}
		cursor := sendAll(t, c, "FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 1")().Elems[1].Text
		srv.expectWaits(t,
			"FT.SEARCH i * LIMIT 0 2", "FT.AGGREGATE i * LOAD * LIMIT 0 2", "FT.CURSOR READ i "+cursor+" COUNT 2",
			"FT.SUGGET words w WITHPAYLOADS", "VSIM vectors ELE x WITHATTRIBS")
	})
}

func TestCoordinatorWaitsForMemory(t *testing.T) {
	t.Parallel()
	nodes, conns := shardPair(t)
	indexLarge(t, conns[1], 3)
	expect(t, conns[0], "CONFIG SET search-timeout 0", "+OK")
	// A shard must answer without using its client budget. Otherwise two coordinators could
	// deadlock.
	nodes[1].occupy()
	nodes[0].expectWaits(t, "FT.SEARCH i * LIMIT 0 2", "FT.AGGREGATE i * LOAD * LIMIT 0 2")
}

func TestCursorEndsWithAFailedReply(t *testing.T) {
	t.Parallel()
	srv := startLowMemory(t, setup{args: []string{"--search-timeout", "0"}})
	c := srv.dial()
	expect(t, c, "FT.CREATE i SCHEMA n NUMERIC", "+OK")
	// The second and third rows fit into the budget, but not together with their copy in the reply.
	for key, fields := range []int{1, 2, 4, 1} {
		for field := range fields {
			do(t, c, "HSET "+strconv.Itoa(key)+" n 1 f"+strconv.Itoa(field)+" "+largeField)
		}
		expect(t, c, "FT.SEARCH i * LIMIT 0 0", "*[:"+strconv.Itoa(key+1)+"]")
	}
	read := "FT.CURSOR READ i " + sendAll(t, c, "FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 1")().Elems[1].Text + " COUNT 9"
	for _, want := range []string{"-OOM", "-Cursor not found"} {
		if got := do(t, c, read); !strings.HasPrefix(got, want) {
			t.Fatalf("got %.200s, want %q", got, want)
		}
	}
}

func TestResultsAreLimitedByTheBudget(t *testing.T) {
	t.Parallel()
	srv := startLowMemory(t, setup{args: []string{"--search-memory", "8mb", "--search-timeout", "0"}})
	c := srv.dial()
	indexLarge(t, c, 8)
	for line, want := range map[string]string{
		"FT.SEARCH i *":           "more memory than search-memory allows (2097152 bytes)",
		"FT.AGGREGATE i * LOAD *": "the reply exceeds 2097152 bytes",
		`FT.AGGREGATE i * LOAD 1 @large APPLY format("%s%s%s%s%s",@large,@large,@large,@large,@large) AS x`: "larger than 2097152 bytes",
	} {
		if got := do(t, c, line); !strings.Contains(got, want) {
			t.Errorf("%s: got %.200s, want %q", line, got, want)
		}
	}
	if v := sendAll(t, c, "FT.AGGREGATE i * LOAD * WITHCURSOR")(); countLarge(v) != 3 {
		t.Errorf("a cursor's reply of about 1 MiB: got %.200s", v)
	}
}

func TestWaitingQueriesAreBounded(t *testing.T) {
	t.Parallel()
	srv := startLowMemory(t, setup{args: []string{"--search-timeout", "0"}})
	indexLarge(t, srv.dial(), 1)
	release := srv.occupy()
	const started, waiting = 16, 502 // in 2 MiB and 4 MiB
	var replies []func() wire.Value
	for range started {
		replies = append(replies, sendAll(t, srv.dial(), "FT.SEARCH i *"))
	}
	srv.awaitWaiting(started)
	rejected := srv.node.ClientMemory.Rejected.Load()
	for range waiting + 1 {
		replies = append(replies, sendAll(t, srv.dial(), "FT.SEARCH i * NOCONTENT"))
	}
	poll.Until(t, "a query is rejected", func() bool { return srv.node.ClientMemory.Rejected.Load() > rejected })
	expect(t, srv.dial(), "FT.ALIASADD alias i", "+OK")
	release()
	var errs []string
	for _, reply := range replies {
		if v := reply(); v.IsError() {
			errs = append(errs, v.Text)
		}
	}
	if len(errs) != 1 || !strings.HasPrefix(errs[0], "OOM") {
		t.Errorf("got the errors %q", errs)
	}
}
