package topology

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Node is a known node as presented to clients. A Node in a View is immutable.
type Node struct {
	ID slotmap.NodeID
	// IP is the announced address. It is empty while a single node does not know its own.
	IP string
	// Hostname is cluster-announce-hostname, or empty.
	Hostname string
	// Zone is availability-zone, or empty.
	Zone    string
	Port    int
	BusPort int
	// TLSPort is the client TLS port, or 0 if there is none.
	TLSPort int
	// Host is the address that clients are redirected to, per cluster-preferred-endpoint-type.
	Host string

	// Primary is the node that this one replicates, or empty for a primary. Offset is the last
	// reported end of its log.
	Primary slotmap.NodeID
	Offset  uint64
	// ShardID identifies the node's shard.
	ShardID slotmap.NodeID
	// Epoch is the config epoch.
	Epoch uint64
	// Myself marks this node. Fail is a failure agreed on by the cluster (fail), and Suspected a
	// local suspicion (fail?).
	Myself, Fail, Suspected bool
	// NoFailover is set if the node is promoted only at a client's request
	// (cluster-replica-no-failover).
	NoFailover bool
	// Unlinked is set if the node last reported that its link to the primary is down, Unsynced
	// if it is a replica that has not completed its first sync.
	Unlinked, Unsynced bool
	// Connected is set if the node responds to probes.
	Connected bool
	// PingSent and PongReceived are Unix milliseconds, as in CLUSTER NODES: the start of an
	// unanswered probe (or 0), and the last response.
	PingSent, PongReceived int64
	// Slots lists the slots that the node serves, in ascending order.
	Slots []slotmap.Range
	// Created is when this node first learned of the node, in Unix milliseconds.
	Created int64
	// MaxFormat is the newest data format that the node is known to read.
	MaxFormat int
	// Identifies is set if the node is known to support CAIRN.IDENTIFY.
	Identifies bool
	// Storage is the last reported health of the node's storage.
	Storage Storage

	endpoint, secureEndpoint string
	oldRelease               bool
}

// Endpoint returns the "host:port" that clients are redirected to, as in MOVED.
func (n *Node) Endpoint(secure bool) string {
	if secure {
		return n.secureEndpoint
	}
	return n.endpoint
}

// ClientPort returns the TLS port if secure is set, and the plaintext port otherwise.
func (n *Node) ClientPort(secure bool) int {
	if secure {
		return n.TLSPort
	}
	return n.Port
}

// Flags returns the node's flags, formatted as in CLUSTER NODES.
func (n *Node) Flags() string {
	f := "master"
	if n.Primary != "" {
		f = "slave"
	}
	if n.Myself {
		f = "myself," + f
	}
	switch {
	case n.Fail:
		f += ",fail"
	case n.Suspected:
		f += ",fail?"
	}
	if n.NoFailover {
		f += ",nofailover"
	}
	return f
}

// seal precomputes the endpoints of a fully populated Node.
func (n *Node) seal() *Node {
	n.endpoint = n.Host + ":" + strconv.Itoa(n.Port)
	n.secureEndpoint = n.Host + ":" + strconv.Itoa(n.TLSPort)
	return n
}

// BusAddr returns the node's bus address.
func (n *Node) BusAddr() string { return net.JoinHostPort(n.IP, strconv.Itoa(n.BusPort)) }

// View is an immutable snapshot of the routing state. It is replaced atomically on every change. In
// standalone mode, a single View owns every slot. Lookups take one array access and do not
// allocate.
type View struct {
	enabled       bool
	up            bool
	readsWhenDown bool
	crossSlot     bool
	synced        bool // this node has, or had, its shard's data
	storeMissing  bool
	withdrawn     bool
	exclusion     Exclusion
	self          *Node
	selfIndex     uint16
	nodes         []*Node // sorted by ID
	// owner holds 1 + the index in nodes, or 0 for an unassigned slot.
	owner       [slotmap.Slots]uint16
	assigned    int
	migrating   map[uint16]*Node
	importing   map[uint16]*Node
	pendingDrop *slotmap.Set // nil if empty
	// primaryMayMigrate is the result of PrimaryMayMigrate.
	primaryMayMigrate bool
	// suspended and expected are the holds on slots whose ownership is being decided. See
	// Publisher.
	suspended, expected []*Hold
	// currentEpoch is the greatest epoch seen.
	currentEpoch uint64
}

// Enabled reports whether cluster mode is on. Standalone mode has no redirects and allows
// cross-slot commands.
func (v *View) Enabled() bool { return v.enabled }

// Owns reports whether this node owns the slot.
func (v *View) Owns(slot uint16) bool { return v.owner[slot%slotmap.Slots] == v.selfIndex }

// Replicates reports whether this node is a replica of the slot's owner and has completed its first
// sync.
func (v *View) Replicates(slot uint16) bool {
	o := v.Owner(slot)
	return o != nil && v.synced && v.self.Primary == o.ID
}

// ServesReads reports whether this node serves reads for a slot. It then sees every change to the
// slot's keys, as the owner or as its replica.
func (v *View) ServesReads(slot uint16) bool { return v.Owns(slot) || v.Replicates(slot) }

// LostSince returns the slots for which this node served reads in old but no longer does.
func (v *View) LostSince(old *View) (gone []uint16) {
	for slot := range uint16(slotmap.Slots) {
		if old.ServesReads(slot) && !v.ServesReads(slot) {
			gone = append(gone, slot)
		}
	}
	return gone
}

