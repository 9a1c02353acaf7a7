package compare

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// tap observes a connection, so that a test can act at an exact step of a comparison.
type tap struct {
	net.Conn
	beforeWrite func(request []byte)
	afterRead   func(n int)
}

func (c tap) Write(b []byte) (int, error) {
	if c.beforeWrite != nil {
		c.beforeWrite(b)
	}
	return c.Conn.Write(b)
}

func (c tap) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.afterRead != nil {
		c.afterRead(n)
	}
	return n, err
}

func tapped(n *testnode.Node, newTap func(addr string) tap) Server {
	return Server{n.Addr(), func(ctx context.Context, addr string) (*wire.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		t := newTap(addr)
		t.Conn = c
		return wire.NewConn(t), nil
	}}
}

// before calls hook whenever a command is about to be sent to a node.
func before(n *testnode.Node, command string, hook func(addr string)) Server {
	return tapped(n, func(addr string) tap {
		return tap{beforeWrite: func(request []byte) {
			if bytes.Contains(request, []byte("\n"+command+"\r")) {
				hook(addr)
			}
		}}
	})
}

func TestChangingKeys(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	run := func(key, trigger string, settle time.Duration, hook func(call int64)) Result {
		var calls atomic.Int64
		hooked := before(target, trigger, func(string) { hook(calls.Add(1)) })
		return mustRun(t, server(source), hooked, Options{Scope: remote.Scope{Match: []string{key}}, Settle: settle})
	}

	exec(t, source, "SET lagging 2")
	exec(t, target, "SET lagging 1")
	wantKeys(t, run("lagging", "GETRANGE", time.Minute, func(call int64) {
		if call == 3 {
			exec(t, target, "SET lagging 2")
		}
	}))

	exec(t, source, "RPUSH replaced a")
	exec(t, target, "RPUSH replaced a")
	wantKeys(t, run("replaced", "LRANGE", time.Minute, func(int64) {
		exec(t, source, "SET replaced v")
		exec(t, target, "SET replaced v")
	}))

	exec(t, target, "SET expiring v PX 200")
	wantKeys(t, run("expiring", "TYPE", time.Minute, func(int64) {}))

	exec(t, source, "SET hot 0")
	exec(t, target, "SET hot 0")
	wantKeys(t, run("hot", "GETRANGE", quick, func(int64) { exec(t, target, "INCR hot") }), "unverified hot")
}

// TestReadsAreBounded checks that large values are read in pages, and that small ones share round
// trips.
func TestReadsAreBounded(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	element := strings.Repeat("x", 100<<10)
	commands := []command{{"SETRANGE", "large:string", "6000000", "x"}, strings.Fields("MSET" + series(" small:%d v", 2000))}
	for i := range 40 {
		name := strconv.Itoa(i + 1)
		commands = append(commands, command{"RPUSH", "large:list", element}, command{"HSET", "large:hash", name, element},
			command{"XADD", "large:stream", name, "f", element}, command{"SETRANGE", "medium:" + name, "400000", "x"})
	}
	send(t, source, commands...)
	send(t, target, commands...)

	measure := func(pattern string) (roundTrips, largestRead int) {
		var mu sync.Mutex
		measured := tapped(source, func(string) tap {
			read := 0
			return tap{
				beforeWrite: func([]byte) { mu.Lock(); roundTrips, read = roundTrips+1, 0; mu.Unlock() },
				afterRead:   func(n int) { mu.Lock(); read += n; largestRead = max(largestRead, read); mu.Unlock() },
			}
		})
		wantKeys(t, mustRun(t, measured, server(target), Options{Scope: remote.Scope{Match: []string{pattern}}}))
		return roundTrips, largestRead
	}
	for pattern, limit := range map[string]int{
		"large:string": 2 * pageBytes, "large:list": 2 * pageBytes, "large:hash": 2 * pageBytes, "large:stream": 2 * pageBytes,
		"medium:*": roundBytes + 2*pageBytes,
	} {
		if _, largest := measure(pattern); largest > limit {
			t.Errorf("%s: read %d bytes in one round trip, want at most %d", pattern, largest, limit)
		}
	}
	exec(t, target, "SETRANGE large:string 6000000 y")
	sample := Options{Scope: remote.Scope{Match: []string{"large:string"}}, Sample: 1000, Settle: quick}
	if result := mustRun(t, server(source), server(target), sample); !result.Equal() || !result.Sampled {
		t.Errorf("a sample must skip the end of a large value, and report that: %s", result)
	}
	exec(t, target, "APPEND large:string z")
	wantKeys(t, mustRun(t, server(source), server(target), sample), "value large:string")

	if roundTrips, _ := measure("small:*"); roundTrips > 100 {
		t.Errorf("%d round trips for 2000 small keys", roundTrips)
	}
}

