package applications

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const testScale = 0.002

// TestWorkloadsCheckReplies runs each workload with correct replies, and then once for each of its
// commands with the replies to that command corrupted.
func TestWorkloadsCheckReplies(t *testing.T) {
	testnode.Parallel(t)
	testnode.NeedUsage(t)
	commands := map[string]string{
		"prefix": "SCAN", "features": "HMGET", "intersections": "SINTER", "bitmaps": "SETBIT GETBIT",
		"scores": "ZINCRBY ZSCORE", "values": "GET SET", "timelines": "ZADD ZREMRANGEBYRANK ZREVRANGE",
		"stream": "XADD XREADGROUP XACK XCLAIM", "expiry": "PEXPIRE EXISTS HGET",
		"files": "WATCH HGET GET EXEC", "queue": "LPUSH BRPOP", "sessions": "GET EXPIRE",
		"profiles": "HGETALL HINCRBY", "limiter": "EVALSHA", "ranks": "ZADD ZREVRANK ZREVRANGE",
		"visitors": "PFADD PFCOUNT", "windows": "EXEC", "chat": "LPUSH LTRIM LRANGE", "fragments": "MGET SET",
		"jobs": "HSET HMGET DEL",
	}
	direct := node{Node: testnode.StartCairn(t), config: harness.CairnInCgroup("Cairn", "", nil), isCairn: true}
	for _, w := range slices.Concat(workloads, heldOutWorkloads) {
		run := func(t *testing.T, target node, d time.Duration) error {
			n := w.data.itemsAt(testScale)
			v, err := direct.Do("FLUSHALL")
			if err := errors.Join(err, v.Err(), w.data.fill(t.Context(), direct, n)); err != nil {
				t.Fatal(err)
			}
			_, err = w.measure(t.Context(), target, n, d)
			return err
		}
		t.Run(w.name, func(t *testing.T) {
			if err := run(t, direct, 50*time.Millisecond); err != nil {
				t.Error(err)
			}
		})
		for command := range strings.SplitSeq(commands[w.name], " ") {
			t.Run(w.name+" with corrupt "+command, func(t *testing.T) {
				// The first wrong reply ends the run.
				if err := run(t, corruptReplies(t, direct, command), 30*time.Second); !errors.Is(err, errWrongReply) {
					t.Errorf("got %v, want a wrong reply", err)
				}
			})
		}
	}
}

// corruptReplies returns n with the port of a proxy that changes the replies to a command.
func corruptReplies(t *testing.T, n node, command string) node {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { listener.Close(); wg.Wait() })
	addr := n.Addr()
	wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { relay(conn, addr, command) })
		}
	})
	proxied := *n.Node
	proxied.Port = listener.Addr().(*net.TCPAddr).Port
	n.Node = &proxied
	return n
}

func relay(conn net.Conn, addr, command string) {
	defer conn.Close()
	upstream, err := wire.Dial(addr)
	if err != nil {
		return
	}
	defer upstream.Close()
	var raw bytes.Buffer
	requests, replies := bufio.NewReader(conn), bufio.NewReader(io.TeeReader(upstream, &raw))
	for {
		request, err := wire.ReadValue(requests)
		if err != nil || upstream.Send(request.Strings()...) != nil || upstream.Flush() != nil {
			return
		}
		raw.Reset()
		reply, err := wire.ReadValue(replies)
		if err != nil {
			return
		}
		b := raw.Bytes()
		if request.Elems[0].Text == command {
			b = corrupt(b, reply)
		}
		if _, err := conn.Write(b); err != nil {
			return
		}
	}
}

// corrupt changes the last scalar of a reply, which remains valid RESP.
func corrupt(raw []byte, reply wire.Value) []byte {
	for len(reply.Elems) > 0 {
		reply = reply.Elems[len(reply.Elems)-1]
	}
	end := len(raw) - len("\r\n")
	if reply.Kind == ':' {
		return slices.Insert(raw, end, '7')
	}
	if reply.Text != "" {
		raw[end-1] = '~'
	}
	return raw
}

func TestDeliveries(t *testing.T) {
	t.Parallel()
	var d deliveries
	for _, step := range []struct {
		consumer, message int
		ok                bool
	}{
		{0, message(0, 5), true},
		{0, message(1, 0), true},
		{1, message(0, 4), true},
		{1, message(0, 5), false}, // repeated
		{0, message(0, 3), false}, // out of order
	} {
		reply := "$100\r\n" + messageBody(step.message, 100) + "\r\n"
		c := &client{number: step.consumer, in: bufio.NewReader(strings.NewReader(reply))}
		if d.receive(c, 100); (c.err == nil) != step.ok {
			t.Errorf("%+v: got %v", step, c.err)
		}
	}
}

func TestSummary(t *testing.T) {
	t.Parallel()
	rates := map[string]float64{"prefix": 1, "features": 50, "queue": 800, "ranks": 35_000}
	var rows []tableRow
	for _, w := range workloads {
		if rate, ok := rates[w.name]; ok {
			rows = append(rows, tableRow{w, [][]float64{{rate}, {100}}})
		}
	}
	var out strings.Builder
	printSummary(&out, rows, 1)
	const want = "\nSlowest row, except prefix: features, 0.50\nGeometric mean of 2 rows, without prefix and ranks: 2.00\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

// TestRun compares a build with itself. The second server's replies are correct only if the writes
// of the first did not reach the kept data.
func TestRun(t *testing.T) {
	testnode.Parallel(t)
	testnode.NeedUsage(t)
	binary := testnode.Binary(t)
	o := harness.Options{Keep: t.TempDir(), Profiles: t.TempDir(), Against: binary, Tests: "timelines",
		Scale: testScale, Rounds: 1, RowTime: 50 * time.Millisecond}
	var out strings.Builder
	if err := Run(t.Context(), o, binary, &out); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "\n| timelines | ") || !strings.Contains(out.String(), "Geometric mean") {
		t.Errorf("incomplete output:\n%s", &out)
	}
	if kept, err := os.ReadDir(o.Keep); err != nil || len(kept) != 1 {
		t.Errorf("got %v, %v, want one kept directory", kept, err)
	}
	if _, err := os.Stat(filepath.Join(o.Profiles, "timelines.pprof")); err != nil {
		t.Error(err)
	}
}
