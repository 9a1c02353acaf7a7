package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/keyhistory"
	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// The console reads the backup storage with its own credentials, and no ACL applies there. It
// therefore checks the user's permissions on the nodes first. The user must be allowed to read the
// setting backup-url. To see or restore an earlier value of a key, the user must also be allowed to
// read a live key of that name and type.

const previewSize = 64 << 10 // bytes of an earlier value that the page shows

// backupsView is the content of the backups page.
type backupsView struct {
	Catalog *restore.Catalog `json:"catalog"` // nil if backups are off
	Locked  bool             `json:"locked"`  // keys cannot be read without --identity
}

// withBackups calls fn with the backup storage, if the session's user may know its location.
// Requests run one at a time, since each can need much memory and bandwidth.
func (c *Console) withBackups(ctx context.Context, s *session, fn func(*restore.Source) error) error {
	url, err := restore.Locate(ctx, c.endpoint(s))
	if err != nil && (c.BackupURL == "" || !errors.Is(err, restore.ErrNoBackupURL)) {
		return err
	}
	url = cmp.Or(c.BackupURL, url)
	select {
	case c.backupSem <- struct{}{}:
		defer func() { <-c.backupSem }()
	case <-ctx.Done():
		return ctx.Err()
	}
	src, err := restore.OpenSource(url, c.Identities)
	if err == nil {
		err = fn(src)
	}
	if errors.As(err, new(restore.RequestError)) {
		return httpError{http.StatusBadRequest, err.Error()}
	}
	return err
}

// backups returns the recovery windows and the named backups.
func (c *Console) backups(s *session, r *http.Request) (any, error) {
	var out backupsView
	err := c.withBackups(r.Context(), s, func(src *restore.Source) (err error) {
		if out.Catalog, err = src.Catalog(r.Context()); err != nil {
			return err
		}
		out.Locked = out.Catalog.Encrypted && len(c.Identities) == 0
		return nil
	})
	if errors.Is(err, restore.ErrNoBackupURL) {
		err = nil
	}
	return out, err
}

// checkReadable returns a node's error unless the user may read a key as the given type. If kind is
// empty, permission for any one type suffices. A node checks permissions before it reads the key,
// so the result does not depend on the key's current value.
func (c *Console) checkReadable(ctx context.Context, s *session, db int, key, kind string) error {
	probes := map[string][]string{
		"string": {"GETRANGE", key, "0", "0"},
		"list":   {"LRANGE", key, "1", "0"},
		"zset":   {"ZRANGE", key, "1", "0"},
		"hash":   {"HGET", key, ""},
		"set":    {"SSCAN", key, "0", "COUNT", "1"},
		"stream": {"XRANGE", key, "+", "-"},
	}
	if kind != "" {
		probe := probes[kind]
		if probe == nil {
			probe = []string{"DUMP", key}
		}
		probes = map[string][]string{kind: probe}
	}
	return c.withKey(ctx, s, db, []string{"TYPE", key}, key, func(conn *wire.Conn, _ wire.Value) (err error) {
		for _, probe := range probes {
			if _, err = do(conn, probe...); err == nil || wire.IsReply(err, "WRONGTYPE") {
				return nil
			}
		}
		return err
	})
}

// pastKey identifies a key at a time, or in a named backup.
type pastKey struct {
	DB  int
	Key string // quoted if it is binary
	At  string
}

func (p pastKey) name() string {
	if name, ok := unquoted(p.Key); ok {
		return name
	}
	return p.Key
}

// past returns a key's earlier value.
func (c *Console) past(s *session, r *http.Request) (any, error) {
	var want pastKey
	if err := read(r, &want); err != nil {
		return nil, err
	}
	v, err := c.readPast(r.Context(), s, want)
	if err != nil {
		return nil, err
	}
	// The page shows plain text without quotes, as in the key browser, so that it can format JSON.
	if text, ok := unquoted(v.Text); ok && v.Type == "string" && human.IsText(text) {
		v.Text = text
	}
	return v, nil
}

func (c *Console) readPast(ctx context.Context, s *session, want pastKey) (v *keyhistory.Value, err error) {
	if want.At == "" {
		return nil, httpError{http.StatusBadRequest, "choose a time or a named backup"}
	}
	if err := c.checkReadable(ctx, s, want.DB, want.name(), ""); err != nil {
		return nil, err
	}
	err = c.withBackups(ctx, s, func(src *restore.Source) (err error) {
		v, err = keyhistory.Preview(ctx, src, want.DB, want.name(), want.At, previewSize)
		return err
	})
	if err == nil && v.Exists {
		err = c.checkReadable(ctx, s, want.DB, want.name(), v.Type)
	}
	if err != nil {
		return nil, err
	}
	return v, nil
}

func (c *Console) planRestore(ctx context.Context, s *session, want jobRequest) (*job, error) {
	past := pastKey{want.DB, want.Key, want.At}
	v, err := c.readPast(ctx, s, past)
	if err != nil {
		return nil, err
	}
	key, target := past.name(), want.Prefix+past.name()
	if !v.Exists {
		return nil, httpError{http.StatusNotFound, human.Word(key) + " did not exist at " + repo.FormatTime(v.Time)}
	}
	state := jobState{
		Title: "Restore " + human.Word(key),
		Plan:  fmt.Sprintf("Restores the %s as of %s\ninto %s in database %d.", v.Type, repo.FormatTime(v.Time), human.Word(target), want.DB),
	}
	// With its original expiry time, the restored key would expire immediately.
	expired := v.ExpireAt > 0 && v.ExpireAt <= time.Now().UnixMilli()
	if expired {
		state.Plan += "\nIt has expired since, so it gets the TTL that it had then."
	}
	existed, err := c.exists(ctx, s, want.DB, target)
	switch {
	case existed && want.Prefix != "":
		return nil, httpError{http.StatusConflict, human.Word(target) + " already exists: rename or delete it first"}
	case existed:
		state.Warning = "The current value of " + human.Word(target) + " is overwritten."
	}
	return &job{jobState: state, run: func(ctx context.Context, j *job) error {
		// The user's permissions may have changed since the plan was made.
		if err := c.checkReadable(ctx, s, want.DB, key, v.Type); err != nil {
			return err
		}
		if exists, err := c.exists(ctx, s, want.DB, target); err != nil {
			return err
		} else if exists && !existed {
			return fmt.Errorf("%s was created after the plan was made, so nothing was restored", human.Word(target))
		}
		return c.withBackups(ctx, s, func(src *restore.Source) error {
			at, err := src.RestoreKey(ctx, restore.KeyRestore{Target: c.endpoint(s), DB: want.DB, Key: key, At: want.At, Prefix: want.Prefix, ShiftTTL: expired})
			if err == nil {
				j.log(human.Word(target) + " now has the value of " + repo.FormatTime(at))
			}
			return err
		})
	}}, err
}

func (c *Console) exists(ctx context.Context, s *session, db int, key string) (found bool, err error) {
	err = c.withKey(ctx, s, db, []string{"TYPE", key}, key, func(_ *wire.Conn, kind wire.Value) error {
		found = kind.Text != "none"
		return nil
	})
	return found, err
}
