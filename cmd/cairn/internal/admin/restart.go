package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	restartPoll = 250 * time.Millisecond
	// stopTimeout is how long the old process may keep responding after the restart command has
	// returned. It exceeds the default shutdown-timeout.
	stopTimeout = time.Minute
	// failoverRetry is the interval at which CLUSTER FAILOVER is repeated, since it can time out.
	failoverRetry = 10 * time.Second
	failoverTries = 3
)

// Restart restarts all nodes of a cluster, or a standalone node and its replicas. A node is stopped
// only while all others are running, caught up and voting, so at most one is ever missing.
type Restart struct {
	Client *Client
	Seed   string
	// Exec restarts a node. If it is nil, the operator is asked to restart the node.
	Exec func(ctx context.Context, addr, id string) error
	// Wait bounds each wait for a node or the cluster.
	Wait time.Duration
	// FailBack makes each former primary the primary again.
	FailBack bool
	// StateFile records the progress, unless it is empty. FromStart ignores its contents.
	StateFile string
	FromStart bool

	// Logf reports events, Waiting reports the condition being waited for, and Progress reports the
	// number of nodes that are done.
	Logf     func(format string, args ...any)
	Waiting  func(reason string)
	Progress func(done int64)

	unsaved bool
}

// clusterView is the state of all nodes at about one time.
type clusterView struct {
	report *Report
	nodes  map[string]*NodeState // those that responded, by ID
}

// observe queries the cluster through any node of the plan, which may be nil.
func (r *Restart) observe(ctx context.Context, p *RestartPlan) (*clusterView, error) {
	seeds := []string{r.Seed}
	if p != nil {
		for _, s := range p.Steps {
			if s.Address != r.Seed {
				seeds = append(seeds, s.Address)
			}
		}
	}
	answers, err := r.Client.Cluster(ctx, seeds)
	if err != nil {
		return nil, err
	}
	view := &clusterView{report: assess(answers), nodes: map[string]*NodeState{}}
	for i := range answers {
		if n := &answers[i]; n.Err == nil {
			view.nodes[n.Self().ID] = n
		}
	}
	return view, nil
}

// describes reports whether a node has responded, including to INFO. A missing run ID must not be
// mistaken for a new one, nor a missing offset for one that has been reached.
func (v *clusterView) describes(id string) bool {
	n := v.nodes[id]
	return n != nil && n.fields["run_id"] != "" && n.fields["role"] != ""
}

// replicasOf returns the replicas of a primary that responded, sorted by address.
func (v *clusterView) replicasOf(id string) (replicas []*NodeState) {
	for _, n := range v.nodes {
		if n.Self().Primary == id {
			replicas = append(replicas, n)
		}
	}
	slices.SortFunc(replicas, func(x, y *NodeState) int { return strings.Compare(x.Addr, y.Addr) })
	return replicas
}

// successor returns the replica to promote in place of a primary with slots, or nil.
func (v *clusterView) successor(id string) *NodeState {
	if n := v.nodes[id]; n == nil || n.standalone || len(n.Self().Slots) == 0 {
		return nil
	}
	eligible := slices.DeleteFunc(v.replicasOf(id), func(n *NodeState) bool { return n.number("slave_priority") == 0 || n.ReportsCorruption() })
	if len(eligible) == 0 {
		return nil
	}
	return slices.MinFunc(eligible, func(x, y *NodeState) int { return cmp.Compare(x.number("slave_priority"), y.number("slave_priority")) })
}

// Execute restarts the nodes that are not done. After an error, a new plan resumes at the same
// node.
func (r *Restart) Execute(ctx context.Context, p *RestartPlan) error {
	for i, s := range p.Steps {
		if !s.Done {
			started := time.Now()
			if err := r.restartNode(ctx, p, s); err != nil {
				if ctx.Err() != nil {
					err = errors.New("interrupted")
				}
				return fmt.Errorf("%s: %w; %d of %d nodes are done; run the command again to resume", s.Address, err, i, len(p.Steps))
			}
			s.Done = true
			r.savePlan(p)
			r.Logf("%s has restarted and caught up (%v).", s.Address, time.Since(started).Round(100*time.Millisecond))
		}
		r.Progress(int64(i + 1))
	}
	if err := os.Remove(r.StateFile); err != nil && !errors.Is(err, os.ErrNotExist) && !r.unsaved {
		return fmt.Errorf("all nodes were restarted, but the next run would skip them: %w", err)
	}
	return nil
}

