package server

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// replicated starts a server for replication tests. It uses a real data directory and advertises
// its address.
func replicated(t testing.TB, s setup, args ...string) *testServer {
	adjust := s.store
	s.store = func(o *engine.Options) {
		o.FS, o.SyncPolicy = vfs.Default, 0
		o.LogSegmentBytes = 4 << 20 // this policy fills each segment with zeros first
		if adjust != nil {
			adjust(o)
		}
	}
	s.args = append(s.args, args...)
	return start(t, s)
}

// follow makes r a replica of p and waits until it has caught up.
func follow(t testing.TB, r, p *testServer) {
	t.Helper()
	host, port := p.hostPort()
	expect(t, r.dial(), "REPLICAOF "+host+" "+port, "+OK")
	caughtUp(t, r, p)
}

func caughtUp(t testing.TB, r, p *testServer) {
	t.Helper()
	end := p.Store().End()
	poll.Until(t, "the replica is connected and has caught up", func() bool {
		up, _ := r.node.Replication.Link()
		return up && r.Store().End() >= end
	})
	// The log grows before its records are applied, and reads such as DBSIZE lock no slot.
	txn := r.Store().NewTxn()
	defer txn.Discard()
	txn.LockWorld()
}

// TestReplicaReplacesStore repeatedly turns a primary with its own data into a replica through a
// full sync, and back, while clients read from it and write to its primary. Readers must see either
// the old or the new data.
func TestReplicaReplacesStore(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		// Each replacement reads the last segment several times, while the clients use all CPUs.
		s.store = func(o *engine.Options) { o.LogSegmentBytes = 1 << 20 }
		p, r := replicated(t, s), replicated(t, s)
		admin, writer := r.dial(), p.dial()
		var stop atomic.Bool
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop.Store(true)
		for range 3 {
			c := r.dial()
			clients.Go(func() {
				for i := 0; !stop.Load(); i++ {
					if err := readAny(c, i); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		clients.Go(func() {
			for i := 0; !stop.Load(); i++ {
				if _, err := writer.Must("SET", "shared", "p"+strconv.Itoa(i)); err != nil {
					t.Error(err)
					return
				}
			}
		})
		watcher := r.dial()
		for round := range 3 {
			expect(t, admin, "SET own "+strconv.Itoa(round), "+OK")
			expect(t, admin, "SET shared r"+strconv.Itoa(round), "+OK")
			expect(t, admin, "SAVE", "+OK") // so that truncating the log is not enough
			expect(t, watcher, "WATCH own", "+OK")
			follow(t, r, p)
			expect(t, admin, "GET own", "$null")
			expect(t, admin, "SET own x", "-"+resp.ErrReadOnly)
			expect(t, watcher, "MULTI", "+OK")
			expect(t, watcher, "GET own", "+QUEUED")
			expect(t, watcher, "EXEC", "*null")
			expect(t, admin, "REPLICAOF NO ONE", "+OK")
		}
		// At first they share no history. Later, syncing only the changed slots suffices.
		if st := p.node.Replication.Status(); st.FullSyncs < 1 || st.FullSyncs+st.SlotSyncs < 3 {
			t.Errorf("got %d full syncs and %d slot syncs", st.FullSyncs, st.SlotSyncs)
		}
	})
}

// readAny sends one of several requests and checks that the reply is valid for a replica.
func readAny(c *wire.Conn, i int) error {
	requests := []string{"GET shared", "INFO", "DBSIZE", "ROLE", "MGET own shared", "SELECT 0", "CONFIG SET repl-backlog-size 2mb", "SCAN 0"}
	line := requests[i%len(requests)]
	v, err := c.Do(strings.Fields(line)...)
	if err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	if v.IsError() && v.Text != resp.ErrLoading {
		return fmt.Errorf("%s: %s", line, v)
	}
	if line == "GET shared" && !v.IsError() && v.Text != "" && v.Text[0] != 'p' && v.Text[0] != 'r' {
		return fmt.Errorf("%s: %s", line, v)
	}
	return nil
}

// TestReplicationAcks checks that replies wait for a replica, once per pipeline, and that reads of
// unacknowledged data also wait.
func TestReplicationAcks(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		const timeout = 400 * time.Millisecond
		p, r := replicated(t, s), replicated(t, s)
		c := p.dial()
		setAcksTimeout := func(limit time.Duration) {
			expect(t, c, "CONFIG SET replication-acks-timeout "+strconv.Itoa(int(limit/time.Millisecond)), "+OK")
		}
		expect(t, c, "SET old 1", "+OK")
		setAcksTimeout(timeout)
		expect(t, c, "CONFIG SET replication-acks 1", "+OK")
		began := time.Now()
		const pipeline = 50
		for i := range pipeline {
			_ = c.Send("SET", "k"+strconv.Itoa(i), "v")
		}
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		for range pipeline {
			if v, err := c.Receive(); err != nil || v.String() != "-"+resp.ErrNotAcked {
				t.Fatalf("without a replica: %v, %v", v, err)
			}
		}
		// Load can only lengthen the wait, so the upper bound needs an idle machine.
		if took := time.Since(began); took < timeout || soak.Enabled && took > pipeline/2*timeout {
			t.Errorf("a pipeline took %v", took)
		}
		expect(t, c, "GET k1", "-"+resp.ErrNotAcked)
		expect(t, c, "PING", "+PONG")
		expect(t, c, "GET nowhere", "$null")
		follow(t, r, p)
		setAcksTimeout(time.Minute)
		expect(t, c, "SET k1 w", "+OK")
		expect(t, c, "GET k1", `$"w"`)
		expect(t, c, "GET k2", `$"v"`)
		expect(t, r.dial(), "GET k1", `$"w"`)
		expect(t, r.dial(), "REPLICAOF NO ONE", "+OK")
		expect(t, c, "GET k1", `$"w"`) // it was acknowledged earlier
		setAcksTimeout(timeout)
		expect(t, c, "SET k1 x", "-"+resp.ErrNotAcked)
		setAcksTimeout(time.Minute)
		began = time.Now()
		_ = c.Send("SET", "k1", "y")
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		expect(t, p.dial(), "CONFIG SET replication-acks 0", "+OK")
		if v, err := c.Receive(); err != nil || v.String() != "+OK" {
			t.Errorf("with no acknowledgments required: %v, %v after %v", v, err, time.Since(began))
		}
	})
}

