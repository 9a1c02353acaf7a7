package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
)

// describeMatches returns the part of a plan that lists the keys which match a pattern. none is
// set only if it is certain that no key matches.
func (c *Console) describeMatches(ctx context.Context, s *session, want jobRequest, pattern string) (text string, none bool, err error) {
	u, err := c.measure(ctx, s, keytool.UsageOptions{DB: want.DB, Match: pattern, Deletable: want.Kind == "delete"})
	if err != nil {
		return "", false, err
	}
	var b strings.Builder
	if err := checkDenied(want.losses(func(line string) { b.WriteString(line + "\n\n") }), want.Kind, u.Denied); err != nil {
		return "", false, err
	}
	fmt.Fprintf(&b, "Pattern   %s\nDatabase  %d\nMatches   ", human.Word(pattern), want.DB)
	if !u.Exact {
		b.WriteString("about ")
	}
	fmt.Fprintf(&b, "%s, %s", human.Count(int(u.Root.Keys), "key", "keys"), human.Bytes(u.Root.Bytes))
	if !u.Exact {
		fmt.Fprintf(&b, " (sampled, ± %d keys)", u.Root.KeysMargin)
	}
	label := "Examples"
	for _, name := range u.Examples {
		fmt.Fprintf(&b, "\n%-10s%s", label, human.Word(name[:min(len(name), wordShown)]))
		label = ""
	}
	return b.String(), u.Exact && u.Root.Keys == 0, nil
}

// checkDenied checks that a job has the permission for all matching keys.
func checkDenied(losses *loss.Policy, verb string, denied int64) error {
	if denied == 0 {
		return nil
	}
	return losses.Check(loss.Partial, "this user may not %s %s that the pattern matches", verb, keytool.Keys(denied))
}

func (c *Console) planDelete(ctx context.Context, s *session, want jobRequest) (*job, error) {
	pattern := searchPattern(want.Pattern)
	if pattern == "" {
		return nil, httpError{http.StatusBadRequest, "the pattern is empty: search for the keys to delete first"}
	}
	plan, none, err := c.describeMatches(ctx, s, want, pattern)
	if err != nil {
		return nil, err
	}
	state := jobState{
		Title: "Delete the keys that match " + human.Word(pattern), Plan: plan, Idle: none,
		Warning: "Every matching key is deleted, including those that the page has not listed. This cannot be undone.",
	}
	if keytool.MatchesAll(pattern) {
		state.Warning = fmt.Sprintf("This pattern matches ALL keys of database %d. This cannot be undone.", want.DB)
	}
	return &job{jobState: state, run: func(ctx context.Context, j *job) error {
		client, err := keytool.Open(ctx, c.endpoint(s))
		if err != nil {
			return err
		}
		defer client.Close()
		client.Logf = j.logf
		deleted, err := client.Delete(ctx, keytool.Selection{
			DB: want.DB, Match: pattern, Rate: keytool.DefaultRate, DeleteRate: keytool.DefaultDeleteRate, Progress: j.progress,
		})
		j.logf("Deleted %s, %s.", human.Count(int(deleted.Keys), "key", "keys"), human.Bytes(deleted.Bytes))
		if err != nil {
			return err
		}
		return checkDenied(want.losses(j.logLoss), want.Kind, deleted.Denied) // the plan may have sampled
	}}, nil
}

// An export is streamed to the browser as a download, so neither side holds it in memory. A
// download cannot carry the token header. Its URL has the job's ID instead, which only the page
// knows and which is valid for one request that also has the session cookie.

// downloadWait limits how long a started export waits for the browser to request the file.
const downloadWait = 30 * time.Second

func (c *Console) planExport(ctx context.Context, s *session, want jobRequest) (*job, error) {
	format, known := map[string]record.Format{"jsonl": record.JSONL, "csv": record.CSV}[want.Format]
	if !known {
		return nil, httpError{http.StatusBadRequest, "the format must be jsonl or csv"}
	}
	pattern := searchPattern(want.Pattern)
	if pattern == "" {
		pattern = "*"
	}
	plan, none, err := c.describeMatches(ctx, s, want, pattern)
	if err != nil {
		return nil, err
	}
	name := "cairn-export-" + time.Now().In(time.FixedZone("", 60*want.UTCOffset)).Format("2006-01-02-150405") + "." + want.Format
	state := jobState{Title: "Export the keys that match " + human.Word(pattern), Plan: plan + "\nFile      " + name, Idle: none, File: name}
	return &job{jobState: state, download: make(chan *io.PipeReader), run: func(ctx context.Context, j *job) error {
		from, to := io.Pipe()
		select {
		case j.download <- from:
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(downloadWait):
			return errors.New("the browser did not start the download")
		}
		defer context.AfterFunc(ctx, func() { _ = to.CloseWithError(ctx.Err()) })()
		result, err := export.Live(ctx, c.endpoint(s), export.Options{
			Match: pattern, Databases: []int{want.DB}, Format: format, Logf: j.logf, Losses: want.losses(j.logLoss),
			Scanned: func(_ int, examined, total int64) { j.progress(examined, total) },
		}, to)
		_ = to.CloseWithError(err)
		if err == nil {
			j.logf("Exported %s, %s.", human.Count(int(result.Keys), "key", "keys"), human.Bytes(result.Bytes))
		}
		return err
	}}, nil
}

// download sends the file of a running export.
func (c *Console) download(w http.ResponseWriter, r *http.Request) {
	s := c.sessions.of(r)
	if s == nil {
		reply(w, nil, errNoSession)
		return
	}
	name, files := c.jobs.claimDownload(s, r.PathValue("job"))
	var from *io.PipeReader
	if files != nil {
		select {
		case from = <-files:
		case <-r.Context().Done():
		case <-time.After(downloadWait):
		}
	}
	if from == nil {
		reply(w, nil, httpError{http.StatusNotFound, "this download has ended: start the export again"})
		return
	}
	defer from.CloseWithError(errors.New("the download was cancelled"))
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
	if _, err := io.Copy(w, from); err != nil {
		panic(http.ErrAbortHandler) // the browser must not keep a partial file as if it were complete
	}
}

// claimDownload returns the file name and the channel of a session's running export. It succeeds
// only once per export.
func (all *jobs) claimDownload(s *session, id string) (name string, files <-chan *io.PipeReader) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, j := range all.list {
		if j.ID == id && j.session == s && j.State == running && !j.claimed {
			j.claimed = true
			return j.File, j.download
		}
	}
	return "", nil
}
