package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// backupListTimeout is how long a node may take to list the backup storage.
const backupListTimeout = 10 * time.Minute

// PurgeResult is the outcome of a purge.
type PurgeResult struct {
	// Complete is set if every member has erased the data that was deleted before Time.
	Complete bool         `json:"complete"`
	Time     time.Time    `json:"deleted_before,omitzero"`
	Seconds  float64      `json:"seconds"`
	Nodes    []PurgedNode `json:"nodes"`
	// Backups has an entry for each backup location.
	Backups []PurgedBackups `json:"backups"`
	Error   string          `json:"error,omitempty"`
}

// PurgedNode is the outcome of a purge on one node.
type PurgedNode struct {
	ID        string `json:"id"`
	Address   string `json:"address"`
	Confirmed bool   `json:"confirmed"`
	// Offset is the log offset before which the node has erased all deletions.
	Offset           int64    `json:"offset,omitempty"`
	DeletedRollbacks []string `json:"deleted_rollback_files,omitempty"`
	Problem          string   `json:"problem,omitempty"`
}

// PurgedBackups describes the backups in one location that may still contain the erased data.
type PurgedBackups struct {
	Storage string   `json:"storage"`
	Named   []string `json:"named_backups"`
	// From and To are the first and the last restorable time before the purge.
	From time.Time `json:"restorable_from,omitzero"`
	To   time.Time `json:"restorable_to,omitzero"`
	// RemovedBy is when retention will have removed the data, apart from the Exceptions.
	RemovedBy  time.Time `json:"removed_by"`
	Exceptions []string  `json:"exceptions"`
}

// describe returns the number of confirmations, and the state of the member that is furthest
// behind.
func (p *Purge) describe() string {
	pending := slices.DeleteFunc(slices.Clone(p.members), p.confirmed)
	count := fmt.Sprintf("%d of %d confirmed", len(p.members)-len(pending), len(p.members))
	if len(pending) == 0 {
		return count
	}
	left := func(m *purgeMember) int64 { return m.number("total-bytes") - m.number("done-bytes") }
	m := slices.MaxFunc(pending, func(a, b *purgeMember) int { return cmp.Compare(left(a), left(b)) })
	state := cmp.Or(m.status.Field("step").Text, "starting")
	if total, waiting := m.number("total-bytes"), m.status.Field("waiting-for").Text; m.problem != "" {
		state = m.problem
	} else if waiting != "" {
		state = "waiting for " + waiting
	} else if total > 0 {
		state += fmt.Sprintf(", %d%% of %s", min(100, 100*m.number("done-bytes")/total), human.Bytes(total))
	}
	return fmt.Sprintf("%s; %s: %s", count, m.name(), state)
}

func (p *Purge) result(took time.Duration) *PurgeResult {
	r := &PurgeResult{Seconds: took.Seconds(), Nodes: []PurgedNode{}, Backups: []PurgedBackups{}}
	if p.id == 0 {
		return r
	}
	r.Time = time.UnixMilli(p.id).UTC()
	for _, m := range p.members {
		n := PurgedNode{ID: m.id, Address: m.name(), Confirmed: p.confirmed(m), DeletedRollbacks: m.deleted}
		if n.Confirmed {
			n.Offset = m.number("last-offset")
		} else if n.Problem = cmp.Or(m.problem, "it has not finished"); m.absent && m.err != nil {
			n.Problem += "; if it is gone for good, erase its disk and pass --forget " + m.addr
		}
		r.Nodes = append(r.Nodes, n)
	}
	slices.SortFunc(r.Nodes, func(a, b PurgedNode) int { return cmp.Compare(a.Address, b.Address) })
	return r
}

// err names the members that have not confirmed.
func (r *PurgeResult) err() error {
	var missing []string
	for _, n := range r.Nodes {
		if !n.Confirmed {
			missing = append(missing, n.Address)
		}
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("the purge is incomplete on %s. Nodes continue automatically, also after a restart; "+
		"run the command again with --resume to confirm it", strings.Join(missing, ", "))
}

// listBackups asks one member for each backup location.
func (p *Purge) listBackups(ctx context.Context) ([]PurgedBackups, error) {
	client := p.Client
	client.Timeout = backupListTimeout
	all, listed, failures := []PurgedBackups{}, map[int64]bool{0: true}, map[int64]error{}
	for _, m := range p.members {
		storage := m.number("backup-storage")
		if listed[storage] {
			continue
		}
		var r backup.Remnants
		v, err := client.Call(ctx, m.addr, purgeCommand, "BACKUPS")
		if err == nil {
			err = json.Unmarshal([]byte(v.Text), &r)
		}
		if failures[storage] = nil; err != nil {
			failures[storage] = fmt.Errorf("all nodes have erased the data, but %s failed to list the backups that contain it: %w", m.name(), err)
			continue
		}
		b := PurgedBackups{
			Storage: r.Storage, Named: []string{}, From: r.From.UTC(), To: r.To.UTC(), RemovedBy: r.RemovedBy.UTC(),
			Exceptions: append([]string{}, r.Exceptions()...),
		}
		for _, named := range r.Backups {
			b.Named = append(b.Named, named.Name)
		}
		all, listed[storage] = append(all, b), true
	}
	var err error
	for _, failure := range failures {
		err = errors.Join(err, failure)
	}
	return all, err
}

// String returns the result as text.
func (r *PurgeResult) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, n := range r.Nodes {
		if n.Confirmed {
			fmt.Fprintf(w, "%s\terased up to log offset %d\n", n.Address, n.Offset)
		} else {
			fmt.Fprintf(w, "%s\tNOT CONFIRMED: %s\n", n.Address, n.Problem)
		}
		for _, path := range n.DeletedRollbacks {
			fmt.Fprintf(w, "\tdeleted %s\n", path)
		}
	}
	w.Flush()
	if !r.Complete {
		return b.String()
	}
	fmt.Fprintf(&b, "Erased the data that was deleted before %s from %s, in %.1f s.\n",
		repo.FormatTime(r.Time), human.Count(len(r.Nodes), "node", "nodes"), r.Seconds)
	if len(r.Backups) == 0 {
		b.WriteString("No node has a backup-url. Earlier backups and exports are unchanged.\n")
	}
	for _, s := range r.Backups {
		fmt.Fprintf(&b, "Earlier backups in %s may still contain it:\n", s.Storage)
		if !s.From.IsZero() {
			fmt.Fprintf(&b, "  restore points from %s to %s\n", repo.FormatTime(s.From), repo.FormatTime(s.To))
		}
		if len(s.Named) > 0 {
			fmt.Fprintf(&b, "  named backups: %s\n", strings.Join(s.Named, ", "))
		}
		fmt.Fprintf(&b, "Retention removes the last of them by %s.\n", s.RemovedBy.AddDate(0, 0, 1).Format(time.DateOnly))
		for _, exception := range s.Exceptions {
			fmt.Fprintf(&b, "Exception: %s\n", exception)
		}
	}
	return b.String()
}
