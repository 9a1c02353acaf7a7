package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/epoch/epochtest"
	"github.com/cairndb/cairn/cluster/network/simnet"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/daemon"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// Port is the client port of every node.
	Port = 6379
	// DataDir is the data directory on every node's disk. The path cannot exist on a real disk, so
	// code that bypasses the node's file system fails.
	DataDir = "/dev/null/data"
)

// defaults keeps a node's memory small, and its log short enough that some replicas need a full
// sync.
var defaults = strings.Fields(`--protected-mode no --cluster-enabled yes --cluster-bus-secret sim
	--cluster-node-timeout 1000 --total-memory 256mb --block-cache-size 8mb --record-cache-size 1mb
	--memtable-size 1mb --log-segment-size 1mb --repl-backlog-size 512kb --free-space-reserve 1`)

// Node is a machine that runs at most one daemon at a time. It keeps its address and its disk
// across restarts.
type Node struct {
	// IP is the machine's address.
	IP netip.Addr
	// Disk may be changed or replaced while the node is not running.
	Disk *vfs.MemFS
	// Faults, if set before Start, can fail or block the operations on Disk.
	Faults errorfs.Injector
	// RetainLog, if set before Start, leaves log-retention at its default instead of disabling it.
	RetainLog bool

	sim   *Sim
	name  string
	args  []string
	clock epochtest.Clock
	boots int

	syncDelay  atomic.Int64 // a time.Duration
	clockStep  atomic.Int64 // a time.Duration
	space      diskSpace
	volume     *volume // of the latest process
	breakpoint atomic.Pointer[Breakpoint]
	process    *process // nil if the node has been killed or stopped
}

// process is one run of a node.
type process struct {
	daemon *daemon.Daemon
	host   *simnet.Host
	// end releases the process from slow syncs and breakpoints, and discards its further log.
	end context.CancelFunc
}

// AddNode adds a machine without starting its node. The arguments are directives as on the command
// line. By default, cluster mode is enabled, with a node timeout of one second.
func (s *Sim) AddNode(args ...string) *Node {
	i := len(s.nodes)
	n := &Node{
		IP: netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)}), Disk: vfs.NewCrashableMem(),
		sim: s, name: fmt.Sprint("node", i), args: args, clock: epochtest.NewClock(),
	}
	if err := syncParents(n.Disk); err != nil {
		s.t.Fatal(err)
	}
	s.nodes = append(s.nodes, n)
	return n
}

// StartNodes adds and starts nodes that do not know each other.
func (s *Sim) StartNodes(count int, args ...string) []*Node {
	s.t.Helper()
	nodes := make([]*Node, count)
	for i := range nodes {
		nodes[i] = s.AddNode(args...)
		nodes[i].Start()
	}
	return nodes
}

// String returns the node's name in the log.
func (n *Node) String() string { return n.name }

// Addr returns the client address.
func (n *Node) Addr() string { return netip.AddrPortFrom(n.IP, Port).String() }

// Log returns everything that the node has logged so far.
func (n *Node) Log() string { return n.sim.log.text(n.name) }

// Start starts the node and returns once it accepts clients. It fails the test otherwise.
func (n *Node) Start() {
	n.sim.t.Helper()
	if err := n.TryStart(); err != nil {
		n.sim.t.Fatalf("starting %v: %v", n, err)
	}
}

// TryStart is like Start, but returns the error of a node that fails to start.
func (n *Node) TryStart() error {
	t := n.sim.t
	t.Helper()
	if n.process != nil {
		t.Fatalf("%v was neither stopped nor killed", n)
	}
	n.sim.Logf("starting %v", n)
	args := []string{"--bind", n.IP.String(), "--port", strconv.Itoa(Port), "--dir", DataDir}
	if !n.RetainLog {
		args = append(args, "--log-retention", "0")
	}
	conf, _, err := config.LoadFrom("", nil, slices.Concat(args, defaults, n.args))
	if err != nil {
		t.Fatal(err)
	}
	alive, end := context.WithCancel(context.Background())
	p := &process{host: n.sim.Net.Attach(n.IP), end: end}
	n.volume = mount(alive, n.Disk, &n.space, n.volume)
	var disk vfs.FS = n.volume
	if n.Faults != nil {
		disk = errorfs.Wrap(disk, n.Faults)
	}
	p.daemon, err = daemon.New(conf, daemon.Env{
		FS: disk, Network: p.host,
		OpenRaftStore: func(fs vfs.FS, dir string, log *slog.Logger) (epoch.Store, error) {
			return epochtest.OpenStore(n.slowDisk(alive, fs), dir, log)
		},
		Clock: n.clock, BootID: fmt.Sprint("boot-", n.boots), Logger: n.sim.log.logger(alive, n.name),
		Now:             func() time.Time { return time.Now().Add(time.Duration(n.clockStep.Load())) },
		OnMigrationStep: func(step string) { n.pauseAtBreakpoint(alive, step) },
	})
	if err == nil {
		err = p.daemon.Start()
	}
	if err != nil {
		p.host.Crash()
		end()
		return err
	}
	n.process = p
	return nil
}

