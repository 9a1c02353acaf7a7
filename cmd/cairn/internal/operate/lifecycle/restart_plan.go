package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/config"
)

// resumeWindow is how long an interrupted restart can be resumed. A much later run has another
// purpose, such as a new release, and must not skip nodes.
const resumeWindow = 24 * time.Hour

// RestartPlan is the order of a rolling restart, and its progress.
type RestartPlan struct {
	Steps      []*RestartStep `json:"nodes"`
	Standalone bool           `json:"standalone"`
	Resumed    bool           `json:"resumed"`
	Warnings   []string       `json:"warnings"`
}

// RestartStep restarts one node.
type RestartStep struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Role    string `json:"role"` // when the plan was made
	// RunID identifies the process to replace. A node with a different run ID has been restarted.
	RunID string `json:"run_id"`
	// Begun is set before the node is stopped or failed over, and Done once it has caught up.
	Begun bool `json:"begun"`
	Done  bool `json:"done"`
}

// Plan returns the rest of an interrupted restart, or else a new plan: replicas first, then
// primaries, and among each the leader of the Raft group last.
func (r *Restart) Plan(ctx context.Context) (*RestartPlan, error) {
	plan := r.loadPlan()
	if plan != nil {
		r.seedFrom(plan)
	}
	v, err := r.inspect(ctx)
	if err != nil {
		return nil, err
	}
	if plan == nil || !plan.covers(v) {
		plan = newRestartPlan(v)
	}
	for _, n := range v.nodes {
		switch s := plan.step(n.ID); {
		case !n.live() && (!s.Begun || s.Done):
			return nil, fmt.Errorf("%s is unreachable, so stopping another node is not safe: start it, or replace or remove it (see cairn cluster status)", n)
		case !n.live():
		case !v.standalone && n.corrupt() && (n.Primary != "" || len(v.liveReplicas(n)) > 0):
			return nil, fmt.Errorf("%s reports corruption, and could be promoted after its restart: %s", n, n.state.CorruptionAdvice())
		case n.Primary != "" && n.state.Differs() && !n.state.Repairing():
			return nil, fmt.Errorf("%s differs from its primary, and could be promoted during the restart: first choose the copy to keep (see cairn cluster status)", n)
		case s.Done && n.state.NeedsRestart() && len(v.filter((*node).live)) == len(plan.Steps):
			// A directive was saved after its restart. A node that is down must be handled first.
			s.RunID, s.Begun, s.Done = n.runID(), false, false
		}
	}
	if i := slices.IndexFunc(plan.Steps, func(s *RestartStep) bool { return s.RunID == "" }); i >= 0 {
		return nil, fmt.Errorf("%s does not report its run_id, so a restart cannot be detected: this user needs INFO", plan.Steps[i].Address)
	}
	plan.Warnings = r.outages(ctx, v)
	return plan, nil
}

func newRestartPlan(v *view) *RestartPlan {
	p := &RestartPlan{Standalone: v.standalone}
	for _, n := range v.nodes {
		step := &RestartStep{ID: n.ID, Address: n.Addr, Role: "primary", RunID: n.runID()}
		if n.Primary != "" {
			step.Role = "replica"
		}
		p.Steps = append(p.Steps, step)
	}
	rank := func(s *RestartStep) (rank int) {
		if s.Role == "primary" {
			rank = 2
		}
		if v.byID(s.ID).leadsGroup() {
			rank++
		}
		return rank
	}
	slices.SortStableFunc(p.Steps, func(x, y *RestartStep) int { return rank(x) - rank(y) })
	return p
}

func (p *RestartPlan) step(id string) *RestartStep {
	if i := slices.IndexFunc(p.Steps, func(s *RestartStep) bool { return s.ID == id }); i >= 0 {
		return p.Steps[i]
	}
	return nil
}

// covers reports whether the plan was made for these nodes. A standalone primary does not list a
// replica that is down.
func (p *RestartPlan) covers(v *view) bool {
	return (p.Standalone || len(v.nodes) == len(p.Steps)) && !slices.ContainsFunc(v.nodes, func(n *node) bool { return p.step(n.ID) == nil })
}

// outages describes the outages that no order can avoid.
func (r *Restart) outages(ctx context.Context, v *view) []string {
	p := newPlan()
	if voters := v.base.number("cluster_group_voters"); voters > 0 && voters < minVoters {
		p.warn("the Raft group has only %s, so the cluster is unavailable while a voter restarts", human.Count(voters, "voter", "voters"))
	}
	for _, primary := range v.filter(func(n *node) bool { return n.Slots > 0 && n.live() }) {
		replicas, slots := v.replicas(primary), primary.state.SlotsText()
		needed, _ := admin.RequiredReplicas(primary.state.SharedSetting)
		// The restart waits for a replica that is down or syncing, which may then be promoted.
		awaited := slices.ContainsFunc(replicas, func(n *node) bool { return !n.inSync() })
		switch _, err := r.successor(ctx, v, primary, nil); {
		case v.standalone:
			p.warn("%s is a standalone primary: it is unavailable while it restarts", primary)
		case err != nil && !awaited:
			p.warn("%s has no replica to promote: slots %s are unavailable while it restarts", primary, slots)
		case needed >= len(replicas):
			p.warn("shard %s needs %s to accept writes: they fail while one of its nodes restarts", slots, human.Count(needed, "replica", "replicas"))
		}
	}
	return p.Warnings
}

// Remaining returns the number of nodes that are not done.
func (p *RestartPlan) Remaining() (n int) {
	for _, s := range p.Steps {
		if !s.Done {
			n++
		}
	}
	return n
}

// String formats the plan for display.
func (p *RestartPlan) String() string {
	var b strings.Builder
	if p.Resumed {
		b.WriteString("Resuming an interrupted restart; --from-start discards its progress.\n")
	}
	fmt.Fprintf(&b, "Restart %s, one at a time:\n", human.Count(p.Remaining(), "node", "nodes"))
	for i, s := range p.Steps {
		note := ""
		if s.Done {
			note = "  already restarted"
		} else if s.Role == "primary" && !p.Standalone {
			note = "  after a failover, if it has a replica"
		}
		fmt.Fprintf(&b, "  %d. %s  %s%s\n", i+1, s.Address, s.Role, note)
	}
	for _, warning := range p.Warnings {
		fmt.Fprintf(&b, "Warning: %s\n", warning)
	}
	return b.String()
}

// loadPlan returns the plan of a recently interrupted restart, or nil.
func (r *Restart) loadPlan() *RestartPlan {
	info, err := os.Stat(r.StateFile)
	if r.FromStart || err != nil || time.Since(info.ModTime()) > resumeWindow {
		return nil
	}
	content, err := os.ReadFile(r.StateFile)
	p := new(RestartPlan)
	if err != nil || json.Unmarshal(content, p) != nil || slices.Contains(p.Steps, nil) {
		return nil // starting over is always safe
	}
	p.Resumed = true
	return p
}

// savePlan records the progress. If that fails, the restart continues but cannot be resumed. The
// failure is reported once.
func (r *Restart) savePlan(p *RestartPlan) {
	if r.StateFile == "" {
		return
	}
	content, err := json.Marshal(p)
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(r.StateFile), 0o700)); err == nil {
		err = config.ReplaceFile(r.StateFile, string(content))
	}
	if err != nil && !r.unsaved {
		r.unsaved = true
		r.Logf("Warning: failed to save the progress, so an interrupted restart would start over: %v", err)
	}
}
