package wire

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// The errors with which a Pin rejects a server.
var (
	ErrOtherCluster = errors.New("the node belongs to another cluster")
	// ErrNoCluster indicates a node that is new or has been reset.
	ErrNoCluster = errors.New("the node is empty, and not in the cluster")
)

// Pin keeps a program with the first cluster that it sees. An address does not identify a node:
// after a restart, it can belong to another cluster that accepts the same credentials.
//
// Cluster IDs decide if both sides have one. Otherwise, a member is a node that lists a node ID
// which a member has listed before. Standalone servers have no lasting identity, so a Pin only
// distinguishes them from cluster nodes.
//
// The zero Pin is ready for concurrent use. A nil Pin admits every server.
type Pin struct {
	mu         sync.Mutex
	bound      bool
	standalone bool
	clusterID  string
	nodes      map[string]bool
}

// Bound reports whether p has seen a formed cluster or a standalone server. Until then, it admits
// every server.
func (p *Pin) Bound() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bound
}

// Check asks a server for its identity, and calls Admit. c must be logged in, and have no unread
// replies. If p is bound to a cluster, it also rejects a server that does not report its identity.
func (p *Pin) Check(c *Conn) error { return p.check(c, false) }

// Require is like Check, but rejects every cluster node whose identity the user may not read, even
// if p is not bound yet. A program whose users all lacked that permission would never be bound.
func (p *Pin) Require(c *Conn) error { return p.check(c, true) }

func (p *Pin) check(c *Conn, strict bool) error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	known, required := p.clusterID, p.bound && !p.standalone
	p.mu.Unlock()
	id, err := c.identify(known)
	if strict && IsReply(err, "NOPERM") {
		if required = true; c.mode() == "standalone" {
			id, err = Identity{Standalone: true}, nil
		}
	}
	switch {
	case err == nil:
		err = p.Admit(id)
	case IsReply(err, "") && !required:
		return nil
	case IsReply(err, ""):
		err = fmt.Errorf("failed to verify the node's cluster: %w", err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.RemoteAddr(), err)
	}
	return nil
}

// Admit returns ErrOtherCluster or ErrNoCluster unless id is that of a member.
func (p *Pin) Admit(id Identity) error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.bound:
		if err := p.compare(id); err != nil {
			return err
		}
	case id.Standalone, id.Slots == slotCount, id.Slots > 0 && id.ClusterID != "":
		p.bound, p.standalone, p.nodes = true, id.Standalone, map[string]bool{}
	default: // the nodes of a cluster that is forming may not know each other yet
		return nil
	}
	p.clusterID = cmp.Or(p.clusterID, id.ClusterID)
	for _, node := range id.Nodes {
		if !p.nodes[node] {
			p.nodes[strings.Clone(node)] = true // do not retain the whole reply
		}
	}
	return nil
}

func (p *Pin) compare(id Identity) error {
	// CLUSTER RESET SOFT keeps the node's ID.
	reset := p.clusterID != "" && id.Alone
	switch {
	case p.standalone && id.Standalone:
		return nil
	case p.standalone:
		return fmt.Errorf("%w: expected a standalone server", ErrOtherCluster)
	case id.Standalone:
		return fmt.Errorf("%w: it is a standalone server", ErrOtherCluster)
	case p.clusterID != "" && id.ClusterID == p.clusterID:
		return nil
	case p.clusterID != "" && id.ClusterID != "":
		return fmt.Errorf("%w: its cluster ID is %s, not %s", ErrOtherCluster, id.ClusterID, p.clusterID)
	case !reset && slices.ContainsFunc(id.Nodes, func(node string) bool { return p.nodes[node] }):
		return nil
	case id.Slots == 0:
		return ErrNoCluster
	case p.clusterID == "" && (len(id.Nodes) == 0 || len(p.nodes) == 0): // nothing to compare
		return nil
	}
	return fmt.Errorf("%w: it lists none of the known nodes", ErrOtherCluster)
}
