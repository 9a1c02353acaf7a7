package namedbackup

import (
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/wire"
)

// backUpNode asks a standalone node to make the backup.
func backUpNode(ctx context.Context, req Request, m *monitor, conn *wire.Conn) (result *Result, err error) {
	stop := m.watch(ctx, req.Addr)
	if _, err = conn.Must("CAIRN.BACKUP", "START", req.Name); err == nil && !req.Background {
		result, err = awaitNode(ctx, req.Name, m, conn)
	}
	stop()
	if err != nil && ctx.Err() != nil {
		return nil, stoppedWaiting(ctx, "the node keeps trying to complete the backup")
	}
	return result, err
}

// awaitNode shows the backup's progress until it completes.
func awaitNode(ctx context.Context, name string, m *monitor, conn *wire.Conn) (*Result, error) {
	for {
		s, err := readJobStatus(conn)
		if err != nil {
			return nil, fmt.Errorf("%w; the backup %s has started, and continues if the node is running: see cairn backup list", err, name)
		}
		if s["name"] != name {
			return nil, fmt.Errorf("the node is now making the backup %s and no longer reports on %s", s["name"], name)
		}
		if done, total := s.progress(); total > 0 {
			m.setProgress(done, total)
		}
		switch s["state"] {
		case backup.JobFailed:
			return nil, fmt.Errorf("the backup failed: %s", s["error"])
		case backup.JobDone:
			return &Result{
				Exact: true, Name: name, Time: time.UnixMilli(s.number("wall")), Size: s.size(), Seconds: float64(s.number("took-ms")) / 1000,
			}, nil
		}
		if err := wake.Sleep(ctx, jobPollInterval); err != nil {
			return nil, err
		}
	}
}
