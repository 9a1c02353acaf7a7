package server

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/stats"
)

// benchConn is a connection without a socket. Its requests go through the full dispatch path.
type benchConn struct {
	*conn
	tb            testing.TB
	input         []byte
	loop, blocker *executor
	handedOver    int
	took          time.Duration // see timed
}

func newBenchConn(tb testing.TB) *benchConn { return newBenchConnWith(tb, setup{}) }

func newBenchConnWith(tb testing.TB, s setup) *benchConn { return newBenchConnTo(tb, start(tb, s)) }

func newBenchConnTo(tb testing.TB, srv *testServer) *benchConn {
	c := &conn{}
	c.Conn = c
	c.arrival.setTime(math.MaxInt64 / 2) // never overtaken, because it has no socket to poll
	c.Connect(srv.node, srv.Commands())
	tb.Cleanup(func() { c.Disconnect(srv.node) })
	c.setLimits(srv.node)
	return &benchConn{conn: c, tb: tb, input: make([]byte, inputBuffer), loop: srv.newExecutor(false), blocker: srv.newExecutor(true)}
}

// run runs pipelined requests like one loop iteration, without the socket system calls.
func (c *benchConn) run(burst []byte) {
	x := c.loop
	x.pinStore()
	defer x.unpinStore()
	c.reader.Lend(c.input)
	c.reader.Filled(copy(c.reader.Space(len(burst)), burst))
	v := x.run(c.conn)
	for v == full { // the run reached groupTime because the machine was busy
		x.commitGroup()
		v = x.run(c.conn)
	}
	c.reader.Reclaim()
	x.commitGroup()
	if v == wouldBlock {
		c.handedOver++
		v = c.blocker.runStable(context.Background(), c.conn)
	}
	if v != ran {
		c.tb.Fatalf("verdict %d after %q", v, c.Out.Buf)
	}
	if c.barrier > x.stable {
		var err error
		if x.stable, err = x.node.Store.FlushLog(); err != nil {
			c.tb.Fatal(err)
		}
	}
	c.finalize()
	c.Out.Buf = c.Out.Buf[:0]
}

// scripts holds short scripts, keyed by benchmark name.
var scripts = map[string]string{
	"EVAL":         "return 1",
	"EVAL GET":     "return redis.call('GET', KEYS[1])",
	"EVAL limiter": "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 60) end return n",
}

// bursts returns pipelines of the command over many keys.
func bursts(command string, depth int) [][]byte {
	value := strings.Repeat("v", 128)
	list := make([][]byte, 1024)
	for i := range list {
		var b strings.Builder
		for j := range depth {
			key := fmt.Sprintf("key:%012d", (i*depth+j)*7919%100000)
			if script := scripts[command]; script != "" {
				fmt.Fprintf(&b, "*4\r\n$4\r\nEVAL\r\n$%d\r\n%s\r\n$1\r\n1\r\n$18\r\nn:%s\r\n", len(script), script, key)
			} else if command == "SET" {
				fmt.Fprintf(&b, "*3\r\n$3\r\nSET\r\n$16\r\n%s\r\n$128\r\n%s\r\n", key, value)
			} else {
				fmt.Fprintf(&b, "*2\r\n$%d\r\n%s\r\n$16\r\n%s\r\n", len(command), command, key)
			}
		}
		list[i] = []byte(b.String())
	}
	return list
}

func BenchmarkDispatch(b *testing.B) {
	for _, command := range []string{"PING", "SET", "GET", "EVAL", "EVAL GET", "EVAL limiter"} {
		for _, depth := range []int{1, 16} {
			b.Run(fmt.Sprintf("%s/pipeline=%d", command, depth), func(b *testing.B) {
				c := newBenchConn(b)
				if command == "GET" {
					for _, burst := range bursts("SET", depth) {
						c.run(burst)
					}
				}
				list := bursts(command, depth)
				if command == "PING" {
					for i := range list {
						list[i] = []byte(strings.Repeat("*1\r\n$4\r\nPING\r\n", depth))
					}
				}
				b.ReportAllocs()
				b.ResetTimer()
				for i := 0; i < b.N; i += depth {
					c.run(list[i/depth%len(list)])
				}
				b.ReportMetric(float64(c.handedOver)/float64(b.N), "handed-over/op")
			})
		}
	}
}

// Dispatching SET and GET, including slot time accounting, does not allocate.
func TestDispatchAllocations(t *testing.T) {
	if raceDetector {
		t.Skip("the race detector allocates")
	}
	c := newBenchConn(t)
	times := new(stats.SlotTimes)
	c.loop.node.Stats.SlotTimes = times
	sets, gets := bursts("SET", 16), bursts("GET", 16)
	for _, burst := range sets {
		c.run(burst)
	}
	i := 0
	for name, list := range map[string][][]byte{"SET": sets, "GET": gets} {
		if n := testing.AllocsPerRun(200, func() {
			c.run(list[i%len(list)])
			i++
		}); n > 8 { // the store's background work also allocates
			t.Errorf("%s: %v allocations for 16 commands", name, n)
		}
	}
	var counted time.Duration
	for slot := range uint16(keys.Slots) {
		counted += times.Of(slot)
	}
	if counted == 0 {
		t.Error("no slot time was recorded")
	}
}
