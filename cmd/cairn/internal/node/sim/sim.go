// Package sim runs whole clusters inside one test, in the virtual time of testing/synctest. Each
// node is a real daemon with its server, store, replication, gossip and Raft group. Only the
// network (package simnet), the disk and the Raft log's file format are simulated, and the portable
// driver serves the clients.
//
// Time advances only when every goroutine is blocked, so computation takes no time. A test can
// therefore assert tight bounds on timeouts, and the machine's load does not affect them. The order
// of goroutines within one instant is not deterministic, nor are the nodes' random choices.
//
// A goroutine that waits for a sync.Mutex does not count as blocked. If the mutex's holder waits
// for the network, a timer or a slow disk, the clock stops, and Run panics with all stacks. Such a
// lock must be a wake.Mutex.
package sim

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/network/simnet"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/bubble"
)

const (
	// latency is the one-way latency of the network.
	latency = 250 * time.Microsecond
	// stallTimeout is the real time for which the virtual clock may stand still. It must
	// exceed the longest computation, such as a scrub of all slots.
	stallTimeout = 2 * time.Minute * bubble.Slowdown
	// maxDuration is the virtual time after which a test is considered to hang.
	maxDuration = time.Hour
	// logTail is the number of bytes of the log that a failed test prints.
	logTail = 40 << 10
)

// Sim is a network of simulated machines. Its methods, and those of Node that change a node's
// state, must be called from the test's goroutine.
type Sim struct {
	// Net injects network faults.
	Net *simnet.Net

	t       *testing.T
	clients *simnet.Host // the machine from which the test connects
	nodes   []*Node
	log     journal
	closing sync.WaitGroup // killed daemons

	ticks     *atomic.Int64
	stopTicks context.CancelFunc
}

// Run runs a test in a new simulation, in parallel with other tests. It kills the remaining nodes
// at the end, and fails if one of their goroutines is left. If the test fails, Run prints the end
// of the merged log, and saves all of it as an artifact (go test -artifacts).
func Run(t *testing.T, test func(t *testing.T, s *Sim)) {
	t.Helper()
	t.Parallel()
	var ticks atomic.Int64
	defer watch(t.Name(), &ticks)()
	bubble.Test(t, func(t *testing.T) {
		s := &Sim{Net: simnet.New(latency), t: t, ticks: &ticks, log: journal{start: time.Now()}}
		s.clients = s.Net.Attach(netip.MustParseAddr("192.0.2.254"))
		s.startTicks()
		t.Cleanup(s.close)
		test(t, s)
	})
}

func (s *Sim) startTicks() {
	ctx, cancel := context.WithCancel(s.t.Context())
	s.stopTicks = cancel
	go tick(ctx, s.t.Name(), s.ticks)
}

// Skip lets a long time pass, which does not count toward the test's time limit. It is cheap only
// if no node or client is running.
func (s *Sim) Skip(d time.Duration) {
	s.stopTicks()
	time.Sleep(d)
	s.startTicks()
}

// tick counts virtual seconds until ctx is done.
func tick(ctx context.Context, test string, ticks *atomic.Int64) {
	for wake.Sleep(ctx, time.Second) == nil {
		if time.Duration(ticks.Add(1))*time.Second > maxDuration {
			abort(test + " did not finish in " + maxDuration.String() + " of virtual time")
		}
	}
}

// watch aborts the process if ticks stops changing. It must be called outside the bubble.
func watch(test string, ticks *atomic.Int64) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for last := int64(0); wake.Sleep(ctx, stallTimeout) == nil; last = ticks.Load() {
			if ticks.Load() == last {
				abort("the virtual clock of " + test + " has stopped; look for a goroutine that waits for a sync.Mutex")
			}
		}
	}()
	return stop
}

// abort panics with the stacks of all goroutines, because a bubble that hangs cannot be ended.
func abort(reason string) {
	debug.SetTraceback("all")
	panic("sim: " + reason)
}

func (s *Sim) close() {
	if s.t.Failed() {
		s.report()
	}
	for _, n := range s.nodes {
		n.Kill()
	}
	s.clients.Crash()
	s.closing.Wait()
	time.Sleep(time.Minute) // some goroutines of memberlist end only when their timer fires
}

func (s *Sim) report() {
	text := s.log.text("")
	s.t.Logf("the end of the log:\n%s", text[max(0, len(text)-logTail):])
	if err := os.WriteFile(filepath.Join(s.t.ArtifactDir(), "cluster.log"), []byte(text), 0o644); err != nil {
		s.t.Error(err)
	}
}

// Logf adds a line to the merged log of the nodes.
func (s *Sim) Logf(format string, args ...any) { s.log.add("test", fmt.Sprintf(format, args...)+"\n") }

// Dial connects to an address from the clients' machine, which partitions between nodes do not
// affect. It is safe for concurrent use.
func (s *Sim) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return s.clients.Dial(ctx, "", addr)
}

// Isolate partitions some nodes from all other nodes, until Heal.
func (s *Sim) Isolate(some ...*Node) {
	var inside, outside []netip.Addr
	for _, n := range s.nodes {
		if slices.Contains(some, n) {
			inside = append(inside, n.IP)
		} else {
			outside = append(outside, n.IP)
		}
	}
	s.Logf("isolating %v", some)
	s.Net.Partition(inside, outside)
}

// Cut blocks the traffic from one node to another, until Heal.
func (s *Sim) Cut(from, to *Node) {
	s.Logf("cutting the link from %v to %v", from, to)
	s.Net.Cut(from.IP, to.IP)
}

// Throttle limits each connection from one node to another to a number of bytes per second, until
// Heal. A replica behind such a link stays connected, but lags by as much as the test writes.
func (s *Sim) Throttle(from, to *Node, rate int) {
	s.Logf("limiting the link from %v to %v to %d bytes per second", from, to, rate)
	s.Net.Throttle(from.IP, to.IP, rate)
}

// Heal ends all partitions and pauses, restores the speed of all nodes and links, and undoes
// FillDisk and StepClock.
func (s *Sim) Heal() {
	s.Logf("healing")
	s.Net.Heal()
	for _, n := range s.nodes {
		s.Net.Resume(n.IP)
		s.Net.Delay(n.IP, 0)
		n.syncDelay.Store(0)
		n.clockStep.Store(0)
		n.space.full.Store(false)
	}
}
