package restore

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// IntoOptions configures a restore into a running node or cluster.
type IntoOptions struct {
	// Target is the node or cluster that receives the keys.
	Target wire.Endpoint
	// Keys, Patterns and Databases select the keys to restore. An empty filter selects everything.
	Keys, Patterns []string
	Databases      []int
	// Prefix is prepended to the names of the restored keys.
	Prefix string
	// Replace states that the keys overwrite the current ones. Exact also deletes the selected keys
	// that are not in the backup.
	Replace, Exact bool
	// Flush empties the selected slots before the keys are written. It excludes the filters above.
	Flush bool
	// Confirm, if set, is called before a restore that can overwrite or delete keys other than
	// those in Keys. plan is a table for the user. An error cancels the restore.
	Confirm func(ctx context.Context, plan string) error
}

// intoJob is a Job whose destination is a running node or cluster.
type intoJob struct {
	*Job
	to IntoOptions
}

// IntoCluster restores keys into a running node or cluster. It fetches the backup, checks and
// confirms the plan, writes the keys, and only then deletes: an input error changes nothing, and a
// failed write deletes nothing unless o.Flush is set. Temporary files go into scratch, or the
// system's directory for them if scratch is empty.
func (j *Job) IntoCluster(ctx context.Context, scratch string, o IntoOptions) error {
	into := &intoJob{j, o}
	if o.Flush && j.req.At == "" {
		// The latest archived state can lack acknowledged writes, which the flush would destroy.
		if err := into.withTarget(ctx, func(t liveTarget) error { return t.awaitClocks(ctx) }); err != nil {
			return err
		}
		j.req.At = repo.FormatTime(time.Now())
	}
	if err := j.loadListing(ctx); err != nil {
		return err
	}
	return into.run(ctx, scratch)
}

