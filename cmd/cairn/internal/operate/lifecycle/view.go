package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// node is a member of the cluster.
type node struct {
	admin.Peer
	state  *admin.NodeState  // nil if it does not respond
	fields map[string]string // of CLUSTER INFO and INFO
	err    error             // the reason why it does not respond
}

func (n *node) String() string { return cmp.Or(n.Addr, n.ID) }

func (n *node) live() bool { return n.state != nil }

func (n *node) leadsGroup() bool { return n.fields["cluster_group_state"] == "leader" }

// lost reports whether the node is down, as opposed to unreachable from this machine.
func (n *node) lost() bool { return !n.live() && (n.Failing || errors.Is(n.err, errSuperseded)) }

// named reports whether host is the node's hostname, with or without its domain. A restarted pod
// keeps its hostname, but not its IP address.
func (n *node) named(host string) bool {
	return n.Hostname != "" && (n.Hostname == host || strings.HasPrefix(n.Hostname, host+"."))
}

// lists reports whether the node's own table contains id.
func (n *node) lists(id string) bool {
	return n.live() && slices.ContainsFunc(n.state.Peers(), func(p admin.Peer) bool { return p.ID == id })
}

// inSync reports whether the node is a replica that streams its primary's log.
func (n *node) inSync() bool {
	return n.live() && n.Primary != "" && n.state.Self().Primary == n.Primary && n.state.LinkUp()
}

// errSuperseded means that a member no longer exists at its address: the node there has another ID,
// or has been reset.
var errSuperseded = errors.New("a new node responds at its address")

// view is a snapshot of a cluster.
type view struct {
	nodes      []*node // sorted by address
	base       *node   // the node with the most authoritative table
	standalone bool    // the seed is not in cluster mode; IDs are then addresses
}

// failedNodeTimeout is how long an inspection waits for a node that the cluster reports as failed.
const failedNodeTimeout = 2 * time.Second

// inspect queries all nodes. A slow node that is not reported as failed gets the full timeout,
// so that it is not mistaken for lost.
func (o *Operator) inspect(ctx context.Context) (*view, error) {
	if o.Timeout > failedNodeTimeout {
		v, err := o.inspectWithin(ctx, failedNodeTimeout)
		if err == nil && !slices.ContainsFunc(v.nodes, func(n *node) bool { return !n.live() && !n.Failing }) {
			return v, nil
		}
	}
	return o.inspectWithin(ctx, o.Timeout)
}

func (o *Operator) inspectWithin(ctx context.Context, timeout time.Duration) (*view, error) {
	client := o.client(o.Access)
	client.Pool, client.Timeout = &o.pool, timeout
	answers, err := client.Cluster(ctx, o.seedAddrs())
	if err != nil {
		return nil, err
	}
	if answers[0].Standalone() {
		return newStandaloneView(answers), nil
	}
	v := newView(answers)
	for _, n := range v.nodes {
		// A node that replies with an error is running, and must not be mistaken for lost.
		if errors.As(n.err, new(wire.ReplyError)) && !n.Failing && !(&admin.NodeState{Err: n.err}).RejectsLogin() {
			return nil, fmt.Errorf("%s: %w", n, n.err)
		}
	}
	return v, nil
}

func (o *Operator) seedAddrs() []string {
	if len(o.seeds) == 0 {
		return []string{o.Seed}
	}
	return o.seeds
}

// newView merges the nodes' tables. It includes nodes that only some tables list, so that a removal
// that was interrupted is completed.
func newView(answers []admin.NodeState) *view {
	seed := &node{state: &answers[0]}
	var members []*admin.NodeState
	errs := map[string]error{}
	for i := range answers {
		a := &answers[i]
		// A member's address may now belong to a new node, or even to another cluster.
		related := slices.ContainsFunc(a.Peers(), func(p admin.Peer) bool { return seed.lists(p.ID) })
		switch {
		case errors.Is(a.Err, wire.ErrNoCluster): // an empty node, to which no password was sent
		case a.Err != nil:
			errs[a.Addr] = a.Err
		case i == 0 || related && len(a.Peers()) > 1:
			members = append(members, a)
			if a.Supersedes(members[0]) {
				members[0], members[len(members)-1] = a, members[0]
			}
		}
	}
	v, byID := &view{}, map[string]*node{}
	for _, a := range members {
		self := a.Self().ID
		for _, p := range a.Peers() {
			n := byID[p.ID]
			if n == nil {
				n = &node{Peer: p, err: cmp.Or(errs[p.Addr], errSuperseded)}
				byID[p.ID], v.nodes = n, append(v.nodes, n)
			}
			if p.ID == self {
				n.state, n.fields, n.err = a, a.Fields(), nil
			} else if n.state == members[0] && p.Addr != "" {
				// A node's own entry has the address as typed, which other nodes may not reach.
				n.Addr, n.BusPort = p.Addr, p.BusPort
			}
		}
	}
	v.base = byID[members[0].Self().ID]
	slices.SortFunc(v.nodes, func(a, b *node) int { return cmp.Or(cmp.Compare(a.Addr, b.Addr), cmp.Compare(a.ID, b.ID)) })
	return v
}

