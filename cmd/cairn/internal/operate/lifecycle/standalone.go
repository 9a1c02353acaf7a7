package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

// Standalone nodes have no IDs, so they are identified by run_id. They save their roles in their
// data directories.

func (p *profile) same(other *profile) bool { return p.info("run_id") == other.info("run_id") }

// upstream returns the address of a standalone replica's primary, or "" for a primary.
func (p *profile) upstream() string { return p.state.Self().Primary }

func (o *Operator) profileAt(ctx context.Context, addr string) (*profile, error) {
	return o.describe(ctx, NewNode{addr, o.Access})
}

// standalonePrimary returns the seed, or its primary if it is a replica.
func (o *Operator) standalonePrimary(ctx context.Context) (*profile, error) {
	seed, err := o.profileAt(ctx, o.Seed)
	if err != nil || seed.upstream() == "" {
		return seed, err
	}
	return o.profileAt(ctx, seed.upstream())
}

// follows reports whether n is a replica of primary, or returns an error if that is unknown.
func (o *Operator) follows(ctx context.Context, n, primary *profile) (bool, error) {
	if n.upstream() == "" {
		return false, nil
	}
	upstream, err := o.profileAt(ctx, n.upstream())
	if err != nil {
		return false, fmt.Errorf("failed to check whether %s is a replica of %s: %w", n, primary, err)
	}
	return upstream.same(primary), nil
}

// followers returns the replicas of a primary that respond, at the addresses that it lists.
func (o *Operator) followers(ctx context.Context, p *Plan, primary *profile) (all []*profile) {
	for _, peer := range primary.state.Peers()[1:] {
		if r, err := o.profileAt(ctx, peer.Addr); err != nil {
			p.warn("A replica does not respond, and is left unchanged: %v.", err)
		} else {
			all = append(all, r)
		}
	}
	return all
}