// Running reports whether the node has been started and has not exited.
func (n *Node) Running() bool {
	if n.process == nil {
		return false
	}
	select {
	case <-n.process.daemon.Done():
		return false
	default:
		return true
	}
}

// Stop shuts the node down gracefully, as SIGTERM does, and fails the test on an error.
func (n *Node) Stop() {
	n.sim.t.Helper()
	if err := n.TryStop(); err != nil {
		n.sim.t.Errorf("stopping %v: %v", n, err)
	}
}

// TryStop is like Stop, but returns the error of the shutdown.
func (n *Node) TryStop() error {
	n.sim.Logf("stopping %v", n)
	defer n.Kill()
	return n.process.daemon.Stop()
}

// Kill ends the node as SIGKILL does: its connections are reset, and everything that it has written
// stays on disk. It does nothing if the node has been killed or stopped.
func (n *Node) Kill() {
	if n.process == nil {
		return
	}
	n.sim.Logf("killing %v", n)
	synctest.Wait()
	n.abandon(n.CopyDisk())
}

// PowerOff ends the node as a power failure does: writes that were not synced are lost, and the
// machine has a new boot ID. Peers see their connections reset, unless the node is isolated.
func (n *Node) PowerOff() {
	n.sim.Logf("cutting the power of %v", n)
	synctest.Wait()
	n.boots++
	n.clock = epochtest.NewClock()
	n.abandon(n.Disk.CrashClone(vfs.CrashCloneCfg{}))
}

// abandon ends the process and continues with another disk. Goroutines cannot be killed, so the
// daemon shuts down in the background, without a network and on a disk that is then discarded.
func (n *Node) abandon(disk *vfs.MemFS) {
	n.Disk = disk
	n.sim.Net.Resume(n.IP)
	if p := n.process; p != nil {
		n.process = nil
		p.host.Crash()
		p.end()
		n.sim.closing.Go(func() {
			if p.daemon.Kill(); p.daemon.LeftStoreOpen() {
				time.Sleep(time.Minute) // until the interrupted command has timed out
				_ = p.daemon.Store().CloseUnflushed()
			}
		})
	}
}

// Pause holds all of the node's traffic until Resume, so that others see a stopped process. Unlike
// in a stopped process, the node's own timers still fire.
func (n *Node) Pause() {
	n.sim.Logf("pausing %v", n)
	n.sim.Net.Pause(n.IP)
}

// Resume undoes Pause.
func (n *Node) Resume() {
	n.sim.Logf("resuming %v", n)
	n.sim.Net.Resume(n.IP)
}

// SlowDown delays each of the node's packets by link, and each write to its Raft log by a random
// time of up to sync, until Sim.Heal. The store's disk stays fast, because the store syncs under
// mutexes on which commands wait, which would stop the clock.
func (n *Node) SlowDown(link, sync time.Duration) {
	n.sim.Logf("%v delays packets by %v and syncs by up to %v", n, link, sync)
	n.sim.Net.Delay(n.IP, link)
	n.syncDelay.Store(int64(sync))
}

// StepClock sets the offset of the node's wall clock, until Sim.Heal.
func (n *Node) StepClock(offset time.Duration) {
	n.sim.Logf("the clock of %v is off by %v", n, offset)
	n.clockStep.Store(int64(offset))
}

// slowDisk applies the node's current delay to the syncs of files.
func (n *Node) slowDisk(alive context.Context, fs vfs.FS) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if limit := time.Duration(n.syncDelay.Load()); limit > 0 && isSync(op) {
			_ = wake.Sleep(alive, rand.N(limit))
		}
		return nil
	}))
}

// isSync reports whether op is the sync of a file's new content, which happens once per write.
func isSync(op errorfs.Op) bool {
	return op.Kind == errorfs.OpFileSync && strings.HasSuffix(op.Path, fsutil.TempSuffix)
}

// Dial opens a connection to the node. It is safe for concurrent use, as are Do and Info.
func (n *Node) Dial() (*wire.Conn, error) {
	conn, err := n.sim.Dial(context.Background(), n.Addr())
	if err != nil {
		return nil, err
	}
	return wire.NewConn(conn), nil
}

// Do runs one command on a new connection. An error reply is returned as a value.
func (n *Node) Do(args ...string) (wire.Value, error) {
	conn, err := n.Dial()
	if err != nil {
		return wire.Value{}, err
	}
	defer conn.Close()
	return conn.Do(args...)
}

// Info returns the fields of a section of INFO.
func (n *Node) Info(section string) (map[string]string, error) {
	v, err := n.Do("INFO", section)
	return wire.Fields(v.Text), errors.Join(err, v.Err())
}
