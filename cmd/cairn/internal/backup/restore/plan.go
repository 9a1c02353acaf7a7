package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// intoPlan describes the changes that a restore into a running cluster will make.
type intoPlan struct {
	keys         int                   // selected keys in the backup
	lastDatabase int                   // the highest database that has any of them
	missing      []string              // named keys that are not in the backup
	libraries    int                   // function libraries in the backup
	indexes      []indexdef.Definition // permanent search indexes in the backup
	evictions    string                // see liveTarget.evictions
	flushed      []shardFlush          // the slots that are emptied first

	// Counting these takes a scan of the target, so they are set only for the confirmation.
	overwritten, deleted int
}

// replacesDefinitions reports whether function libraries and search indexes are restored. They
// belong to no key or slot and cannot be renamed, so a filter or prefix leaves the current ones
// unchanged.
func (j *intoJob) replacesDefinitions(s *selection) bool { return j.to.Replace && s.unfiltered() }

// planInto reads the key names in the backup and checks that the target can take them.
func planInto(ctx context.Context, view *backupView, target liveTarget, withDefinitions bool) (*intoPlan, error) {
	p, s := new(intoPlan), view.selection
	found := make(map[string]bool)
	err := view.eachKey(ctx, func(db int, name string) {
		p.keys++
		p.lastDatabase = max(p.lastDatabase, db)
		if s.isNamed(name) {
			found[name] = true
		}
	})
	if err != nil {
		return nil, err
	}
	p.missing = slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return found[name] || !s.hasSlotOf(name) })
	libraries, err := librariesOf(view.shards[0].store)
	if err != nil {
		return nil, err
	}
	p.libraries = len(libraries)
	if !s.namesOnly() { // a view of named keys has only those keys' blocks
		if p.indexes, err = indexdef.FromStore(view.shards[0].store); err != nil {
			return nil, err
		}
		p.indexes, _ = indexdef.SplitTemporary(p.indexes)
	}
	if n := len(p.indexes); n > 0 && withDefinitions {
		p.lastDatabase = max(p.lastDatabase, p.indexes[n-1].DB)
	}
	if p.evictions, err = target.evictions(); err != nil {
		return nil, err
	}
	return p, target.requireDatabase(p.lastDatabase)
}

// confirm shows the plan and asks for confirmation, if the restore is interactive and can overwrite
// or delete keys that the user did not name.
func (j *intoJob) confirm(ctx context.Context, p *intoPlan, view *backupView, target liveTarget) error {
	s := view.selection
	if j.to.Confirm == nil || s.namesOnly() {
		return nil
	}
	fmt.Fprintln(j.req.Stderr, "counting the affected keys in the target (--yes skips this and the confirmation)")
	err := target.scan(ctx, s, j.to.Prefix, func(db int, name string) error {
		name = strings.TrimPrefix(name, j.to.Prefix)
		if !s.has(db, name) {
			return nil
		}
		found, err := view.has(db, name)
		if found {
			p.overwritten++
		} else if err == nil && j.to.Exact {
			if found, err = view.hadAt(j.pointInTime, db, name); !found {
				p.deleted++
			}
		}
		return err
	})
	if err != nil {
		return unchanged(err)
	}
	if !j.to.Replace && p.overwritten == 0 {
		return nil
	}
	return j.to.Confirm(ctx, j.formatPlan(p, s))
}

func (j *intoJob) formatPlan(p *intoPlan, s *selection) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "target\t%s\n", j.to.Target.Addr)
	fmt.Fprintf(w, "time\t%s\n", repo.FormatTime(j.pointInTime))
	fmt.Fprintf(w, "select\t%s\n", s)
	fmt.Fprintf(w, "write\t%s", human.Count(p.keys, "key", "keys"))
	if j.to.Prefix != "" {
		fmt.Fprintf(w, " with the prefix %q", j.to.Prefix)
	}
	if j.to.Flush {
		fmt.Fprintf(w, "\nflush\tALL current keys in %s; writes to them after that time are lost\n", describeFlush(p.flushed))
	} else {
		fmt.Fprintf(w, "\noverwrite\t%s\n", human.Count(p.overwritten, "current key", "current keys"))
	}
	if j.to.Exact {
		fmt.Fprintf(w, "delete\t%s not in the backup\n", human.Count(p.deleted, "current key", "current keys"))
	}
	if p.libraries > 0 && j.replacesDefinitions(s) {
		fmt.Fprintf(w, "replace\t%s\n", human.Count(p.libraries, "function library", "function libraries"))
	}
	if len(p.indexes) > 0 && j.replacesDefinitions(s) {
		fmt.Fprintf(w, "define\t%s: %s\n", human.Count(len(p.indexes), "search index", "search indexes"), indexdef.Names(p.indexes))
	}
	_ = w.Flush()
	return text.String()
}

// unchanged marks an error that occurred before the first write.
func unchanged(err error) error {
	return errors.Join(err, errors.New("nothing was changed"))
}