func (o *Operator) addStandalone(ctx context.Context, a Addition) (*Plan, error) {
	if a.Replicas >= 0 {
		return nil, fmt.Errorf("%s is not in cluster mode, so it cannot have more shards: omit --replicas to add replicas", o.Seed)
	}
	primary, err := o.standalonePrimary(ctx)
	if a.ReplicaOf != "" {
		primary, err = o.profileAt(ctx, a.ReplicaOf)
	}
	if err != nil {
		return nil, err
	}
	p := newPlan()
	var added []*profile
	for _, given := range a.Nodes {
		n, err := o.describeNew(ctx, given)
		if err != nil {
			p.reject("%w", err)
			continue
		}
		switch follows, err := o.follows(ctx, n, primary); {
		case !n.state.Standalone():
			p.reject("%s is in cluster mode, but %s is not: start it without cluster-enabled", n, primary)
		case n.same(primary):
			p.reject("%s cannot be a replica of itself", n)
		case err != nil:
			p.reject("%w", err)
		case follows:
			if !n.state.LinkUp() {
				o.planFollow(p, n, primary.Addr)
			}
		case len(n.state.Peers()) > 1:
			p.reject("%s already has a primary or replicas", n)
		case n.state.KeyCount() != 0:
			p.reject("%w", n.errNotEmpty())
		case isLoopback(primary.Addr) && !isLoopback(n.Addr):
			p.reject("%s cannot reach the primary at %s: use an address that other machines can reach", n, primary)
		default:
			o.checkContents(ctx, p, n, primary, false)
			o.compare(p, n, primary, true)
			o.checkNewReplica(ctx, p, n, &primary.state)
			o.planFollow(p, n, primary.Addr)
		}
		added = append(added, n)
	}
	o.planPersist(p, added)
	p.Result = fmt.Sprintf("In sync with %s: %s.", primary, list(added))
	p.verify = func(ctx context.Context) error { return o.awaitFollowing(ctx, primary, added...) }
	return p.checked()
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// call sends a command to a node with the credentials that it has accepted.
func (o *Operator) call(ctx context.Context, n *profile, command ...string) error {
	if _, err := o.client(n.Access).Call(ctx, n.Addr, command...); err != nil {
		return fmt.Errorf("%s: %s: %w", n, command[0], err)
	}
	return nil
}

func (o *Operator) planFollow(p *Plan, n *profile, primary string) {
	p.step("replicate", n.Addr, fmt.Sprintf("Make %s a replica of %s, and wait until it is in sync", n, primary), func(ctx context.Context) error {
		// Clients may have written to the node since the plan was made.
		if now, err := o.describe(ctx, n.NewNode); err != nil {
			return err
		} else if now.upstream() == "" && now.state.KeyCount() != 0 {
			return now.errNotEmpty()
		}
		host, port, _ := net.SplitHostPort(primary)
		if err := o.call(ctx, n, "REPLICAOF", host, port); err != nil {
			return err
		}
		upstream, err := o.profileAt(ctx, primary)
		if err != nil {
			return err
		}
		return o.awaitFollowing(ctx, upstream, n)
	})
}

// awaitFollowing waits until the nodes are in-sync replicas of primary.
func (o *Operator) awaitFollowing(ctx context.Context, primary *profile, nodes ...*profile) error {
	transfer := syncProgress{o: o}
	defer transfer.finish()
	return o.await(ctx, func() error {
		for _, planned := range nodes {
			n, err := o.describe(ctx, planned.NewNode)
			if err != nil {
				return err
			}
			switch follows, err := o.follows(ctx, n, primary); {
			case err != nil:
				return err
			case !follows:
				return fmt.Errorf("%s is not a replica of %s", n, primary)
			case !n.state.LinkUp():
				return transfer.observe(n.Addr, n.state.Fields())
			}
		}
		return nil
	})
}

// planPersist plans to write the nodes' roles to their configuration files, which decide the role
// of a node that loses its data directory. It cannot detect whether an earlier run has done so.
func (o *Operator) planPersist(p *Plan, nodes []*profile) {
	for _, n := range nodes {
		if n.info("config_file") == "" {
			continue
		}
		p.step("persist", n.Addr, fmt.Sprintf("Save the role of %s in its configuration file", n),
			func(ctx context.Context) error { return o.call(ctx, n, "CONFIG", "REWRITE") })
	}
}

func (o *Operator) removeStandalone(ctx context.Context, r Removal) (*Plan, error) {
	primary, err := o.standalonePrimary(ctx)
	if err != nil {
		return nil, err
	}
	p := newPlan()
	p.members = []string{primary.Addr}
	var removed []*profile
	left := len(primary.state.Peers()) - 1
	for _, addr := range r.Nodes {
		n, err := o.profileAt(ctx, addr)
		if err != nil {
			p.reject("%w: a standalone replica that has stopped needs no removal", err)
			continue
		}
		switch follows, err := o.follows(ctx, n, primary); {
		case err != nil:
			p.reject("%w", err)
		case n.same(primary):
			p.reject("%s is the primary: first promote a replica with cairn cluster failover %[1]s --demote", n)
		case follows:
			left, removed, p.removes = left-1, append(removed, n), append(p.removes, addr)
			p.step("remove", addr, fmt.Sprintf("Detach %s from %s; it keeps its copy of the data", n, primary),
				func(ctx context.Context) error { return o.call(ctx, n, "REPLICAOF", "NO", "ONE") })
		case n.upstream() == "" && n.state.Standalone() && (o.IgnoreMissing || o.wasRemoved(addr, p.members)):
			removed = append(removed, n)
			p.note("%s is no longer a replica.", n)
		default:
			p.reject("%s is not a replica of %s", n, primary)
		}
	}
	if primary.config.IsError() && len(p.Steps) > 0 {
		o.rejectUnlessForced(p, "failed to check how many replicas %s needs to accept writes: %v", primary, primary.config.Err())
	}
	if need, directive := primary.requiredReplicas(); left < need && len(p.Steps) > 0 {
		o.rejectUnlessForced(p, "%s would reject writes because of %s %d: add a replica first", primary, directive, need)
	}
	if primary.state.ReportsCorruption() && len(p.Steps) > 0 {
		o.rejectUnlessForced(p, "the primary %s reports corruption: %s", primary, corruptPrimaryAdvice)
	}
	o.planPersist(p, removed)
	p.Result = fmt.Sprintf("You can now stop %s.", list(removed))
	p.verify = func(ctx context.Context) error { return o.awaitPrimaries(ctx, removed...) }
	return p.checked()
}

func (o *Operator) awaitPrimaries(ctx context.Context, nodes ...*profile) error {
	return o.await(ctx, func() error {
		for _, planned := range nodes {
			if n, err := o.profileAt(ctx, planned.Addr); err != nil {
				return err
			} else if n.upstream() != "" {
				return fmt.Errorf("%s is still a replica: see the logs of both nodes", n)
			}
		}
		return nil
	})
}

func (o *Operator) failoverStandalone(ctx context.Context, f Failover) (*Plan, error) {
	named, err := o.profileAt(ctx, f.Node)
	if err != nil {
		return nil, err
	}
	p, next := newPlan(), named
	switch replica := named.upstream() != ""; {
	case replica == f.Demote: // the failover is complete, but the roles may not be saved
		if replica {
			next, err = o.profileAt(ctx, named.upstream())
		} else {
			p.note("%s is already a primary. To promote one of its replicas, name that replica, or pass --demote.", named)
		}
		if err == nil {
			nodes := append(o.followers(ctx, p, next), next)
			warnAboutChains(p, nodes[:len(nodes)-1], next)
			o.planPersist(p, nodes)
		}
	case f.Demote:
		next, err = o.planSwap(ctx, p, named, nil)
	default:
		err = o.planStandalonePromotion(ctx, p, named, f.Mode != "")
	}
	if err != nil {
		return nil, err
	}
	p.Result = fmt.Sprintf("%s is the primary.", next)
	p.verify = func(ctx context.Context) error { return o.awaitPrimaries(ctx, next) }
	return p.checked()
}

// warnAboutChains reports replicas of replicas. An interrupted failover leaves them behind, but they
// may also be intended.
func warnAboutChains(p *Plan, replicas []*profile, primary *profile) {
	host, port, _ := net.SplitHostPort(primary.Addr)
	for _, r := range replicas {
		if admin.Number(r.state.Fields()["connected_slaves"]) > 0 {
			p.warn("The replica %s has replicas of its own. If they should follow the primary, run REPLICAOF %s %s on them.", r, host, port)
		}
	}
}

func (o *Operator) planStandalonePromotion(ctx context.Context, p *Plan, n *profile, force bool) error {
	primary, err := o.profileAt(ctx, n.upstream())
	switch {
	case err == nil && force, force && primary.state.RejectsLogin():
		return fmt.Errorf("the primary %s is running, and would keep accepting writes: omit --force, or stop it", primary)
	case err == nil:
		_, err = o.planSwap(ctx, p, primary, n)
		return err
	case !force:
		return fmt.Errorf("the primary does not respond (%w): pass --force to promote %s and lose the writes that it has not received", err, n)
	case n.state.KeyCount() != 0:
	case n.state.Fields()["slave_repl_offset"] == "0":
		return fmt.Errorf("%s has never synced, so nodes that replicate it would lose their data: "+
			"promote another replica, or run REPLICAOF NO ONE on it to start empty", n)
	default:
		p.warn("%s has no keys. Nodes that become its replicas lose all of theirs.", n)
	}
	p.warn("Writes that %s has not received from %s are lost. Make that node and its other replicas replicas of %[1]s before clients use them.", n, primary)
	p.step("failover", n.Addr, fmt.Sprintf("Promote %s without contacting its primary %s", n, primary),
		func(ctx context.Context) error { return o.call(ctx, n, "REPLICAOF", "NO", "ONE") })
	o.planPersist(p, []*profile{n})
	return nil
}

// planSwap plans a FAILOVER to a replica, or if it is nil, to the best one. It returns the new
// primary.
func (o *Operator) planSwap(ctx context.Context, p *Plan, primary, replica *profile) (next *profile, err error) {
	if primary.upstream() != "" {
		return nil, fmt.Errorf("%s replicates %s, which is itself a replica: only a direct replica of the primary can be promoted", replica, primary)
	}
	followers := o.followers(ctx, p, primary)
	switch next, err = o.standaloneSuccessor(ctx, primary, followers, replica); {
	case err != nil:
		return nil, err
	case next.needsPassword() && primary.setting("masterauth") == "":
		return nil, fmt.Errorf("%s has no masterauth, so it cannot log in to its new primary: set masterauth on it", primary)
	}
	o.checkFailover(ctx, p, &next.state, &primary.state)
	p.step("failover", next.Addr, fmt.Sprintf("Promote %s; %s pauses writes briefly and becomes its replica", next, primary), func(ctx context.Context) error {
		host, port, _ := net.SplitHostPort(next.Addr)
		// With the timeout, the primary resumes writes even if this process is killed.
		if err := o.call(ctx, primary, "FAILOVER", "TO", host, port, "TIMEOUT", strconv.FormatInt(o.Timeout.Milliseconds(), 10)); err != nil {
			return err
		}
		if err := o.awaitPrimaries(ctx, next); err != nil {
			return errors.Join(errors.New("the failover has not completed"), err)
		}
		return o.awaitFollowing(ctx, next, primary)
	})
	o.planPersist(p, []*profile{next, primary})
	for _, r := range followers {
		if r != next {
			o.planFollow(p, r, next.Addr)
			o.planPersist(p, []*profile{r})
		}
	}
	p.note("Clients must then connect to %s to write.", next)
	return next, nil
}

// standaloneSuccessor returns the follower that is named or, if that is nil, the best one.
func (o *Operator) standaloneSuccessor(ctx context.Context, primary *profile, followers []*profile, named *profile) (*profile, error) {
	if named != nil {
		if i := slices.IndexFunc(followers, named.same); i >= 0 && followers[i].state.LinkUp() {
			return followers[i], nil
		}
		return nil, fmt.Errorf("%s is not in sync with its primary %s", named, primary)
	}
	members := make([]cluster.Member, len(followers))
	for i, r := range followers {
		members[i] = r.state.Member()
		members[i].NoFailover = members[i].NoFailover || r.setting("cluster-replica-no-failover") == "yes"
	}
	i, err := o.choose(ctx, primary.state.Member(), members)
	if err != nil {
		return nil, err
	}
	return followers[i], nil
}