// TestAcksOfADemotedPrimary checks that an unacknowledged write is not answered with OK just
// because the node has become a replica.
func TestAcksOfADemotedPrimary(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		p := replicated(t, s)
		c, admin := p.dial(), p.dial()
		expect(t, c, "CONFIG SET replication-acks-timeout 500", "+OK")
		expect(t, c, "CONFIG SET replication-acks 1", "+OK")
		end := p.Store().End()
		_ = c.Send("SET", "k", "v")
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "the write is in the log", func() bool { return p.Store().End() > end })
		expect(t, admin, "REPLICAOF 127.0.0.1 1", "+OK")
		if v, err := c.Receive(); err != nil || v.String() != "-"+resp.ErrNotAcked {
			t.Errorf("the write: %v, %v", v, err)
		}
		expect(t, admin, "GET k", `$"v"`) // reads on a replica do not wait
	})
}

// TestWait checks that WAIT and WAITAOF block only their own connection, and end when it closes.
func TestWait(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		p, r := replicated(t, s), replicated(t, s)
		c, other := p.dial(), p.dial()
		expect(t, c, "SET k v", "+OK")
		expect(t, c, "WAIT 0 0", ":0")
		expect(t, c, "WAIT 1 50", ":0")
		expect(t, c, "WAITAOF 1 0 0", "*[:1 :0]")
		expect(t, c, "MULTI", "+OK")
		expect(t, c, "WAIT 1 0", "+QUEUED")
		expect(t, c, "EXEC", "*[:0]")
		_ = c.Send("SET", "k", "w")
		_ = c.Send("WAIT", "1", "0")
		_ = c.Send("GET", "k")
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "WAIT waits", func() bool { return strings.Contains(do(t, other, "CLIENT LIST"), "flags=b") })
		disconnected := p.dial()
		_ = disconnected.Send("WAIT", "5", "0")
		if err := disconnected.Flush(); err != nil {
			t.Fatal(err)
		}
		_ = disconnected.Close()
		follow(t, r, p)
		for _, want := range []string{"+OK", ":1", `$"w"`} {
			if v, err := c.Receive(); err != nil || v.String() != want {
				t.Fatalf("got %v, %v, want %s", v, err, want)
			}
		}
		expect(t, c, "WAITAOF 1 1 0", "*[:1 :1]")
		if list := do(t, c, "CLIENT LIST TYPE replica"); !strings.Contains(list, "flags=S") {
			t.Errorf("CLIENT LIST TYPE replica: %s", list)
		}
		expect(t, c, "CLIENT KILL TYPE replica", ":1")
		expect(t, c, "SET k x", "+OK")
		expect(t, c, "WAIT 1 0", ":1") // the replica has reconnected
		end := p.Store().End()
		for _, line := range []string{"WAIT 2 0", "WAITAOF 0 2 0"} {
			_ = c.Send("SET", "k", line)
			_ = c.Send(strings.Fields(line)...)
			if err := c.Flush(); err != nil {
				t.Fatal(err)
			}
			poll.Until(t, "the command blocks", func() bool { return strings.Contains(do(t, other, "CLIENT LIST"), "flags=b") && p.Store().End() > end })
			expect(t, other, "REPLICAOF 127.0.0.1 1", "+OK")
			for _, want := range []string{"+OK", "-" + resp.ErrRoleChanged} {
				if v, err := c.Receive(); err != nil || v.String() != want {
					t.Fatalf("%s: got %v, %v, want %s", line, v, err, want)
				}
			}
			expect(t, other, "REPLICAOF NO ONE", "+OK")
			end = p.Store().End()
		}
	})
}

