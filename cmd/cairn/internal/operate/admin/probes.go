package admin

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// Ready returns an error if an orchestrator should neither send clients to the node nor count it
// as available during a rolling restart.
func (a *Client) Ready(ctx context.Context, addr string) error {
	var seeds []string
	err := a.Session(ctx, addr, func(conn *wire.Conn) (err error) {
		seeds, err = checkNode(conn)
		return err
	})
	if err != nil {
		return err
	}
	// Before any cluster exists the node counts as ready: installers wait for ready nodes before
	// they form a cluster.
	if member := a.findCluster(ctx, seeds); member != "" {
		return fmt.Errorf("the node has not joined the cluster that %s belongs to", member)
	}
	return nil
}

// checkNode checks the node's own state. It returns cluster-seeds if the node knows no slot owner.
func checkNode(conn *wire.Conn) (seeds []string, err error) {
	role, err := conn.Must("ROLE")
	if err != nil {
		return nil, err
	}
	if r := role.Strings(); len(r) > 3 && r[0] == "slave" && r[3] != "connected" {
		return nil, fmt.Errorf("the replica is not in sync with its primary %s:%s: %s", r[1], r[2], r[3])
	}
	info, err := conn.Do("CLUSTER", "INFO")
	if err != nil || info.IsError() { // a standalone node, or a user who may only run ROLE
		return nil, err
	}
	fields := wire.Fields(info.Text)
	if silence := Number(fields["cluster_group_silence_ms"]); silence > 0 {
		return nil, fmt.Errorf("the voter has restarted and grants no leases for another %d ms", silence)
	}
	if fields["cluster_slots_assigned"] != "0" {
		return nil, nil
	}
	config, err := conn.Do("CONFIG", "GET", "cluster-seeds")
	return strings.Fields(config.Field("cluster-seeds").Text), err
}

// findCluster returns the address of a node behind the seeds whose cluster has slots, or "".
func (a *Client) findCluster(ctx context.Context, seeds []string) string {
	// An unreachable seed must not use up the probe's entire timeout.
	ctx, cancel := context.WithTimeout(ctx, a.Timeout/2)
	defer cancel()
	var addrs []string
	for _, seed := range seeds {
		seed, _, _ = strings.Cut(seed, "@") // drop the bus port
		host, port, _ := net.SplitHostPort(seed)
		ips, _ := net.DefaultResolver.LookupHost(ctx, host) // a name without addresses is no cluster
		for _, ip := range ips {
			addrs = append(addrs, net.JoinHostPort(ip, port))
		}
	}
	for _, answer := range a.queryAll(ctx, addrs) {
		if answer.Err == nil && answer.number("cluster_slots_assigned") > 0 {
			return answer.Addr
		}
	}
	return ""
}
