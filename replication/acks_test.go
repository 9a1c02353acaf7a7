package replication

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/poll"
)

// acking connects a fake replica that acknowledges the entire log.
func acking(t *testing.T, primary *node, name string) (conn net.Conn, ended chan error) {
	t.Helper()
	conn, theirs := net.Pipe()
	t.Cleanup(func() { _ = conn.Close() })
	log := primary.m.Store().Log()
	end, link := log.Tail()
	h := hello{nodeID: name, maxFormat: oldestMaxFormat, end: end, link: link, terms: log.Terms()}
	var args [][]byte
	for _, a := range h.args()[1:] {
		args = append(args, []byte(a))
	}
	ended = make(chan error, 1)
	go func() { ended <- primary.m.HandleSync(theirs, args) }()
	buffered := bufio.NewReader(conn)
	if line, err := readLine(buffered); err != nil || line != greeting {
		t.Fatalf("%q %v", line, err)
	}
	go func() {
		in := newFrameReader(conn, buffered, func() time.Duration { return testTimeout })
		w := &frameWriter{conn: conn, timeout: func() time.Duration { return testTimeout }}
		for {
			if _, err := in.next(); err != nil {
				return
			}
			if err := w.write(frameAck, 0, u64(end), u64(end), u64(end), u64(1)); err != nil {
				return
			}
		}
	}()
	return conn, ended
}

// TestOneNodeCountsOnce checks that a replica counts once if it reconnects before the primary has
// noticed that its old link broke.
func TestOneNodeCountsOnce(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	a.put(0, 10, 10)
	acks, end := a.m.Acks(), a.m.Store().End()
	_, ended := acking(t, a, "r")
	poll.Until(t, "the replica is counted", func() bool { return acks.Count(end, Synced) == 1 })
	acking(t, a, "r")
	if err := <-ended; err == nil {
		t.Error("the old connection ended without an error")
	}
	poll.Until(t, "the replica is counted again", func() bool { return acks.Count(end, Synced) == 1 })
	if n, off := len(a.m.Status().Replicas), acks.Reached(2, Written); n != 1 || off != 0 {
		t.Errorf("got %d replicas and offset %d reached by two, want 1 and 0", n, off)
	}
	acking(t, a, "other")
	poll.Until(t, "a second replica is counted", func() bool { return acks.Reached(2, Stable) == end })
}

// TestBoundAcks evaluates rules against acknowledged offsets. "a10 b20" lists the connected
// replicas and their offsets.
func TestBoundAcks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		have string
		rule Rule
		n    int
		want engine.Offset
	}{
		{"a10 b20", Rule{}, 1, 20},
		{"a10 b20", Rule{}, 2, 10},
		{"a10 b20", Rule{Bound: true}, 1, 0},
		{"a10 b20", Rule{Bound: true, Wait: []string{"a"}, Members: 1}, 1, 10},
		{"a10 b20", Rule{Bound: true, Wait: []string{"b"}, Members: 1}, 1, 20},
		{"a10 b20", Rule{Bound: true, Wait: []string{"b"}, Members: 1}, 2, 0},
		{"a10 b20", Rule{Bound: true, Wait: []string{"a", "b"}, Members: 2}, 1, 10},
		{"a10 b20", Rule{Bound: true, Wait: []string{"a", "b"}, Members: 1}, 2, 0}, // one of them is still joining
		{"a10 b20", Rule{Bound: true, Wait: []string{"b", "c"}, Members: 2}, 1, 0},
		{"a10", Rule{Bound: true, Wait: []string{"a"}}, 1, 0},
	} {
		a := &Acks{replicas: map[string]*acked{}}
		for f := range strings.FieldsSeq(c.have) {
			off, err := strconv.ParseUint(f[1:], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			s := &session{hello: hello{nodeID: f[:1]}, ackRequested: make(chan struct{}, 1)}
			a.join(s)
			a.update(s, ackState{off, off, off})
		}
		var first, beyond bool
		a.SetRule(Rule{Bound: true}) // no replica counts, so all waiters block
		a.OnAcked(c.want, c.n, Stable, func(error) { first = true })
		a.OnAcked(c.want+1, c.n, Stable, func(error) { beyond = true })
		a.SetRule(c.rule)
		if got := a.Reached(c.n, Stable); got != c.want || c.want > 0 && !first || beyond {
			t.Errorf("%s, %+v, %d: %d, waiters %v %v", c.have, c.rule, c.n, got, first, beyond)
		}
		if n := a.Count(20, Written); n != strings.Count(c.have, "20") {
			t.Errorf("WAIT counts an unexpected %d replicas", n)
		}
	}
}

