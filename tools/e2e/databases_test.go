package e2e

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestSlotsMoveWithTheirDatabases checks that slots migrate with the keys of all databases while
// clients write to two of them, and never migrate to a node that lacks those databases.
func TestSlotsMoveWithTheirDatabases(t *testing.T) {
	testnode.Parallel(t)
	// With fsync a busy disk would delay the moves.
	nodes := testnode.StartClusterNodes(t, 2, "--cluster-databases", "4", "--appendfsync", "no")
	if err := testnode.FormCluster(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	zero, three := startWriters(t, nodes, 3, false), startWritersIn(t, 3, nodes, 3, false)
	key := tagIn(7) + "kept"
	conn := inDatabase(t, nodes[0], 3)
	mustDo(t, conn, "SET", key, "three")
	for range soak.Size(1, 2) {
		moveSlots(t, nodes[0], nodes[1], 0, movedSlots-1)
		moveSlots(t, nodes[1], nodes[0], 0, movedSlots-1)
	}
	for _, w := range []*writers{zero, three} {
		if written, failed := w.end(); len(failed) > 0 || written == 0 {
			t.Errorf("%d of %d writes have failed: %v", len(failed), written, failed)
		}
	}
	other := testnode.StartClusterNodes(t, 1)[0] // has only database 0
	do(t, other, "CLUSTER", "MEET", nodes[0].Host(), strconv.Itoa(nodes[0].Port))
	poll.Succeeds(t, time.Minute, func() error {
		v, err := nodes[0].Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "7", "7", "NODE", idOf(t, other))
		return errors.Join(err, v.Err())
	})
	var m map[string]string
	poll.Within(t, "the migration ends", time.Minute, func() bool { m = migrations(t, nodes[0])[0]; return m["state"] == "failed" || m["state"] == "success" })
	if m["state"] != "failed" || !strings.Contains(m["message"], "keys in database 3, and the target has 1") {
		t.Errorf("the migration to a node with one database ended with %v", m)
	}
	// redis-cli fails while a new node has not learned the owners of all slots.
	all := append(nodes, other)
	if err := testnode.WaitClusterOK(all, time.Minute); err != nil {
		t.Fatal(err)
	}
	if _, err := tryManage(t, "reshard", nodes[0].Addr(), "--cluster-from", idOf(t, nodes[0]), "--cluster-to", idOf(t, nodes[1]), "--cluster-slots", "8", "--cluster-yes"); err == nil {
		t.Error("redis-cli migrated slots without the keys in their other databases")
	}
	if got := mustDo(t, conn, "GET", key); got != "three" {
		t.Errorf("the key in database 3: got %q, want three", got)
	}
	manage(t, "fix", nodes[0].Addr(), "--cluster-yes")
	checkCluster(t, all)
}

func inDatabase(t *testing.T, n *testnode.Node, db int) *wire.Conn {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	mustDo(t, c, "SELECT", fmt.Sprint(db))
	return c
}

func mustDo(t *testing.T, c *wire.Conn, args ...string) string {
	t.Helper()
	v, err := c.Must(args...)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return v.Text
}

// incrBoth holds requests that increment two counters in different slots.
var incrBoth = [][][]string{
	{{"EVAL", "redis.call('INCR',KEYS[1])return redis.call('INCR',KEYS[2])", "2", "$a", "$b"}},
	{{"EVAL", "redis.call('INCR',ARGV[1])return redis.call('INCR',ARGV[2])", "0", "$a", "$b"}},
	{{"EVAL", "redis.call('INCR',ARGV[1])return redis.pcall('INCR',ARGV[2])", "1", "$a", "$a", "$b"}},
	{{"WATCH", "$a", "$b"}, {"MULTI"}, {"INCR", "$a"}, {"INCR", "$b"}, {"EXEC"}},
}

// TestSeveralSlotsWhileOneMoves checks that cross-slot requests stay atomic while one of their
// slots migrates back and forth.
func TestSeveralSlotsWhileOneMoves(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--cluster-allow-cross-slot", "yes", "--appendfsync", "no")
	a, b := tagIn(11)+"a", tagIn(12)+"b"
	done, stop := make(chan int, len(incrBoth)), make(chan struct{})
	for _, request := range incrBoth {
		go func() {
			served := 0
			defer func() { done <- served }()
			c, err := nodes[0].Dial()
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			ticker := time.NewTicker(soak.Size(2*time.Millisecond, time.Microsecond))
			defer ticker.Stop()
			for {
				switch ok, err := tryIncr(c, request, a, b); {
				case err != nil:
					t.Error(err)
					return
				case ok:
					served++
				}
				select {
				case <-stop:
					return
				case <-ticker.C:
				}
			}
		}()
	}
	waits := inDatabase(t, nodes[0], 0)
	if err := errors.Join(waits.Send("BLPOP", a+"list", b+"list", "0"), waits.Flush()); err != nil {
		t.Fatal(err)
	}
	awaitBlocked(t, nodes[0], 1)
	poll.Until(t, "a request is served", func() bool { return do(t, nodes[0], "EXISTS", a) == "1" })
	for i := range soak.Size(1, 2) {
		moveSlots(t, nodes[0], nodes[1], 12, 12)
		if i == 0 {
			if v, err := waits.Receive(); err != nil || !strings.HasPrefix(v.Text, "CROSSSLOT") {
				t.Errorf("the client blocked on both slots got %v, %v", v, err)
			}
		}
		moveSlots(t, nodes[1], nodes[0], 12, 12)
		keyByKey(t, "12", nodes[0], nodes[1])
		keyByKey(t, "12", nodes[1], nodes[0])
	}
	close(stop)
	served := 0
	for range incrBoth {
		served += <-done
	}
	if x, y := do(t, nodes[0], "GET", a), do(t, nodes[0], "GET", b); x != fmt.Sprint(served) || y != x {
		t.Errorf("counters: got %s and %s, want %d", x, y, served)
	}
}

