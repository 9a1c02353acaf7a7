package server

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/keymigrate"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
)

// Concurrent scripts that access undeclared keys in any order produce consistent totals and do not
// deadlock.
func TestScriptsAccessUndeclaredKeys(t *testing.T) {
	oneDriver(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		const clients, each = 6, 60
		var wg sync.WaitGroup
		for i := range clients {
			c := srv.dial()
			wg.Go(func() {
				script := "redis.call('incr','x') redis.call('incr','y') return redis.call('incr',KEYS[1])"
				if i%2 == 0 {
					script = "redis.call('incr','y') redis.call('incr','x') return redis.call('incr',KEYS[1])"
				}
				for range each {
					c.Send("EVAL", script, "1", "z")
					c.Send("INCR", "x")
				}
				if err := c.Flush(); err != nil {
					t.Error(err)
				}
				for range 2 * each {
					if v, err := c.Receive(); err != nil || v.IsError() {
						t.Errorf("%v, %v", v, err)
						return
					}
				}
			})
		}
		wg.Wait()
		expect(t, srv.dial(), "MGET x y z", fmt.Sprintf(`*[$"%d" $"%d" $"%d"]`, 2*clients*each, clients*each, clients*each))
	})
}

// An endless script blocks only the clients that need its keys. SCRIPT KILL kills it and rolls back
// its writes.
func TestScriptKill(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--busy-reply-threshold", "1")
		srv := start(t, s)
		busy, other := srv.dial(), srv.dial()
		expect(t, other, "SET a before", "+OK")
		_ = busy.Send("EVAL", "redis.call('set',KEYS[1],'during') while true do pcall(redis.call,'get',KEYS[1]) end", "1", "a")
		_ = busy.Flush()
		poll.Until(t, "the script is killed", func() bool {
			expect(t, other, "SET b 1", "+OK")
			return do(t, other, "SCRIPT KILL") == "+OK"
		})
		if v, err := busy.Receive(); err != nil || !strings.Contains(v.Text, "killed by user") {
			t.Errorf("got %v, %v", v, err)
		}
		expect(t, other, "GET a", `$"before"`)
		expect(t, busy, "GET a", `$"before"`)
	})
}

// A script that declares no keys blocks no client, not even one that sends invalid requests.
func TestScriptWithoutKeys(t *testing.T) {
	oneDriver(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--busy-reply-threshold", "1")
		srv := start(t, s)
		busy, other := srv.dial(), srv.dial()
		for _, command := range []string{"EVAL", "EVAL_RO"} {
			_ = busy.Send(command, "while true do end", "0")
			_ = busy.Flush()
			poll.Until(t, "the script is killed", func() bool {
				expect(t, other, "SET b 1", "+OK")
				expect(t, other, "ZUNION nonsense b", "-ERR value is not an integer or out of range")
				return do(t, other, "SCRIPT KILL") == "+OK"
			})
			if v, err := busy.Receive(); err != nil || !strings.Contains(v.Text, "killed by user") {
				t.Errorf("got %v, %v", v, err)
			}
		}
	})
}

// In a cluster, a script can access only the keys of its own node.
func TestScriptInCluster(t *testing.T) {
	oneDriver(t, func(t *testing.T, s setup) {
		srv := clustered(t, s)
		c := srv.dial()
		expect(t, c, "CLUSTER ADDSLOTSRANGE 0 16383", "+OK")
		poll.Until(t, "the node accepts writes", func() bool { return do(t, c, "SET a 1") == "+OK" })
		run := func(script string, want string, keys ...string) {
			t.Helper()
			v, err := c.Do(append([]string{"EVAL", script, fmt.Sprint(len(keys))}, keys...)...)
			if got := v.String(); err != nil || !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %s, %v, want %s", script, got, err, want)
			}
		}
		run("return redis.call('get',KEYS[1])", `$"1"`, "a")
		run("return redis.call('get','a')", `$"1"`)
		run("return 1", "-CROSSSLOT", "a", "b")
		run("return redis.call('set','b',redis.call('get',KEYS[1]))", "+OK", "a")
		expect(t, c, "GET b", `$"1"`)
		expect(t, c, "CLUSTER DELSLOTS 3300", "+OK") // the slot of b
		run("return redis.call('get','b')", "-", "a")
		run("return redis.call('get',KEYS[1])", "-CLUSTERDOWN", "b")
	})
}