func (r *Restart) restartNode(ctx context.Context, p *RestartPlan, s *RestartStep) error {
	view, err := r.observe(ctx, p)
	if err != nil {
		return err
	}
	// An interrupted run may have left the node stopped, or already restarted.
	n := view.nodes[s.ID]
	if n == nil { // one failed query must not bypass the failover of a running primary
		if again := r.Client.Node(ctx, s.Address); again.Err == nil && again.Self().ID == s.ID {
			n = &again
		} else if errors.As(again.Err, new(wire.ReplyError)) {
			return again.Err
		}
	}
	if n != nil && n.fields["run_id"] == "" {
		return errors.New("the node does not report its run_id")
	}
	if !s.Begun || n != nil && n.fields["run_id"] == s.RunID {
		if err := r.prepare(ctx, p, s); err != nil {
			return err
		}
	}
	if n == nil || n.fields["run_id"] == s.RunID {
		if err := r.replaceProcess(ctx, p, s); err != nil {
			return err
		}
	}
	if view, err = r.settle(ctx, p); err != nil {
		return err
	}
	if n := view.nodes[s.ID]; r.FailBack && s.Role == "primary" && !p.Standalone && n.Self().Primary != "" {
		r.Logf("Failing back to %s.", n.Addr)
		return r.promote(ctx, p, n)
	}
	return nil
}

// prepare returns once the node can be stopped.
func (r *Restart) prepare(ctx context.Context, p *RestartPlan, s *RestartStep) error {
	view, err := r.settle(ctx, p)
	if err != nil {
		return err
	}
	s.Address, s.Begun = view.nodes[s.ID].Addr, true
	r.savePlan(p)
	primary := view.nodes[cmp.Or(view.nodes[s.ID].Self().Primary, s.ID)]
	if next := view.successor(s.ID); next != nil && view.nodes[s.ID].fields["run_id"] == s.RunID {
		r.Logf("Failing over from %s to %s.", s.Address, next.Addr)
		if err := r.promote(ctx, p, next); err != nil {
			return err
		}
		primary = next
	}
	return r.syncLogs(ctx, primary)
}

// syncLogs asks a shard's members to sync their logs, because the restart command may reset the
// machine. A user without the permission for WAITAOF relies on a graceful shutdown.
func (r *Restart) syncLogs(ctx context.Context, primary *NodeState) error {
	if primary == nil || primary.fields[writeRejectionField] != "" { // a restart may be its remedy
		return nil
	}
	timeout := strconv.FormatInt(max(1, r.Client.Timeout.Milliseconds()/2), 10)
	state := r.Client.Node(ctx, primary.Addr)
	if state.Self().Primary != "" { // in a chain of standalone replicas
		return nil
	}
	synced, err := r.Client.Call(ctx, primary.Addr, "WAITAOF", "1", strconv.Itoa(len(state.followers())), timeout)
	switch {
	case err != nil && !isForbidden(err):
		return fmt.Errorf("failed to sync the log of %s: %w", primary.Addr, err)
	case len(synced.Elems) > 0 && synced.Elems[0].Int() == 0:
		return fmt.Errorf("%s did not sync its log within %s ms", primary.Addr, timeout)
	}
	return nil
}

// replaceProcess restarts the node or asks the operator to do so, and returns once a new process
// responds.
func (r *Restart) replaceProcess(ctx context.Context, p *RestartPlan, s *RestartStep) error {
	if r.Exec == nil {
		r.Logf("Restart %s now. This command continues when the node is back.", s.Address)
	} else {
		r.Logf("Restarting %s.", s.Address)
		execCtx, cancel := context.WithTimeout(ctx, r.Wait)
		defer cancel()
		if err := r.Exec(execCtx, s.Address, s.ID); err != nil && execCtx.Err() != nil {
			return fmt.Errorf("the restart command did not return within %v", r.Wait)
		} else if err != nil {
			return fmt.Errorf("the restart command failed: %w", err)
		}
	}
	for since := time.Now(); ; {
		var n *NodeState
		if view, err := r.observe(ctx, p); err == nil && view.describes(s.ID) {
			n = view.nodes[s.ID]
		}
		switch {
		case n == nil && time.Since(since) > r.Wait:
			return fmt.Errorf("the node did not return within %v; see its log", r.Wait)
		case n == nil:
			r.Waiting(s.Address + " is not running yet")
		case n.fields["run_id"] != s.RunID:
			return nil
		case r.Exec == nil: // the operator may take any time
			since = time.Now()
		case time.Since(since) > min(stopTimeout, r.Wait):
			return errors.New("the restart command succeeded, but the node is still the same process")
		default:
			r.Waiting(s.Address + " has not stopped yet")
		}
		if err := wake.Sleep(ctx, restartPoll); err != nil {
			return err
		}
	}
}

