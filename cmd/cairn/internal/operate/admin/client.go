// Package admin implements the cluster management commands as an ordinary client of the nodes. It
// reports a cluster's health, creates clusters, rebalances shards, compares and changes settings
// and ACL users, runs scrubs and readiness probes, and rebuilds the Raft group after a loss of
// quorum. The package prints nothing.
package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// NodeState is one node's view of itself and of the cluster, or the error from querying it.
type NodeState struct {
	Addr  string
	Err   error
	nodes []NodeEntry
	// fields holds CLUSTER INFO and the INFO sections of stateCommands.
	fields map[string]string
	keys   int64 // total over all databases; -1 if unknown
	// keysErr is the node's error reply to INFO keyspace, if any.
	keysErr error
	// databases is one more than the highest database with keys.
	databases int
	// usedDatabases lists the databases with keys, in ascending order.
	usedDatabases []int
	stray         strayKeys // set only by Client.Status
	// moves are the node's running slot exports.
	moves      []map[string]string
	standalone bool // the node is not in cluster mode
	nonMember  bool // the node is empty, and not in the pinned cluster
	// Client.queryStorage sets the replies to CAIRN.SCRUB STATUS and CONFIG GET, and the settings
	// that it connected with.
	scrub, backupConfig wire.Value
	access              wire.Access
	// Extra holds the replies to Client.Extra, in order.
	Extra []wire.Value
}

// authFailed reports whether the node is reachable but rejects this user or password.
func (answer *NodeState) authFailed() bool {
	return answer.Err != nil && isAuthError(answer.Err.Error())
}

func isAuthError(err string) bool {
	return slices.ContainsFunc([]string{"WRONGPASS", "NOAUTH", "NOPERM"}, func(code string) bool { return strings.Contains(err, code) })
}

// NodeEntry is a line of CLUSTER NODES.
type NodeEntry struct {
	ID, addr string
	bus      string // the bus port; empty if it is the client port + 10000
	hostname string
	ip       string // as announced; empty until the node has met another
	flags    []string
	Primary  string // the primary's ID; empty for a primary
	Slots    []slotRange
	Open     []openSlot // only in the node's own line
	pingSent int64      // when it stopped responding, in Unix milliseconds; 0 if it responds
}

// Client queries the nodes of a cluster.
type Client struct {
	Access  wire.Access
	Timeout time.Duration // per node, from connecting to the last reply
	// Extra lists additional read-only commands for every node. Their replies may be errors.
	Extra [][]string
	// AllowStandalone enables support for standalone nodes; see standalone.go.
	AllowStandalone bool
	// Pool keeps connections open between queries, so that a caller that polls does not fill the
	// nodes' logs with logins. If it is nil, each query opens new ones.
	Pool *remote.Pool
}

// maxNodes limits the number of nodes queried to Redis's maximum cluster size.
const maxNodes = 1000

// Cluster queries the first seed that responds, then all nodes that it knows concurrently, and
// repeats until no new node is discovered. It returns an error only if no seed responds. Seeds
// that are not in the cluster of a.Access.Pin are skipped.
func (a *Client) Cluster(ctx context.Context, seeds []string) ([]NodeState, error) {
	var answers []NodeState
	var failures []error
	for seed := range remote.Expand(ctx, seeds) {
		answer := a.Node(ctx, seed)
		if answer.nonMember {
			answer.Err = wire.ErrNoCluster
		}
		if answer.Err == nil {
			answers = append(answers, a.fromPrimary(ctx, answer))
			break
		}
		failures = append(failures, fmt.Errorf("%s: %w", seed, answer.Err))
	}
	if len(answers) == 0 {
		return nil, errors.Join(failures...)
	}
	first := answers[0].Self().ID
	queried, responded := map[string]bool{first: true}, map[string]bool{first: true}
	for batch := answers; len(batch) > 0; {
		// Drop duplicates: a node can also respond at the address of a node that it has replaced.
		batch = slices.DeleteFunc(a.queryAll(ctx, undiscovered(batch, queried)), func(answer NodeState) bool {
			id := answer.Self().ID
			duplicate := answer.Err == nil && responded[id]
			responded[id] = true
			return duplicate
		})
		answers = append(answers, batch...)
	}
	return answers, nil
}

// undiscovered returns the addresses of the nodes whose IDs are not yet in queried, and adds the
// IDs.
func undiscovered(answers []NodeState, queried map[string]bool) (addrs []string) {
	for _, answer := range answers {
		for _, n := range answer.nodes {
			if !queried[n.ID] && n.addr != "" && len(queried) < maxNodes {
				queried[n.ID] = true
				addrs = append(addrs, n.addr)
			}
		}
	}
	return addrs
}

func (a *Client) queryAll(ctx context.Context, addrs []string) []NodeState {
	answers := make([]NodeState, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { answers[i] = a.Node(ctx, addr) })
	}
	wg.Wait()
	return answers
}

