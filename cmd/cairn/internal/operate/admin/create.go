package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Creation is a plan to form a cluster from nodes that are empty, or that have already started to
// form this same cluster. PlanCreation creates it.
type Creation struct {
	nodes []*newNode // primaries first
	// primaries is the number of primaries. The slots are divided among them in order.
	primaries int
	resumed   bool // see resume
}

// newNode is a node of the cluster being created.
type newNode struct {
	addr string
	ip   string // the address at which it responds
	port string
	bus  string // empty for port + 10000
	id   string
	host string // its cluster-host-label, or else ip
	zone string // its availability-zone, if any
	// primary is the node to replicate, or nil if this node is to be a primary.
	primary *newNode

	// State from the last refresh:
	err    error
	others []string // IDs of the other nodes that it knows
	keys   bool
	hidden bool // see HasOnlyHiddenKeys
	self   NodeEntry
	fields map[string]string // of CLUSTER INFO, INFO replication and INFO server
}

// refresh queries the node's state, using only commands that work before slots and replicas exist.
func (f *newNode) refresh(ctx context.Context, a *Client) {
	f.err = a.Session(ctx, f.addr, func(conn *wire.Conn) error {
		f.ip, f.port, _ = net.SplitHostPort(conn.RemoteAddr().String())
		var texts []string
		for _, command := range [][]string{{"CLUSTER", "NODES"}, {"CLUSTER", "INFO"}, {"INFO", "replication"}, ContentsCommand(), {"INFO", "server"}} {
			v, err := conn.Must(command...)
			if err != nil {
				return err
			}
			texts = append(texts, v.Text)
		}
		answer := NodeState{nodes: parseNodes(texts[0], f.addr), fields: map[string]string{}}
		answer.add(texts[1])
		answer.add(texts[2])
		answer.add(texts[4])
		f.self, f.fields, f.keys = answer.Self(), answer.fields, strings.Contains(texts[3], ":keys=")
		f.hidden = HasOnlyHiddenKeys(texts[3])
		f.id, f.bus = f.self.ID, f.self.bus
		f.zone, f.host = answer.Zone(), cmp.Or(answer.hostLabel(), f.ip)
		f.others = nil
		for _, n := range answer.nodes {
			if n.ID != f.id {
				f.others = append(f.others, n.ID)
			}
		}
		return nil
	})
}

// refreshAll queries all nodes concurrently.
func (a *Client) refreshAll(ctx context.Context, nodes []*newNode) {
	var all sync.WaitGroup
	for _, f := range nodes {
		all.Go(func() { f.refresh(ctx, a) })
	}
	all.Wait()
}

// PlanCreation checks that the nodes can form a new cluster, and divides them into shards of one
// primary and the given number of replicas. Remaining nodes become additional replicas. Members of
// a shard share a host as rarely as possible. The error lists all problems found. If the nodes have
// already executed part of the same plan, the plan resumes from there.
func (a *Client) PlanCreation(ctx context.Context, addrs []string, replicas int) (*Creation, error) {
	nodes := make([]*newNode, len(addrs))
	for i, addr := range addrs {
		nodes[i] = &newNode{addr: addr}
	}
	a.refreshAll(ctx, nodes)
	var problems []error
	for i, f := range nodes {
		problem := f.check(nodes)
		if same := slices.IndexFunc(nodes[:i], func(o *newNode) bool { return o.id == f.id }); problem == nil && same >= 0 {
			problem = fmt.Errorf("it is the same node as %s: list each node once", addrs[same])
		}
		if problem != nil {
			problems = append(problems, fmt.Errorf("%s: %w", f.addr, problem))
		}
	}
	if len(problems) == 0 {
		problems = append(problems, reachable(nodes))
	}
	if err := errors.Join(problems...); err != nil {
		return nil, err
	}
	plan := assignRoles(nodes, len(nodes)/(replicas+1))
	return plan, plan.resume()
}

// check returns an error, with advice, if the node cannot be part of a new cluster of nodes.
func (f *newNode) check(nodes []*newNode) error {
	if err := f.err; err != nil {
		switch text := err.Error(); {
		case strings.Contains(text, "cluster support disabled"):
			return errors.New("it is not in cluster mode: start it with cluster-enabled yes")
		case strings.Contains(text, "NOAUTH"), strings.Contains(text, "WRONGPASS"):
			return fmt.Errorf("%w Pass the nodes' requirepass with --password-file or CAIRN_PASSWORD", err)
		}
		return fmt.Errorf("it does not respond (%w): start it, and check that this machine can reach it", err)
	}
	isForeign := func(id string) bool {
		return !slices.ContainsFunc(nodes, func(o *newNode) bool { return o.id == id })
	}
	switch {
	case slices.ContainsFunc(f.others, isForeign):
		return errors.New("it already belongs to a cluster: omit it, or run CLUSTER RESET on it")
	case len(f.others) == len(nodes)-1 && (len(f.self.Slots) > 0 || f.self.Primary != ""):
		return nil // it has its role, and may have keys by now; see resume
	case f.keys:
		return errors.New("it has keys: omit it, or empty it with FLUSHALL")
	case f.hidden:
		return ErrHiddenKeys
	case len(f.self.Slots) > 0:
		return errors.New("it already has slots: run CLUSTER RESET on it")
	}
	return nil
}

// reachable checks that the nodes can reach each other at the given addresses.
func reachable(nodes []*newNode) error {
	local := func(f *newNode) bool { return net.ParseIP(f.ip).IsLoopback() }
	here := slices.IndexFunc(nodes, local)
	if here < 0 || !slices.ContainsFunc(nodes, func(f *newNode) bool { return !local(f) }) {
		return nil
	}
	return fmt.Errorf("%s: nodes on other machines cannot reach this address: use an address that they can reach", nodes[here].addr)
}

func (c *Creation) slots(i int) (first, last int) {
	return i * keys.Slots / c.primaries, (i+1)*keys.Slots/c.primaries - 1
}

// String formats the plan, with warnings about risky layouts.
func (c *Creation) String() string {
	w := new(strings.Builder)
	for i, p := range c.nodes[:c.primaries] {
		first, last := c.slots(i)
		fmt.Fprintf(w, "primary  %s  slots %d-%d\n", p.addr, first, last)
		for _, r := range c.nodes[c.primaries:] {
			if r.primary == p {
				fmt.Fprintf(w, "replica  %s\n", r.addr)
			}
		}
	}
	for _, warning := range c.warnings() {
		fmt.Fprintf(w, "warning  %s\n", warning)
	}
	if c.resumed {
		fmt.Fprintln(w, "The nodes have already started to form this cluster; resuming.")
	}
	return w.String()
}

func (c *Creation) warnings() (all []string) {
	if len(c.nodes) < 3 {
		all = append(all, "with fewer than three nodes there is no automatic failover, which needs a majority of the nodes")
	}
	if err := c.CheckZones(); err != nil && inZones(c.nodes) {
		all = append(all, strings.Split(err.Error(), "\n")...)
	}
	hosts, single := make(map[string]int), 0
	for _, f := range c.nodes {
		hosts[f.host]++
	}
	if len(hosts) == 1 {
		return all // a test cluster, or all nodes are behind one address
	}
	for _, p := range c.nodes[:c.primaries] {
		if members := c.shard(p); len(members) > 1 && !slices.ContainsFunc(members, func(f *newNode) bool { return f.host != p.host }) {
			single++
		}
	}
	if single > 0 {
		all = append(all, fmt.Sprintf("all nodes of %s are on one host, and would be lost with it", human.Count(single, "shard", "shards")))
	}
	for host, n := range hosts {
		if n > len(c.nodes)/2 && len(hosts) == 2 { // with more hosts, none gets a majority of the voters
			all = append(all, "a majority of the nodes is on "+host+": the cluster is unavailable if that host fails")
		}
	}
	return all
}

func (c *Creation) shard(p *newNode) (members []*newNode) {
	for _, f := range c.nodes {
		if f == p || f.primary == p {
			members = append(members, f)
		}
	}
	return members
}

// Shards returns the number of shards in the plan.
func (c *Creation) Shards() int { return c.primaries }

// Form executes the plan, and waits until the cluster serves requests and every replica is
// connected, or until ctx is done. It skips steps that are already complete.
func (c *Creation) Form(ctx context.Context, a *Client) error {
	// Introduce all nodes before assigning any slots, so that all are present when the Raft group
	// forms.
	if err := c.each(func(i int, f *newNode) error {
		if len(f.others) > 0 || f.fields["cluster_my_epoch"] != "0" {
			return nil
		}
		return a.send(ctx, f.addr, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
	}); err != nil {
		return err
	}
	if err := c.each(func(i int, f *newNode) error {
		if i == 0 || len(f.others) == len(c.nodes)-1 {
			return nil
		}
		return c.meet(ctx, a, f)
	}); err != nil {
		return err
	}
	if err := c.await(ctx, a, "open the bus ports (the client port + 10000, TCP and UDP) between the nodes, and give all nodes the same cluster-bus-secret",
		func(f *newNode) string {
			known := len(f.others) + 1
			if known == len(c.nodes) {
				return ""
			}
			if known == 1 && f != c.nodes[0] { // a node abandons a handshake after a while
				if err := c.meet(ctx, a, f); err != nil {
					return err.Error()
				}
			}
			return fmt.Sprintf("knows %d of %d nodes", known, len(c.nodes))
		}); err != nil {
		return err
	}
	// The Raft group adopts existing replicas when it forms. It must grant each later replica its
	// role separately, which is also the fallback if this command fails.
	_ = c.each(func(_ int, f *newNode) error {
		if f.primary != nil && f.self.Primary == "" {
			_ = a.send(ctx, f.addr, "CLUSTER", "REPLICATE", f.primary.id)
		}
		return nil
	})
	if err := c.each(func(i int, f *newNode) error {
		if f.primary != nil || len(f.self.Slots) > 0 {
			return nil
		}
		from, to := c.slots(i)
		return a.send(ctx, f.addr, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(from), strconv.Itoa(to))
	}); err != nil {
		return err
	}
	return c.await(ctx, a, "see the nodes' logs, and cairn cluster status", func(f *newNode) string {
		switch state := f.fields["cluster_state"]; {
		case state != "ok":
			return "reports cluster_state:" + state
		case len(c.nodes) > 1 && f.fields["cluster_group_id"] == "":
			return "has not joined the Raft group yet"
		case f.primary == nil:
			return ""
		case f.fields["master_link_status"] == "up":
			if f.fields["cluster_promotion_blocked"] != "" || f.fields["cluster_log_epoch"] == "0" {
				return "is not in the in-sync set yet"
			}
			return ""
		case f.self.Primary == "":
			if err := a.send(ctx, f.addr, "CLUSTER", "REPLICATE", f.primary.id); err != nil {
				return err.Error()
			}
		}
		return "is not connected to its primary"
	})
}

// createConcurrency is the number of nodes that are configured concurrently.
const createConcurrency = 8

// each calls do for each node, and returns the first error.
func (c *Creation) each(do func(i int, f *newNode) error) error {
	var all errgroup.Group
	all.SetLimit(createConcurrency)
	for i, f := range c.nodes {
		all.Go(func() error { return do(i, f) })
	}
	return all.Wait()
}

// meet introduces a node to the first node, and thereby to all nodes that the first one knows.
func (c *Creation) meet(ctx context.Context, a *Client, f *newNode) error {
	first := c.nodes[0]
	command := []string{"CLUSTER", "MEET", first.ip, first.port}
	if first.bus != "" {
		command = append(command, first.bus)
	}
	return a.send(ctx, f.addr, command...)
}

const (
	// The pause between two polls of all nodes is createPollFactor times the duration of a poll,
	// limited to the range from minCreatePoll to maxCreatePoll, so that polling does not overload
	// many nodes that share few CPUs.
	minCreatePoll    = 100 * time.Millisecond
	createPollFactor = 3
	maxCreatePoll    = 3 * time.Second
)

// await polls all nodes until the function lacks returns "" for each of them.
func (c *Creation) await(ctx context.Context, a *Client, advice string, lacks func(*newNode) string) error {
	missing := "not all nodes responded in time"
	for {
		began := time.Now()
		a.refreshAll(ctx, c.nodes)
		if ctx.Err() == nil { // otherwise canceled queries would look like failed nodes
			missing = c.missing(lacks)
		}
		if missing == "" {
			return nil
		}
		if wake.Sleep(ctx, min(max(minCreatePoll, createPollFactor*time.Since(began)), maxCreatePoll)) != nil {
			return fmt.Errorf("the cluster is not complete: %s. To resume: %s, then run the same command again. To start over, run CLUSTER RESET on all nodes", missing, advice)
		}
	}
}

// missing describes the first node that is not ready. It calls lacks for every node, because lacks
// may also retry the missing step.
func (c *Creation) missing(lacks func(*newNode) string) (first string) {
	for _, f := range c.nodes {
		problem := fmt.Sprintf("does not respond (%v)", f.err)
		if f.err == nil {
			problem = lacks(f)
		}
		if problem != "" && first == "" {
			first = f.addr + " " + problem
		}
	}
	return first
}

// send sends one command to a node.
func (a *Client) send(ctx context.Context, addr string, command ...string) error {
	err := a.Session(ctx, addr, func(conn *wire.Conn) error {
		_, err := conn.Must(command...)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %s: %w", addr, strings.Join(command[:2], " "), err)
	}
	return nil
}