// TestStopWaitsForReplicas checks that after a graceful shutdown, the replica has every write that
// the primary acknowledged.
func TestStopWaitsForReplicas(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		p, r := replicated(t, s), replicated(t, setup{})
		follow(t, r, p)
		c := p.dial()
		const n = 2000
		for range n {
			_ = c.Send("APPEND", "k", strings.Repeat("v", 1000))
		}
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		for range n {
			if v, err := c.Receive(); err != nil || v.IsError() {
				t.Fatal(v, err)
			}
		}
		stopGracefully(t, p)
		expect(t, r.dial(), "STRLEN k", ":"+strconv.Itoa(1000*n))
	})
}

// stopGracefully shuts a server down and checks that no connection had to be closed forcibly.
func stopGracefully(t *testing.T, srv *testServer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := srv.Shutdown(ctx); err != nil {
		t.Errorf("shutdown: %v", err)
	}
}

// TestStopWhileAReplicaConnects checks that a replica whose connection is taken over during
// shutdown does not delay it.
func TestStopWhileAReplicaConnects(t *testing.T) {
	t.Parallel()
	p := replicated(t, setup{portable: true})
	lock := p.Store().NewTxn()
	lock.Lock([]uint16{keys.Slot([]byte("a"))}, false)
	c := p.dial()
	_ = c.Send("MSET", "a", "1", "b", "2")
	_ = c.Send(replication.Command, "1000", "replica", "1", "", "", "0", "0", "1", "")
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the write blocks", func() bool { return hasWriter(p, "a") })
	var stopping sync.WaitGroup
	stopping.Go(func() { stopGracefully(t, p) })
	poll.Until(t, "the server stops", func() bool {
		d := p.driver.(*netDriver)
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.draining.Load()
	})
	lock.Discard()
	if v, err := c.Receive(); err != nil || v.String() != "+OK" {
		t.Errorf("the write: %v, %v", v, err)
	}
	stopping.Wait()
}

