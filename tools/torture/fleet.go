package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/coldreads"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// fleet is a cluster of real processes. Only one goroutine starts and stops nodes; others may
// read the addresses.
type fleet struct {
	lincheck.Cluster
	dir     string
	nodes   []*testnode.Node
	network *network // nil if all nodes use 127.0.0.1, which rules out partitions
	disks   map[int]*disk
	shards  int

	mu        sync.Mutex
	addresses []string
}

// fleetOptions configures a fleet.
type fleetOptions struct {
	binary, dir       string
	shards, replicas  int
	spares            int  // nodes that are not started
	defaults          bool // change only sizes and the node timeout
	acks              int
	timeout           time.Duration // cluster-node-timeout
	networked, limits bool          // use namespaces and small file systems if available
	cold              bool          // use random directives from package coldreads
	maxDisk           int           // MiB per node, enforced by volatile-lru; 0 for no eviction
	seed              uint64
	args              []string // additional directives
	logf              func(format string, args ...any)
}

// formTimeout limits each step of forming the cluster.
const formTimeout = 2 * time.Minute

// nodesOnDisks is the number of nodes that get their own small file system, unless all do.
const nodesOnDisks = 2

// newFleet starts the processes and forms the cluster.
func newFleet(ctx context.Context, o fleetOptions) (_ *fleet, err error) {
	f := &fleet{dir: o.dir, shards: o.shards, disks: make(map[int]*disk)}
	f.Cluster = lincheck.Cluster{Addrs: f.addrs, Dial: wire.DialContext}
	defer func() {
		if err != nil {
			f.close(true)
		}
	}()
	if err := os.MkdirAll(filepath.Join(o.dir, backupDir), 0o755); err != nil {
		return nil, err
	}
	count := o.shards * (1 + o.replicas)
	if o.networked {
		if f.network, err = newNetwork(count + o.spares); err != nil {
			o.logf("failed to create network namespaces; skipping partitions: %v", err)
			f.network = nil
		}
	}
	for i := range count {
		if err := f.add(i, o); err != nil {
			return nil, err
		}
		if err := f.nodes[i].Start(); err != nil {
			return nil, err
		}
	}
	f.publish()
	if err := testnode.FormCluster(f.nodes[:o.shards], formTimeout); err != nil {
		return nil, err
	}
	if err := f.replicate(ctx); err != nil {
		return nil, err
	}
	for i := range o.spares {
		if err := f.add(count+i, o); err != nil {
			return nil, err
		}
	}
	f.publish()
	return f, nil
}

// directives returns the configuration of the i-th node.
func (f *fleet) directives(i int, o fleetOptions) []string {
	args := []string{
		"--cluster-enabled", "yes", "--cluster-node-timeout", strconv.FormatInt(o.timeout.Milliseconds(), 10), "--loglevel", "verbose",
		"--cluster-bus-secret", "torture", "--protected-mode", "no",
		"--free-space-reserve", strconv.Itoa(reserve), "--block-cache-size", "16mb", "--record-cache-size", "4mb", "--memtable-size", "1mb", "--search-memory", "8mb",
		// The retained log is so short that some returning replicas need a full sync.
		"--log-segment-size", "1mb", "--repl-backlog-size", "512kb", "--replication-max-held", "1mb",
	}
	switch {
	case o.defaults:
		return append(args, "--availability-zone", durability.Zone(i))
	case i%2 == 0 || o.maxDisk > 0:
		args = append(args, "--log-retention", "0")
	default:
		args = append(args, "--log-retention", "30")
	}
	args = append(args, "--replication-acks", strconv.Itoa(o.acks),
		// Only collections of very few elements are packed, so both encodings occur.
		"--hash-max-listpack-entries", "3", "--set-max-listpack-entries", "4", "--zset-max-listpack-entries", "4", "--packed-max-bytes", "100",
		"--backup-url", f.backupURL(), "--backup-recipients", "none", "--backup-log-interval", "1", "--backup-max-held", "16mb",
	)
	if o.maxDisk > 0 {
		args = append(args, "--maxdisk", fmt.Sprint(o.maxDisk, "mb"), "--maxmemory-policy", "volatile-lru")
	}
	if o.cold {
		cold := coldreads.Directives(rand.New(rand.NewPCG(o.seed, uint64(200+i))))
		o.logf("node%d: %s", i, strings.Join(cold, " "))
		args = append(args, cold...)
	}
	return args
}

// add prepares the i-th node.
func (f *fleet) add(i int, o fleetOptions) error {
	options := testnode.CairnOptions(o.binary, filepath.Join(f.dir, fmt.Sprint("node", i)), append(f.directives(i, o), o.args...)...)
	options.ReadyTimeout = time.Minute
	if f.network != nil {
		options.Host = f.network.host(i)
		options.Command = append([]string{"ip", "netns", "exec", f.network.namespace(i)}, options.Command...)
	}
	if o.limits && (o.defaults || i%o.shards == 0 && len(f.disks) < nodesOnDisks) {
		d, err := newDisk(options.Dir)
		if err != nil {
			o.logf("failed to mount a tmpfs; skipping full-disk faults: %v", err)
		} else {
			f.disks[i] = d
		}
	}
	n, err := testnode.New(options)
	if err != nil {
		return err
	}
	f.nodes = append(f.nodes, n)
	return nil
}