// Like any other request, a script waits for a key that expired while MIGRATE was sending it. Until
// MIGRATE ends, it is unknown which node has the key.
func TestScriptWaitsForMigrate(t *testing.T) {
	oneDriver(t, func(t *testing.T, s setup) {
		srv, other := clustered(t, s), clustered(t, setup{})
		c, admin := srv.dial(), srv.dial()
		srv.node.Cluster.Meet("127.0.0.1", 7000, other.node.Cluster.BusPort())
		expect(t, c, "CLUSTER ADDSLOTSRANGE 0 16383", "+OK")
		poll.Until(t, "the node accepts writes", func() bool { return do(t, c, "SET a 1") == "+OK" })
		id := doArgs(t, other.dial(), "CLUSTER", "MYID")
		slot := strconv.Itoa(int(keys.Slot([]byte("k"))))
		poll.Until(t, "the nodes know each other", func() bool {
			return do(t, admin, "CLUSTER SETSLOT "+slot+" MIGRATING "+strings.Trim(id, `$"`)) == "+OK"
		})
		sent, batch := &srv.node.Migrations.InFlight, keymigrate.NewBatch()
		sent.Add(batch, []byte("k"))
		if err := errors.Join(c.Send("EVAL", "return redis.call('get','k')", "0"), c.Flush()); err != nil {
			t.Fatal(err)
		}
		expectSilence(t, "a script read a key that is in flight", c)
		expect(t, admin, "CLUSTER SETSLOT "+slot+" STABLE", "+OK")
		sent.End(batch)
		if v, err := c.Receive(); err != nil || v.String() != "$null" {
			t.Errorf("delayed script: got %v, %v", v, err)
		}
	})
}

// In a cluster, SORT reads the keys that its patterns name if they are in the same slot as its key.
func TestSortInCluster(t *testing.T) {
	t.Parallel()
	srv := clustered(t, setup{})
	c := srv.dial()
	expect(t, c, "CLUSTER ADDSLOTSRANGE 0 16383", "+OK")
	poll.Until(t, "the node accepts writes", func() bool { return do(t, c, "RPUSH {k} a b") == ":2" })
	expect(t, c, "MSET {k}weight-a 2 {k}weight-b 1", "+OK")
	expect(t, c, "SORT {k} BY {k}weight-* GET # GET {k}weight-*", `*[$"b" $"1" $"a" $"2"]`)
	expect(t, c, "SORT {k} ALPHA GET #", `*[$"a" $"b"]`)
	expect(t, c, "SORT {k} BY weight-*", "-ERR BY option of SORT denied in Cluster mode.")
	expect(t, c, "SORT {k} ALPHA GET {*}", "-ERR GET option of SORT denied in Cluster mode.")
}

// A script that exhausts memory is killed, and the process survives.
func TestScriptMemory(t *testing.T) {
	srv := start(t, setup{})
	c := srv.dial()
	for _, script := range []string{
		"local t = {} t[1] = t return t",
		"local function f() return f() + 1 end return f()",
		"return (" + strings.Repeat("(", 100_000) + "1" + strings.Repeat(")", 100_000) + ")",
		"return " + strings.Repeat("-", 200_000) + "1",
		"return " + strings.Repeat("{", 200_000) + strings.Repeat("}", 200_000),
	} {
		if v, err := c.Do("EVAL", script, "0"); err != nil || v.Kind == 0 {
			t.Errorf("%.60s: %v, %v", script, v, err)
		}
	}
	expect(t, c, "PING", "+PONG")
}

