package admin

import (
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

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// Creation is a plan to form a cluster of nodes that are empty, or have begun to form just this
// one. It is made by PlanCreation.
type Creation struct {
	nodes []*founder // primaries first
	// primaries are the first of nodes; slots are divided among them in order.
	primaries int
	begun     bool // see goOn
}

// founder is a node that is to be a part of the new cluster.
type founder struct {
	addr string
	host string // the IP address at which it answers
	port string
	bus  string // empty for port + 10000
	id   string
	zone string // its availability-zone, if any
	// of is the primary that the node is to replicate, nil for a primary.
	of *founder

	// As it was asked last:
	err    error
	others []string // the IDs of those that it knows
	keys   bool
	self   Line
	fields map[string]string // of CLUSTER INFO and INFO replication
}

// look asks a node how it is. Nothing of that waits for slots or replicas, which are not there yet.
func (f *founder) look(ctx context.Context, a *Asker) {
	f.err = a.session(ctx, f.addr, func(conn *wire.Conn) error {
		f.host, f.port, _ = net.SplitHostPort(conn.RemoteAddr().String())
		var texts []string
		for _, command := range [][]string{{"CLUSTER", "NODES"}, {"CLUSTER", "INFO"}, {"INFO", "replication"}, {"INFO", "keyspace"}, {"INFO", "server"}} {
			v, err := conn.Must(command...)
			if err != nil {
				return err
			}
			texts = append(texts, v.Text)
		}
		answer := Answer{nodes: parseNodes(texts[0], f.addr), fields: map[string]string{}}
		answer.add(texts[1])
		answer.add(texts[2])
		f.self, f.fields, f.keys = answer.Self(), answer.fields, strings.Contains(texts[3], ":keys=")
		f.id, f.bus, f.zone = f.self.ID, f.self.bus, wire.Fields(texts[4])["availability_zone"]
		f.others = nil
		for _, n := range answer.nodes {
			if n.ID != f.id {
				f.others = append(f.others, n.ID)
			}
		}
		return nil
	})
}

// lookAll asks all nodes at once.
func (a *Asker) lookAll(ctx context.Context, nodes []*founder) {
	var all sync.WaitGroup
	for _, f := range nodes {
		all.Go(func() { f.look(ctx, a) })
	}
	all.Wait()
}

// PlanCreation asks all nodes whether they can form a new cluster, and divides them into shards of
// a primary with so many replicas; nodes that are left over become further replicas. Hosts have as
// few members of one shard as possible. An error tells all that stands against it. Nodes that have
// a part of the same plan already go on with it.
func (a *Asker) PlanCreation(ctx context.Context, addrs []string, replicas int) (*Creation, error) {
	nodes := make([]*founder, len(addrs))
	for i, addr := range addrs {
		nodes[i] = &founder{addr: addr}
	}
	a.lookAll(ctx, nodes)
	var faults []error
	for i, f := range nodes {
		fault := f.fault(nodes)
		if same := slices.IndexFunc(nodes[:i], func(o *founder) bool { return o.id == f.id }); fault == nil && same >= 0 {
			fault = fmt.Errorf("it is the same node as %s: name each node once", addrs[same])
		}
		if fault != nil {
			faults = append(faults, fmt.Errorf("%s: %w", f.addr, fault))
		}
	}
	if len(faults) == 0 {
		faults = append(faults, reachable(nodes))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	plan := divide(nodes, len(nodes)/(replicas+1))
	return plan, plan.goOn()
}

// fault is why a node can't be a part of a new cluster of these nodes, and what to do about that.
func (f *founder) fault(nodes []*founder) error {
	if err := f.err; err != nil {
		switch text := err.Error(); {
		case strings.Contains(text, "cluster support disabled"):
			return errors.New("it is no node of a cluster: start it with cluster-enabled yes")
		case strings.Contains(text, "NOAUTH"), strings.Contains(text, "WRONGPASS"):
			return fmt.Errorf("%w Give the nodes' requirepass by --password or CAIRN_PASSWORD", err)
		}
		return fmt.Errorf("it does not answer (%w): start it, and see that this machine can reach it", err)
	}
	stranger := func(id string) bool {
		return !slices.ContainsFunc(nodes, func(o *founder) bool { return o.id == id })
	}
	switch {
	case slices.ContainsFunc(f.others, stranger):
		return errors.New("it belongs to a cluster already: leave it out, or have it forget that one by CLUSTER RESET")
	case len(f.others) == len(nodes)-1 && (len(f.self.Slots) > 0 || f.self.Primary != ""):
		return nil // it has its place, and may have keys by now: see goOn
	case f.keys:
		return errors.New("it has keys: leave it out, or empty it by FLUSHALL")
	case len(f.self.Slots) > 0:
		return errors.New("it has slots already: send it CLUSTER RESET")
	}
	return nil
}

// reachable checks that the nodes can find each other at the addresses that were given.
func reachable(nodes []*founder) error {
	local := func(f *founder) bool { return net.ParseIP(f.host).IsLoopback() }
	here := slices.IndexFunc(nodes, local)
	if here < 0 || !slices.ContainsFunc(nodes, func(f *founder) bool { return !local(f) }) {
		return nil
	}
	return fmt.Errorf("%s: nodes on other machines can't reach this address: give the one that they use", nodes[here].addr)
}

// divide makes the first nodes of each host primaries, as many as there are to be, and deals the
// others out to them. Zones take precedence over hosts.
func divide(nodes []*founder, primaries int) *Creation {
	if inZones(nodes) {
		return divideByZone(nodes, primaries)
	}
	taken := make(map[string]int)
	left := slices.Clone(nodes)
	c := &Creation{primaries: primaries}
	for range primaries {
		i := 0
		for j, f := range left {
			if taken[f.host] < taken[left[i].host] {
				i = j
			}
		}
		taken[left[i].host]++
		c.nodes = append(c.nodes, left[i])
		left = slices.Delete(left, i, i+1)
	}
	for i, f := range left {
		f.of = c.nodes[i%primaries]
		c.nodes = append(c.nodes, f)
	}
	c.spread()
	return c
}

// spread exchanges replicas that share the host of another member of their shard for such as share
// none, as long as there are any.
func (c *Creation) spread() {
	replicas := c.nodes[c.primaries:]
	for _, r := range replicas {
		if c.sharing(r.of, r.host) < 2 {
			continue
		}
		for _, other := range replicas {
			if other.of != r.of && c.sharing(r.of, other.host) == 0 && c.sharing(other.of, r.host) == 0 {
				r.of, other.of = other.of, r.of
				break
			}
		}
	}
}

// sharing counts the members of a primary's shard on a host.
func (c *Creation) sharing(primary *founder, host string) (n int) {
	for _, f := range c.shard(primary) {
		if f.host == host {
			n++
		}
	}
	return n
}

func (c *Creation) slots(i int) (first, last int) {
	return i * keys.Slots / c.primaries, (i+1)*keys.Slots/c.primaries - 1
}

// String shows the plan, with what is unwise about it.
func (c *Creation) String() string {
	w := new(strings.Builder)
	for i, p := range c.nodes[:c.primaries] {
		first, last := c.slots(i)
		fmt.Fprintf(w, "primary  %s  slots %d-%d\n", p.addr, first, last)
		for _, r := range c.nodes[c.primaries:] {
			if r.of == p {
				fmt.Fprintf(w, "replica  %s\n", r.addr)
			}
		}
	}
	for _, warning := range c.warnings() {
		fmt.Fprintf(w, "warning  %s\n", warning)
	}
	if c.begun {
		fmt.Fprintln(w, "The nodes have begun to form this cluster, and go on.")
	}
	return w.String()
}

func (c *Creation) warnings() (all []string) {
	if len(c.nodes) < 3 {
		all = append(all, "with fewer than three nodes none can take the place of one that fails: most of the nodes have to agree on that")
	}
	if err := c.CheckZones(); err != nil && inZones(c.nodes) {
		all = append(all, strings.Split(err.Error(), "\n")...)
	}
	hosts, single := make(map[string]int), 0
	for _, f := range c.nodes {
		hosts[f.host]++
	}
	if len(hosts) == 1 {
		return all // to try things, or all nodes stand behind one address
	}
	for _, p := range c.nodes[:c.primaries] {
		if members := c.shard(p); len(members) > 1 && !slices.ContainsFunc(members, func(f *founder) bool { return f.host != p.host }) {
			single++
		}
	}
	if single > 0 {
		all = append(all, fmt.Sprintf("all nodes of %s are on one host, and lost with it", Counted(single, "shard", "shards")))
	}
	for host, n := range hosts {
		if n > len(c.nodes)/2 {
			all = append(all, "most of the nodes are on "+host+": without that host nobody serves")
		}
	}
	return all
}

func (c *Creation) shard(p *founder) (members []*founder) {
	for _, f := range c.nodes {
		if f == p || f.of == p {
			members = append(members, f)
		}
	}
	return members
}

// Shards is how many there will be.
func (c *Creation) Shards() int { return c.primaries }

// Form has the nodes form the cluster, and waits until it serves and each replica has its link. ctx
// bounds that. Each step is taken where it is yet to be taken.
func (c *Creation) Form(ctx context.Context, a *Asker) error {
	// All nodes know each other before any has slots, so that all are there when the group is
	// formed.
	if err := c.each(func(i int, f *founder) error {
		if len(f.others) > 0 || f.fields["cluster_my_epoch"] != "0" {
			return nil
		}
		return a.tell(ctx, f.addr, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
	}); err != nil {
		return err
	}
	if err := c.each(func(i int, f *founder) error {
		if i == 0 || len(f.others) == len(c.nodes)-1 {
			return nil
		}
		return c.meet(ctx, a, f)
	}); err != nil {
		return err
	}
	if err := c.await(ctx, a, "open the bus ports (the clients' port + 10000, TCP and UDP) between the nodes, and give all the same cluster-bus-secret",
		func(f *founder) string {
			known := len(f.others) + 1
			if known == len(c.nodes) {
				return ""
			}
			if known == 1 && f != c.nodes[0] { // a node gives up after a while
				if err := c.meet(ctx, a, f); err != nil {
					return err.Error()
				}
			}
			return fmt.Sprintf("knows %d of %d nodes", known, len(c.nodes))
		}); err != nil {
		return err
	}
	// The group adopts the replicas when it is formed. One by one it would have to grant each its
	// place, as it does for one that can't be told now.
	_ = c.each(func(_ int, f *founder) error {
		if f.of != nil && f.self.Primary == "" {
			_ = a.tell(ctx, f.addr, "CLUSTER", "REPLICATE", f.of.id)
		}
		return nil
	})
	if err := c.each(func(i int, f *founder) error {
		if f.of != nil || len(f.self.Slots) > 0 {
			return nil
		}
		from, to := c.slots(i)
		return a.tell(ctx, f.addr, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(from), strconv.Itoa(to))
	}); err != nil {
		return err
	}
	return c.await(ctx, a, "see the nodes' logs, and cairn cluster status", func(f *founder) string {
		switch state := f.fields["cluster_state"]; {
		case state != "ok":
			return "reports cluster_state:" + state
		case len(c.nodes) > 1 && f.fields["cluster_group_id"] == "":
			return "follows no group yet"
		case f.of == nil || f.fields["master_link_status"] == "up":
			return ""
		case f.self.Primary == "":
			if err := a.tell(ctx, f.addr, "CLUSTER", "REPLICATE", f.of.id); err != nil {
				return err.Error()
			}
		}
		return "has no link to its primary"
	})
}

// createAtOnce is how many nodes are told something at a time.
const createAtOnce = 8

// each does something with each node, and returns the first error.
func (c *Creation) each(do func(i int, f *founder) error) error {
	var all errgroup.Group
	all.SetLimit(createAtOnce)
	for i, f := range c.nodes {
		all.Go(func() error { return do(i, f) })
	}
	return all.Wait()
}

// meet has a node make the acquaintance of the first one, and of all whom that one knows.
func (c *Creation) meet(ctx context.Context, a *Asker, f *founder) error {
	first := c.nodes[0]
	command := []string{"CLUSTER", "MEET", first.host, first.port}
	if first.bus != "" {
		command = append(command, first.bus)
	}
	return a.tell(ctx, f.addr, command...)
}

const (
	// createPace is the least pause between two looks at all nodes. It is createShare times as long
	// as the look itself, up to maxCreatePace: many nodes on few processors have better things to do.
	createPace    = 100 * time.Millisecond
	createShare   = 3
	maxCreatePace = 3 * time.Second
)

// await asks all nodes again and again until lacks has nothing to say about any.
func (c *Creation) await(ctx context.Context, a *Asker, advice string, lacks func(*founder) string) error {
	missing := "not all nodes have answered in time"
	for {
		began := time.Now()
		a.lookAll(ctx, c.nodes)
		if ctx.Err() == nil { // else those that had no time left would seem to be gone
			missing = c.missing(lacks)
		}
		if missing == "" {
			return nil
		}
		select {
		case <-time.After(min(max(createPace, createShare*time.Since(began)), maxCreatePace)):
		case <-ctx.Done():
			return fmt.Errorf("the cluster is not complete: %s. To go on: %s, and give the same command again. To begin anew, send CLUSTER RESET to all nodes", missing, advice)
		}
	}
}

// missing says what the first node lacks that lacks something. All are looked at, since lacks may
// give them what they lack.
func (c *Creation) missing(lacks func(*founder) string) (first string) {
	for _, f := range c.nodes {
		what := "does not answer"
		if f.err == nil {
			what = lacks(f)
		}
		if what != "" && first == "" {
			first = f.addr + " " + what
		}
	}
	return first
}

// tell sends one command to a node.
func (a *Asker) tell(ctx context.Context, addr string, command ...string) error {
	err := a.session(ctx, addr, func(conn *wire.Conn) error {
		_, err := conn.Must(command...)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %s: %w", addr, strings.Join(command[:2], " "), err)
	}
	return nil
}