func TestIdleConnectionsAreReplaced(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	for _, restart := range []bool{false, true} {
		c := newClient(t.Context(), &side{Server: server(source)})
		defer c.close()
		exec(t, source, "SELECT 2; SET key v")
		if _, err := c.must(source.Addr(), 2, "PING"); err != nil {
			t.Fatal(err)
		}
		c.conns[source.Addr()].used = time.Time{}
		exec(t, source, "CLIENT KILL TYPE normal")
		if restart { // another process answers at the same address
			c.Dial = func(ctx context.Context, _ string) (*wire.Conn, error) { return wire.DialContext(ctx, target.Addr()) }
		}
		if v, err := c.must(source.Addr(), 2, "GET", "key"); (err != nil) != restart || !restart && v.Text != "v" {
			t.Errorf("restart %v: got %v, error %v", restart, v, err)
		}
	}
}

func TestCancel(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	exec(t, source, "SET a 1")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	hooked := before(target, "TYPE", func(string) { cancel() })
	if result, err := Run(ctx, server(source), hooked, Options{}); !errors.Is(err, context.Canceled) || result.Equal() {
		t.Errorf("%s, error %v", result, err)
	}
}

// TestSlotMoves moves keys from the node that is scanned last to the one that was scanned first.
// Their values differ, so a comparison that misses them would report equality.
func TestSlotMoves(t *testing.T) {
	testnode.Parallel(t)
	t.Run("cairn", func(t *testing.T) {
		testnode.Parallel(t)
		testSlotMoves(t, testnode.StartCluster(t, 2))
	})
	t.Run("redis7", func(t *testing.T) {
		testnode.Parallel(t)
		nodes := []*testnode.Node{testnode.StartRedis(t, "--cluster-enabled", "yes"), testnode.StartRedis(t, "--cluster-enabled", "yes")}
		if err := testnode.FormCluster(nodes, time.Minute); err != nil {
			t.Fatal(err)
		}
		testSlotMoves(t, nodes)
	})
}

func testSlotMoves(t *testing.T, nodes []*testnode.Node) {
	first, last, single := nodes[0], nodes[1], testnode.StartCairn(t)
	ids := [2]string{nodeID(t, first), nodeID(t, last)}
	exec(t, first, "SET {b} same")
	exec(t, last, "MSET {a}1 v {a}2 v {a}3 same; SET {d} same")
	exec(t, single, "MSET {a}1 other {a}2 other {a}3 same {b} same {d} same")
	slot := strconv.Itoa(slotOf("{a}"))
	migrate := "MIGRATE 127.0.0.1 " + strconv.Itoa(first.Port) + " %s 0 30000"
	opts := Options{Settle: quick}
	during := func(move func()) Server {
		once := sync.OnceFunc(move)
		return before(first, "SCAN", func(addr string) {
			if addr == last.Addr() {
				once()
			}
		})
	}

	opening := during(func() {
		exec(t, first, "CLUSTER SETSLOT "+slot+" IMPORTING "+ids[1])
		exec(t, last, "CLUSTER SETSLOT "+slot+" MIGRATING "+ids[0]+";"+strings.Replace(migrate, "%s", "{a}1", 1))
	})
	wantKeys(t, mustRun(t, opening, server(single), opts), "value {a}1", "value {a}2")
	wantKeys(t, mustRun(t, server(single), server(last), opts), "value {a}1", "value {a}2")

	finishing := during(func() {
		exec(t, last, strings.Replace(migrate, "%s", "{a}2", 1)+";"+strings.Replace(migrate, "%s", "{a}3", 1))
		exec(t, first, "CLUSTER SETSLOT "+slot+" NODE "+ids[0])
		exec(t, last, "CLUSTER SETSLOT "+slot+" NODE "+ids[0])
	})
	wantKeys(t, mustRun(t, finishing, server(single), opts), "value {a}1", "value {a}2")

	library := command{"FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)"}
	send(t, single, library)
	send(t, first, library)
	exec(t, single, "MSET {a}1 v {a}2 v; SELECT 1; SET elsewhere v")
	result := mustRun(t, server(first), server(single), opts)
	wantKeys(t, result, "extra elsewhere")
	if v, err := last.Do("FUNCTION", "LIST"); err == nil && len(v.Elems) == 0 {
		wantKeys(t, mustRun(t, server(single), server(first), opts), "missing elsewhere", "missing lib")
	}

	result, err := Run(t.Context(), during(last.Kill), server(single), opts)
	if err == nil || !strings.Contains(err.Error(), last.Addr()) || result.Equal() {
		t.Errorf("with a dead shard: %s, error %v", result, err)
	}
}