// TestMinReplicas checks that writes require replicas that have responded recently.
func TestMinReplicas(t *testing.T) {
	t.Parallel()
	p, r := replicated(t, setup{}), replicated(t, setup{})
	c := p.dial()
	expect(t, c, "CONFIG SET min-replicas-to-write 1", "+OK")
	expect(t, c, "SET k v", "-"+resp.ErrNoReplicas)
	expect(t, c, "GET k", "$null")
	follow(t, r, p)
	poll.Until(t, "writes are accepted", func() bool { return do(t, c, "SET k v") == "+OK" })
	if info := do(t, c, "INFO replication"); !strings.Contains(info, "min_slaves_good_slaves:1") {
		t.Error(info)
	}
	expect(t, r.dial(), "REPLICAOF NO ONE", "+OK")
	poll.Until(t, "writes are rejected", func() bool { return do(t, c, "SET k v") == "-"+resp.ErrNoReplicas })
}

// TestStaleReplica checks that a disconnected replica rejects reads as configured.
func TestStaleReplica(t *testing.T) {
	t.Parallel()
	p, r := replicated(t, setup{}, "--requirepass", "secret"), replicated(t, setup{})
	c := r.dial()
	host, port := p.hostPort()
	expect(t, c, "REPLICAOF "+host+" "+port, "+OK")
	expect(t, c, "GET k", "$null")
	queue := func(line string) *wire.Conn {
		c := r.dial()
		expect(t, c, "MULTI", "+OK")
		expect(t, c, line, "+QUEUED")
		return c
	}
	read, script, harmless := queue("GET k"), queue("EVAL return(1) 0"), queue("ECHO x")
	const aborted = "-EXECABORT Transaction discarded because of: "
	expect(t, c, "CONFIG SET replica-max-staleness 2000", "+OK")
	expect(t, c, "GET k", "-"+resp.ErrStale)
	expect(t, read, "EXEC", aborted+resp.ErrStale)
	expect(t, c, "CONFIG SET replica-serve-stale-data no", "+OK")
	expect(t, c, "GET k", "-"+resp.ErrMasterDown)
	expect(t, script, "EXEC", aborted+resp.ErrMasterDown)
	expect(t, harmless, "EXEC", `*[$"x"]`)
	if info := do(t, c, "INFO replication"); !strings.Contains(info, "master_link_status:down") {
		t.Error(info)
	}
	expect(t, c, "CONFIG SET masterauth secret", "+OK")
	poll.Until(t, "the link is up", func() bool { return do(t, c, "GET k") == "$null" })
	if got := do(t, c, "REPLICAOF "+host+" "+port); got != "+OK Already connected to specified master" {
		t.Error(got)
	}
}

func TestClientPauseOnAReplica(t *testing.T) {
	t.Parallel()
	p, r := replicated(t, setup{}), replicated(t, setup{})
	follow(t, r, p)
	writer, reader := p.dial(), r.dial()
	expect(t, reader, "CLIENT PAUSE 600000 WRITE", "+OK")
	expect(t, writer, "SET k v", "+OK")
	expect(t, writer, "WAIT 1 200", ":0")
	expect(t, reader, "GET k", "$null")
	expect(t, reader, "CLIENT UNPAUSE", "+OK")
	expect(t, writer, "WAIT 1 0", ":1")
	expect(t, reader, "GET k", `$"v"`)
}

