package restore

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/wire"
)

// checkRenewed rejects an exact restore of keys that existed then and exist now, although their
// expiry time in the backup has passed. They can be neither restored nor deleted.
func (j *intoJob) checkRenewed(ctx context.Context, view *backupView, target liveTarget) error {
	if !j.to.Exact || j.req.TTL != backup.TTLKeep {
		return nil
	}
	count, example := 0, ""
	err := target.scan(ctx, view.selection, "", func(db int, name string) error {
		if !view.selection.has(db, name) {
			return nil
		}
		then, errThen := view.hadAt(j.pointInTime, db, name)
		now, err := view.hadAt(time.Now(), db, name)
		if then && !now {
			count, example = count+1, name
		}
		return errors.Join(errThen, err)
	})
	if err != nil || count == 0 {
		return err
	}
	return j.req.Losses.Check(loss.Partial, "%s, such as %s, would keep the current value, because the TTL in the backup has ended (--ttl shift restores it)",
		human.Count(count, "key", "keys"), quotedList([]string{example}))
}

// evictions returns a text that changes if a primary evicts keys, or "" if INFO is denied.
func (t liveTarget) evictions() (string, error) {
	var counts strings.Builder
	err := t.eachPrimary(func(conn *wire.Conn) error {
		v, err := conn.Do("INFO", "stats")
		for line := range strings.Lines(v.Text) {
			if strings.HasPrefix(line, "evicted_keys:") {
				counts.WriteString(line)
			}
		}
		return err
	})
	return counts.String(), err
}

// checkEvicted fails if the target has evicted keys since the plan, and restored ones are missing.
// A few named keys do not justify a scan of a cache, which evicts all the time.
func (j *intoJob) checkEvicted(ctx context.Context, plan *intoPlan, view *backupView) error {
	s := view.selection
	if s.namesOnly() {
		return nil
	}
	return j.withTarget(ctx, func(target liveTarget) error {
		if now, err := target.evictions(); err != nil || now == plan.evictions {
			return err
		}
		missing := 0
		err := target.scan(ctx, s, j.to.Prefix, func(db int, name string) error {
			name = strings.TrimPrefix(name, j.to.Prefix)
			found, err := view.has(db, name)
			if found && s.has(db, name) {
				missing--
			}
			return err
		})
		if err == nil {
			err = view.eachKey(ctx, func(int, string) { missing++ })
		}
		if err != nil || missing <= 0 {
			return err
		}
		return j.req.Losses.Check(loss.Partial, "the target has evicted %s; raise its maxdisk", human.Count(missing, "restored key", "restored keys"))
	})
}
