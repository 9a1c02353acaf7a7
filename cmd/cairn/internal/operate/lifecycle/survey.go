package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// survey holds the states of the nodes that a Goal lists.
type survey struct {
	listed []*admin.NodeState
	wanted []*admin.NodeState // a prefix of listed
	// seed has the most authoritative table. It is nil unless a node is in a complete cluster.
	seed *admin.NodeState
}

// surveyNodes queries the listed nodes, and checks that they are distinct and in at most one
// cluster.
func (o *Operator) surveyNodes(ctx context.Context, g Goal) (*survey, error) {
	s := &survey{listed: make([]*admin.NodeState, len(g.Nodes))}
	s.wanted = s.listed[:g.Size()]
	var all sync.WaitGroup
	for i, addr := range g.Nodes {
		all.Go(func() { s.listed[i] = o.identify(ctx, g, addr) })
	}
	all.Wait()
	var pin wire.Pin
	for i, n := range s.listed {
		if n.Err != nil {
			continue
		}
		if same := findByID(s.listed[:i], n.Self().ID); same != nil {
			return nil, fmt.Errorf("%s and %s are the same node", same.Addr, n.Addr)
		}
		// Until the Raft group has formed, missing slots mean that the creation is incomplete.
		id := n.Identity()
		if id.Slots == 0 || id.Slots < keys.Slots && n.Fields()["cluster_group_id"] == "" {
			continue
		}
		if err := pin.Admit(id); err != nil {
			return nil, fmt.Errorf("the nodes belong to different clusters: %s: %w", n.Addr, err)
		}
		if n.Fields()["cluster_excluded"] == "" && (s.seed == nil || n.Supersedes(s.seed)) {
			s.seed = n
		}
	}
	return s, nil
}

// unpinnedClient returns a client for nodes whose cluster is not known yet. They must not decide
// which cluster the Operator stays with.
func (o *Operator) unpinnedClient() *admin.Client {
	client := o.client(o.Access)
	client.Access.Pin = nil
	return client
}

// identify queries the node at a listed address. Any other node there counts as a failure.
func (o *Operator) identify(ctx context.Context, g Goal, addr string) *admin.NodeState {
	client := o.unpinnedClient()
	if pin := o.Access.Pin; pin.Bound() { // a listed name can resolve to a reused address
		pin.ExpectEmpty(addr)
		client.Access.Pin = pin
	}
	client.Pool = &o.pool
	n := client.Node(ctx, addr)
	if n.RejectsLogin() { // a new node may not have the cluster's users yet
		if p, err := o.describeNew(ctx, NewNode{addr, client.Access}); err == nil {
			n = p.state
		}
	}
	host, _, _ := net.SplitHostPort(addr)
	switch {
	case n.Err != nil:
	case n.Standalone():
		n.Err = errors.New("it is not in cluster mode: start it with cluster-enabled yes")
	case g.Manages != nil && !slices.ContainsFunc(n.Peers(), func(p admin.Peer) bool { return p.ID == n.Self().ID && p.Hostname == host }):
		n.Err = errors.New("a node with another cluster-announce-hostname responds at its address")
	}
	return &n
}

// findByID returns the responding node with an ID, or nil.
func findByID(nodes []*admin.NodeState, id string) *admin.NodeState {
	for _, n := range nodes {
		if n.Err == nil && n.Self().ID == id {
			return n
		}
	}
	return nil
}

// checkResponding returns an error that names the nodes that did not respond.
func checkResponding(nodes []*admin.NodeState) (err error) {
	for _, n := range nodes {
		if n.Err != nil {
			err = errors.Join(err, fmt.Errorf("%s is unavailable: %w", n.Addr, n.Err))
		}
	}
	return err
}

// placeOf returns the wanted node that has the name or address of a member that does not respond,
// or nil. Names take precedence, because containers reuse addresses.
func (o *Operator) placeOf(ctx context.Context, s *survey, m *node) *admin.NodeState {
	ip, port, _ := net.SplitHostPort(m.Addr)
	for _, n := range s.wanted {
		host, p, _ := net.SplitHostPort(n.Addr)
		// A member whose address another node has taken over may be listed without one.
		if m.named(host) && (p == port || port == "") || n.Addr == m.Addr ||
			m.Hostname == "" && p == port && slices.Contains(o.lookup(ctx, host), ip) {
			return n
		}
	}
	return nil
}

// Members returns the members of the cluster behind a goal's nodes, even if it has no quorum. It
// returns none if no cluster is found.
func (o *Operator) Members(ctx context.Context, g Goal) []admin.Peer {
	s, err := o.surveyNodes(ctx, g)
	if err != nil || s.seed == nil {
		return nil
	}
	return s.seed.Peers()
}
