package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/replication"
)

// A node's role is the group's word, or before there is one its own. The goroutine below brings
// replication in line with it, as roleState decides.
//
// Each change of the role (by this goroutine, an offer, a hand-over) holds changing, and the order
// is always the same: the node leads after its store takes writes of its own, and leads no more
// before its store follows. So a command that finds the store following, although it is routed to
// this node, can be routed again: it is sent to another node, or waits at the gate.

// Replicator is the node's replication, which the cluster tells which primary to follow.
type Replicator interface {
	// ReplicaOf follows a primary, NoOne makes this node one. Halt takes nothing more from anybody:
	// the node stays a follower, of nobody.
	ReplicaOf(host string, port int) error
	NoOne() error
	Halt() error
	// Freeze is Halt without waiting for the disk. Any of the others has to follow.
	Freeze() error
	Status() replication.Status
	// End is the end of the node's log.
	End() uint64
	// HasKeys reports whether the node's store has any key, or slots whose keys are just coming.
	HasKeys() bool
	// Push gives the replicas all of the log at once, and has them acknowledge what they have
	// without delay until done is called.
	Push() (done func(), err error)
	// WaitAcked waits for the replicas that replication-acks asks for; an error says that it took
	// too long.
	WaitAcked(ctx context.Context, off uint64) error
	// SetAckRule says which replicas count for replication-acks; AskStable has them acknowledge at
	// once what they have.
	SetAckRule(r replication.Rule)
	AskStable()
	// AwaitScripts waits for the scripts under way, and ends those that don't end: Quiesce would
	// hold everybody back for them.
	AwaitScripts()
	// Quiesce holds all writes back, and later with everything all commands, until resume is called
	// or the time has passed. It returns when none of those is under way, with the end of the log.
	Quiesce(until time.Time) (end uint64, everything, resume func())
}

// Attach gives the cluster what replicates the node's log. It is called once, before the node
// serves.
func (c *Cluster) Attach(r Replicator) {
	c.changing.Lock()
	c.repl.Store(&r)
	c.leading.Store(false) // until the role is taken
	c.changing.Unlock()
	c.wakeRole()
}

func (c *Cluster) replicator() Replicator {
	if r := c.repl.Load(); r != nil {
		return *r
	}
	return nil
}

// wakeRole has the role and the in-sync set looked at.
func (c *Cluster) wakeRole() {
	hint(c.roleChanged)
	hint(c.inSyncHint)
}

func (c *Cluster) wantedDuty() duty {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.table.duty()
}

const (
	// rolePace is how often the role is looked at while the node comes to it.
	rolePace = 50 * time.Millisecond
	// roleRest is rolePace of a node that is in its role, or waits for its lease: what may change
	// that wakes it. Looking more often would cost the most when many primaries have lost their
	// leases, which is when the processors are busy.
	roleRest = time.Second
	// foundingGrace is how long a first primary without a founding lease continues to serve before
	// it holds a lease of the group: nothing can have been granted to others.
	foundingGrace = 2 * time.Second
	// gatePatience is how long commands wait for the lease of a primary.
	gatePatience = time.Second
)

// roles keeps the node in its role until the cluster is closed.
func (c *Cluster) roles() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	keeper := roleKeeper{c: c}
	for {
		select {
		case <-c.roleChanged:
		case <-timer.C:
		case <-c.ctx.Done():
			return
		}
		if keeper.step() {
			timer.Reset(roleRest)
		} else {
			timer.Reset(rolePace)
		}
	}
}

// roleKeeper takes the steps that roleState decides on.
type roleKeeper struct {
	c       *Cluster
	state   roleState
	failing error
}

// step takes one step towards the role. It reports whether there was nothing to do, and will not be
// before something changes.
func (k *roleKeeper) step() (done bool) {
	c := k.c
	c.changing.Lock()
	defer c.changing.Unlock()
	rep := c.replicator()
	if rep == nil {
		c.leading.Store(c.o.GroupDir == "") // nobody waits for a role, or it comes soon
		return false
	}
	s := c.standing(rep)
	step := k.state.step(s)
	if s.want.halted || s.want.primary != "" {
		c.leading.Store(false)
	}
	if step.continues {
		c.continues(s.want)
	}
	err := c.take(rep, step, s, k.state.told && !k.state.leads)
	if err == nil {
		k.state.took(step.act, s.want)
		c.certain(step.certain)
	} else if !errors.Is(err, replication.ErrClosed) && (k.failing == nil || k.failing.Error() != err.Error()) {
		c.log.Error("cluster: can't take the role", "primary", s.want.primary, "epoch", s.want.epoch, "err", err)
	}
	k.failing = err
	c.openGate()
	return err == nil && step.act == stay && !s.want.halted && (s.whole || s.want.primary == "" && s.fenced)
}

