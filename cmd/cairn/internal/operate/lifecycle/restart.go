package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
)

// stopTimeout is how long the old process may keep responding after the restart command has
// returned. It exceeds the default shutdown-timeout.
const stopTimeout = time.Minute

// Restart restarts all nodes of a cluster, or a standalone node and its replicas. A node is stopped
// only while all others are running, caught up and voting, so at most one is ever missing.
type Restart struct {
	*Operator
	// Exec restarts a node. If it is nil, the operator is asked to restart the node.
	Exec func(ctx context.Context, addr, id string) error
	// FailBack makes each former primary the primary again.
	FailBack bool
	// StateFile records the progress, unless it is empty. FromStart ignores its contents.
	StateFile string
	FromStart bool
	// Restarted, if set, reports the number of nodes that are done.
	Restarted func(done int64)

	unsaved bool
}

// seedFrom lets inspections use any node of a plan.
func (r *Restart) seedFrom(p *RestartPlan) {
	r.seeds = []string{r.Seed}
	for _, s := range p.Steps {
		if s.Address != r.Seed {
			r.seeds = append(r.seeds, s.Address)
		}
	}
}

// runID identifies the process of a node, which may be nil. It is empty unless the node has
// answered INFO, so that a missing offset is not mistaken for one that has been reached.
func (n *node) runID() string {
	if n == nil || n.fields["role"] == "" {
		return ""
	}
	return n.fields["run_id"]
}

// Execute restarts the nodes that are not done. After an error, a new plan resumes at the same
// node.
func (r *Restart) Execute(ctx context.Context, p *RestartPlan) error {
	r.seedFrom(p)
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
		if r.Restarted != nil {
			r.Restarted(int64(i + 1))
		}
	}
	if err := os.Remove(r.StateFile); err != nil && !errors.Is(err, os.ErrNotExist) && !r.unsaved {
		return fmt.Errorf("all nodes were restarted, but the next run would skip them: %w", err)
	}
	return nil
}

func (r *Restart) restartNode(ctx context.Context, p *RestartPlan, s *RestartStep) error {
	// An interrupted run may have left the node stopped, or already restarted.
	runID, err := r.currentProcess(ctx, s)
	if err != nil {
		return err
	}
	if !s.Begun || runID == s.RunID {
		if err := r.prepare(ctx, p, s); err != nil {
			return err
		}
	}
	if runID == "" || runID == s.RunID {
		if err := r.replaceProcess(ctx, s); err != nil {
			return err
		}
	}
	v, err := r.settle(ctx, p)
	if err != nil || !r.FailBack || s.Role != "primary" || p.Standalone {
		return err
	}
	return r.failBack(ctx, p, v, v.byID(s.ID))
}

// currentProcess returns the run ID of a step's node, or "" if it is not running.
func (r *Restart) currentProcess(ctx context.Context, s *RestartStep) (string, error) {
	v, err := r.inspect(ctx)
	if err != nil {
		return "", err
	}
	if id := v.byID(s.ID).runID(); id != "" {
		return id, nil
	}
	// One failed query must not bypass the failover of a running primary.
	again := r.client(r.Access).Node(ctx, s.Address)
	switch id := again.Fields()["run_id"]; {
	case errors.As(again.Err, new(wire.ReplyError)):
		return "", again.Err
	case again.Err != nil || again.Self().ID != s.ID:
		return "", nil
	case id == "":
		return "", errors.New("the node does not report its run_id")
	default:
		return id, nil
	}
}

// prepare returns once the node can be stopped.
func (r *Restart) prepare(ctx context.Context, p *RestartPlan, s *RestartStep) error {
	v, err := r.settle(ctx, p)
	if err != nil {
		return err
	}
	n := v.byID(s.ID)
	s.Address, s.Begun = n.state.Addr, true
	r.savePlan(p)
	primary := v.byID(cmp.Or(n.Primary, n.ID))
	if n.Slots > 0 && !p.Standalone && n.runID() == s.RunID {
		if next, err := r.successor(ctx, v, n, nil); err == nil { // otherwise, see outages
			r.Logf("Failing over from %s to %s.", s.Address, next.state.Addr)
			if err := r.failOver(ctx, p, next); err != nil {
				return err
			}
			primary = next
		}
	}
	return r.syncLogs(ctx, primary)
}

// failBack makes a former primary the primary again, unless it has become unhealthy.
func (r *Restart) failBack(ctx context.Context, p *RestartPlan, v *view, n *node) error {
	primary := v.byID(n.Primary)
	if primary == nil {
		return nil
	}
	former := n.state.Member()
	former.NoFailover = false // the operator has given it the role regardless
	if reason := refusal(former, primary.state.Member(), cluster.PurposePlanned); reason != nil {
		r.Logf("Not failing back to %s: %v.", former.ID, reason)
		return nil
	}
	r.Logf("Failing back to %s.", former.ID)
	return r.failOver(ctx, p, n)
}