// tryIncr sends a request and reports whether it was executed. It returns an error for an
// unexpected reply.
func tryIncr(c *wire.Conn, request [][]string, a, b string) (ok bool, err error) {
	names := strings.NewReplacer("$a", a, "$b", b)
	var last wire.Value
	for _, args := range request {
		sent := make([]string, len(args))
		for i := range args {
			sent[i] = names.Replace(args[i])
		}
		if last, err = c.Do(sent...); err != nil {
			return false, err
		}
		if last.IsError() && args[0] == "WATCH" {
			break
		}
	}
	if !last.IsError() {
		return !last.Null, nil
	}
	for _, refusal := range []string{"CROSSSLOT", "MOVED", "ASK", "TRYAGAIN", "EXECABORT", "ERR Script attempted to access a non local key"} {
		if strings.HasPrefix(last.Text, refusal) {
			return false, nil
		}
	}
	return false, last.Err()
}

// TestOneShardFailoverKeepsTransactions uses a single-shard cluster as a standalone database.
// Cross-slot transactions must survive a failover intact and in the right database, and replicas
// must serve cross-slot reads.
func TestOneShardFailoverKeepsTransactions(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 3, "--cluster-allow-cross-slot", "yes", "--cluster-databases", "4", "--replication-acks", "1", "--cluster-node-timeout", testnode.NodeTimeout)
	if err := testnode.FormCluster(nodes[:1], time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes[1:] {
		do(t, n, "CLUSTER", "MEET", nodes[0].Host(), strconv.Itoa(nodes[0].Port))
		id := idOf(t, nodes[0])
		poll.Succeeds(t, time.Minute, func() error {
			v, err := n.Do("CLUSTER", "REPLICATE", id)
			return errors.Join(err, v.Err())
		})
	}
	awaitHealthy(t, nodes)
	acked, unknown := 0, 0
	total, attempts := soak.Size(100, 400), 0
	var killed *testnode.Node
	poll.Within(t, "all transactions are acknowledged", 2*time.Minute, func() bool {
		attempts++
		n := nodes[attempts%len(nodes)]
		c, err := n.Dial()
		if err != nil {
			return false
		}
		defer c.Close()
		for acked < total {
			// n has just acknowledged a transaction.
			if acked == total/2 && killed == nil {
				killed = n
				n.Kill()
			}
			v, err := transact(c, "3", [][]string{{"INCR", "foo"}, {"INCR", "bar"}})
			if err == nil && !v.IsError() {
				acked++
				continue
			}
			if err != nil || strings.HasPrefix(v.Text, "NOREPLICAS") {
				unknown++
			}
			break // not the primary, or not yet
		}
		return acked == total
	})
	poll.Within(t, "the replicas have caught up", time.Minute, func() bool {
		for _, n := range nodes {
			if n == killed {
				continue
			}
			c := inDatabase(t, n, 3)
			mustDo(t, c, "READONLY")
			v, err := c.Do("MGET", "foo", "bar")
			if err != nil || len(v.Elems) != 2 {
				return false
			}
			if foo, bar := v.Elems[0].Text, v.Elems[1].Text; foo != bar {
				t.Fatalf("wrong counters, a transaction was partly applied: %s and %s", foo, bar)
			}
			if n, _ := strconv.Atoi(v.Elems[0].Text); n < acked || n > acked+unknown {
				return false
			}
		}
		return true
	})
}

// transact runs commands as a transaction in a database, and returns the reply to EXEC or the first
// error.
func transact(c *wire.Conn, db string, commands [][]string) (v wire.Value, err error) {
	all := append([][]string{{"SELECT", db}, {"MULTI"}}, commands...)
	for _, args := range append(all, []string{"EXEC"}) {
		if v, err = c.Do(args...); err != nil || v.IsError() {
			return v, err
		}
	}
	return v, nil
}