// standing looks at the role.
func (c *Cluster) standing(rep Replicator) standing {
	s := standing{now: time.Since(c.started), want: c.wantedDuty(), fenced: c.fenced.Load(), leased: c.leased(), lease: c.lease, relead: c.relead.Swap(false), lost: c.Lost()}
	switch {
	case s.want.halted:
	case s.want.primary != "":
		st := rep.Status()
		s.following = st.Link != nil
		s.linked = s.following && st.Link.Up
		s.whole = s.linked && st.Link.Staleness >= 0
	case !s.fenced:
		if g := c.group.Load(); g != nil && c.grants() != nil && (g.Serving() || !c.founding(g)) {
			c.fenced.Store(true)
			s.fenced = true
		}
	}
	return s
}

// take does what a step says.
func (c *Cluster) take(rep Replicator, step roleStep, s standing, followed bool) error {
	switch step.act {
	case beginToLead:
		return c.lead(rep, s.want, followed)
	case beginToFollow:
		c.log.Info("cluster: this node follows", "primary", s.want.primary, "host", s.want.host, "port", s.want.port, "epoch", s.want.epoch)
		return rep.ReplicaOf(s.want.host, s.want.port)
	case haltNow:
		return rep.Halt()
	case askGrant:
		c.regrant(s.want)
	case stay:
	}
	return nil
}

// lead begins to serve as a primary.
func (c *Cluster) lead(rep Replicator, want duty, followed bool) error {
	if c.grants() != nil {
		// Nothing is acknowledged before the in-sync set is known.
		c.rule(rep, want.epoch, replication.Rule{Bound: true})
	}
	if err := rep.NoOne(); err != nil {
		return err
	}
	c.leading.Store(true)
	hint(c.inSyncHint)
	if followed {
		c.log.Info("cluster: this node is its shard's primary", "epoch", want.epoch)
	}
	return nil
}

// continues notes that this node's log continues that of the primary which it was told to follow,
// or to be, unless that has changed meanwhile.
func (c *Cluster) continues(p duty) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.mu.table
	if at := max(p.epoch, 1); t.follows != at && t.primaryOf(t.self) == p.primary && t.epochOf(t.me()) == p.epoch {
		t.follows = at
		c.regained()
		_ = c.publish()
	}
}

// founding reports whether a primary that has held no lease of the group yet may serve: see
// founding.go. The clock is read each time, and not left to the goroutine above: a process that was
// stopped meanwhile must not serve before that has run.
func (c *Cluster) founding(g *epoch.Group) bool {
	until := c.foundingUntil.Load()
	return until == 0 || boottime() < until && (g == nil || !g.Leased())
}

// Serving reports whether this node may serve the slots that it owns: inside its founding lease,
// and later inside its lease from the group. Ask before a command is run.
func (c *Cluster) Serving() bool {
	if !c.leading.Load() {
		return false
	}
	g := c.group.Load()
	return g != nil && g.Serving() || !c.fenced.Load() && c.founding(g)
}

// Leads reports whether this node has begun to serve as a primary and has not given that up;
// whether it is inside its lease is Serving's to say.
func (c *Cluster) Leads() bool { return c.leading.Load() }

// leased reports whether this node is inside its lease. It has none while it leaves its group.
func (c *Cluster) leased() bool {
	g := c.group.Load()
	return g != nil && g.Serving()
}

// MayReply reports whether the reply of a command that was run as the slot's primary may still be
// sent. A lease that was given up for a hand-over covers what was run before.
func (c *Cluster) MayReply() bool {
	return c.Serving() || boottime() < c.replyUntil.Load()
}

func boottime() int64 { return int64(epoch.Boottime{}.Now()) }

// Wait returns a channel that is closed when it is worth trying again to serve a slot that this
// node owns, without a lease for the moment. nil: it has waited long enough.
func (c *Cluster) Wait() <-chan struct{} {
	wait, first := c.leaseGate.Wait(gatePatience)
	if first {
		c.wakeRole()
	}
	return wait
}

// openGate lets go the commands that wait at the gate, when the node serves, or sends its clients
// to another one.
func (c *Cluster) openGate() {
	if c.Serving() || c.View().self.Primary != "" {
		c.leaseGate.Open()
	}
}