// newStandaloneView lists a standalone primary and its connected replicas.
func newStandaloneView(answers []admin.NodeState) *view {
	v := &view{standalone: true}
	for _, p := range answers[0].Peers() {
		n := &node{Peer: p}
		if i := slices.IndexFunc(answers, func(a admin.NodeState) bool { return a.Addr == p.Addr }); i >= 0 {
			if n.err = answers[i].Err; n.err == nil {
				n.state, n.fields = &answers[i], answers[i].Fields()
			}
		}
		v.nodes = append(v.nodes, n)
	}
	v.base = v.nodes[0]
	slices.SortFunc(v.nodes, func(a, b *node) int { return cmp.Compare(a.Addr, b.Addr) })
	return v
}

// begin inspects the cluster for a plan. Later inspections survive the loss of the seed.
func (o *Operator) begin(ctx context.Context) (*view, error) {
	v, err := o.inspect(ctx)
	// A node that has just joined accepts the cluster's users a moment later.
	for retries := 2; err == nil && v.checkLogins() != nil; retries-- {
		if retries == 0 || wake.Sleep(ctx, time.Second) != nil {
			return nil, v.checkLogins()
		}
		v, err = o.inspect(ctx)
	}
	if err != nil || v.standalone {
		return v, err
	}
	if !slices.ContainsFunc(v.nodes, func(n *node) bool { return n.Slots > 0 }) {
		return nil, fmt.Errorf("%s is %w: give a node of the cluster as the first argument, or form one with cairn cluster create", o.Seed, errNoCluster)
	}
	o.reseed(v, nil)
	return v, nil
}

// errNoCluster means that the seed knows no node that owns slots.
var errNoCluster = errors.New("not part of a cluster")

// checkLogins returns an error if a member rejects the credentials, and would be mistaken for lost.
func (v *view) checkLogins() error {
	for _, n := range v.nodes {
		if (&admin.NodeState{Err: n.err}).RejectsLogin() && !n.Failing {
			return fmt.Errorf("%s rejects this user or password: pass credentials that all nodes accept", n)
		}
	}
	return nil
}

// reseed directs later inspections to the live nodes that stay in the cluster.
func (o *Operator) reseed(v *view, leaving []*node) {
	o.seeds = nil
	for _, n := range v.filter(func(n *node) bool { return n.live() && !slices.Contains(leaving, n) }) {
		o.seeds = append(o.seeds, n.state.Addr)
	}
}

func (v *view) filter(keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(v.nodes), func(n *node) bool { return !keep(n) })
}

// byID returns the member with an ID, or nil.
func (v *view) byID(id string) *node {
	if i := slices.IndexFunc(v.nodes, func(n *node) bool { return n.ID == id }); i >= 0 {
		return v.nodes[i]
	}
	return nil
}

// reachableMember returns the member with an ID, or an error if it does not respond.
func (v *view) reachableMember(id string) (*node, error) {
	switch n := v.byID(id); {
	case n == nil:
		return nil, fmt.Errorf("node %s is not in the cluster", id)
	case !n.live():
		return nil, fmt.Errorf("%s does not respond: %w", n, n.err)
	default:
		return n, nil
	}
}

// shardOf returns the ID of the primary of n's shard. A node that an interrupted removal has dropped
// from the Raft group's table keeps naming its last primary, which may since have become a replica.
func (v *view) shardOf(n *node) string {
	if upstream := v.byID(n.Primary); upstream != nil && upstream.Primary != "" {
		return upstream.Primary
	}
	return cmp.Or(n.Primary, n.ID)
}

// primaryOf returns the primary of a member's shard, or an error if it does not respond.
func (v *view) primaryOf(id string) (*node, error) {
	if n := v.byID(id); n != nil {
		id = v.shardOf(n)
	}
	return v.reachableMember(id)
}

// owners returns the primaries that own slots.
func (v *view) owners() []*node { return v.filter(func(n *node) bool { return n.Slots > 0 }) }

func (v *view) replicas(primary *node) []*node {
	return v.filter(func(n *node) bool { return n.Primary == primary.ID })
}

func (v *view) liveReplicas(primary *node) []*node {
	return slices.DeleteFunc(v.replicas(primary), func(n *node) bool { return !n.live() })
}

// liveCopies returns the live replicas that have completed their first sync.
func (v *view) liveCopies(primary *node) []*node {
	return slices.DeleteFunc(v.liveReplicas(primary), func(n *node) bool { return n.state.Member().NoData })
}

// leastReplicatedPrimary returns the live primary with slots that has the fewest live replicas, or
// nil.
func (v *view) leastReplicatedPrimary(except []*node) *node {
	owners := v.filter(func(n *node) bool { return n.Slots > 0 && n.live() && !slices.Contains(except, n) })
	if len(owners) == 0 {
		return nil
	}
	count := func(n *node) int { return len(v.liveReplicas(n)) }
	return slices.MinFunc(owners, func(a, b *node) int { return count(a) - count(b) })
}

