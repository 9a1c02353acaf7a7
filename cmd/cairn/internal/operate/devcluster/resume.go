package devcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

// Since a cluster was formed, its own nodes may have changed roles or been removed, and extra nodes
// may have been added, which only the user can start. Resuming it therefore relies on the members
// that the nodes report, and not on Config.

const (
	// replicaTimeout limits the wait for replicas once all slots are served.
	replicaTimeout = 15 * time.Second
	queryTimeout   = 2 * time.Second
)

// survey is the state of a cluster that is starting.
type survey struct {
	err     error    // why some slots are not served
	entry   int      // the port of an own node that is a member
	stopped []string // the addresses of the extra nodes that are not running
	removed []string // the addresses of the own nodes that are not members
	lagging []string // the addresses of the own members without slots that are not ready
}

// awaitResumed waits until all slots are served. While an extra node is stopped, the wait has no
// time limit, so that the user can start that node.
func (c *Cluster) awaitResumed(ctx context.Context, notify func(string)) error {
	var reported []string
	deadline, servedSince := time.Now().Add(startTimeout), time.Now()
	for {
		s := c.survey(ctx)
		for _, addr := range s.stopped {
			deadline = time.Now().Add(startTimeout)
			if !slices.Contains(reported, addr) {
				reported = append(reported, addr)
				notify(fmt.Sprintf("%s was added to this cluster, but is not running. Start it with its data directory: "+
					"the cluster waits for it if it needs its slots or its vote.", addr))
			}
		}
		switch {
		case s.err != nil && time.Now().After(deadline):
			return fmt.Errorf("the cluster did not recover: %w; see the logs in %s", s.err, c.conf.Dir)
		case s.err != nil:
			servedSince = time.Now()
		case len(s.lagging) == 0 || time.Since(servedSince) > replicaTimeout:
			if len(s.removed) > 0 {
				notify("Running, but removed from the cluster: " + strings.Join(s.removed, ", "))
			}
			if len(s.lagging) > 0 {
				notify("Not in sync yet (see cairn cluster status): " + strings.Join(s.lagging, ", "))
			}
			c.entry = s.entry
			return nil
		}
		if err := c.pause(ctx); err != nil {
			return err
		}
	}
}

func (c *Cluster) survey(ctx context.Context) (s survey) {
	states := make([]admin.NodeState, len(c.nodes))
	var base *admin.NodeState
	for i, p := range c.nodes {
		client := admin.Client{Timeout: queryTimeout}
		client.Access.Password = p.password()
		states[i] = client.Node(ctx, loopback(p.port))
		n := &states[i]
		if n.Err != nil {
			return survey{err: fmt.Errorf("node %d: %w", p.port, n.Err)}
		}
		knowsOwner := slices.ContainsFunc(n.Peers(), func(m admin.Peer) bool { return m.Slots > 0 })
		if knowsOwner && (base == nil || n.Supersedes(base)) {
			base = n
		}
	}
	if base == nil {
		return survey{err: errors.New("all of its original nodes have been removed")}
	}
	extra := base.Peers()
	for i := range states {
		n := &states[i]
		at := slices.IndexFunc(extra, func(m admin.Peer) bool { return m.ID == n.Self().ID })
		if at < 0 {
			s.removed = append(s.removed, n.Addr)
			continue
		}
		switch fields := n.Fields(); {
		case fields["cluster_state"] != "ok" && (n == base || extra[at].Slots > 0):
			s.err = fmt.Errorf("%s reports cluster_state:%s", n.Addr, fields["cluster_state"])
		case fields["cluster_state"] != "ok" || fields["master_link_status"] == "down":
			s.lagging = append(s.lagging, n.Addr)
		case s.entry == 0:
			s.entry = c.nodes[i].port
		}
		extra = slices.Delete(extra, at, at+1)
	}
	for _, m := range extra {
		if m.Addr == "" || isListening(ctx, m.Addr) {
			continue
		}
		s.stopped = append(s.stopped, m.Addr)
		if m.Slots > 0 {
			s.err = fmt.Errorf("%s owns slots, but is not running", m.Addr)
		}
	}
	return s
}

func isListening(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{Timeout: queryTimeout}).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
