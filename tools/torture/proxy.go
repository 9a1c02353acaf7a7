package main

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// proxyRetryFor is below the workers' timeout and close to the duration of a failover, so that some
// requests outlast an outage and others get CLUSTERDOWN.
const proxyRetryFor = "1500ms"

// proxyRun is a "cairn proxy" process and the results of its clients. The process is never
// restarted, so it must follow the cluster through all faults.
type proxyRun struct {
	node    *testnode.Node
	router  *lincheck.Router          // knows no address but the proxy's
	failure atomic.Pointer[violation] // the first one

	finishClients func() // see startProxyClients
	abandoned     abandonedWrites

	// These count the pipelined appends that have been checked.
	acknowledged, rejected, unknown atomic.Int64
}

func (c *campaign) startProxy() (*proxyRun, error) {
	args := append([]string{"--retry-for", proxyRetryFor}, c.cluster.addrs()...)
	node, err := testnode.New(testnode.ProxyOptions(c.fleet.binary, filepath.Join(c.fleet.dir, "proxy"), args...))
	if err != nil {
		return nil, err
	}
	p := &proxyRun{node: node}
	p.router = lincheck.NewRouter(lincheck.Cluster{
		Addrs: func() []string { return []string{node.Addr()} },
		Dial:  func(ctx context.Context, _ string) (*wire.Conn, error) { return p.dial(ctx) },
	})
	return p, node.Start()
}

// startProxyClients runs the appenders and the impatient clients until ctx is done or finish is
// called. finish waits for them.
func (c *campaign) startProxyClients(ctx context.Context) (finish func()) {
	writing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for id := range appenders {
		wg.Go(func() { c.runAppender(ctx, writing, id) })
	}
	for id := range impatientClients {
		wg.Go(func() { c.runImpatientClient(writing, id) })
	}
	return func() { stop(); wg.Wait() }
}

// workloadRouter returns the router for the workers, probes and fillers, and for final reads.
func (c *campaign) workloadRouter() *lincheck.Router {
	if c.proxy != nil {
		return c.proxy.router
	}
	return c.router
}

// errorCounts adds up the error replies from the nodes and from the proxy.
func (c *campaign) errorCounts() map[string]int {
	counts := c.router.ErrorCounts()
	if c.proxy != nil {
		for text, n := range c.proxy.router.ErrorCounts() {
			counts[text] += n
		}
	}
	return counts
}

func (p *proxyRun) dial(ctx context.Context) (*wire.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", p.node.Addr())
	if err != nil {
		return nil, err
	}
	return wire.NewConn(&redirectDetector{Conn: conn, run: p}), nil
}

func (p *proxyRun) failf(format string, args ...any) {
	p.failure.CompareAndSwap(nil, &violation{fmt.Sprintf(format, args...)})
}

// read repeats a read of one key until any outage has ended. A timeout is a violation.
func (p *proxyRun) read(ctx context.Context, cl *lincheck.Client, command ...string) (reply wire.Value, ok bool) {
	limited, cancel := context.WithTimeout(ctx, 2*recoveryTimeout+readTimeout)
	defer cancel()
	for limited.Err() == nil {
		if r := cl.Do(limited, command); r.Outcome == lincheck.Acknowledged {
			return r.Replies[0], true
		}
		_ = wake.Sleep(limited, 50*time.Millisecond)
	}
	if ctx.Err() == nil {
		p.failf("%s is unreadable", command[1])
	}
	return wire.Value{}, false
}

// checkProxy returns the first violation that a client of the proxy has seen. The cluster must be
// healthy, and the proxy must then reach all shards.
func (c *campaign) checkProxy(ctx context.Context) error {
	p := c.proxy
	if p == nil || ctx.Err() != nil {
		return nil
	}
	if !p.node.Running() {
		p.failf("the proxy has exited:\n%s", p.node.LogTail(4000))
	} else if err := poll.Retry(ctx, readTimeout, func() error {
		_, err := c.cluster.query(p.node, "DBSIZE")
		return err
	}); err != nil && ctx.Err() == nil {
		p.failf("the proxy does not serve a healthy cluster: %v", err)
	}
	c.checkAbandoned(ctx)
	if v := p.failure.Load(); v != nil {
		return *v
	}
	return nil
}

func (p *proxyRun) String() string {
	return fmt.Sprintf("pipelined appends through the proxy: %d acknowledged, %d rejected, %d with unknown outcome; %d abandoned writes checked, %d of them never ran",
		p.acknowledged.Load(), p.rejected.Load(), p.unknown.Load(), p.abandoned.checked, p.abandoned.dropped)
}

// redirect matches no value that the workload writes.
var redirect = regexp.MustCompile(`(MOVED|ASK) \d+ `)

// redirectDetector searches the bytes from the proxy for redirections, so that it also finds those
// that are nested in a reply or quoted in another error.
type redirectDetector struct {
	net.Conn
	run    *proxyRun
	recent []byte // the last read, after enough earlier bytes for a match that spans reads
}

func (d *redirectDetector) Read(b []byte) (int, error) {
	n, err := d.Conn.Read(b)
	d.recent = append(d.recent[max(0, len(d.recent)-len("MOVED 16383")):], b[:n]...)
	if at := redirect.FindIndex(d.recent); at != nil {
		d.run.failf("a client of the proxy received a redirection: %.100q", d.recent[max(0, at[0]-60):])
	}
	return n, err
}
