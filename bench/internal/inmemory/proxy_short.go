package inmemory

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
)

const (
	// shortTest opens a connection for each GET, as PHP does for each web request.
	shortTest = "short"
	// minShortRatio is the required ratio to the rate of direct connections, in every interval.
	minShortRatio = 0.5
	// maxDirectTime bounds each of the direct runs, which precede and follow those of the proxies.
	maxDirectTime = 30 * time.Second

	shortKeys  = 300
	shortLogin = "*3\r\n$4\r\nAUTH\r\n$3\r\napp\r\n$8\r\npassword\r\n"
)

// shortResult is a row of the table of short connections.
type shortResult struct {
	name   string
	rates  []float64 // successful connections per second, by interval
	failed int64
}

func (r *shortResult) mean() (rate float64) {
	for _, x := range r.rates {
		rate += x / float64(len(r.rates))
	}
	return rate
}

// shortConnections compares builds of the proxy with direct connections to the first one's nodes.
func shortConnections(ctx context.Context, o harness.Options, builds []*proxySide) (string, error) {
	owners := make([]string, min(shortKeys, o.Keys))
	for i := range owners {
		n, err := builds[0].owner(benchmarkKey(i))
		if err != nil {
			return "", err
		}
		owners[i] = n.Addr()
	}
	for _, s := range builds {
		for _, n := range s.nodes {
			// If this is rejected, every connection counts as failed.
			if _, err := n.Do("ACL", "SETUSER", "app", "on", ">password", "~*", "+@all"); err != nil {
				return "", err
			}
		}
	}
	direct := &shortResult{name: "direct"}
	direct.measure(ctx, o, owners, min(o.RowTime/2, maxDirectTime))
	var proxied []*shortResult
	for _, s := range builds {
		r := &shortResult{name: s.name}
		r.measure(ctx, o, slices.Repeat([]string{s.proxy.Addr()}, len(owners)), o.RowTime)
		proxied = append(proxied, r)
	}
	direct.measure(ctx, o, owners, min(o.RowTime/2, maxDirectTime))
	if err := ctx.Err(); err != nil {
		return "", err
	}
	return shortTable(o, direct, proxied), nil
}

func shortInterval(o harness.Options) time.Duration { return min(o.RowTime/4, 10*time.Second) }

// measure adds the intervals of one run. addrs has the address at which to read each key. A failure
// does not end the run, because the table should show a proxy that runs out of ports.
func (r *shortResult) measure(ctx context.Context, o harness.Options, addrs []string, duration time.Duration) {
	ctx, stop := context.WithCancel(ctx)
	var done, failed atomic.Int64
	var clients sync.WaitGroup
	for range o.Clients {
		clients.Go(func() {
			for in := bufio.NewReader(nil); ctx.Err() == nil; {
				i := rand.N(len(addrs))
				if err := getOnce(in, addrs[i], benchmarkKey(i), o.ValueSize); err == nil {
					done.Add(1)
				} else if failed.Add(1) == 1 {
					harness.Progress("  %s: first failure: %v", r.name, err)
				}
			}
		})
	}
	for ; duration > 0 && ctx.Err() == nil; duration -= shortInterval(o) {
		start := time.Now()
		select {
		case <-time.After(shortInterval(o)):
		case <-ctx.Done():
		}
		rate := float64(done.Swap(0)) / time.Since(start).Seconds()
		r.rates = append(r.rates, rate)
		harness.Progress("  %-12s %9.0f connections/s", r.name, rate)
	}
	stop()
	clients.Wait()
	r.failed += failed.Load()
}

// getOnce connects, logs in, reads a key and disconnects. It waits for each reply.
func getOnce(in *bufio.Reader, addr, key string, valueSize int) error {
	dialer := net.Dialer{Deadline: time.Now().Add(10 * time.Second), KeepAlive: -1}
	c, err := dialer.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()
	in.Reset(c)
	if err := c.SetDeadline(dialer.Deadline); err != nil {
		return err
	}
	if _, err := io.WriteString(c, shortLogin); err != nil {
		return err
	}
	if err := skipReply(in, "+OK\r\n", 0); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(c, "*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(key), key); err != nil {
		return err
	}
	return skipReply(in, fmt.Sprintf("$%d\r\n", valueSize), valueSize+len("\r\n"))
}

func shortTable(o harness.Options, direct *shortResult, proxied []*shortResult) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d clients connect, send AUTH and GET, and close, for %v. Ratios are to the mean direct rate.\n\n", o.Clients, o.RowTime)
	fmt.Fprintf(&b, "| | connections/s | ratio | worst %v | ratio | failed | |\n|---|---|---|---|---|---|---|\n", shortInterval(o))
	base := direct.mean()
	fmt.Fprintf(&b, "| %s | %.0f | | %.0f | | %d | |\n", direct.name, base, slices.Min(direct.rates), direct.failed)
	for _, r := range proxied {
		worst := slices.Min(r.rates)
		fmt.Fprintf(&b, "| %s | %.0f | %.2f | %.0f | %.2f (≥ %.2f) | %d | %s |\n", r.name, r.mean(), r.mean()/base,
			worst, worst/base, minShortRatio, r.failed, harness.Verdict(worst >= minShortRatio*base && r.failed+direct.failed == 0))
	}
	return b.String()
}
