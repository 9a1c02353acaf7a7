package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/replication/backup/repo"
)

type backupListCmd struct {
	URL  string `arg:"" name:"url" help:"${backup_url}"`
	JSON bool   `name:"json" help:"Print JSON."`
}

// Help is shown by "cairn backup list --help".
func (backupListCmd) Help() string {
	return `Lists the windows for point-in-time recovery, any gaps with their causes, and the named backups. Like "cairn backup verify",
it also checks object names and sizes, and reports corruption.`
}

func (c *backupListCmd) Run(out *output) error {
	ctx, stop := interruptible()
	defer stop()
	src, err := restore.OpenSource(c.URL, nil)
	if err != nil {
		return restoreError(err)
	}
	list, err := src.Catalog(ctx)
	if err != nil {
		return err
	}
	if c.JSON {
		return printJSON(out, list)
	}
	printCatalog(out.stdout, list)
	return nil
}

func printCatalog(out io.Writer, l *restore.Catalog) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if n := len(l.Times); n > 0 {
		fmt.Fprintf(w, "any time from\t%s to %s\n", repo.FormatTime(l.Times[0].From), repo.FormatTime(l.Times[n-1].To))
	} else {
		fmt.Fprintf(w, "no recovery window\t%s\n", l.Why)
	}
	for _, g := range l.Gaps {
		fmt.Fprintf(w, "except\t%s to %s\t%s\n", repo.FormatTime(g.From), repo.FormatTime(g.To), g.Why)
	}
	for _, x := range l.Branches {
		fmt.Fprintf(w, "branch %.8s\t%s to %s\twritten by node %.8s, which diverged: --branch %.8s\n", x.ID, repo.FormatTime(x.From), repo.FormatTime(x.To), x.Node, x.ID)
	}
	for _, x := range l.Backups {
		about := []string{"exact"}
		if !x.Exact {
			about[0] = "approximate"
		}
		about = append(about, human.Bytes(x.Bytes))
		if x.Kept {
			about = append(about, "kept")
		}
		if x.Problem != "" {
			about = append(about, "CANNOT BE RESTORED: "+x.Problem)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", x.Name, repo.FormatTime(x.Time), strings.Join(about, "  "))
	}
	_ = w.Flush()
	printConflicts(out, l.Conflicts)
	printCorruptObjects(out, l.Damage)
}

// maxPrintedProblems limits the text output; --json lists all problems.
const maxPrintedProblems = 50

func printCorruptObjects(out io.Writer, found []restore.CorruptObject) {
	for i, d := range found {
		if i == maxPrintedProblems {
			fmt.Fprintf(out, "DAMAGE and %d more (--json shows all)\n", len(found)-i)
			return
		}
		fmt.Fprintf(out, "DAMAGE %s: %s\n", d.Object, d.Problem)
	}
}
