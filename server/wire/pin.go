package wire

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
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
// Verify runs before the login, so that no password reaches another cluster. It prevents accidents;
// only TLS prevents impersonation. Check runs after the login, and binds the Pin. A server that has
// rejected the credentials therefore cannot choose the cluster.
//
// The zero Pin is ready for concurrent use. A nil Pin admits every server.
type Pin struct {
	mu         sync.Mutex
	nonce      string // clusterID and nodes are hashed with it, as in a Proof
	bound      bool
	standalone bool
	clusterID  string
	nodes      map[string]bool
	// allIdentify is from the latest Proof of a member. If it is set, a server that has no Proof is
	// not a member.
	allIdentify bool
	mayBeEmpty  map[string]bool // by address
}

// PinTo returns a Pin that is bound to the cluster of a node, even if that is still forming. The
// IDs in own are not hashed.
func PinTo(own Proof) *Pin {
	p := &Pin{bound: true, nodes: map[string]bool{}, allIdentify: own.AllIdentify}
	p.remember(own.hashed(p.getNonce()))
	return p
}

func (p *Pin) getNonce() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nonce == "" {
		p.nonce = rand.Text()
	}
	return p.nonce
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

// ExpectEmpty lets Verify accept an empty node at addr. It is for an address that the user has
// given, or whose node the program is about to reset.
func (p *Pin) ExpectEmpty(addr string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mayBeEmpty == nil {
		p.mayBeEmpty = map[string]bool{}
	}
	p.mayBeEmpty[addr] = true
}

// Verify returns an error unless the server of a new connection may receive the cluster's
// passwords. If p is bound, that takes one round trip. It closes c if ctx ends meanwhile.
func (p *Pin) Verify(ctx context.Context, c *Conn) error {
	if !p.Bound() {
		return nil
	}
	stop := c.CloseOnDone(ctx)
	proof, err := c.requestProof(p.getNonce())
	if !stop() {
		return fmt.Errorf("no reply from %s: %w", c.RemoteAddr(), context.Cause(ctx))
	}
	if err == nil {
		err = p.verify(proof, c)
	}
	if err == nil {
		c.proof, err = proof, c.SetDeadline(time.Time{}) // the caller may use the socket directly
	}
	return c.withAddr(err)
}

func (p *Pin) verify(proof *Proof, c *Conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if proof == nil {
		if p.allIdentify {
			return fmt.Errorf("%w: it does not support CAIRN.IDENTIFY, unlike all known members (%w)", ErrOtherCluster, c.noProof)
		}
		return nil
	}
	err := p.compare(proof.Identity)
	// A known ID is that of a member after CLUSTER RESET SOFT.
	if errors.Is(err, ErrNoCluster) && (p.mayBeEmpty[c.dialed] || p.nodes[proof.Nodes[0]]) {
		return nil
	}
	return err
}

// Check asks a server for its identity, and admits it as Admit does. c must be logged in, and have
// no unread replies. If p is bound to a cluster, it also rejects a server that does not report its
// identity.
func (p *Pin) Check(c *Conn) error { return p.check(c, false) }

// Require is like Check, but rejects every cluster node whose identity the user may not read, even
// if p is not bound yet. A program whose users all lacked that permission would never be bound.
func (p *Pin) Require(c *Conn) error { return p.check(c, true) }

func (p *Pin) check(c *Conn, strict bool) error {
	if p == nil {
		return nil
	}
	proof, err := p.proofOf(c)
	switch {
	case err != nil:
	case proof == nil:
		err = p.checkWithoutProof(c, strict)
	case !proof.NeedsLogin || p.Bound():
		err = p.admit(proof.Identity, proof)
	}
	return c.withAddr(err)
}

// Observe is like Check, but uses only CAIRN.IDENTIFY, and needs no login. It ignores a server
// without that command.
func (p *Pin) Observe(c *Conn) error {
	if p == nil {
		return nil
	}
	proof, err := p.proofOf(c)
	if proof != nil {
		err = p.admit(proof.Identity, proof)
	}
	return c.withAddr(err)
}

// proofOf uses the result of Verify only once, because a reset closes no connections.
func (p *Pin) proofOf(c *Conn) (*Proof, error) {
	if proof := c.proof; proof != nil {
		c.proof = nil
		return proof, nil
	}
	return c.requestProof(p.getNonce())
}

func (p *Pin) checkWithoutProof(c *Conn, strict bool) error {
	p.mu.Lock()
	nonce, known, required := p.nonce, p.clusterID, p.bound && !p.standalone
	p.mu.Unlock()
	id, err := c.identify(func(id Identity) bool { return known != "" && id.hashed(nonce).ClusterID == known })
	if strict && IsReply(err, "NOPERM") {
		if required = true; c.mode() == "standalone" {
			id, err = Identity{Standalone: true}, nil
		}
	}
	switch {
	case err == nil:
		return p.Admit(id)
	case IsReply(err, "") && !required:
		return nil
	case IsReply(err, ""):
		return fmt.Errorf("failed to verify the node's cluster: %w", err)
	}
	return err
}

// withAddr adds the server's address to an error.
func (c *Conn) withAddr(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", c.RemoteAddr(), err)
}

// Admit returns ErrOtherCluster or ErrNoCluster unless id is that of a member.
func (p *Pin) Admit(id Identity) error {
	if p == nil {
		return nil
	}
	return p.admit(id.hashed(p.getNonce()), nil)
}

// admit takes a hashed identity, and the Proof that contained it, if any.
func (p *Pin) admit(id Identity, proof *Proof) error {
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
	p.remember(id)
	if proof != nil {
		p.allIdentify = proof.AllIdentify
	}
	return nil
}

func (p *Pin) remember(id Identity) {
	p.clusterID = cmp.Or(p.clusterID, id.ClusterID)
	for _, node := range id.Nodes {
		if !p.nodes[node] {
			p.nodes[strings.Clone(node)] = true // do not retain the whole reply
		}
	}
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
		return fmt.Errorf("%w: its cluster ID differs", ErrOtherCluster)
	case !reset && slices.ContainsFunc(id.Nodes, func(node string) bool { return p.nodes[node] }):
		return nil
	case id.Slots == 0:
		return ErrNoCluster
	case p.clusterID == "" && (len(id.Nodes) == 0 || len(p.nodes) == 0): // nothing to compare
		return nil
	}
	return fmt.Errorf("%w: it lists none of the known nodes", ErrOtherCluster)
}
