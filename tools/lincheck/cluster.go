// Package lincheck runs a concurrent workload against a cluster and checks that the history of
// every key is linearizable. It reaches the nodes only through client connections, so it serves
// both real processes (tools/torture) and the simulation (cmd/cairn/internal/node/sim).
//
// A Workload is a set of Objects, each of which is a key, or a group of keys, of one data type.
// Workers apply random operations to them through cluster-aware Clients, and record the calls and
// their results. Porcupine then checks each history against a sequential model of the data type.
// Package durability injects the faults.
package lincheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Cluster is the cluster under test, as its clients see it.
type Cluster struct {
	// Addrs returns the client addresses of all nodes, running or not.
	Addrs func() []string
	// Dial connects to a node.
	Dial func(ctx context.Context, address string) (*wire.Conn, error)
}

// Query sends one command on a new connection. It returns an error reply as an error.
func (c Cluster) Query(address string, args ...string) (wire.Value, error) {
	return c.QueryWithin(address, queryTimeout, args...)
}

// QueryWithin is like Query with a custom timeout.
func (c Cluster) QueryWithin(address string, timeout time.Duration, args ...string) (wire.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := c.Dial(ctx, address)
	if err != nil {
		return wire.Value{}, err
	}
	defer conn.Close()
	conn.Timeout = timeout
	return conn.Must(args...)
}

// queryTimeout limits the wait for a reply to an administrative command.
const queryTimeout = 3 * time.Second

// Healthy returns an error unless all nodes consider the cluster healthy and it has the given
// number of primaries. If allVoters is set, the Raft group must have all of its voters.
func (c Cluster) Healthy(shards int, allVoters bool) error {
	replicas := 0
	for _, address := range c.Addrs() {
		v, err := c.Query(address, "CLUSTER", "INFO")
		if err != nil {
			return err
		}
		info := wire.Fields(v.Text)
		switch {
		case info["cluster_state"] != "ok":
			return fmt.Errorf("%s: cluster_state:%s", address, info["cluster_state"])
		case info["cluster_promotion_blocked"] != "":
			return fmt.Errorf("%s: the replica is %s", address, info["cluster_promotion_blocked"])
		// A learner does not know the leader.
		case info["cluster_group_leader"] == "" && info["cluster_group_state"] != "learner":
			return fmt.Errorf("%s: the Raft group has no leader", address)
		case allVoters && info["cluster_group_voters"] != strconv.Itoa(min(5, len(c.Addrs()))):
			return fmt.Errorf("%s: %s voters", address, info["cluster_group_voters"])
		}
		if v, err = c.Query(address, "INFO", "replication"); err != nil {
			return err
		}
		info = wire.Fields(v.Text)
		if info["role"] != "slave" {
			continue
		}
		replicas++
		if info["master_link_status"] != "up" || info["master_sync_in_progress"] == "1" {
			return fmt.Errorf("%s: replication link is %s", address, info["master_link_status"])
		}
	}
	if primaries := len(c.Addrs()) - replicas; primaries != shards {
		return fmt.Errorf("%d primaries", primaries)
	}
	return c.Agree()
}

// Agree returns an error unless all nodes agree on the slot owners.
func (c Cluster) Agree() error {
	var first map[string]NodeInfo
	for _, address := range c.Addrs() {
		owners, err := c.owners(address)
		if err != nil {
			return err
		}
		if first == nil {
			first = owners
		}
		for slots, o := range owners {
			if o.failing {
				return fmt.Errorf("%s: %s, the owner of %s, is failing", address, o.ID, slots)
			}
			if was, ok := first[slots]; !ok || was.ID != o.ID || len(first) != len(owners) {
				return fmt.Errorf("%s: disagrees with other nodes on the owner of %s", address, slots)
			}
		}
	}
	return nil
}

// owners returns one node's view of the primaries that own slots, keyed by their slot ranges.
func (c Cluster) owners(address string) (map[string]NodeInfo, error) {
	lines, err := c.Table(address)
	if err != nil {
		return nil, err
	}
	owners := make(map[string]NodeInfo)
	for _, o := range lines {
		if len(o.Slots) > 0 {
			owners[strings.Join(o.Slots, " ")] = o
		}
	}
	return owners, nil
}

// Table returns one node's parsed CLUSTER NODES.
func (c Cluster) Table(address string) ([]NodeInfo, error) {
	v, err := c.Query(address, "CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	return ParseNodes(v.Text), nil
}

// pick returns a random element of from.
func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }
