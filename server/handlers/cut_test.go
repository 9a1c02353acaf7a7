package handlers

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// pairWriter writes a number to a key on one node and, after the reply, the same number to a key on
// another node.
type pairWriter struct {
	key    [2]string
	script bool // write with a script that declares no keys
}

func (w *pairWriter) write(conns [2]*wire.Conn, stop *atomic.Bool) error {
	for i := 1; !stop.Load(); i++ {
		for at, c := range conns {
			args := []string{"SET", w.key[at], strconv.Itoa(i)}
			if w.script {
				args = []string{"EVAL", "return redis.call('SET', ARGV[1], ARGV[2])", "0", w.key[at], strconv.Itoa(i)}
			}
			if _, err := c.Must(args...); err != nil {
				return err
			}
		}
	}
	return nil
}

// keyOn returns a writer's key in the given half of the slot space.
func keyOn(writer, half int) string {
	for i := 0; ; i++ {
		if k := fmt.Sprintf("w%d:%d", writer, i); int(keys.Slot([]byte(k)))/(keys.Slots/2) == half {
			return k
		}
	}
}

// TestCutIsExact checks that no cut contains a write without an earlier write that was acknowledged
// before it was sent. While writes are paused, reads see exactly the contents of the cut.
func TestCutIsExact(t *testing.T) {
	testnode.Parallel(t)
	nodes := startPair(t)
	var stop atomic.Bool
	var all sync.WaitGroup
	writers := make([]*pairWriter, 8)
	for i := range writers {
		w := &pairWriter{key: [2]string{keyOn(i, i%2), keyOn(i, 1-i%2)}, script: i >= 6}
		writers[i] = w
		conns := [2]*wire.Conn{dialNode(t, nodes[i%2]), dialNode(t, nodes[1-i%2])}
		all.Go(func() {
			if err := w.write(conns, &stop); err != nil {
				t.Error(err)
			}
		})
	}
	cuts := [2]*wire.Conn{dialNode(t, nodes[0]), dialNode(t, nodes[1])}
	values := [2]*wire.Conn{dialNode(t, nodes[0]), dialNode(t, nodes[1])}
	for range soak.Size(25, 60) {
		var ends [2]int64
		for i, c := range cuts {
			ends[i] = beginOn(t, c, 10_000)["offset"].Int()
		}
		for i, w := range writers {
			first, second := numberAt(t, values[i%2], w.key[0]), numberAt(t, values[1-i%2], w.key[1])
			if second > first || first > second+1 {
				t.Errorf("inconsistent cut: writer %d has %d on the first node, %d on the second", i, first, second)
			}
		}
		for i, c := range values {
			if end := beginOn(t, c, 10_000)["offset"].Int(); end != ends[i] {
				t.Errorf("inconsistent cut: the log grew from %d to %d while writes were paused", ends[i], end)
			}
		}
		for _, c := range slices.Concat(cuts[:], values[:]) {
			if v, err := c.Must("CAIRN.CUT", "END"); err != nil || v.Int() != 1 {
				t.Errorf("END: %v %v", v, err)
			}
		}
	}
	stop.Store(true)
	all.Wait()
}

func TestCutEnds(t *testing.T) {
	testnode.Parallel(t)
	nodes := startPair(t)
	c, other := dialNode(t, nodes[0]), dialNode(t, nodes[0])
	key := keyOn(0, 0)
	for _, r := range []struct{ want, sent string }{
		{"ERR this connection has not started a cut", "END"},
		{"ERR writes can be paused for 0 to 10000 milliseconds", "-1"},
		{"ERR writes can be paused for 0 to 10000 milliseconds", "10001"},
		{"ERR value is not an integer or out of range", "soon"},
	} {
		args := []string{"CAIRN.CUT", "BEGIN", r.sent}
		if r.sent == "END" {
			args = args[:2]
			args[1] = r.sent
		}
		if v, err := c.Do(args...); err != nil || v.Text != r.want {
			t.Errorf("%v: %v %v", args, v, err)
		}
	}

	// An expired pause invalidates the cut and no longer blocks writers.
	beginOn(t, c, 1)
	if _, err := other.Must("SET", key, "1"); err != nil {
		t.Fatal(err)
	}
	if v, err := c.Must("CAIRN.CUT", "END"); err != nil || v.Int() != 0 {
		t.Errorf("END after the pause expired: got %v, %v; want 0", v, err)
	}

	// The pause also ends when its connection closes, but not on CLIENT UNPAUSE.
	beginOn(t, c, 10_000)
	if _, err := dialNode(t, nodes[0]).Must("CLIENT", "UNPAUSE"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(other.Send("SET", key, "2"), other.Flush()); err != nil {
		t.Fatal(err)
	}
	reader := dialNode(t, nodes[0])
	beginOn(t, reader, 10_000) // waits for writes in progress
	if got := numberAt(t, reader, key); got != 1 {
		t.Errorf("a write was applied during the pause: got %d, want 1", got)
	}
	_, _ = c.Close(), reader.Close()
	if v, err := other.Receive(); err != nil || v.Text != "OK" {
		t.Errorf("paused write: got %v, %v; want OK", v, err)
	}
}

// TestCutNeedsACluster checks that a standalone node, which has a single log, rejects cuts.
func TestCutNeedsACluster(t *testing.T) {
	t.Parallel()
	commandtest.Connect(t, commandtest.StartNode(t, commands)).Expect("-ERR This instance has cluster support disabled", "CAIRN.CUT", "BEGIN", "100")
}

func startPair(t *testing.T) []*testnode.Node {
	t.Helper()
	nodes := testnode.StartCluster(t, 2)
	for _, n := range nodes {
		poll.Succeeds(t, time.Minute, func() error {
			v, err := n.Do("CAIRN.CUT", "BEGIN", "1") // rejected until the Raft group has formed
			return errors.Join(err, v.Err())
		})
	}
	return nodes
}

func dialNode(t *testing.T, n *testnode.Node) *wire.Conn {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// beginOn starts a cut and returns the fields of the reply.
func beginOn(t *testing.T, c *wire.Conn, ms int) map[string]wire.Value {
	t.Helper()
	v, err := c.Must("CAIRN.CUT", "BEGIN", strconv.Itoa(ms))
	if err != nil {
		t.Fatal(err)
	}
	fields := make(map[string]wire.Value)
	for i := 0; i+1 < len(v.Elems); i += 2 {
		fields[v.Elems[i].Text] = v.Elems[i+1]
	}
	return fields
}

func numberAt(t *testing.T, c *wire.Conn, key string) int {
	t.Helper()
	v, err := c.Must("GET", key)
	if err != nil {
		t.Fatal(err)
	}
	n, _ := strconv.Atoi(v.Text)
	return n
}
