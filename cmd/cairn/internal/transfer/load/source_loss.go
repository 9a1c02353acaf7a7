package load

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/server/wire"
)

// errSourceLostData keeps a source that has lost its data from erasing what may be the last copy.
var errSourceLostData = errors.New("the source is empty or lacks most of its keys, and has a new replication ID, as after a restart " +
	"without persistence; the target keeps the data that it has received (--replace discards it)")

// checkSourceLoss returns errSourceLostData if a copy from another history has less than half of the
// keys that it would replace. A source that restarts empty often receives writes before its
// snapshot starts.
func (f *follower) checkSourceLoss(l *Loader, c *sourceCopy, empty bool) error {
	switch {
	case !f.filled || c.id == f.history:
		return nil
	case empty:
		return errSourceLostData
	}
	sourceKeys, err := f.session.countSourceKeys(l.ctx, f.link.state().addr)
	if wire.IsReply(err, "NOPERM") || wire.IsReply(err, "ERR unknown") {
		return nil
	} else if err != nil {
		return fmt.Errorf("counting the source's keys: %w", err)
	}
	return f.checkCopySize(l, 2*sourceKeys)
}

func (m *Migration) countSourceKeys(ctx context.Context, addr string) (int64, error) {
	var sourceKeys int64
	err := withConn(ctx, m.Source, addr, func(conn *wire.Conn) error {
		info, err := conn.Info("keyspace")
		for _, counts := range info {
			var n int64
			_, _ = fmt.Sscanf(counts, "keys=%d", &n) // other fields count as 0
			sourceKeys += n
		}
		return err
	})
	return sourceKeys, err
}

// checkCopySize returns errSourceLostData if the target has more than limit keys of this source. It
// scans, because the target's counts include expired keys and those of other shards.
func (f *follower) checkCopySize(l *Loader, limit int64) error {
	err := l.scanCopy(l.ctx, f.shard, allDatabases, func(_ int, names []string) error {
		if limit -= int64(len(names)); limit < 0 {
			return errSourceLostData
		}
		return nil
	})
	if wire.IsReply(err, "NOPERM") {
		return nil
	}
	return err
}