// Synced reports whether this node has, or had, its shard's data.
func (v *View) Synced() bool { return v.synced }

// StoreMissing reports whether this node has started without its store; see data_loss.go.
func (v *View) StoreMissing() bool { return v.storeMissing }

// Withdrawn reports whether this process has yielded its node ID to another process.
func (v *View) Withdrawn() bool { return v.withdrawn }

// Replicas returns a node's known replicas, sorted by ID.
func (v *View) Replicas(id slotmap.NodeID) []*Node {
	var out []*Node
	for _, n := range v.nodes {
		if n.Primary == id {
			out = append(out, n)
		}
	}
	return out
}

// Owner returns the owner of a slot, or nil if it is unassigned.
func (v *View) Owner(slot uint16) *Node {
	if o := v.owner[slot%slotmap.Slots]; o != 0 {
		return v.nodes[o-1]
	}
	return nil
}

// Migrating returns the target of a slot that this node owns and SETSLOT has marked MIGRATING, or
// nil.
func (v *View) Migrating(slot uint16) *Node { return v.migrating[slot] }

// PrimaryMayMigrate reports whether this node is a replica that may lack keys of its shard's slots:
// its primary has a MIGRATING slot, or has had one whose new owner this node may not know yet.
func (v *View) PrimaryMayMigrate() bool { return v.primaryMayMigrate }

// MigratingSlots returns the slots for which Migrating is not nil.
func (v *View) MigratingSlots() iter.Seq[uint16] { return maps.Keys(v.migrating) }

// Importing reports whether SETSLOT IMPORTING marked the slot on this node.
func (v *View) Importing(slot uint16) bool { return v.importing[slot] != nil }

// Open reports whether SETSLOT has marked any slot on this node as IMPORTING, and whether it has
// marked any as MIGRATING.
func (v *View) Open() (importing, migrating bool) { return len(v.importing) > 0, len(v.migrating) > 0 }

// PendingDrop returns the slots that were migrated to another shard and whose data this node's
// shard has yet to drop, or nil. Clients cannot access that data.
func (v *View) PendingDrop() *slotmap.Set { return v.pendingDrop }

// HasPendingDrop reports whether a slot is in PendingDrop.
func (v *View) HasPendingDrop(slot uint16) bool {
	return v.pendingDrop != nil && v.pendingDrop.Has(slot)
}

// Up reports whether cluster_state is ok. If not, commands with keys are rejected with CLUSTERDOWN,
// except for reads if ReadsWhenDown is set. Commands for an unassigned slot are rejected in either
// state.
func (v *View) Up() bool { return v.up }

// ReadsWhenDown reports whether reads are served while Up is false (cluster-allow-reads-when-down).
func (v *View) ReadsWhenDown() bool { return v.readsWhenDown }

// CrossSlot reports whether a request may access keys in several of this node's slots
// (cluster-allow-cross-slot).
func (v *View) CrossSlot() bool { return v.crossSlot }

// OwnsAllSlots reports whether this node's shard owns all slots and none is migrating.
func (v *View) OwnsAllSlots() bool {
	primary := v.self
	if p := v.Node(primary.Primary); p != nil {
		primary = p
	}
	all := slotmap.Range{First: 0, Last: slotmap.Slots - 1}
	return len(v.migrating) == 0 && len(primary.Slots) == 1 && primary.Slots[0] == all
}

// Self returns this node.
func (v *View) Self() *Node { return v.self }

// Nodes returns all known nodes, including this one, sorted by ID. The caller must not modify them.
func (v *View) Nodes() []*Node { return v.nodes }

// CheckNodesRead returns an error that names a node, reachable or not, that is not known to read a
// data format. It returns nil if there is none.
func (v *View) CheckNodesRead(format int) error {
	for _, n := range v.nodes {
		if n.Myself || n.MaxFormat >= format {
			continue
		}
		name := fmt.Sprintf("node %s (%s)", n.ID, net.JoinHostPort(n.IP, strconv.Itoa(cmp.Or(n.Port, n.TLSPort))))
		if !n.Connected {
			return fmt.Errorf("%s is unreachable and not known to read format %d; start it with a newer release, or remove it", name, format)
		}
		return fmt.Errorf("%s does not read format %d; upgrade it first", name, format)
	}
	return nil
}

// Node returns the node with the given ID, or nil if it is unknown.
func (v *View) Node(id slotmap.NodeID) *Node {
	i, ok := slices.BinarySearchFunc(v.nodes, id, func(n *Node, id slotmap.NodeID) int {
		return compareID(n.ID, id)
	})
	if !ok {
		return nil
	}
	return v.nodes[i]
}

func compareID(a, b slotmap.NodeID) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// Assigned returns the number of slots that have an owner.
func (v *View) Assigned() int { return v.assigned }

// CurrentEpoch returns the greatest epoch that this node has seen.
func (v *View) CurrentEpoch() uint64 { return v.currentEpoch }

var standalone = func() *View {
	v := &View{up: true, synced: true, self: &Node{Myself: true}, selfIndex: 1, assigned: slotmap.Slots}
	v.nodes = []*Node{v.self}
	for i := range v.owner {
		v.owner[i] = 1
	}
	return v
}()

// Standalone returns the View of a node that is not in cluster mode.
func Standalone() *View { return standalone }