// TestRedirectionsArePipelined checks that a node gets a batch once. A request that returned to the
// redirecting node would fail if that node were shutting down.
func TestRedirectionsArePipelined(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	target, source := nodes[0], nodes[1]
	var mu sync.Mutex
	writes := map[string]int{}
	c := newClient(t.Context(), &side{Server: before(target, "GET", func(addr string) {
		mu.Lock()
		defer mu.Unlock()
		writes[addr]++
	})})
	defer c.close()
	if _, err := c.refresh(); err != nil {
		t.Fatal(err)
	}
	const n = 20
	check := func(stage string, want map[string]int) {
		t.Helper()
		clear(writes)
		var requests []*request
		for key := range strings.FieldsSeq(series(" {a}%d", n)) {
			requests = append(requests, &request{key: key, args: command{"GET", key}})
		}
		if err := c.do(0, requests); err != nil {
			t.Fatal(err)
		}
		for _, r := range requests {
			if r.reply.Text != r.key {
				t.Errorf("%s: got %q for %s", stage, r.reply.Text, r.key)
			}
		}
		if !maps.Equal(writes, want) {
			t.Errorf("%s: got these round trips: %v, want %v", stage, writes, want)
		}
	}
	setSlot := "CLUSTER SETSLOT " + strconv.Itoa(slotOf("{a}"))
	exec(t, source, series("SET {a}%[1]d {a}%[1]d;", n))
	exec(t, target, setSlot+" IMPORTING "+nodeID(t, source))
	exec(t, source, setSlot+" MIGRATING "+nodeID(t, target)+";"+series("MIGRATE 127.0.0.1 "+strconv.Itoa(target.Port)+" {a}%d 0 30000;", n))
	check("ASK", map[string]int{source.Addr(): 1, target.Addr(): 1})
	exec(t, target, setSlot+" NODE "+nodeID(t, target))
	exec(t, source, setSlot+" NODE "+nodeID(t, target))
	check("MOVED", map[string]int{source.Addr(): 1, target.Addr(): 1})
	check("after MOVED", map[string]int{target.Addr(): 1})
}

func nodeID(t *testing.T, n *testnode.Node) string {
	t.Helper()
	v, err := n.Do("CLUSTER", "MYID")
	if err != nil {
		t.Fatal(err)
	}
	return v.Text
}

// With TLS or NAT, a node that announces a hostname may be unreachable by its IP address.
func TestImporterIsReachedByHostname(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--cluster-announce-hostname", "localhost")
	target, source := nodes[0], nodes[1]
	setSlot := "CLUSTER SETSLOT " + strconv.Itoa(slotOf("{a}"))
	exec(t, target, setSlot+" IMPORTING "+nodeID(t, source))
	exec(t, source, setSlot+" MIGRATING "+nodeID(t, target))
	c := newClient(t.Context(), &side{Server: server(source)})
	defer c.close()
	for endpoint, host := range map[string]string{"ip": "127.0.0.1", "hostname": "localhost"} {
		exec(t, source, "CONFIG SET cluster-preferred-endpoint-type "+endpoint)
		want := net.JoinHostPort(host, strconv.Itoa(target.Port))
		poll.Succeeds(t, time.Minute, func() error {
			l, err := c.refresh()
			if err != nil {
				return err
			}
			importers, err := c.importers(l)
			if err == nil && (len(importers) != 1 || importers[want] == nil) {
				return fmt.Errorf("got %v, want %s", slices.Collect(maps.Keys(importers)), want)
			}
			return err
		})
	}
}
