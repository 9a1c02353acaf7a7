package admin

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

	"github.com/cairndb/cairn/cmd/cairn/internal/human"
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
	saved := r.loadPlan()
	view, err := r.observe(ctx, saved)
	if err != nil {
		return nil, err
	}
	plan := saved
	if plan == nil || !plan.covers(view) {
		plan = newRestartPlan(view)
	}
	for _, m := range view.report.Members() {
		if step := plan.step(m.ID); view.nodes[m.ID] == nil && (!step.Begun || step.Done) {
			return nil, fmt.Errorf("%s is unreachable, so stopping another node is not safe: start it, or replace or remove it (see cairn cluster status)", m.Name())
		}
		// Restarting a shard promotes its replicas, and earlier releases forget their corruption.
		if n := view.nodes[m.ID]; n != nil && !n.standalone && n.ReportsCorruption() && (m.Role != "primary" || len(view.replicasOf(m.ID)) > 0) {
			return nil, fmt.Errorf("%s reports corruption, and could be promoted after its restart: %s", m.Name(), n.CorruptionAdvice())
		}
		if n := view.nodes[m.ID]; n != nil && m.Role == "replica" && n.Differs() && !n.Repairing() {
			return nil, fmt.Errorf("%s differs from its primary, and could be promoted during the restart: first choose the copy to keep (see cairn cluster status)", m.Name())
		}
	}
	for _, s := range plan.Steps {
		// Restart a node again if a directive was saved after its restart, but only if all nodes
		// are up. A node that is down must be handled first.
		if n := view.nodes[s.ID]; s.Done && n != nil && len(view.nodes) == len(plan.Steps) && len(n.pendingRestart()) > 0 {
			s.RunID, s.Begun, s.Done = n.fields["run_id"], false, false
		}
	}
	if i := slices.IndexFunc(plan.Steps, func(s *RestartStep) bool { return s.RunID == "" }); i >= 0 {
		return nil, fmt.Errorf("%s does not report its run_id, so a restart cannot be detected: this user needs INFO", plan.Steps[i].Address)
	}
	plan.Warnings = restartWarnings(view)
	return plan, nil
}

func newRestartPlan(view *clusterView) *RestartPlan {
	p := &RestartPlan{Standalone: view.report.Standalone}
	for _, m := range view.report.Members() {
		step := &RestartStep{ID: m.ID, Address: m.Address, Role: m.Role}
		if n := view.nodes[m.ID]; n != nil {
			step.RunID = n.fields["run_id"]
		}
		p.Steps = append(p.Steps, step)
	}
	rank := func(s *RestartStep) (rank int) {
		if s.Role == "primary" {
			rank = 2
		}
		if g := view.report.Group; g != nil && g.Leader == s.Address {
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
func (p *RestartPlan) covers(view *clusterView) bool {
	members := view.report.Members()
	return (p.Standalone || len(members) == len(p.Steps)) && !slices.ContainsFunc(members, func(m Member) bool { return p.step(m.ID) == nil })
}

// restartWarnings describes the outages that no order can avoid.
func restartWarnings(view *clusterView) []string {
	warnings, r := []string{}, view.report
	if g := r.Group; g != nil && g.Voters < 3 {
		warnings = append(warnings, fmt.Sprintf("the Raft group has only %s, so the cluster is unavailable while a voter restarts", human.Count(g.Voters, "voter", "voters")))
	}
	for _, s := range r.Shards {
		primary := view.nodes[s.Primary.ID]
		if primary == nil {
			continue
		}
		settings := primary.settings()
		needed := max(Number(settings["replication-acks"]), Number(settings["min-replicas-to-write"]))
		switch {
		case r.Standalone:
			warnings = append(warnings, s.Primary.Address+" is a standalone primary: it is unavailable while it restarts")
		case len(s.Replicas) == 0 || view.successor(s.Primary.ID) == nil && len(view.replicasOf(s.Primary.ID)) == len(s.Replicas):
			warnings = append(warnings, fmt.Sprintf("%s has no replica to promote: slots %s are unavailable while it restarts", s.Primary.Address, BriefSlots(s.Slots)))
		case needed >= int64(len(s.Replicas)):
			warnings = append(warnings, fmt.Sprintf("shard %s needs %s to accept writes: they fail while one of its nodes restarts",
				BriefSlots(s.Slots), human.Count(needed, "replica", "replicas")))
		}
	}
	return warnings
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