// failOver promotes a replica, and waits for the cluster to settle.
func (r *Restart) failOver(ctx context.Context, p *RestartPlan, to *node) error {
	if err := r.promote(ctx, to.ID, ""); err != nil {
		return fmt.Errorf("failed to promote %s: %w", to, err)
	}
	_, err := r.settle(ctx, p)
	return err
}

// syncLogs asks a shard's members to sync their logs, because the restart command may reset the
// machine. A user without the permission for WAITAOF relies on a graceful shutdown.
func (r *Restart) syncLogs(ctx context.Context, primary *node) error {
	if primary.state.RejectsWrites() { // a restart may be its remedy
		return nil
	}
	client, timeout := r.client(r.Access), strconv.FormatInt(max(1, r.Timeout.Milliseconds()/2), 10)
	state := client.Node(ctx, primary.state.Addr)
	if state.Self().Primary != "" { // in a chain of standalone replicas
		return nil
	}
	synced, err := client.Call(ctx, state.Addr, "WAITAOF", "1", cmp.Or(state.Fields()["connected_slaves"], "0"), timeout)
	switch {
	case err != nil && !admin.IsForbidden(err):
		return fmt.Errorf("failed to sync the log of %s: %w", primary, err)
	case len(synced.Elems) > 0 && synced.Elems[0].Int() == 0:
		return fmt.Errorf("%s did not sync its log within %s ms", primary, timeout)
	}
	return nil
}

// replaceProcess restarts the node or asks the operator to do so, and returns once a new process
// responds.
func (r *Restart) replaceProcess(ctx context.Context, s *RestartStep) error {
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
	began := time.Now()
	return r.await(ctx, func() error {
		var runID string
		if v, err := r.inspect(ctx); err == nil {
			runID = v.byID(s.ID).runID()
		}
		switch {
		case runID == "" && r.Exec != nil && time.Since(began) >= r.Wait:
			return permanentError{fmt.Errorf("the node did not return within %v; see its log", r.Wait)}
		case runID == "":
			return fmt.Errorf("%s is not running yet", s.Address)
		case runID != s.RunID:
			return nil
		case r.Exec == nil: // the operator may take any time
			return errProgress
		case time.Since(began) >= min(stopTimeout, r.Wait):
			return permanentError{errors.New("the restart command succeeded, but the node is still the same process")}
		}
		return fmt.Errorf("%s has not stopped yet", s.Address)
	})
}

// settle waits until any node could be stopped. A replica has caught up once it has reached the
// offset that its primary had at the previous poll, a condition that it can meet even under
// constant writes.
func (r *Restart) settle(ctx context.Context, p *RestartPlan) (last *view, err error) {
	err = r.awaitView(ctx, func(v *view) error {
		before := last
		last = v
		if err := v.checkRestartable(p); err != nil {
			return err
		}
		if before == nil {
			return errProgress
		}
		for _, n := range v.filter(func(n *node) bool { return n.Primary != "" }) {
			primary := before.byID(n.Primary)
			if m := n.state.Member(); primary.runID() == "" || n.offset() < primary.offset() || m.Behind || m.NoData {
				return fmt.Errorf("%s is catching up with its primary", n)
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("the cluster is not ready: %w", err)
	}
	return last, nil
}

// checkRestartable returns a reason not to stop a node, or nil. Problems that a restart does not
// make worse, such as a late backup, do not count.
func (v *view) checkRestartable(p *RestartPlan) error {
	for _, s := range p.Steps {
		if v.byID(s.ID) == nil {
			return fmt.Errorf("%s does not respond", s.Address)
		}
	}
	for _, n := range v.nodes {
		switch {
		case n.runID() == "":
			return fmt.Errorf("%s does not respond", n)
		case n.state.Repairing():
			return fmt.Errorf("%s is being repaired", n)
		case n.Primary != "" && (!n.state.LinkUp() || v.byID(n.Primary) == nil):
			return fmt.Errorf("%s is not in sync with its primary", n)
		case n.fields["shutdown_in_milliseconds"] != "":
			return fmt.Errorf("%s is shutting down", n)
		case n.number("cluster_group_silence_ms") > 0:
			return fmt.Errorf("%s has restarted, and grants no leases yet", n)
		case slices.Contains(v.voters(), n.ID) && !n.leadsGroup() && n.fields["cluster_group_state"] != "follower":
			return fmt.Errorf("%s does not vote in the Raft group yet", n)
		case n.Slots > 0 && n.fields["cluster_lease_ms"] == "0":
			return fmt.Errorf("%s has no lease", n)
		case n.state.Exporting():
			return fmt.Errorf("%s is migrating slots", n)
		case slices.ContainsFunc(n.state.Peers(), func(p admin.Peer) bool { return p.Failing }):
			return fmt.Errorf("%s still considers another node failed", n)
		}
	}
	if v.standalone {
		return nil
	}
	return cmp.Or(v.checkGroupSettled(), v.checkSettled())
}