// On a replica, a script that may write is rejected like any write, including inside MULTI, and no
// script reads data that is too stale.
func TestScriptOnReplica(t *testing.T) {
	t.Parallel()
	p, r := replicated(t, setup{}, "--requirepass", "secret"), replicated(t, setup{})
	c := r.dial()
	run := func(script, want string) {
		t.Helper()
		if v, err := c.Do("EVAL", script, "1", "k"); err != nil || !strings.HasPrefix(v.String(), want) {
			t.Errorf("%q: got %s, %v, want %s", script, v, err, want)
		}
	}
	expect(t, c, "SET k v", "+OK")
	host, port := p.hostPort()
	expect(t, c, "REPLICAOF "+host+" "+port, "+OK") // it never syncs, so it keeps its data
	const reads = "return redis.call('get',KEYS[1])"
	run("#!lua\n"+reads, "-"+resp.ErrReadOnly)
	run("#!lua flags=no-writes\n"+reads, `$"v"`)
	run(reads, `$"v"`)
	run("return redis.call('del',KEYS[1])", "-"+resp.ErrReadOnly)
	expect(t, c, "MULTI", "+OK")
	run("#!lua\n"+reads, "-"+resp.ErrReadOnly)
	expect(t, c, "EXEC", "-EXECABORT Transaction discarded because of previous errors.")

	expect(t, c, "CONFIG SET replica-serve-stale-data no", "+OK")
	run(reads, "-"+resp.ErrMasterDown)
	run("return 1", "-"+resp.ErrMasterDown)
	run("#!lua flags=no-writes\nreturn 1", "-"+resp.ErrMasterDown)
	run("#!lua flags=no-writes,allow-stale\nreturn 1", ":1")
	run("#!lua flags=no-writes,allow-stale\n"+reads, "-ERR Can not execute the command on a stale replica")
}

// A script's commands are counted once, even if the script started on the event loop and was
// retried because it ran too long or wrote undeclared keys.
func TestScriptsAreCountedOnce(t *testing.T) {
	oneDriver(t, func(t *testing.T, s setup) {
		c := start(t, s).dial()
		for _, script := range []string{
			"for i = 1, 20000 do redis.call('incr', KEYS[1]) redis.pcall('get') end",
			"redis.call('get', KEYS[1]) redis.call('append', 'other', 'x') redis.pcall('lpop', KEYS[1])",
		} {
			for range 3 { // a script starts on the loop only once it is cached
				if v, err := c.Do("EVAL", script, "1", "k"); err != nil || v.IsError() {
					t.Fatalf("%v %v", v, err)
				}
			}
		}
		v, err := c.Do("INFO", "commandstats", "errorstats", "stats")
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{
			"cmdstat_incr:calls=60000,", "cmdstat_append:calls=3,", "cmdstat_get:calls=3,", "cmdstat_eval:calls=6,",
			"errorstat_ERR:count=60000\r\n", "errorstat_WRONGTYPE:count=3\r\n", "keyspace_hits:3\r\n",
		} {
			if !strings.Contains(v.Text, want) {
				t.Errorf("%s is missing from:\n%s", want, v.Text)
			}
		}
	})
}

// A script's error is counted once, however it reaches the client. In a read-only script, every
// command that Redis classifies as a write fails immediately. Redis 7.0 behaves the same.
func TestScriptErrors(t *testing.T) {
	srv := start(t, setup{})
	c := srv.dial()
	expect(t, c, "SET s x", "+OK")
	const readOnly = "#!lua flags=no-writes\n"
	for _, script := range [][]string{
		{"EVAL", "return redis.call('incr','s')"},
		{"EVAL", "return redis.pcall('incr','s')"},
		{"EVAL", "redis.pcall('incr','s') return 1"},
		{"EVAL", "error('x')"},
		{"EVAL", "return {err='MY own'}"},
		{"EVAL", "return redis.call('nosuch')"},
		{"EVAL_RO", "return redis.call('set','a','b')"},
		{"EVAL_RO", "return redis.call('pfcount','hl')"},
		{"EVAL_RO", "return redis.pcall('pfcount','hl')"},
		{"EVAL", readOnly + "return redis.call('pfcount','hl')"},
	} {
		expect(t, c, "CONFIG RESETSTAT", "+OK")
		v, err := c.Do(append(script, "1", "hl")...)
		if err != nil {
			t.Fatal(script, err)
		}
		if n := srv.node.Stats.ErrorReplies.Load(); n != 1 || strings.Contains(script[1], "pfcount") && !strings.Contains(v.Text, "read-only") {
			t.Errorf("%s: got %d counted errors and reply %s", script, n, v)
		}
	}
	for _, line := range []string{"#!lua flags=no-writes\r", "#!lua  flags=no-writes ", "#!lua flags="} {
		if v, err := c.Do("EVAL", line+"\nreturn 1", "0"); err != nil || v.Text != "1" {
			t.Errorf("%q: %s, %v", line, v, err)
		}
	}
}
