package epoch

import "time"

// Every node saves its latest table. A voter cannot rely on its log instead: Raft replays the log
// only once there is a quorum, and then passes through all earlier tables, in which the node may
// belong to a shard whose data it no longer has. The saved table supersedes those.

// saveInterval is the minimum time between two background saves of the table.
const saveInterval = time.Second

// SaveTable makes the current table durable, so that the node does not return to an earlier role
// after a restart.
func (g *Group) SaveTable() error {
	g.saveMu.Lock()
	defer g.saveMu.Unlock()
	t := g.Table()
	if t == g.saved || !t.Formed() {
		return nil
	}
	if err := g.dir.storeTable(t); err != nil {
		return err
	}
	g.saved = t
	return nil
}

// saveTables saves the table after it has changed, and when the Group is closed.
func (g *Group) saveTables() {
	for failing := false; ; {
		closing := g.ctx.Err() != nil
		t, changed := g.changed()
		err := g.SaveTable()
		if err != nil && !failing {
			g.o.Logger.Warn("failed to save the slot table", "err", err)
		}
		if closing {
			return
		}
		if t.Formed() {
			g.pause(nil, saveInterval)
		}
		if failing = err != nil; !failing {
			select {
			case <-changed:
			case <-g.ctx.Done():
			}
		}
	}
}