// replicate makes the remaining nodes replicas of the primaries and waits until the cluster is
// healthy.
func (f *fleet) replicate(ctx context.Context) error {
	for i, n := range f.nodes[f.shards:] {
		primary := f.nodes[i%f.shards]
		if _, err := f.query(n, "CLUSTER", "MEET", primary.Host(), strconv.Itoa(primary.Port)); err != nil {
			return err
		}
	}
	if err := testnode.WaitClusterOK(f.nodes, formTimeout); err != nil {
		return err
	}
	for i, n := range f.nodes[f.shards:] {
		id, err := f.query(f.nodes[i%f.shards], "CLUSTER", "MYID")
		if err != nil {
			return err
		}
		if err := poll.Retry(ctx, formTimeout, func() error {
			_, err := f.query(n, "CLUSTER", "REPLICATE", id.Text)
			return err
		}); err != nil {
			return err
		}
	}
	return poll.Retry(ctx, formTimeout, func() error { return f.healthy(true) })
}

// query sends one command on a new connection. It returns an error reply as an error.
func (f *fleet) query(n *testnode.Node, args ...string) (wire.Value, error) {
	return f.Query(n.Addr(), args...)
}

// topology holds the roles of the nodes according to the first node that responds: the index of
// each primary that owns slots, and the indexes of its replicas.
type topology struct {
	primaries []int
	replicas  map[int][]int
	ids       []string // by index
	leader    int      // index of the Raft leader; -1 if unknown
}

func (f *fleet) topology() (topology, error) {
	var errs []error
	for _, n := range f.nodes {
		if !n.Running() {
			continue
		}
		s, err := f.topologyFrom(n)
		if err == nil {
			return s, nil
		}
		errs = append(errs, err)
	}
	return topology{}, errors.Join(errs...)
}

func (f *fleet) topologyFrom(n *testnode.Node) (topology, error) {
	table, err := f.Table(n.Addr())
	if err != nil {
		return topology{}, err
	}
	leader := f.leader()
	s := topology{replicas: make(map[int][]int), ids: make([]string, len(f.nodes)), leader: -1}
	index := make(map[string]int)
	for _, o := range table {
		at := slices.IndexFunc(f.nodes, func(n *testnode.Node) bool { return n.Addr() == o.Address })
		if at < 0 {
			return topology{}, fmt.Errorf("unknown node %s", o.Address)
		}
		index[o.ID], s.ids[at] = at, o.ID
		if o.ID == leader {
			s.leader = at
		}
		if len(o.Slots) > 0 {
			s.primaries = append(s.primaries, at)
		}
	}
	for _, o := range table {
		if p, ok := index[o.Primary]; ok {
			s.replicas[p] = append(s.replicas[p], index[o.ID])
		}
	}
	slices.Sort(s.primaries)
	return s, nil
}

// leader returns the ID of the Raft leader according to the first voter that knows it, or "" if
// none does.
func (f *fleet) leader() string {
	for _, n := range f.nodes {
		if !n.Running() {
			continue
		}
		if v, err := f.QueryWithin(n.Addr(), time.Second, "CLUSTER", "INFO"); err == nil {
			if leader := wire.Fields(v.Text)["cluster_group_leader"]; leader != "" {
				return leader
			}
		}
	}
	return ""
}

// healthy returns an error unless all nodes consider the cluster healthy.
func (f *fleet) healthy(allVoters bool) error { return f.Healthy(f.shards, allVoters) }

// publish makes the nodes' current addresses available to the clients.
func (f *fleet) publish() {
	addresses := make([]string, len(f.nodes))
	for i, n := range f.nodes {
		addresses[i] = n.Addr()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.addresses = addresses
}

// addrs returns the addresses of all nodes, running or not.
func (f *fleet) addrs() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.addresses
}

// startStopped starts the nodes that do not run.
func (f *fleet) startStopped() (err error) {
	for _, n := range f.nodes {
		if !n.Running() {
			err = errors.Join(err, n.Start())
		}
	}
	return err
}

// changePort assigns a new port to a stopped node.
func (f *fleet) changePort(i int) error {
	port, err := testnode.FreePort()
	if err != nil {
		return err
	}
	f.nodes[i].Port = port
	f.publish()
	return nil
}

// close kills all processes. If keep is true, it preserves the contents of the small file systems.
func (f *fleet) close(keep bool) {
	for _, n := range f.nodes {
		n.Kill()
	}
	if f.network != nil {
		f.network.close()
	}
	for _, d := range f.disks {
		_ = d.close(keep)
	}
}
