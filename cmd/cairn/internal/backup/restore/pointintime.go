package restore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/timespec"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// logArchiveWait is how long a restore to a very recent time waits for the log to be archived. By
// default, nodes upload it every 10 seconds.
const logArchiveWait = 15 * time.Second

// loadListing lists the backup storage. If the requested time has only just passed, it waits for
// the archived log to reach that time.
func (j *Job) loadListing(ctx context.Context) error {
	began := time.Now()
	for waits := false; ; waits = true {
		listing, err := repo.Load(ctx, j.bucket)
		if err != nil {
			return err
		}
		j.listing = listing
		want := repo.Target{Branch: j.req.Branch}
		if j.parseAt(&want) != nil || want.Cut != "" || want.Time.After(began) || began.Sub(want.Time) > logArchiveWait || time.Since(began) > logArchiveWait {
			return nil
		}
		if _, err := repo.Plan(listing, want); !errors.Is(err, repo.ErrNotRestorable) {
			return nil
		}
		if !waits {
			fmt.Fprintln(j.req.Stderr, "waiting for the log to be archived up to that time; nodes upload it every few seconds")
		}
		if err := wake.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// arguments returns the arguments that distinguish this restore from others of the same backups.
func (j *Job) arguments() []string {
	return []string{j.req.At, j.req.Branch, j.req.Node, j.req.Slots, string(j.req.TTL)}
}

// begin determines the restore target.
func (j *Job) begin() (*backup.RestoreState, repo.Target, error) {
	r, want, err := j.resume()
	if err == nil {
		want.Slots, err = j.wantedSlots(want)
	}
	return r, want, err
}

// resume determines the state to restore, for all slots. If an earlier run of the same command was
// interrupted, its point in time is reused.
func (j *Job) resume() (*backup.RestoreState, repo.Target, error) {
	want := repo.Target{Branch: j.req.Branch}
	request := backup.RestoreState{URL: escapeInvalidUTF8(j.req.URL), Want: j.arguments()}
	if err := j.parseAt(&want); err != nil {
		return nil, want, RequestError{err}
	}
	r, err := backup.BeginRestore(vfs.Default, j.dir, j.req.Command, request)
	if err != nil {
		return nil, want, err
	}
	if r.Resumed && want.Cut == "" {
		want.Time = r.Moment
	}
	return r, want, nil
}

// parseAt parses --at, which is the name of a backup or else a time.
func (j *Job) parseAt(want *repo.Target) (err error) {
	if j.req.At == "" {
		return nil
	}
	for _, cut := range j.listing.Cuts {
		if cut.Title == j.req.At {
			want.Cut = j.req.At
			return nil
		}
	}
	at := j.req.At
	if j.frozen {
		at = viewTime(at)
	}
	want.Time, err = timespec.Parse(at, j.started, timespec.LocalZone())
	if err != nil && repo.CheckName(j.req.At) == nil {
		return fmt.Errorf("there is no backup with the name %s, and %w", j.req.At, err)
	}
	return err
}

// escapeInvalidUTF8 returns a form of s that survives a round trip through JSON.
func escapeInvalidUTF8(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return strconv.Quote(s)
}
