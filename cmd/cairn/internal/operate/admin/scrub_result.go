package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

// Results of a scrub.
const (
	ScrubIntact     = "intact"
	ScrubIncomplete = "incomplete"
	ScrubDamaged    = "damaged" // includes differences, and damage that has since been repaired
)

// ScrubResult is the outcome of a scrub.
type ScrubResult struct {
	Result  string         `json:"result"` // the worst of any node
	Seconds float64        `json:"seconds"`
	Nodes   []ScrubbedNode `json:"nodes"`
	// Next describes the remaining faults, each with the automatic response or the remedy.
	Next []string `json:"next_steps"`
}

// ScrubbedNode is the outcome of a scrub on one node.
type ScrubbedNode struct {
	ID             string   `json:"id"`
	Address        string   `json:"address"`
	Role           string   `json:"role"` // when the scrub started
	Result         string   `json:"result"`
	Bytes          int64    `json:"verified_bytes"`
	CorruptFiles   []string `json:"corrupt_files,omitempty"`
	DamagedSlots   string   `json:"damaged_slots,omitempty"`
	DifferentSlots string   `json:"different_slots,omitempty"`
	Uncompared     int64    `json:"uncompared_slot_count,omitempty"`
	Incomplete     string   `json:"incomplete,omitempty"` // the reason
	// Repaired is set if the node had corrupt files, and no longer uses any.
	Repaired bool           `json:"repaired,omitempty"`
	Repairs  []RepairRecord `json:"repairs,omitempty"` // during the scrub
}

func newScrubResult(passes []*scrubPass, took time.Duration) *ScrubResult {
	r := &ScrubResult{Result: ScrubIntact, Seconds: took.Seconds(), Next: []string{}}
	var answers []NodeState
	for _, p := range passes {
		r.add(p.outcome())
		answers = append(answers, p.last)
	}
	report := assess(answers)
	for _, m := range report.Members() {
		if !slices.ContainsFunc(r.Nodes, func(n ScrubbedNode) bool { return n.ID == m.ID }) {
			r.add(ScrubbedNode{ID: m.ID, Address: m.Name(), Role: m.Role, Result: ScrubIncomplete, Incomplete: "it joined during the scrub"})
		}
	}
	r.Next = append(r.Next, report.warningLines(report.storageWarnings)...)
	return r
}

func (r *ScrubResult) add(n ScrubbedNode) {
	r.Nodes = append(r.Nodes, n)
	if n.Result == ScrubDamaged || r.Result == ScrubIntact {
		r.Result = n.Result
	}
}

func (p *scrubPass) outcome() ScrubbedNode {
	if p.pollErr != nil {
		p.incomplete("it stopped responding: %v", p.pollErr)
	} else if p.running {
		p.incomplete("the pass is still running")
	}
	found := p.corrupt || len(p.CorruptFiles) > 0 ||
		slices.ContainsFunc(p.Repairs, func(r RepairRecord) bool { return r.Automatic && r.Action == "repair" })
	n := p.ScrubbedNode
	n.Bytes = p.done
	n.Repaired = found && p.last.storageProblem() == "" && len(p.last.scrub.Field("corrupt-files").Elems) == 0
	switch {
	case found, n.DifferentSlots != "":
		n.Result = ScrubDamaged
	case n.Incomplete != "":
		n.Result = ScrubIncomplete
	default:
		n.Result = ScrubIntact
	}
	return n
}

// Err returns nil only if everything was verified and is intact.
func (r *ScrubResult) Err() error {
	switch r.Result {
	case ScrubDamaged:
		return errors.New("the scrub found corruption or differences; run it again once cairn cluster status shows that they are repaired")
	case ScrubIncomplete:
		return errors.New("the scrub is incomplete; it found no damage in the data that it verified")
	}
	return nil
}

// String renders the result with a row for each node.
func (r *ScrubResult) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, n := range r.Nodes {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", n.Role, n.Address, n.Result, strings.Join(n.findings(), "\n\t\t\t"))
	}
	_ = w.Flush()
	writeList(&b, "Next", r.Next)
	if r.Result == ScrubIntact {
		fmt.Fprintf(&b, "\nAll data is intact: verified %s in %s.\n", human.Count(len(r.Nodes), "node", "nodes"), ageOf(max(1000, int64(r.Seconds*1000))))
	}
	return b.String()
}

func (n ScrubbedNode) findings() (lines []string) {
	if len(n.CorruptFiles) > 0 {
		lines = append(lines, "corrupt files: "+strings.Join(n.CorruptFiles, " "))
	}
	if n.DifferentSlots != "" {
		lines = append(lines, "primary and replica differ in slots "+BriefSlots(n.DifferentSlots))
	}
	for _, repair := range n.Repairs {
		lines = append(lines, repair.String())
	}
	if n.Repaired {
		lines = append(lines, "already repaired; check its disk")
	}
	if n.Incomplete != "" {
		lines = append(lines, n.Incomplete)
	}
	if len(lines) == 0 {
		lines = append(lines, human.Bytes(n.Bytes)+" verified")
	}
	return lines
}
