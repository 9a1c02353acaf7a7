package keyhistory

import (
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// atLayout is a time that --at accepts and that needs no quoting.
const atLayout = "2006-01-02T15:04:05.000Z07:00"

// Commands holds the beginnings of the command lines that show and restore a key: everything but
// the key, its database and the time. They must not contain passwords.
type Commands struct{ Show, Restore []string }

// A Report is a History with its query and the commands that show and restore the state before each
// change. Its JSON form is the output of "cairn keys history --json".
type Report struct {
	Since   time.Time          `json:"since"`
	Until   time.Time          `json:"until"`
	Changes []ReportedChange   `json:"changes"`
	Omitted int64              `json:"omitted"`
	Gaps    []restore.TimeSpan `json:"gaps"`
	// Complete is set if there are no gaps and no changes are omitted.
	Complete bool `json:"complete"`

	query *Query
}

// A ReportedChange is a Change with the commands for the state before it. They are empty if the key
// did not exist.
type ReportedChange struct {
	Change
	// To is the new name of a renamed key, in quotes and with binary data escaped.
	To      string `json:"renamedTo,omitempty"`
	Show    string `json:"show,omitempty"`
	Restore string `json:"restore,omitempty"`
}

// Report returns the report for a history that q has selected.
func (h *History) Report(q *Query, commands Commands) *Report {
	r := &Report{Since: q.Since, Until: q.Until, Changes: []ReportedChange{}, Omitted: h.Omitted, Gaps: h.Gaps, query: q}
	r.Complete = len(h.Gaps) == 0 && h.Omitted == 0
	for i, c := range h.Changes {
		reported := ReportedChange{Change: c}
		if c.RenamedTo != nil {
			reported.To = strconv.Quote(*c.RenamedTo)
		}
		// Times have a resolution of 1 ms, so changes in the same millisecond share the same
		// earlier state.
		first := c
		for j := i; j >= 0 && h.Changes[j].Time.Equal(c.Time); j-- {
			first = h.Changes[j]
		}
		if first.Old != nil {
			reported.Show, reported.Restore = commands.before(q, &first)
		}
		r.Changes = append(r.Changes, reported)
	}
	return r
}

// before returns the command lines for the state before a change.
func (c Commands) before(q *Query, change *Change) (show, restore string) {
	at, db := change.Before.Local().Format(atLayout), strconv.Itoa(q.DB)
	showArgs := append(slices.Clone(c.Show), "--at", at)
	if q.DB != 0 {
		showArgs = append(showArgs, "--db", db)
	}
	restoreArgs := append(slices.Clone(c.Restore), "--at", at, "--db", db, "--replace")
	switch expireAt := change.Old.ExpireAt; {
	case change.Kind == Expired: // no TTL remained
		restoreArgs = append(restoreArgs, "--ttl", "none")
	case expireAt != 0 && expireAt < time.Now().UnixMilli():
		restoreArgs = append(restoreArgs, "--ttl", "shift")
	}
	switch digits := hex.EncodeToString([]byte(q.Key)); {
	case strings.ContainsFunc(q.Key, isUnprintable):
		showArgs, restoreArgs = append(showArgs, "--hex", digits), append(restoreArgs, "--key-hex", digits)
	case strings.HasPrefix(q.Key, "-"):
		showArgs, restoreArgs = append(showArgs, "--", q.Key), append(restoreArgs, "--key="+q.Key)
	default:
		showArgs, restoreArgs = append(showArgs, q.Key), append(restoreArgs, "--key", q.Key)
	}
	return commandLine(showArgs), commandLine(restoreArgs)
}

func isUnprintable(r rune) bool { return r == utf8.RuneError || !strconv.IsPrint(r) }

func commandLine(args []string) string {
	for i := range args {
		args[i] = shell.Quote(args[i])
	}
	return strings.Join(args, " ")
}

// Print writes the report as a table of the changes, followed by the gaps.
func (r *Report) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%s in database %d, from %s to %s\n", strconv.Quote(r.query.Key), r.query.DB, repo.FormatTime(r.Since), repo.FormatTime(r.Until))
	if r.Omitted > 0 {
		fmt.Fprintf(w, "%s not listed; raise --limit, or set an earlier --until\n", human.Count(r.Omitted, "older change is", "older changes are"))
	}
	var undo *ReportedChange
	if len(r.Changes) > 0 {
		fmt.Fprintln(w, "\nTIME\tCHANGE\tRESULT\tSTATE BEFORE")
	} else if len(r.Gaps) > 0 {
		fmt.Fprintln(w, "no changes in the archived part of this range")
	} else {
		fmt.Fprintln(w, "no changes")
	}
	for i := range r.Changes {
		c := &r.Changes[i]
		what, before := string(c.Kind), "-"
		if c.To != "" {
			what += " to " + human.Shorten(c.To, 60)
		}
		if c.Show != "" {
			before = "--at " + c.Before.Local().Format(atLayout)
			if c.Kind != Migrated {
				undo = c
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", c.Time.Local().Format("2006-01-02 15:04:05.000"), what, c.result(), before)
	}
	for i, g := range r.Gaps {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "GAP from %s to %s: %s\n", repo.FormatTime(g.From), repo.FormatTime(g.To), g.Why)
	}
	if undo != nil {
		fmt.Fprintf(w, "\nTo show or restore the key as it was before %s (%s):\n  %s\n  %s\n", repo.FormatTime(undo.Time), undo.Kind, undo.Show, undo.Restore)
	}
	return w.Flush()
}

// result describes the key after the change.
func (c *Change) result() string {
	s := c.New
	if s == nil {
		return "no key"
	}
	size := human.Bytes(s.Bytes)
	if s.Elements > 0 {
		size = human.Count(s.Elements, "element", "elements")
	}
	return fmt.Sprintf("%s, %s, %s", s.Type, size, Expiry(s.ExpireAt, c.Time))
}
