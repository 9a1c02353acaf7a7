package role

import (
	"time"

	"github.com/cairndb/cairn/cluster/internal/topology"
)

// state is the state machine that moves a node to its desired role. It does no I/O and reads no
// clock. next returns the next action, and the caller calls applied once that has succeeded. A
// failed action is returned again by the following call.
//
//   - A replica replicates from its primary's current address.
//   - A newly granted primary starts a log term once it holds its lease, and serves from then on.
//     Until then it accepts nothing more from the previous primary.
//   - A node that has promised to reject its primary replicates no node until there is a newer
//     grant. If none arrives and the primary is alive, the node requests a new grant for that
//     primary.
type state struct {
	// configured is set once role has been applied to replication. leads is set if that role was
	// primary.
	configured bool
	role       topology.Role
	leads      bool
	// halted is set while the node is halted by a promise, and since is when the halt started.
	halted bool
	since  time.Duration
}

// inputs is the state on which a role decision is based.
type inputs struct {
	now  time.Duration
	want topology.Role
	// fenced is set if the node serves only under a lease, and leased if it holds one. lease is the
	// lease duration.
	fenced, leased bool
	lease          time.Duration
	// following is set if the node is replicating a primary. An offer can stop replication at any
	// time (Keeper.Offer). linked is set if the primary has accepted the node, and caughtUp if the
	// node has since reached the end of the primary's log.
	following, linked, caughtUp bool
	// restartTerm is set if a handover failed after the term had ended.
	restartTerm bool
	// lost is set if the node has lost its data. It then gets no lease, unless nothing depends
	// on that data.
	lost bool
}

// action is an action that changes the role.
type action uint8

const (
	stay action = iota
	startLeading
	startFollowing
	haltNow
	requestGrant // for the primary that this node promised to reject
)

func (a action) String() string {
	return [...]string{"stay", "lead", "follow", "halt", "ask for a new grant"}[a]
}

// step is one step toward the desired role.
type step struct {
	act action
	// continues is set if the log continues the desired primary's epoch from now on. This is
	// recorded before the action.
	continues bool
	// upToDate is set if the node has all writes once act has completed.
	upToDate bool
}

func (r *state) next(s inputs) step {
	if s.restartTerm {
		r.leads = false
	}
	r.halted = r.halted && s.want.Halted
	switch {
	case s.want.Halted:
		return r.halt(s)
	case s.want.Primary == "":
		return r.lead(s)
	}
	return r.follow(s)
}

// applied records that a step's action has completed.
func (r *state) applied(act action, want topology.Role) {
	switch act {
	case startLeading, startFollowing:
		r.configured, r.role, r.leads = true, want, act == startLeading
	case haltNow:
		r.configured, r.role, r.leads = true, topology.Role{Halted: true}, false
	case stay, requestGrant:
	}
}

func (r *state) lead(s inputs) step {
	if r.configured && r.leads && r.role.Epoch == s.want.Epoch {
		return step{}
	}
	// The epoch is saved to disk while the lease is being acquired.
	next := step{act: startLeading, continues: true, upToDate: s.fenced}
	if s.fenced && !s.leased { // acquiring the lease wakes the keeper
		next.act, next.continues, next.upToDate = stay, !s.lost, false
		if r.configured && !r.leads && !r.role.Halted {
			next.act = haltNow
		}
	}
	return next
}

func (r *state) follow(s inputs) step {
	if s.following && r.configured && !r.leads && !r.role.Halted && r.role.Host == s.want.Host && r.role.Port == s.want.Port {
		r.role = s.want
		return step{continues: s.linked, upToDate: s.linked && s.caughtUp}
	}
	if s.want.Host == "" {
		return step{}
	}
	return step{act: startFollowing}
}

func (r *state) halt(s inputs) step {
	switch {
	case !r.configured || !r.role.Halted:
		return step{act: haltNow}
	case !r.halted:
		r.halted, r.since = true, s.now
	case s.now-r.since > 2*s.lease:
		r.halted = false
		return step{act: requestGrant}
	}
	return step{}
}
