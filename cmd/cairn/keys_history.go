package main

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/keyhistory"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/timespec"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// historyArchiveWait is how long keys history waits for the latest changes. By default, nodes
// upload their log every 10 seconds.
const historyArchiveWait = 15 * time.Second

type keysHistoryCmd struct {
	oneKeyArgs `embed:""`
	Since      string `placeholder:"TIME" help:"The start of the time range (default: 24 hours before its end)."`
	Until      string `placeholder:"TIME" help:"The end of the time range (default: now)."`
	Limit      int    `default:"100" placeholder:"N" help:"List at most this many changes, the newest ones (default: ${default})."`
	Wait       bool   `default:"true" negatable:"" help:"Wait up to 15 s for the latest changes to be archived."`
	Partial    bool   `help:"Succeed even if the history has gaps."`
}

// Help is shown by "cairn keys history --help".
func (keysHistoryCmd) Help() string {
	return `Lists when a key changed, from the log in the backup, and prints the commands that show and restore it as it was before.
Parts of the time range that the backup does not cover are listed as gaps. It writes nothing to the cluster.
The exit code is then 1, unless --partial is given or only a default end of the range is beyond the backup.

  cairn keys history 7000 user:42
  cairn keys history 7000 user:42 --since "7d ago" --identity backup.key
  cairn keys history s3://acme/cairn user:42 --since "yesterday 12:00" --until "yesterday 13:00" --json

Times are local unless a zone is given: "2026-12-20T08:14:05Z", "08:14", "yesterday 12:00", "90m ago".
A day without a time, such as "yesterday" or "2026-12-20", includes that entire day.`
}

func (c *keysHistoryCmd) Run(out *output, access *accessFlags) error {
	q, err := c.query(time.Now().Truncate(time.Millisecond))
	if err != nil {
		return err
	}
	q.Progress = out.stderr
	ctx, stop := interruptible()
	defer stop()
	return readError(ctx, c.run(ctx, out, access, &q))
}

func (c *keysHistoryCmd) run(ctx context.Context, out *output, access *accessFlags, q *keyhistory.Query) error {
	src, err := c.open(ctx, access, c.Addr, c.Password)
	if err != nil {
		return err
	}
	h, err := keyhistory.List(ctx, src, *q)
	if err != nil {
		return err
	}
	report := h.Report(q, c.commands(access, src.URL))
	if c.JSON {
		err = printJSON(out, report)
	} else {
		err = report.Print(out.stdout)
	}
	if err != nil {
		return err
	}
	return c.checkGaps(out.policy(map[loss.Option]bool{loss.Partial: c.Partial}), h, q)
}

// checkGaps rejects a history that lacks a part of the requested range. Without --since, that range
// starts with the backup at the earliest. Without --until, it ends with the backup, unless the
// command has waited for a running node.
func (c *keysHistoryCmd) checkGaps(losses *loss.Policy, h *keyhistory.History, q *keyhistory.Query) error {
	if h.Lost {
		return losses.Check(loss.Partial, "the history is incomplete, because a part of the backup's log is missing or corrupt")
	}
	needsEnd := c.Until != "" || c.Wait && !isBackupURL(c.Addr)
	for _, g := range h.Gaps {
		if isEnd := !g.To.Before(q.Until); isEnd && needsEnd || !isEnd && c.Since != "" {
			return losses.Check(loss.Partial, "the history is incomplete from %s to %s: %s", repo.FormatTime(g.From), repo.FormatTime(g.To), g.Why)
		}
	}
	return nil
}

func (c *keysHistoryCmd) query(now time.Time) (q keyhistory.Query, err error) {
	q = keyhistory.Query{DB: c.DB, Until: now, Limit: c.Limit, Branch: strings.Join(c.Branch, ","), Scratch: c.Scratch}
	if q.Key, err = c.name(); err != nil {
		return q, err
	}
	if c.Limit < 1 || c.Limit > keyhistory.MaxLimit {
		return q, usageError("--limit %d: must be from 1 to %d", c.Limit, keyhistory.MaxLimit)
	}
	if c.Wait {
		q.Wait = historyArchiveWait
	}
	if c.Until != "" {
		until, err := parseRangeEnd(c.Until, "23:59:59.999", now)
		if err != nil {
			return q, usageError("--until: %w", err)
		}
		if until.Before(now) {
			q.Until = until
		}
	}
	if q.Since = q.Until.Add(-24 * time.Hour); c.Since != "" {
		if q.Since, err = parseRangeEnd(c.Since, "00:00", now); err != nil {
			return q, usageError("--since: %w", err)
		}
	}
	if q.Since.After(q.Until) {
		return q, usageError("--since %s is after the end of the range, %s", repo.FormatTime(q.Since), repo.FormatTime(q.Until))
	}
	return q, nil
}

// parseRangeEnd parses one end of a time range. A day without a time gets timeOfDay.
func parseRangeEnd(text, timeOfDay string, now time.Time) (time.Time, error) {
	_, notDate := time.Parse(time.DateOnly, text)
	if notDate == nil || strings.EqualFold(text, "yesterday") || strings.EqualFold(text, "today") {
		text += " " + timeOfDay
	}
	return timespec.Parse(text, now, timespec.LocalZone())
}

// commands returns the command lines that reach the same backup and cluster as this one.
func (c *keysHistoryCmd) commands(access *accessFlags, backupURL string) keyhistory.Commands {
	var read []string
	add := func(list *[]string, flag string, values ...string) {
		for _, v := range values {
			if v != "" {
				*list = append(*list, flag, v)
			}
		}
	}
	add(&read, "--identity", c.Identity...)
	add(&read, "--branch", c.Branch...)
	into := []string{"--into", "HOST:PORT"}
	if !isBackupURL(c.Addr) {
		into[1] = withoutPassword(c.Addr)
	}
	if access.TLS {
		into = append(into, "--tls")
	}
	add(&into, "--user", access.User)
	add(&into, "--cacert", access.CACert)
	add(&into, "--cert", access.Cert)
	add(&into, "--cert-key", access.Key)
	return keyhistory.Commands{
		Show:    slices.Concat([]string{"cairn", "keys", "show", backupURL}, read),
		Restore: slices.Concat([]string{"cairn", "restore", backupURL}, read, into),
	}
}

// withoutPassword removes the password from an address argument.
func withoutPassword(addr string) string {
	if !strings.Contains(addr, "://") {
		return addr
	}
	u, err := url.Parse(addr)
	if err != nil {
		return "HOST:PORT"
	}
	user := u.User.Username()
	if u.User = nil; user != "" {
		u.User = url.User(user)
	}
	return u.String()
}
