package durability

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
)

// sender sends a command to one node, and returns an error reply as an error.
type sender func(args ...string) (wire.Value, error)

func senderTo(c lincheck.Cluster, addr string) sender {
	return func(args ...string) (wire.Value, error) { return c.Query(addr, args...) }
}

// confirm returns nil if all members of a primary's shard have synced its writes so far. WAITAOF
// only counts replicas, so the connected replicas must be the members before and after it. The
// members at the addresses in leaving may be disconnected.
func confirm(send sender, leaving ...string) error {
	before, err := connectedMembers(send, leaving)
	if err != nil {
		return err
	}
	v, err := send("WAITAOF", "1", strconv.Itoa(len(before)), fmt.Sprint(requestTimeout.Milliseconds()))
	if err != nil {
		return err
	}
	after, err := connectedMembers(send, leaving)
	if err != nil {
		return err
	}
	if v.Elems[0].Int() != 1 || int(v.Elems[1].Int()) != len(before) || !slices.Equal(before, after) {
		return fmt.Errorf("WAITAOF returned %v for the replicas %v", v, after)
	}
	return nil
}

// connectedMembers returns a primary's replicas, or an error unless it has some and all of them are
// connected.
func connectedMembers(send sender, leaving []string) ([]string, error) {
	nodes, err := send("CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	info, err := send("INFO", "replication")
	if err != nil {
		return nil, err
	}
	var connected []string
	for _, value := range wire.Fields(info.Text) {
		var ip, port string
		if _, err := fmt.Sscanf(strings.ReplaceAll(value, ",", " "), "ip=%s port=%s", &ip, &port); err == nil {
			connected = append(connected, net.JoinHostPort(ip, port))
		}
	}
	slices.Sort(connected)
	table := lincheck.ParseNodes(nodes.Text)
	replicas := replicasOf(table, lincheck.Myself(table).ID)
	replicas = slices.DeleteFunc(replicas, func(addr string) bool { return slices.Contains(leaving, addr) && !slices.Contains(connected, addr) })
	if len(replicas) == 0 || !slices.Equal(replicas, connected) {
		return nil, fmt.Errorf("the replicas are %v, but %v are connected", replicas, connected)
	}
	return replicas, nil
}