// promote makes a replica the primary with a planned failover, and waits for the cluster to settle.
func (r *Restart) promote(ctx context.Context, p *RestartPlan, replica *NodeState) error {
	cause := errors.New("it is still a replica; see its log")
	for range failoverTries {
		err := r.Client.Session(ctx, replica.Addr, func(conn *wire.Conn) error {
			_, err := conn.Must("CLUSTER", "FAILOVER")
			return err
		})
		if cause = cmp.Or(err, cause); err != nil && isAuthError(err.Error()) {
			break
		}
		for sent := time.Now(); time.Since(sent) < min(failoverRetry, r.Wait); {
			if n := r.Client.Node(ctx, replica.Addr); n.Err == nil && n.Self().Primary == "" {
				_, err := r.settle(ctx, p)
				return err
			}
			if err := wake.Sleep(ctx, restartPoll); err != nil {
				return err
			}
		}
	}
	return fmt.Errorf("failed to promote %s: %w", replica.Addr, cause)
}

// settle waits until any node could be stopped. A replica has caught up once it has reached the
// offset that its primary had at the previous poll, a condition that it can meet even under
// constant writes.
func (r *Restart) settle(ctx context.Context, p *RestartPlan) (*clusterView, error) {
	var before *clusterView
	for deadline := time.Now().Add(r.Wait); ; {
		view, err := r.observe(ctx, p)
		if err == nil {
			if err = view.unsettled(p); err == nil {
				err = view.lagging(cmp.Or(before, view))
			}
		}
		if err == nil && before != nil {
			return view, nil
		}
		if before = view; err != nil {
			if time.Now().After(deadline) {
				return nil, fmt.Errorf("the cluster is not ready after %v: %w", r.Wait, err)
			}
			r.Waiting(err.Error())
		}
		if err := wake.Sleep(ctx, restartPoll); err != nil {
			return nil, err
		}
	}
}

// unsettled returns a reason not to stop a node, or nil. Warnings that a restart does not make
// worse, such as a late backup, do not count.
func (v *clusterView) unsettled(p *RestartPlan) error {
	for _, s := range p.Steps {
		if !v.describes(s.ID) {
			return fmt.Errorf("%s does not respond", s.Address)
		}
	}
	r := v.report
	for _, m := range r.Members() {
		n := v.nodes[m.ID]
		switch {
		case n != nil && n.Repairing():
			return fmt.Errorf("%s is being repaired", m.Name())
		case n == nil || m.Health != "ok" && m.Health != "refuses writes":
			return fmt.Errorf("%s: %s", m.Name(), m.Health)
		case n.fields["cluster_state"] != "ok":
			return fmt.Errorf("%s: cluster_state:fail", m.Name())
		case n.fields["shutdown_in_milliseconds"] != "":
			return fmt.Errorf("%s is shutting down", m.Name())
		case n.number("cluster_group_silence_ms") > 0:
			return fmt.Errorf("%s has restarted, and grants no leases yet", m.Name())
		case len(n.moves) > 0:
			return fmt.Errorf("%s is migrating slots", m.Name())
		case slices.ContainsFunc(n.nodes, func(e NodeEntry) bool { return e.is("fail") || e.is("fail?") }):
			return fmt.Errorf("%s still considers another node failed", m.Name())
		case !n.standalone && n.view() != v.nodes[p.Steps[0].ID].view():
			return errors.New("the nodes do not agree on slots and roles")
		}
	}
	if g := r.Group; g != nil && (g.Leader == "" || int64(len(g.Answering)) < g.Voters) {
		return errors.New("the Raft group lacks a leader or a voter")
	}
	if r.Unserved != nil {
		return errors.New(r.Unserved.Summary)
	}
	return nil
}

// lagging returns an error if a replica is behind the offset that its primary had in before.
func (v *clusterView) lagging(before *clusterView) error {
	for _, m := range v.report.Members() {
		n := v.nodes[m.ID]
		if id := n.Self().Primary; id != "" {
			primary := cmp.Or(before.nodes[id], v.nodes[id])
			if primary == nil || n.number("slave_repl_offset") < primary.number("master_repl_offset") {
				return fmt.Errorf("%s is catching up with its primary", n.Addr)
			}
		}
	}
	return nil
}