func (v *view) ids() (ids []string) {
	for _, n := range v.nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

func (v *view) voters() []string {
	return strings.FieldsFunc(v.base.fields["cluster_group_voter_ids"], func(r rune) bool { return r == ',' })
}

// checkQuorum returns an error if the Raft group cannot make decisions.
func (v *view) checkQuorum() error {
	voters, live := v.voters(), 0
	for _, id := range voters {
		if n := v.byID(id); n != nil && n.live() {
			live++
		}
	}
	if len(voters) > 0 && live <= len(voters)/2 {
		return fmt.Errorf("only %d of %d voters of the Raft group respond, which is no quorum: start the others, "+
			"or if they are permanently lost, run: cairn cluster recover %s", live, len(voters), v.base)
	}
	return nil
}

// checkEnoughVoters returns an error if the Raft group has yet to add the voters that let it
// survive a failure.
func (v *view) checkEnoughVoters() error {
	if voters := len(v.voters()); voters < minVoters && len(v.filter((*node).live)) >= minVoters {
		return fmt.Errorf("the Raft group has only %d of %d voters", voters, minVoters)
	}
	return nil
}

// checkGroupSettled returns an error unless the Raft group has a leader and an odd number of
// voters, and those that are running vote. The others can list a new voter before it has the log.
// An even number means that another change follows, which may remove the leader. While a node is
// down, the group may be unable to make that change, so an even number is then accepted.
func (v *view) checkGroupSettled() error {
	for _, id := range v.voters() {
		switch n := v.byID(id); {
		case n == nil:
			return errors.New("a removed node is still a voter of the Raft group")
		case n.live() && !n.state.Votes(v.base.state):
			return fmt.Errorf("%s does not vote in the Raft group yet", n)
		}
	}
	switch voters := len(v.voters()); {
	case voters == 0 || len(v.filter((*node).live)) < len(v.nodes):
	case voters%2 == 0:
		return fmt.Errorf("the Raft group has %d voters, and has yet to add or remove one", voters)
	case !slices.ContainsFunc(v.nodes, (*node).leadsGroup):
		return errors.New("the Raft group has no leader")
	}
	return nil
}

// checkSettled returns an error unless all slots are served and all live nodes list the same
// members in the same roles.
func (v *view) checkSettled() error {
	served := 0
	for _, n := range v.filter((*node).live) {
		served += n.Slots
		if state := n.fields["cluster_state"]; state != "ok" {
			return fmt.Errorf("%s reports cluster_state:%s", n, state)
		}
		if err := v.checkAgrees(n); err != nil {
			return err
		}
	}
	if served != keys.Slots {
		return fmt.Errorf("only %d of %d slots belong to a primary that responds", served, keys.Slots)
	}
	return nil
}

// checkAgrees returns an error unless a live node's table agrees with the view on the role and
// slots of every live member.
func (v *view) checkAgrees(n *node) error {
	listed := map[string]admin.Peer{}
	for _, p := range n.state.Peers() {
		listed[p.ID] = p
	}
	for _, other := range v.filter((*node).live) {
		if p, ok := listed[other.ID]; !ok || p.Primary != other.Primary || p.Slots != other.Slots {
			return fmt.Errorf("%s has not learned the role and slots of %s", n, other)
		}
	}
	return nil
}

// at returns the members at the given address. There are several if a new node has taken over the
// address of a lost one.
func (o *Operator) at(ctx context.Context, v *view, addr string) []*node {
	self := o.client(o.Access).Node(ctx, addr)
	host, port, _ := net.SplitHostPort(addr)
	hosts := append(o.lookup(ctx, host), host)
	return v.filter(func(n *node) bool {
		h, p, _ := net.SplitHostPort(n.Addr)
		return self.Err == nil && n.ID == self.Self().ID || p == port && (n.named(host) || slices.Contains(hosts, h))
	})
}

// lookup returns the IP addresses of a host. A lost node's name may no longer have any.
func (o *Operator) lookup(ctx context.Context, host string) []string {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupHost(ctx, host)
	return ips
}

// member returns the member at an address, preferring a live one.
func (o *Operator) member(ctx context.Context, v *view, addr string) (*node, error) {
	found := o.at(ctx, v, addr)
	if len(found) == 0 {
		return nil, v.unknown(addr)
	}
	return found[max(0, slices.IndexFunc(found, (*node).live))], nil
}

func (v *view) unknown(addr string) error {
	return fmt.Errorf("%s is not a node of this cluster, whose nodes are %s", addr, list(v.nodes))
}

// list joins the names of nodes.
func list[T fmt.Stringer](nodes []T) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.String()
	}
	return strings.Join(names, ", ")
}

// inNoShard reports whether n has no primary, slots or replicas.
func (v *view) inNoShard(n *node) bool {
	return n.Primary == "" && n.Slots == 0 && len(v.replicas(n)) == 0
}