func (j *intoJob) run(ctx context.Context, scratch string) (err error) {
	// Connect first, so that nothing is fetched for a target that is unreachable.
	if err := j.withTarget(ctx, func(liveTarget) error { return nil }); err != nil {
		return err
	}
	if j.dir, err = os.MkdirTemp(scratch, "cairn-restore-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(j.dir)) }()
	view, err := j.openView(ctx)
	if err != nil || j.req.DryRun {
		return err
	}
	defer func() { err = errors.Join(err, view.close()) }()
	var plan *intoPlan
	err = j.withTarget(ctx, func(target liveTarget) (err error) {
		if plan, err = planInto(ctx, view, target, j.replacesDefinitions(view.selection)); err != nil {
			return unchanged(err)
		}
		if err := j.checkRenewed(ctx, view, target); err != nil {
			return unchanged(err)
		}
		if j.to.Flush {
			return j.confirmFlush(ctx, plan, view.selection, target)
		}
		return j.confirm(ctx, plan, view, target)
	})
	if err != nil {
		return err
	}
	if j.to.Flush {
		return j.flushAndApply(ctx, plan, view)
	}
	return j.apply(ctx, plan, view)
}

// withTarget calls fn with the target's current topology, which may change during a long restore.
func (j *intoJob) withTarget(ctx context.Context, fn func(liveTarget) error) error {
	l, err := load.New(ctx, j.to.Target)
	if err != nil {
		return err
	}
	err = fn(liveTarget{l, j.to.Target.Addr})
	return cmp.Or(err, l.Close(nil)) // Close would replace err with the cancellation of ctx
}

func (j *intoJob) apply(ctx context.Context, plan *intoPlan, view *backupView) error {
	s := view.selection
	l, err := load.New(ctx, j.to.Target)
	var written int64
	if err == nil {
		written, err = j.writeKeys(ctx, l, view)
	} else if !j.to.Flush {
		return unchanged(err)
	}
	switch {
	case err == nil:
	case j.to.Flush:
		return fmt.Errorf("the restore is incomplete: %w", err)
	case slices.ContainsFunc(l.Samples(), func(reply string) bool { return strings.Contains(reply, "engine: corrupt") }):
		return fmt.Errorf("the restore is incomplete: %w. Keys in corrupt blocks cannot be overwritten: restore their slots with --flush", err)
	default:
		return fmt.Errorf("the restore is incomplete: %w. Other keys may have been written; none were deleted", err)
	}
	if err := j.checkEvicted(ctx, plan, view); err != nil {
		return fmt.Errorf("the restore is incomplete: %w", err)
	}
	restoresIndexes := len(plan.indexes) > 0 && j.replacesDefinitions(s)
	if restoresIndexes {
		if err := j.defineIndexes(ctx, plan.indexes); err != nil {
			return fmt.Errorf("the restore is incomplete: %d keys were restored and none deleted, then the search indexes failed: %w", written, err)
		}
	}
	var deleted int64
	if j.to.Exact {
		if deleted, err = j.deleteNewer(ctx, view); err != nil {
			return fmt.Errorf("the restore is incomplete: %d keys were restored and %d deleted, then --exact failed: %w", written, deleted, err)
		}
	}
	restoresFunctions := plan.libraries > 0 && j.replacesDefinitions(s)
	if written+deleted == 0 && len(s.names) > 0 {
		return unchanged(fmt.Errorf("no such key at %s: %s%s", repo.FormatTime(j.pointInTime), quotedList(s.names), j.expiryHint()))
	}
	fmt.Fprintf(j.req.Stdout, "%d keys restored into %s", written, l)
	if restoresFunctions {
		fmt.Fprintf(j.req.Stdout, ", %d function libraries restored", plan.libraries)
	}
	if restoresIndexes {
		fmt.Fprintf(j.req.Stdout, ", %s restored", human.Count(len(plan.indexes), "search index", "search indexes"))
	}
	if j.to.Exact {
		fmt.Fprintf(j.req.Stdout, ", %d deleted that did not exist then", deleted)
	}
	if len(plan.missing) > 0 {
		fmt.Fprintf(j.req.Stdout, ", %d of the named keys did not exist then: %s%s", len(plan.missing), quotedList(plan.missing), j.expiryHint())
	}
	fmt.Fprintln(j.req.Stdout)
	if skipped := slices.DeleteFunc(slices.Clone(s.names), s.hasSlotOf); len(skipped) > 0 {
		fmt.Fprintf(j.req.Stderr, "skipped named keys outside the selected slots: %s\n", quotedList(skipped))
	}
	if plan.libraries > 0 && !restoresFunctions && !s.namesOnly() {
		fmt.Fprintln(j.req.Stderr, "function libraries were not changed: only --replace without a filter restores them")
	}
	if len(plan.indexes) > 0 && !restoresIndexes {
		fmt.Fprintf(j.req.Stderr, "the definitions of search indexes were not changed: only --replace without a filter restores %s\n", indexdef.Names(plan.indexes))
	}
	return nil
}

func (j *intoJob) defineIndexes(ctx context.Context, indexes []indexdef.Definition) error {
	l, err := load.New(ctx, j.to.Target)
	if err == nil {
		_, err = j.send(l, "defining indexes", load.IndexRecords(indexes))
	}
	return err
}

func (j *intoJob) expiryHint() string {
	if j.req.TTL != backup.TTLKeep {
		return ""
	}
	return " (a key that has expired since needs --ttl shift)"
}

// send runs the commands of source through l, which it closes. It fails if any command does.
func (j *intoJob) send(l *load.Loader, activity string, source load.Records) (succeeded int64, err error) {
	bar := progress.NewBar(j.req.Stderr, activity, "commands", 0)
	succeeded, failed, err := l.Load(source, bar.Set)
	bar.End()
	for _, line := range l.Samples() {
		fmt.Fprintln(j.req.Stderr, "  "+line)
	}
	if err == nil && failed > 0 {
		err = fmt.Errorf("%d commands failed", failed)
	}
	return succeeded, err
}

// writeKeys copies the selected keys to the target and returns their number.
func (j *intoJob) writeKeys(ctx context.Context, l *load.Loader, view *backupView) (written int64, err error) {
	left := load.LeftOut{Chunks: l.ReplacesKeys()}
	wants := func(e *rdb.Entry) bool {
		if e.Part == rdb.PartFunctions || e.Part == rdb.PartCatalog {
			return j.replacesDefinitions(view.selection)
		}
		selected := view.selection.has(int(e.Database), e.Key)
		if selected {
			written++
		}
		return selected
	}
	_, err = j.send(l, "copying", func(yield func([]string) error) error {
		for i := range view.shards {
			// Each snapshot starts in database 0, wherever the previous one ended.
			if err := yield([]string{"SELECT", "0"}); err != nil {
				return err
			}
			snapshot := &load.Snapshot{Name: "the backup", Left: &left, Filter: wants, Prefix: j.to.Prefix, NoIndexes: true}
			if err := view.shards[i].replay(ctx, snapshot, yield); err != nil {
				return err
			}
		}
		return nil
	})
	for _, line := range left.Lines() {
		fmt.Fprintln(j.req.Stderr, "  "+line)
	}
	if err == nil && left.Failed > 0 {
		err = fmt.Errorf("%d keys could not be converted", left.Failed)
	}
	return written, err
}

// replay streams the shard through snapshot as an RDB file, and yields the resulting commands.
func (p *shardView) replay(ctx context.Context, snapshot *load.Snapshot, yield func([]string) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	in, file := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w := bufio.NewWriterSize(file, 1<<20)
		file.CloseWithError(errors.Join(p.write(ctx, w), w.Flush()))
	}()
	defer func() { // the writer must stop before the store is closed
		cancel()
		_ = in.Close()
		<-done
	}()
	if snapshot.File, err = rdb.OpenFile(in, load.MaxArgument); err != nil {
		return err
	}
	return snapshot.Keys(yield)
}

// deleteNewer deletes the selected keys that did not exist at the time of the backup.
func (j *intoJob) deleteNewer(ctx context.Context, view *backupView) (deleted int64, err error) {
	l, err := load.New(ctx, j.to.Target)
	if err != nil {
		return 0, err
	}
	target := liveTarget{l, j.to.Target.Addr}
	before, err := target.topology()
	if err != nil {
		return 0, l.Close(err)
	}
	end := l.Audit("restore|exact", 0, view.selection.auditNames())
	defer func() { end(err == nil) }()
	return j.send(l, "deleting", func(yield func([]string) error) error {
		err := target.scan(ctx, view.selection, "", func(db int, name string) error {
			if !view.selection.has(db, name) {
				return nil
			}
			if found, err := view.hadAt(j.pointInTime, db, name); found || err != nil {
				return err
			}
			if err := yield([]string{"SELECT", strconv.Itoa(db)}); err != nil {
				return err
			}
			return yield([]string{"UNLINK", name})
		})
		if err != nil {
			return err
		}
		// The scan misses a slot that moves to a node which it has already visited.
		return target.checkOwners(before)
	})
}