// ErrNoAnswer means that a query has timed out.
var ErrNoAnswer = errors.New("no answer")

// Node queries the state of one node. A failure is reported in NodeState.Err.
func (a *Client) Node(ctx context.Context, addr string) NodeState {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	answer := NodeState{Addr: addr, fields: map[string]string{}, keys: -1}
	answer.Err = a.query(ctx, &answer)
	if ctx.Err() != nil && answer.Err != nil {
		answer.Err = fmt.Errorf("%w within %v", ErrNoAnswer, a.Timeout)
	}
	return answer
}

func (a *Client) query(ctx context.Context, answer *NodeState) error {
	for {
		conn, err := a.Pool.Get(ctx, remote.Login(a.Access), answer.Addr)
		if op := (*net.OpError)(nil); errors.As(err, &op) {
			return op.Err // drop the address, which the caller shows
		} else if err != nil {
			return err
		}
		err = a.queryConn(conn.Conn, answer)
		stale := err != nil && conn.Reused // the node may have restarted
		if err == nil {
			err = answer.admit(a.Access.Pin)
		}
		if err == nil && !answer.nonMember && a.Access.HasPassword() {
			// The pin must follow an upgrade or downgrade. The answer is valid even if this fails.
			_ = a.Access.Pin.Observe(conn.Conn)
		}
		if a.Pool.Put(conn, err == nil && !answer.nonMember); !stale {
			return err
		}
	}
}

// admit discards the state of a node of another cluster. A query changes nothing, so its own
// replies can serve as the check. That also detects a node that changes clusters under a pooled
// connection.
func (answer *NodeState) admit(pin *wire.Pin) error {
	err := pin.Admit(answer.Identity())
	if answer.nonMember = errors.Is(err, wire.ErrNoCluster); err == nil || answer.nonMember {
		return nil
	}
	*answer = NodeState{Addr: answer.Addr, fields: map[string]string{}, keys: -1}
	return err
}

func (a *Client) queryConn(conn *wire.Conn, answer *NodeState) error {
	for _, command := range append(stateCommands, a.Extra...) {
		if err := conn.Send(command...); err != nil {
			return err
		}
	}
	if err := conn.Flush(); err != nil {
		return err
	}
	return a.read(conn, answer)
}

// stateCommands are sent to every node. Client.read depends on their order.
var stateCommands = [][]string{
	{"CLUSTER", "NODES"}, {"CLUSTER", "INFO"}, {"INFO", "replication"}, {"INFO", "keyspace"}, {"CLUSTER", "GETSLOTMIGRATIONS"}, {"INFO", "backup"},
	{"INFO", "engine"}, {"INFO", "tls"}, {"INFO", "server"},
}

// writeRejectionField is the INFO engine field that explains why the node rejects writes.
const writeRejectionField = "engine_writes_refused"