// TestFreshness replays pings and applied offsets, with times in seconds: p60@5 is a ping reporting
// offset 60 at time 5, and a60 means that offset 60 is applied.
func TestFreshness(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		events string
		fresh  int // -1 if unknown
	}{
		{"", -1},
		{"p60@5", -1},
		{"a59 p60@5", -1},
		{"p60@5 a60", 5},
		{"a60 p60@5", 5},
		{"p60@5 a60 p80@6 a70", 5},
		{"p60@5 p80@6 a80", 5}, // the second ping arrives while the first is awaited
		{"p60@5 p80@6 a60 p90@7 a80 p95@8 a90 a95", 7},
		{"p60@5 a60 p60@4 a60", 5}, // the time never moves backwards
	} {
		var f freshness
		start := time.Unix(1000, 0)
		end := engine.Offset(0)
		for e := range bytes.FieldsSeq([]byte(c.events)) {
			var off engine.Offset
			var at int
			if n, _ := fmt.Sscanf(string(e), "p%d@%d", &off, &at); n == 2 {
				f.applied(end)
				f.ping(off, start.Add(time.Duration(at)*time.Second))
				f.applied(end)
			} else if n, _ := fmt.Sscanf(string(e), "a%d", &end); n == 1 {
				f.applied(end)
			}
		}
		got := -1
		if !f.freshAt.IsZero() {
			got = int(f.freshAt.Sub(start) / time.Second)
		}
		if got != c.fresh {
			t.Errorf("%q: fresh at %d, want %d", c.events, got, c.fresh)
		}
	}
}

// delayedConn delays incoming data.
type delayedConn struct {
	net.Conn
	out net.Conn
}

const linkDelay = 300 * time.Millisecond

func newDelayedConn(conn net.Conn) net.Conn {
	out, in := net.Pipe()
	go func() {
		defer in.Close()
		type piece struct {
			b  []byte
			at time.Time
		}
		pieces := make(chan piece, 10_000)
		go func() {
			defer close(pieces)
			for {
				b := make([]byte, 64<<10)
				n, err := conn.Read(b)
				if err != nil {
					return
				}
				pieces <- piece{b[:n], time.Now().Add(linkDelay)}
			}
		}()
		for p := range pieces {
			<-time.After(time.Until(p.at))
			if _, err := in.Write(p.b); err != nil {
				return
			}
		}
	}()
	return &delayedConn{Conn: conn, out: out}
}

func (c *delayedConn) Read(b []byte) (int, error) { return c.out.Read(b) }

func (c *delayedConn) Close() error { return errors.Join(c.Conn.Close(), c.out.Close()) }

// TestStalenessOfDelayedLink checks that data delayed in transit is not considered fresh.
func TestStalenessOfDelayedLink(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	b := newNode(t, "b", func(n *node) { n.wrap = newDelayedConn })
	a.put(0, 10, 10)
	b.follow(a)
	poll.Until(t, "the replica has the data", func() bool { return sameTail(a.m.Store(), b.m.Store()) })
	refreshes, last := 0, time.Duration(-1)
	poll.Within(t, "several pings have reduced the staleness", testTimeout, func() bool {
		_, staleness := b.m.Link()
		if staleness >= 0 && staleness < linkDelay {
			t.Fatalf("reported staleness %v is below the link's delay of %v", staleness, linkDelay)
		}
		if staleness < last {
			refreshes++
		}
		last = staleness
		return refreshes >= 4
	})
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if _, err := a.m.Acks().Wait(ctx, a.m.Store().End(), 1, Written); err != nil {
		t.Error(err)
	}
}

// TestStalenessInAChain checks that a chained replica becomes stale when its source loses its own
// link.
func TestStalenessInAChain(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a"), newNode(t, "b"), newNode(t, "c")
	a.put(0, 10, 10)
	b.follow(a)
	c.follow(b)
	poll.Until(t, "the replica is fresh", func() bool {
		_, staleness := c.m.Link()
		return staleness >= 0 && staleness < 2*time.Second
	})
	a.kill()
	poll.Until(t, "the last replica is stale although its own link is up", func() bool {
		up, staleness := c.m.Link()
		return up && staleness > 2*time.Second
	})
	a.start()
}

// TestRequest checks that replicas are asked to acknowledge the requested levels.
func TestRequest(t *testing.T) {
	t.Parallel()
	var a Acks
	s := &session{ackRequested: make(chan struct{}, 1)}
	a.join(s)
	written, again := a.Request(Written), a.Request(Written)
	select {
	case <-s.ackRequested:
	default:
		t.Error("the replica was not asked for an acknowledgement immediately")
	}
	synced := a.Request(Synced)
	for _, step := range []struct {
		done func()
		want byte
	}{{written, flagAckWritten | flagAckSynced}, {synced, flagAckWritten}, {again, 0}} {
		if step.done(); a.wanted(s) != step.want {
			t.Errorf("requested %b, want %b", a.wanted(s), step.want)
		}
	}
}

// A replica that disconnects right after its acknowledgement still counts for existing waiters.
func TestWaitCountsADepartedReplica(t *testing.T) {
	t.Parallel()
	var acks Acks
	s := &session{ackRequested: make(chan struct{}, 1)}
	acks.join(s)
	// Callbacks run in order, so the replica leaves before Wait is woken.
	acks.OnAcked(1, 1, Synced, func(error) { acks.leave(s) })
	<-s.ackRequested
	go func() {
		<-s.ackRequested
		acks.update(s, ackState{1, 1, 1})
	}()
	if n, err := acks.Wait(t.Context(), 1, 1, Synced); n != 1 || err != nil {
		t.Errorf("got %d, %v", n, err)
	}
}
