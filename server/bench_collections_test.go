package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
)

// turnRequests is the number of requests in one loop iteration: pipelines of 16 from 50
// connections.
const turnRequests = 16 * 50

// turn encodes the requests of one loop iteration. build receives the digits of a random number.
func turn(rng *rand.Rand, build func(n string) []string) []byte {
	var b strings.Builder
	for range turnRequests {
		args := build(fmt.Sprintf("%012d", rng.IntN(1_000_000)))
		fmt.Fprintf(&b, "*%d\r\n", len(args))
		for _, a := range args {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
		}
	}
	return []byte(b.String())
}

// BenchmarkPipelined runs the commands of bench/compare without sockets. It reports process CPU
// time per command, which is largely unaffected by other processes.
func BenchmarkPipelined(b *testing.B) {
	value := strings.Repeat("x", 128)
	zadd := func(n string) []string { return []string{"ZADD", "zset", n, "member:" + n} }
	set := func(n string) []string { return []string{"SET", "key:" + n, value} }
	for _, t := range []struct {
		name        string
		fill, build func(n string) []string
	}{
		{"SADD", nil, func(n string) []string { return []string{"SADD", "set", "member:" + n} }},
		{"HSET", nil, func(n string) []string { return []string{"HSET", "hash", "field:" + n, value} }},
		{"LPUSH", nil, func(string) []string { return []string{"LPUSH", "list", value} }},
		{"ZADD", nil, zadd},
		{"ZPOPMIN", zadd, func(string) []string { return []string{"ZPOPMIN", "zset"} }},
		{"HSET small", nil, func(n string) []string { return []string{"HSET", "h:" + n, "field", value} }},
		{"SET", nil, set},
		{"GET", set, func(n string) []string { return []string{"GET", "key:" + n} }},
		{"GET hot", func(n string) []string { return set(n[10:]) }, func(n string) []string { return []string{"GET", "key:" + n[10:]} }},
		{"INCR", nil, func(n string) []string { return []string{"INCR", "counter:" + n} }},
		{"MSET", nil, func(n string) []string {
			return []string{"MSET", "a:" + n, value, "b:" + n, value, "c:" + n, value, "d:" + n, value, "e:" + n, value}
		}},
		{"EVAL limiter", nil, func(n string) []string { return []string{"EVAL", scripts["EVAL limiter"], "1", "calls:" + n} }},
	} {
		b.Run(t.name, func(b *testing.B) {
			c := newBenchConnWith(b, setup{store: func(o *engine.Options) {
				d := engine.DefaultOptions()
				o.CacheBytes, o.MemTableBytes, o.RecordCacheBytes = d.CacheBytes, d.MemTableBytes, d.RecordCacheBytes
			}})
			c.input = make([]byte, 1<<20)
			rng := rand.New(rand.NewPCG(1, 2))
			turns := b.N/turnRequests + 1
			if t.fill != nil {
				for range turns + turns/2 {
					c.run(turn(rng, t.fill))
				}
			}
			list := make([][]byte, turns)
			for i := range list {
				list[i] = turn(rng, t.build)
			}
			b.ReportAllocs()
			start := processCPUTime(b)
			b.ResetTimer()
			for _, requests := range list {
				c.run(requests)
			}
			b.StopTimer()
			took := processCPUTime(b) - start
			b.ReportMetric(float64(took)/float64(turns*turnRequests), "cpu-ns/op")
		})
	}
}

func processCPUTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
