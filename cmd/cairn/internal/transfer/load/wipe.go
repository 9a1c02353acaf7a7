package load

import (
	"context"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/server/wire"
)

// allDatabases stands for every database in wipe and scanCopy.
const allDatabases = -1

// wipe deletes the keys of some of the source's slots, or of all for nil, from a database.
func (l *Loader) wipe(slots *wire.Shard, db int) error {
	if err := l.awaitAll(); err != nil {
		return err
	}
	end, failed := l.auditWipe(slots, db), l.failed.Load()
	err := l.wipeOnce(slots, db)
	side := l.Scope.Target()
	if _, oneSlot := side.Slot(); err == nil && oneSlot && l.topology.Cluster {
		err = l.wipeOnce(slots, db) // a scan ends early if that slot leaves the node
	}
	end(err == nil && l.failed.Load() == failed)
	return err
}

func (l *Loader) wipeOnce(slots *wire.Shard, db int) error {
	err := l.scanCopy(l.ctx, slots, db, func(db int, names []string) (err error) {
		for i := 0; i < len(names) && err == nil; i++ {
			key := l.Scope.Key(names[i])
			err = l.send(db, slotOf(key), []string{"UNLINK", key})
		}
		return err
	})
	if err != nil {
		return err
	}
	return l.awaitAll()
}

// scanCopy calls fn with the source's names for the target's keys that are from some of its slots,
// or from any for nil. It omits the keys of the other sources. It may be called from any goroutine.
func (l *Loader) scanCopy(ctx context.Context, slots *wire.Shard, db int, fn func(db int, names []string) error) error {
	peers := compare.NewPresence(ctx, l.peers...)
	defer peers.Close()
	own := func(db int, names []string) error {
		if slots != nil {
			names = slices.DeleteFunc(names, func(name string) bool { return !slots.Has(slotOf(name)) })
		}
		names, err := peers.Absent(db, names)
		if err != nil {
			return err
		}
		return fn(db, names)
	}
	owners, err := l.currentOwners(ctx)
	for i := 0; i < len(owners) && err == nil; i++ {
		err = withConn(ctx, l.endpoint, owners[i], func(conn *wire.Conn) (err error) {
			if l.imports != nil { // otherwise SCAN hides the keys that have expired
				err = l.imports.join(conn, owners[i])
			}
			dbs := []int{db}
			if err == nil && db == allDatabases {
				dbs, err = conn.Databases()
			}
			if err != nil {
				return err
			}
			return scanKeys(conn, l.Scope.Target(), dbs, own)
		})
	}
	return err
}