// Session calls fn with a short-lived authenticated connection.
func (a *Client) Session(ctx context.Context, addr string, fn func(*wire.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	return remote.With(ctx, remote.Administer(a.Access), addr, fn)
}

// read reads and parses the replies. Only CLUSTER NODES and CLUSTER INFO must succeed; a node in a
// full sync may reject the others.
func (a *Client) read(conn *wire.Conn, answer *NodeState) error {
	replies := make([]wire.Value, len(stateCommands)+len(a.Extra))
	for i := range replies {
		v, err := conn.Receive()
		if err != nil {
			return err
		}
		replies[i] = v
	}
	answer.Extra = replies[len(stateCommands):]
	if a.AllowStandalone && withoutCluster(replies[0]) {
		return answer.readStandalone(replies)
	}
	for _, v := range replies[:2] {
		if err := v.Err(); err != nil {
			return err
		}
	}
	answer.nodes = parseNodes(replies[0].Text, answer.Addr)
	if answer.Self().ID == "" {
		return errors.New("CLUSTER NODES does not name the node itself")
	}
	answer.add(replies[1].Text)
	if !replies[2].IsError() {
		answer.add(replies[2].Text)
	}
	if answer.keysErr = replies[3].Err(); answer.keysErr == nil {
		answer.addKeyspace(replies[3].Text)
	}
	answer.addState(replies)
	for _, m := range migrationsOf(replies[4]) {
		if s := m["state"]; m["operation"] == "EXPORT" && s != "success" && s != "failed" && s != "cancelled" {
			answer.moves = append(answer.moves, m)
		}
	}
	return nil
}

// addKeyspace records the counts of INFO keyspace.
func (answer *NodeState) addKeyspace(info string) {
	databases := wire.Fields(info)
	answer.keys = keysOf(databases)
	answer.usedDatabases = nil
	for name := range databases {
		if db := int(Number(strings.TrimPrefix(name, "db"))); db >= 0 {
			answer.databases, answer.usedDatabases = max(answer.databases, db+1), append(answer.usedDatabases, db)
		}
	}
	slices.Sort(answer.usedDatabases)
}

// keysOf returns the total number of keys in INFO keyspace.
func keysOf(databases map[string]string) (keys int64) {
	for _, counts := range databases {
		n, _, _ := strings.Cut(strings.TrimPrefix(counts, "keys="), ",")
		keys += max(0, Number(n))
	}
	return keys
}

// addState records the node's backup, engine, TLS and server fields, if it reports them.
func (answer *NodeState) addState(replies []wire.Value) {
	for _, v := range replies[5:len(stateCommands)] {
		if !v.IsError() {
			answer.add(v.Text)
		}
	}
}

func (answer *NodeState) add(info string) {
	maps.Copy(answer.fields, wire.Fields(info))
}

// number returns a numeric field, or -1 if it is missing.
func (answer *NodeState) number(field string) int64 { return Number(answer.fields[field]) }

// Number parses a count or an offset. It returns -1 for anything else.
func Number(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 0 {
		return -1
	}
	return n
}

// Votes reports whether the node is an active voter in the Raft configuration that the node newest
// reports; a replaced voter may not know that it was replaced. If newest does not list the voters,
// the node's own state is trusted.
func (answer *NodeState) Votes(newest *NodeState) bool {
	if answer.Err != nil || answer.fields["cluster_group_id"] != newest.fields["cluster_group_id"] {
		return false
	}
	if answer.number("cluster_group_last") == 0 {
		return false // it has lost its log
	}
	switch answer.fields["cluster_group_state"] {
	case "leader", "follower", "candidate":
		ids, named := newest.fields["cluster_group_voter_ids"]
		return !named || slices.Contains(strings.Split(ids, ","), answer.Self().ID)
	}
	return false
}

// Self returns the node's own entry, or the zero value if the node did not respond.
func (answer *NodeState) Self() NodeEntry {
	for _, n := range answer.nodes {
		if n.is("myself") {
			return n
		}
	}
	return NodeEntry{}
}

func (n NodeEntry) is(flag string) bool {
	return slices.Contains(n.flags, flag)
}

// parseNodes parses the reply to CLUSTER NODES from the node at addr. It skips lines with too few
// fields.
func parseNodes(text, addr string) (nodes []NodeEntry) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 8 {
			continue
		}
		n := NodeEntry{ID: fields[0], flags: strings.Split(fields[2], ","), pingSent: Number(fields[4])}
		n.addr = nodeAddress(fields[1], addr, n.is("myself"))
		n.ip, _, _ = net.SplitHostPort(nodeAddress(fields[1], "", false))
		n.bus = busPort(fields[1])
		if parts := strings.Split(fields[1], ","); len(parts) > 1 {
			n.hostname = parts[1]
		}
		if fields[3] != "-" {
			n.Primary = fields[3]
		}
		for _, part := range fields[8:] {
			n.parseSlotField(part)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// nodeAddress parses ip:port@busport[,hostname]. For the node's own line it returns the queried
// address, because a node may not know its own.
func nodeAddress(field, queried string, myself bool) string {
	if myself {
		return queried
	}
	field, _, _ = strings.Cut(field, "@")
	i := strings.LastIndexByte(field, ':')
	if i <= 0 || field[i+1:] == "0" {
		return ""
	}
	return net.JoinHostPort(strings.Trim(field[:i], "[]"), field[i+1:])
}

// busPort returns the bus port of ip:port@busport[,hostname], or "" if it is the default.
func busPort(field string) string {
	field, _, _ = strings.Cut(field, ",")
	client, bus, _ := strings.Cut(field, "@")
	if port, err := strconv.Atoi(client[strings.LastIndexByte(client, ':')+1:]); err == nil && strconv.Itoa(port+10000) == bus {
		return ""
	}
	return bus
}

// parseSlotField parses a field that follows the fixed ones: 7, 7-9, [7->-id] or [7-<-id].
func (n *NodeEntry) parseSlotField(part string) {
	if inner, ok := strings.CutPrefix(part, "["); ok {
		inner = strings.TrimSuffix(inner, "]")
		for _, kind := range []struct{ arrow, state string }{{"->-", migrating}, {"-<-", importing}} {
			if slot, id, ok := strings.Cut(inner, kind.arrow); ok {
				if s, ok := slotNumber(slot); ok {
					n.Open = append(n.Open, openSlot{Slot: s, State: kind.state, NodeID: id})
				}
			}
		}
		return
	}
	first, last, ranged := strings.Cut(part, "-")
	if !ranged {
		last = first
	}
	a, ok1 := slotNumber(first)
	b, ok2 := slotNumber(last)
	if ok1 && ok2 && a <= b {
		n.Slots = append(n.Slots, slotRange{a, b})
	}
}
