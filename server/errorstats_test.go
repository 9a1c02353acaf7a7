package server

import (
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
)

// expectErrorCounts compares INFO errorstats, and resets it.
func expectErrorCounts(t *testing.T, srv *testServer, want map[string]int) {
	t.Helper()
	c := srv.dial()
	fields, err := c.Info("errorstats")
	got := make(map[string]int)
	for name, value := range fields {
		got[strings.TrimPrefix(name, "errorstat_")], _ = strconv.Atoi(strings.TrimPrefix(value, "count="))
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("errorstats: got %v (%v), want %v", got, err, want)
	}
	expect(t, c, "CONFIG RESETSTAT", "+OK")
}

func TestReplacedRepliesAreCountedOnce(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := replicated(t, s, "--replication-acks", "1", "--replication-acks-timeout", "1")
		c := srv.dial()
		expect(t, c, "SET k v", "-"+resp.ErrNotAcked)
		expect(t, c, "GET k", "-"+resp.ErrNotAcked)
		expectErrorCounts(t, srv, map[string]int{"NOREPLICAS": 2})

		_, _ = c.Write([]byte("SET k w\r\nLPUSH k v\r\nSET k x\r\n"))
		for range 3 {
			if v, err := c.Receive(); err != nil || !v.IsError() {
				t.Fatal(v, err)
			}
		}
		expectErrorCounts(t, srv, map[string]int{"NOREPLICAS": 2, "WRONGTYPE": 1})
	})
}

func TestErrorsOutsideHandlersAreCounted(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		s.prepare = func(srv *Server) {
			srv.Commands().Find([]byte("msetnx")).Run = func(*command.Ctx) { panic("injected panic") }
		}
		srv := replicated(t, s)
		for _, requests := range []string{"*x\r\n", "SET a 1\r\nMSETNX k v\r\n"} {
			c := srv.dial()
			_, _ = c.Write([]byte(requests))
			expectErrorCounts(t, srv, map[string]int{"ERR": strings.Count(readToEnd(t, c), "-ERR")})
		}

		c, other := srv.dial(), srv.dial()
		id := strings.TrimPrefix(do(t, c, "CLIENT ID"), ":")
		_, _ = c.Write([]byte("WAIT 1 0\r\n"))
		poll.Until(t, "WAIT is unblocked", func() bool { return do(t, other, "CLIENT UNBLOCK "+id+" ERROR") == ":1" })
		if v, err := c.Receive(); err != nil || !v.IsError() {
			t.Fatal(v, err)
		}
		expectErrorCounts(t, srv, map[string]int{"UNBLOCKED": 1})
	})
}
