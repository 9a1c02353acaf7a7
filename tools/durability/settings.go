package durability

import (
	"cmp"
	"strconv"
	"time"

	"github.com/cairndb/cairn/tools/lincheck"
)

// settings holds the directives on which the promises depend. All nodes have the same ones.
type settings struct {
	acks       int
	syncAlways bool
	evicts     bool
	// maxLoss is the period whose writes an automatic failover may lose, or 0 if there is no bound.
	maxLoss time.Duration
}

func readSettings(c lincheck.Cluster) (settings, error) {
	v, err := c.Query(c.Addrs()[0], "CONFIG", "GET", "*")
	number := func(name string) int {
		n, parseErr := strconv.Atoi(v.Field(name).Text)
		err = cmp.Or(err, parseErr)
		return n
	}
	s := settings{
		acks: number("replication-acks"), syncAlways: v.Field("appendfsync").Text == "always",
		evicts: v.Field("maxmemory-policy").Text != "noeviction",
	}
	if number("cluster-replica-validity-factor") > 0 {
		s.maxLoss = time.Second
	}
	return s, err
}

// configure sets a directive on a node until the faults end or the node restarts. It reports
// whether the node has accepted the change.
func (r *round) configure(m int, name, value string) bool {
	old, err := r.Cluster.Query(r.addr(m), "CONFIG", "GET", name)
	if err != nil {
		return false
	}
	r.reverts = append(r.reverts, func() { r.request(m, "CONFIG", "SET", name, old.Field(name).Text) })
	return r.request(m, "CONFIG", "SET", name, value)
}

// unequal changes a replica's priority, or bars it from promotion.
func (r *round) unequal(m int) error {
	switch r.rng.IntN(3) {
	case 0:
		r.configure(m, "replica-priority", pick(r.rng, []string{"1", "200"}))
		return nil
	case 1:
		r.configure(m, "replica-priority", "0")
	case 2:
		r.configure(m, "cluster-replica-no-failover", "yes")
	}
	r.hinder(m)
	return nil
}
