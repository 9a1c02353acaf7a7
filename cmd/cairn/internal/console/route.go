package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// Targets that the command line offers in addition to node addresses.
const (
	automatic    = ""
	allPrimaries = "*"
	allNodes     = "**"
)

// commandInfo is a node's metadata for a request. It is empty if the user may not run COMMAND.
type commandInfo struct {
	keys                    []string
	flags, categories, tips []string
}

func (i commandInfo) dangerous() bool { return slices.Contains(i.categories, "@dangerous") }

// describe asks a node for a request's keys and for its command's properties.
func (c *Console) describe(ctx context.Context, s *session, request []string) (info commandInfo) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	// Errors are ignored here, because running the command reports them.
	_ = c.withConn(ctx, s.account, c.defaultNode(s), func(conn *wire.Conn) error {
		v, err := conn.Do("COMMAND", "INFO", strings.Join(request[:min(2, len(request))], "|"), request[0])
		// Prefer the subcommand, if there is one.
		i := slices.IndexFunc(v.Elems, func(command wire.Value) bool { return len(command.Elems) > 8 })
		if err != nil || i < 0 {
			return err
		}
		row := v.Elems[i].Elems
		info = commandInfo{flags: row[2].Strings(), categories: row[6].Strings(), tips: row[7].Strings()}
		if len(row[8].Elems) > 0 { // key specifications
			if v, err = conn.Do(append([]string{"COMMAND", "GETKEYS"}, request...)...); err == nil && !v.IsError() {
				info.keys = v.Strings()
			}
			// The request is malformed or has no key; any node can answer it.
			info.tips = nil
		}
		return err
	})
	return info
}

// route returns the nodes that run a request. follow is true if a redirection may be followed.
// needsConfirmation is true for the commands that danger describes.
func (c *Console) route(s *session, choice string, request []string, info commandInfo, needsConfirmation bool) (addrs []string, follow bool, err error) {
	s.watcher.mu.Lock()
	primaries, nodes := s.watcher.primaries(), s.watcher.nodes()
	slotOwner := s.watcher.ownerOfSlot(slotArgument(request))
	s.watcher.mu.Unlock()
	name := strings.ToUpper(request[0])
	changes := needsConfirmation && !slices.Contains(info.flags, "readonly")
	switch {
	case choice == allPrimaries:
		return primaries, false, nil
	case choice == allNodes:
		return nodes, false, nil
	case choice != automatic:
		return []string{choice}, false, c.checkAddress(s, choice)
	case len(info.keys) > 0:
		return []string{c.nodeOf(s, info.keys[0])}, true, nil
	case slotOwner != "":
		return []string{slotOwner}, true, nil
	case len(primaries) < 2, clusterDanger(request) != "":
	case changes:
		return nil, false, httpError{http.StatusBadRequest, name + " has no key and changes the node that runs it: choose a node, all primaries or all nodes"}
	case name == "SCAN":
		return nil, false, httpError{http.StatusBadRequest, "SCAN iterates over one node: choose a node, or use CLUSTERSCAN"}
	case slices.Contains(info.tips, "request_policy:all_shards"), name == "KEYS", name == "DBSIZE":
		return primaries, false, nil
	case slices.Contains(info.tips, "request_policy:all_nodes"):
		return nodes, false, nil
	}
	return []string{c.defaultNode(s)}, true, nil
}

// slotArgument returns the slot whose keys a request asks for, or -1.
func slotArgument(request []string) int {
	if names := namesOf(request); len(request) > 2 && (names[1] == "cluster countkeysinslot" || names[1] == "cluster getkeysinslot") {
		if slot, err := strconv.Atoi(request[2]); err == nil && slot >= 0 && slot < keys.Slots {
			return slot
		}
	}
	return -1
}

// defaultNode returns the first healthy primary, so that consecutive commands reach the same node.
func (c *Console) defaultNode(s *session) string {
	s.watcher.mu.Lock()
	defer s.watcher.mu.Unlock()
	for _, m := range s.watcher.report.Members() {
		if m.Slots != "" && m.Address != "" && (m.Health == "ok" || m.Health == "refuses writes") {
			return m.Address
		}
	}
	return c.addresses()[0]
}
