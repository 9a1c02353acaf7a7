package durability

import (
	"fmt"
	"slices"

	"github.com/cairndb/cairn/tools/lincheck"
)

// shard lists the machines of a shard, starting with its primary.
type shard []int

func (s shard) primary() int    { return s[0] }
func (s shard) replicas() []int { return s[1:] }

func members(shards []shard) []int { return slices.Concat(shards...) }

func without(machines []int, some ...int) []int {
	return slices.DeleteFunc(slices.Clone(machines), func(m int) bool { return slices.Contains(some, m) })
}

// machines returns all machines, including the spares.
func (r *Run) machines() (all []int) {
	for m := range r.Cluster.Addrs() {
		all = append(all, m)
	}
	return all
}

// self returns a node's own line of CLUSTER NODES, which is empty if the node does not respond.
func (r *Run) self(machine int) lincheck.NodeInfo {
	table, _ := r.Cluster.Table(r.addr(machine))
	return lincheck.Myself(table)
}

func (r *Run) addr(machine int) string { return r.Cluster.Addrs()[machine] }

func (r *Run) addrs(machines ...int) (addrs []string) {
	for _, m := range machines {
		addrs = append(addrs, r.addr(m))
	}
	return addrs
}

// subset returns a cluster that consists of some machines.
func (r *Run) subset(machines []int) lincheck.Cluster {
	addrs := r.addrs(machines...)
	return lincheck.Cluster{Addrs: func() []string { return addrs }, Dial: r.Cluster.Dial}
}

// readShards returns the shards according to one node.
func (r *Run) readShards(machine int) (shards []shard, err error) {
	table, err := r.Cluster.Table(r.addr(machine))
	if err != nil {
		return nil, err
	}
	for _, n := range table {
		if n.Primary != "" {
			continue
		}
		var s shard
		for _, addr := range append([]string{n.Address}, replicasOf(table, n.ID)...) {
			s = append(s, slices.Index(r.Cluster.Addrs(), addr))
		}
		shards = append(shards, s)
	}
	all := slices.Compact(slices.Sorted(slices.Values(members(shards))))
	if len(all) != len(table) || all[0] == none {
		return nil, fmt.Errorf("node%d lists a lost node, or a replica without a primary: %v", machine, table)
	}
	slices.SortFunc(shards, slices.Compare)
	return shards, nil
}

// replicasOf returns the sorted addresses of a primary's replicas, whether they run or not.
func replicasOf(table []lincheck.NodeInfo, id string) (addrs []string) {
	for _, n := range table {
		if n.Primary == id {
			addrs = append(addrs, n.Address)
		}
	}
	slices.Sort(addrs)
	return addrs
}
