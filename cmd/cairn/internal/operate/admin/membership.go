package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// This file exposes what package lifecycle needs to change a cluster's membership.

// Peer is a node as another node lists it.
type Peer struct {
	ID, Addr string
	Hostname string // its cluster-announce-hostname, if any
	BusPort  string // empty if it is the client port + 10000
	Primary  string // the primary's ID; empty for a primary
	Slots    int    // the number of slots that it owns
	Failing  bool   // flagged fail or fail?
}

// Peers returns the nodes that the node knows, including itself.
func (answer *NodeState) Peers() (peers []Peer) {
	for _, n := range answer.nodes {
		p := Peer{ID: n.ID, Addr: n.addr, Hostname: n.hostname, BusPort: n.bus, Primary: n.Primary, Failing: n.is("fail") || n.is("fail?")}
		for _, r := range n.Slots {
			p.Slots += r.Last - r.First + 1
		}
		peers = append(peers, p)
	}
	return peers
}

// Identity returns the evidence of which cluster the node belongs to.
func (answer *NodeState) Identity() wire.Identity {
	id := wire.IdentityOf(answer.fields)
	id.Standalone = answer.standalone
	for _, n := range answer.nodes {
		id.Nodes = append(id.Nodes, n.ID)
	}
	return id
}

// KeyCount returns the number of keys in all databases, or -1 if it is unknown.
func (answer *NodeState) KeyCount() int64 { return answer.keys }

// KeyCountErr returns the reason why KeyCount is -1 for a node that responds.
func (answer *NodeState) KeyCountErr() error { return answer.keysErr }

// ReportsCorruption reports whether the node has found corruption that affects its keys, as opposed
// to only its log or its search indexes.
func (answer *NodeState) ReportsCorruption() bool {
	files := answer.fields["engine_corrupt_files"]
	return answer.storageProblem() == corrupt && (files == "" || strings.Contains(files, "store/"))
}

// RejectsLogin reports whether the node is reachable but rejects the user or password.
func (answer *NodeState) RejectsLogin() bool { return answer.authFailed() }

// Exporting reports whether the node is migrating slots to another shard.
func (answer *NodeState) Exporting() bool { return len(answer.moves) > 0 }

// NeedsRestart reports whether a saved directive takes effect only at the node's next start.
func (answer *NodeState) NeedsRestart() bool { return len(answer.pendingRestart()) > 0 }

// SharedSetting returns the value of one of SharedDirectives, or "" if it is unknown.
func (answer *NodeState) SharedSetting(directive string) string { return answer.settings()[directive] }

// SlotsText describes the node's slots briefly.
func (answer *NodeState) SlotsText() string { return BriefSlots(rangesText(answer.Self().Slots)) }

// Supersedes reports whether the node has a more authoritative view of the cluster than other.
func (answer *NodeState) Supersedes(other *NodeState) bool { return moreAuthoritative(answer, other) }

// SharedDirectives returns the directives that should have the same value on all nodes.
func SharedDirectives() (names []string) {
	for _, s := range sharedSettings {
		names = append(names, s.directive)
	}
	return names
}

// DifferentUsers compares two replies to ACL LIST. It returns the users in want that are missing or
// defined differently in have, and the users that appear only in have.
func DifferentUsers(want, have wire.Value) (differ, extra []string) {
	present := map[string]userRules{}
	for _, line := range have.Elems {
		name, rules := parseUser(line.Text)
		present[name] = rules
	}
	for _, line := range want.Elems {
		name, rules := parseUser(line.Text)
		if got, ok := present[name]; !ok || got != rules {
			differ = append(differ, name)
		}
		delete(present, name)
	}
	for name := range present {
		extra = append(extra, name)
	}
	slices.Sort(extra)
	return differ, extra
}

// Libraries returns the code of each library in a reply to FUNCTION LIST WITHCODE, by name.
func Libraries(list wire.Value) map[string]string { return parseLibraries(list) }

// Call sends one command to a node. It returns an error reply as an error.
func (a *Client) Call(ctx context.Context, addr string, command ...string) (v wire.Value, err error) {
	err = a.Session(ctx, addr, func(conn *wire.Conn) error {
		if v, err = conn.Do(command...); err != nil {
			return err
		}
		return v.Err()
	})
	return v, err
}
