// Package admission closes a bus that has neither cluster-bus-secret nor TLS, once the clients of
// a member need a password. Such a bus starts with the open key, which everyone knows. The members
// replace it with a random secret, and a new node gets that by logging in to a member.
//
// These rules keep the cluster connected:
//
//   - A node saves a secret before it uses it, sends it or confirms it.
//   - A node keeps every secret until it is reset. There are several if two groups of nodes have
//     merged, or two nodes have generated one at the same time.
//   - A node drops the open key only after all members have confirmed its secrets in one round
//     (rounds.go), or if it is alone and joins nodes that have dropped it. A member that is down,
//     or runs a release without this package, therefore keeps the bus open.
//
// Until then, secrets travel under the open key. That grants nothing: anyone who can pose as a
// member could also add an ACL user.
package admission

import (
	"log/slog"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
)

// State describes the protection of a node's bus. Its values are saved, sent and shown to clients,
// and must not change.
type State string

const (
	// Open means that any node can join.
	Open State = "open"
	// Closing means that a node needs a secret to join, but members may still use the open key.
	Closing State = "closing"
	// Closed means that all traffic needs a generated secret.
	Closed State = "closed"
	// Configured means that the bus has cluster-bus-secret or TLS, and therefore no Keeper.
	Configured State = "configured"

	// alone is sent by a node without peers, which can adopt the state of the node that it meets.
	alone State = "alone"
)

// Options configures a Keeper.
type Options struct {
	FS   vfs.FS
	Path string // the file of the secrets
	// Restricted reports whether clients need a password for full access. It must not block.
	Restricted func() bool
	Logger     *slog.Logger
}

// Keeper maintains the generated secrets of a node's bus.
type Keeper struct {
	o       Options
	bus     *gossip.Bus
	table   *shared.Table
	channel *peers.Channel

	mu      wake.Mutex // serializes changes of held, including their disk writes
	held    atomic.Pointer[ring]
	pending atomic.Pointer[[]slotmap.NodeID] // the members that failed to confirm in the last round
}

// Load reads the saved secrets, if there are any.
func Load(o Options) (*Keeper, error) {
	r, err := readRing(o.FS, o.Path)
	if err != nil {
		return nil, err
	}
	k := &Keeper{o: o}
	k.held.Store(&r)
	k.pending.Store(new([]slotmap.NodeID))
	return k, nil
}

// Secrets returns the secrets with which the bus must be opened.
func (k *Keeper) Secrets() []string { return k.held.Load().keys() }

// Start applies the secrets to a bus that serves no peers yet. The table must have a view.
func (k *Keeper) Start(tasks *shared.Tasks, table *shared.Table, bus *gossip.Bus, channel *peers.Channel) {
	k.bus, k.table, k.channel = bus, table, channel
	bus.RejectOpenKey(func() bool { return k.Guarded() && k.alone() })
	channel.Handle(k.serve)
	tasks.Go(func() { k.run(tasks.Context()) })
}

func (k *Keeper) alone() bool { return len(k.table.View().Nodes()) == 1 }

func (k *Keeper) knows(id slotmap.NodeID) bool { return k.table.View().Node(id) != nil }

// Guarded reports whether a node needs a secret to join this one.
func (k *Keeper) Guarded() bool { return len(k.held.Load().secrets) > 0 || k.o.Restricted() }

// State returns the state of the bus and, if it is Closing, the members that keep it open.
func (k *Keeper) State() (s State, pending []slotmap.NodeID) {
	switch s = k.own().state; {
	case !k.Guarded():
		return Open, nil
	case s == alone:
		return Closed, nil
	case s == Closing:
		return s, *k.pending.Load()
	}
	return s, nil
}

// own returns the ring that this node sends to another.
func (k *Keeper) own() ring {
	r := *k.held.Load()
	switch {
	case r.state == Closed:
	case k.alone():
		r.state = alone
	case !k.Guarded():
		r.state = Open
	}
	return r
}

// NeedsSecret reports whether this node has dropped the open key for good, so that it cannot meet a
// node of a release without this package.
func (k *Keeper) NeedsSecret() bool { return k.held.Load().state == Closed }

// Offer returns the argument for Admit on the node that this one is about to meet. It is secret.
func (k *Keeper) Offer() string { return k.own().String() }

// Admit merges the result of Offer on one node, or of Admit on the other, and returns this node's
// secrets, of which there is then at least one. The caller must have authenticated the other node.
func (k *Keeper) Admit(offer string) (answer string, err error) {
	theirs, err := parseRing(offer)
	if err != nil {
		return "", err
	}
	r, err := k.change(func(r ring) ring {
		if k.alone() && (theirs.state == Closed || theirs.state == alone) {
			r.state = Closed
		}
		return r.with(theirs.secrets).nonEmpty()
	})
	if err != nil {
		return "", err
	}
	return r.String(), nil
}

// change saves and applies the ring that fn returns. If it fails, nothing has changed.
func (k *Keeper) change(fn func(ring) ring) (ring, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := *k.held.Load()
	r := fn(before)
	if r.String() == before.String() {
		return r, nil
	}
	if err := writeRing(k.o.FS, k.o.Path, r); err != nil {
		return before, err
	}
	k.held.Store(&r)
	k.bus.SetSecrets(r.keys())
	if r.state == Closed && before.state != Closed {
		notice.Log(k.o.Logger, "cluster: the bus now requires a generated secret", "file", k.o.Path)
	}
	return r, nil
}

// Reset deletes the secrets of a node that has left its cluster.
func (k *Keeper) Reset() error {
	_, err := k.change(func(ring) ring { return ring{state: Closing} })
	return err
}
