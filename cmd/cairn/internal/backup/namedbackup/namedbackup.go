// Package namedbackup makes a named backup through client connections. A standalone node does the
// work itself. For a cluster, this package coordinates the shards so that the backup is consistent.
package namedbackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
)

// ErrNeedsCoordinator is returned for a background backup of a cluster.
var ErrNeedsCoordinator = errors.New("a cluster cannot complete a backup in the background")

// A Request describes the backup to make.
type Request struct {
	// Addr is a standalone node, or any node of a cluster.
	Addr string
	// Name must pass repo.CheckName.
	Name string
	// Access applies to all nodes.
	Access wire.Access
	// Background only starts the backup, and leaves its completion to the node.
	Background bool
	// StorageTimeout is how long a node's uploads may keep failing; 0 waits indefinitely.
	StorageTimeout time.Duration
	Losses         *loss.Policy
	// Progress receives the progress, and the reasons for any delays.
	Progress io.Writer
}

// A Result describes a completed backup. Its JSON form is the output of "cairn backup now --json".
type Result struct {
	// Exact is set if writes were paused on all shards simultaneously, for PausedMillis.
	Exact        bool    `json:"exact"`
	PausedMillis float64 `json:"heldMS"`
	// Shards is empty for a standalone node.
	Shards []ShardResult `json:"shards,omitempty"`
	Name   string        `json:"name"`
	Time   time.Time     `json:"time"`
	Size
	Seconds float64 `json:"seconds"`
}

// A ShardResult is one shard's part of a Result.
type ShardResult struct {
	Slots      string `json:"slots"`
	SnapshotBy string `json:"snapshotBy"`
	Size
}

// Size counts the files of a snapshot, and how many of them were not yet in the storage.
type Size struct {
	Files     int64 `json:"files"`
	FilesSent int64 `json:"filesSent"`
	Bytes     int64 `json:"bytes"`
	BytesSent int64 `json:"bytesSent"`
}

// Make makes a backup, and waits until it is completely uploaded. With Background, it returns a nil
// Result once the backup has started.
func Make(ctx context.Context, req Request) (*Result, error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil) // closes all connections
	m := &monitor{out: req.Progress, dial: req.dial, timeout: req.StorageTimeout, abort: abort}
	conn, err := req.dial(ctx, req.Addr)
	if err != nil {
		return nil, err
	}
	// Choosing the log offset takes a flush and a round trip to the storage.
	conn.Timeout = 2 * time.Minute
	info, err := conn.Must("INFO", "cluster")
	if err != nil {
		return nil, err
	}
	if strings.Contains(info.Text, "cluster_enabled:1") {
		return backUpCluster(ctx, req, m)
	}
	return backUpNode(ctx, req, m, conn)
}

// dial returns an authenticated connection that is closed when ctx ends.
func (r Request) dial(ctx context.Context, addr string) (*wire.Conn, error) {
	conn, err := r.Access.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn.CloseOnDone(ctx)
	if err := r.Access.Login(conn); err != nil {
		return conn, err
	}
	return conn, r.Access.Pin.Check(conn)
}

// stoppedWaiting returns the error for a backup that the user or the storage timeout interrupted.
func stoppedWaiting(ctx context.Context, consequence string) error {
	if stalled := (*storageStalledError)(nil); errors.As(context.Cause(ctx), &stalled) {
		return fmt.Errorf("%w; %s", stalled, consequence)
	}
	return fmt.Errorf("stopped waiting; %s", consequence)
}
