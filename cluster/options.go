package cluster

import (
	"cmp"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/network"
)

// Options configures a Cluster. Unless documented otherwise, a zero value selects the directive's
// default.
type Options struct {
	// ConfigFile is the path of nodes.conf (cluster-config-file).
	ConfigFile string
	// FS is the file system that holds ConfigFile and GroupDir. If nil, the operating system's is
	// used.
	FS vfs.FS
	// OpenRaftStore opens the Raft log in GroupDir. The default bypasses FS, so a test that
	// replaces FS sets this to epochtest.OpenStore.
	OpenRaftStore epoch.StoreOpener
	// Clock times leases. If nil, epoch.Boottime is used.
	Clock epoch.Clock
	// Now is the wall clock, from which the times in the node table start. If nil, time.Now is used.
	Now func() time.Time
	// Port is the client port. BusPort is cluster-port: 0 for Port + 10000, or AnyPort for any free
	// port.
	Port, BusPort int
	// TLSPort is tls-port, or 0 if TLS is disabled.
	TLSPort int
	// Bind is the bind directive; the bus listens on the same addresses.
	Bind []string
	// Secret is cluster-bus-secret, and TLS is tls-cluster. Plain (cluster-bus-plaintext) allows an
	// unprotected bus on non-loopback addresses.
	Secret string
	// GroupDir is the directory for Raft group state. It must not be copied to another node. If it
	// is empty, the node does not take part in a Raft group.
	GroupDir string
	TLS      *gossip.TLS
	Plain    bool
	// Restricted reports whether clients need a password for full access. Without Secret and TLS,
	// the node then generates a bus secret. It must not block. If nil, clients never need one.
	Restricted func() bool
	// Settings holds the options that can be changed at runtime with Cluster.Configure.
	Settings Settings
	// Directives, if not nil, must be as new as those of a quorum before this node gets a lease.
	// The caller must run Cluster.MergeVoterSettings.
	Directives Directives
	// Fresh is set if the node's store was created during this startup. If nodes.conf shows that
	// the node had data, that data has been lost.
	Fresh bool
	// Repaired is set if a repair has cut the store's log. Terms holds the IDs of the log's terms.
	Repaired bool
	Terms    []string
	// TornTail is set if this startup discarded an invalid record at the end of the log.
	TornTail bool
	// Boot identifies the machine's current boot. If empty, the operating system's boot ID is used.
	Boot string
	// Network is used by the bus and by discovery. If nil, the operating system's is used.
	Network network.Network
	Logger  *slog.Logger
}

// AnyPort lets the operating system choose the bus port.
const AnyPort = -1

const defaultNodeTimeout = 15 * time.Second

func withDefaults(o Options) Options {
	o.FS = cmp.Or(o.FS, vfs.Default)
	if o.Clock == nil {
		o.Clock = epoch.Boottime{}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Restricted == nil {
		o.Restricted = func() bool { return false }
	}
	if o.Network == nil {
		o.Network = network.System{}
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Boot == "" {
		o.Boot = bootID()
	}
	if o.Settings.NodeTimeout == 0 {
		o.Settings.NodeTimeout = defaultNodeTimeout
	}
	return o
}

func (o *Options) busOptions() gossip.BusOptions {
	port := o.BusPort
	switch port {
	case AnyPort:
		port = 0
	case 0:
		port = o.Port + topology.BusPortOffset
	}
	return gossip.BusOptions{
		Bind: o.Bind, Port: port, Secret: o.Secret, TLS: o.TLS, Plain: o.Plain,
		Network: o.Network, Logger: o.Logger,
	}
}

// bootID returns the operating system's boot ID, or "" if reboots cannot be detected.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// listensOn reports whether Bind covers an IP address.
func (o *Options) listensOn(ip string) bool {
	wildcard := len(o.Bind) == 0
	for _, word := range o.Bind {
		bound := net.ParseIP(gossip.ListenHost(word))
		if bound != nil && bound.Equal(net.ParseIP(ip)) {
			return true
		}
		wildcard = wildcard || bound != nil && bound.IsUnspecified()
	}
	if !wildcard {
		return false
	}
	addrs, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(addrs, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && (n.IP.Equal(net.ParseIP(ip)) || n.IP.IsLoopback() && n.Contains(net.ParseIP(ip)))
	})
}
