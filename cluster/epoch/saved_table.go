package epoch

import (
	"errors"
	"io/fs"
	"time"
)

// Every node saves its latest table. A voter cannot rely on its log instead: Raft replays the log
// only once there is a quorum, and then passes through all earlier tables, in which the node may
// belong to a shard whose data it no longer has. The saved table supersedes those.

// saveInterval is the minimum time between two background saves of the table.
const saveInterval = time.Second

// loadTable restores the table of the previous run. Without one, the node finds the Raft group
// through its log or through gossip.
func (g *Group) loadTable() {
	body, err := g.readCorrected(tableFile)
	if err == nil {
		g.saved, err = decodeTable(body)
	}
	if err != nil {
		g.saved, g.tableLost = empty(), !errors.Is(err, fs.ErrNotExist)
	}
	if g.tableLost {
		g.o.Logger.Error("failed to read the saved slot table; waiting for the current one", "err", err)
	}
	g.table.Store(g.saved)
}

// skipReplay keeps a member that has not started from publishing the earlier tables in its log.
func (m *member) skipReplay() {
	publish := m.fsm.publish
	m.replayEnd, _ = m.log.LastIndex() // reads cannot fail
	m.fsm.publish = func(t *Table) {
		if !m.mayHavePassed(t) {
			publish(t)
		}
	}
}

// mayHavePassed reports whether t may be older than the table that this node has lost.
func (m *member) mayHavePassed(t *Table) bool {
	last, _ := m.log.LastIndex() // the leader may truncate the log
	return t.Version < min(m.replayEnd, last)
}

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