// TestReplicationSameAsRedis compares the replies of a primary and its replica with those of two
// Redis servers.
func TestReplicationSameAsRedis(t *testing.T) {
	testnode.Parallel(t)
	theirs := []*testnode.Node{testnode.StartRedis(t, "--repl-diskless-sync-delay", "0"), testnode.StartRedis(t)}
	ours := []*testServer{replicated(t, setup{}), replicated(t, setup{})}
	pair := func(i int) (redis, cairn *wire.Conn) {
		redis, err := theirs[i].Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = redis.Close() })
		return redis, ours[i].dial()
	}
	same := func(i int, lines string) {
		t.Helper()
		redis, cairn := pair(i)
		for line := range strings.Lines(lines) {
			line = strings.TrimSpace(line)
			if want, got := do(t, redis, line), do(t, cairn, line); got != want {
				t.Errorf("%s: got %s, want %s", line, got, want)
			}
		}
	}
	const errors = `REPLICAOF 127.0.0.1 x
		REPLICAOF 127.0.0.1 70000
		REPLICAOF 127.0.0.1 -1
		REPLICAOF a
		SLAVEOF NO one
		REPLICAOF no ONE
		WAIT x 1
		WAIT 1 x
		WAIT 1 -1
		WAIT 0 0
		WAIT -1 0
		WAIT 1 10
		CONFIG GET slaveof
		CONFIG GET replicaof
		ROLE x`
	same(0, errors)
	redis, cairn := pair(1)
	queued := []*wire.Conn{redis, cairn}
	for _, c := range queued {
		expect(t, c, "MULTI", "+OK")
		expect(t, c, "SET k v", "+QUEUED")
	}
	for i, redis := range []bool{true, false} {
		host, port := ours[0].hostPort()
		to := ours[1].dial()
		if redis {
			port = strconv.Itoa(theirs[0].Port)
			to, _ = pair(1)
		}
		expect(t, to, "REPLICAOF "+host+" "+port, "+OK")
		poll.Until(t, "replica "+strconv.Itoa(i)+" is up", func() bool {
			return strings.Contains(do(t, to, "INFO replication"), "master_link_status:up")
		})
	}
	if want, got := do(t, queued[0], "EXEC"), do(t, queued[1], "EXEC"); got != want {
		t.Errorf("EXEC of commands queued before REPLICAOF: got %s, want %s", got, want)
	}
	same(1, `SET k v
		SETEX k 1 v
		MULTI
		SET k v
		EXEC
		WAIT 1 1
		GET k
		CONFIG SET replica-read-only yes
		CONFIG GET replica-priority
		DEL k
		FLUSHALL`)
	redis, cairn = pair(0)
	for _, primary := range []*wire.Conn{redis, cairn} { // it may learn of the link after its replica
		poll.Until(t, "the replica is online", func() bool { return strings.Contains(do(t, primary, "INFO replication"), "state=online") })
	}
	for i := range theirs {
		redis, cairn := pair(i)
		want, got := infoNames(do(t, redis, "INFO replication")), infoNames(do(t, cairn, "INFO replication"))
		if got != want {
			t.Errorf("INFO replication of node %d:\n got %s\nwant %s", i, got, want)
		}
		theirRole, ourRole := shape(t, redis, "ROLE"), shape(t, cairn, "ROLE")
		if ourRole != theirRole {
			t.Errorf("ROLE of node %d: got %s, want %s", i, ourRole, theirRole)
		}
	}
}

// infoNames returns the field names in an INFO reply, including those within a replica's line.
func infoNames(info string) string {
	var names []string
	for line := range strings.SplitSeq(strings.ReplaceAll(info, `\r\n`, "\n"), "\n") {
		name, value, _ := strings.Cut(line, ":")
		for part := range strings.SplitSeq(value, ",") {
			if field, _, ok := strings.Cut(part, "="); ok {
				name += " " + field
			}
		}
		names = append(names, strings.TrimSpace(name))
	}
	return strings.Join(names, "\n")
}

// shape returns a command's reply without its numbers.
func shape(t *testing.T, c *wire.Conn, line string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, do(t, c, line))
}
