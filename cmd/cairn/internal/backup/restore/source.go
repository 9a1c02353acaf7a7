package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// StorageRetryTimeout is how long an interactive command retries failing storage.
const StorageRetryTimeout = 30 * time.Second

// ErrNoBackupURL indicates that a node is not configured to make backups.
var ErrNoBackupURL = errors.New("backups are not enabled: backup-url is not set")

// A Source is a backup storage with the private keys that decrypt it. It is safe for concurrent
// use.
type Source struct {
	URL    string
	Bucket bucket.Bucket
	Opener *repo.Opener
}

// OpenSource opens the backup storage at url. identities names the files with the private keys.
func OpenSource(url string, identities []string) (*Source, error) {
	b, err := bucket.Open(url, bucket.Options{RetryTimeout: StorageRetryTimeout})
	if err != nil {
		return nil, RequestError{err}
	}
	opener, err := repo.NewOpener(identities)
	if err != nil {
		return nil, RequestError{err}
	}
	return &Source{URL: url, Bucket: b, Opener: opener}, nil
}

// Locate returns the backup-url of a running node, or ErrNoBackupURL.
func Locate(ctx context.Context, e wire.Endpoint) (url string, err error) {
	conn, err := e.Dial(ctx, e.Addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer conn.CloseOnDone(ctx)()
	v, err := conn.Must("CONFIG", "GET", "backup-url")
	if err != nil {
		return "", fmt.Errorf("failed to read backup-url from %s: %w", e.Addr, err)
	}
	if url = v.Field("backup-url").Text; url == "" {
		return "", fmt.Errorf("%w on %s", ErrNoBackupURL, e.Addr)
	}
	return url, nil
}

// KeyRestore describes the restore of one key into a running node or cluster.
type KeyRestore struct {
	Target wire.Endpoint
	DB     int
	Key    string
	// At is a time or the name of a backup.
	At string
	// Prefix is prepended to the key's name. If it is empty, the current key is overwritten.
	Prefix string
	// ShiftTTL restores the remaining TTL instead of the expiry time, which may have passed.
	ShiftTTL bool
}

// RestoreKey restores one key, and returns the time that At resolved to. If the key did not exist
// then, it fails and changes nothing.
func (s *Source) RestoreKey(ctx context.Context, k KeyRestore) (time.Time, error) {
	var messages strings.Builder
	req := Request{URL: s.Bucket.String(), At: k.At, TTL: backup.TTLKeep, Stdout: io.Discard, Stderr: &messages}
	if k.ShiftTTL {
		req.TTL = backup.TTLShift
	}
	j := NewJob(s.Bucket, s.Opener, req)
	err := j.IntoCluster(ctx, "", IntoOptions{
		Target: k.Target, Keys: []string{k.Key}, Databases: []int{k.DB}, Prefix: k.Prefix, Replace: k.Prefix == "",
	})
	if err != nil && messages.Len() > 0 { // the node's error replies are among them
		err = fmt.Errorf("%w\n%s", err, strings.TrimSpace(messages.String()))
	}
	return j.PointInTime(), err
}
