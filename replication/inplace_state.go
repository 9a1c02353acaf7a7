package replication

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// resyncState is the durable progress of a resync in place. It is stored as a CRC-32C and JSON.
type resyncState struct {
	// The slots of Done and the store-wide data have all writes up to Applied, unless that is 0.
	// Nothing is from after Reach, which the primary has synced. Terms is their history.
	Done           slotmap.Set
	Applied, Reach engine.Offset
	Terms          []wal.Term
	// Shard and Settled are those of the old store (settled.go).
	Shard   string
	Settled engine.Offset
	// Sizes and Unreadable are for rangePlanner.
	Sizes      []int64
	Unreadable slotmap.Set
}

func (s *resyncState) encode() []byte {
	text, _ := json.Marshal(s) // cannot fail
	return append(u32(crc32.Checksum(text, castagnoli)), text...)
}

// restart makes the resync replace all slots again.
func (s *resyncState) restart() { s.Done, s.Applied = slotmap.Set{}, 0 }

// loadResyncState returns nil unless the store is being replaced in place.
func loadResyncState(store *engine.Store) (*resyncState, error) {
	if store.Resyncing() == nil {
		return nil, nil
	}
	return readResyncState(store)
}

func readResyncState(store *engine.Store) (*resyncState, error) {
	saved, opened, err := store.ResyncProgress()
	s, p := new(resyncState), fields{b: saved}
	if crc := p.u32(); err == nil && (crc != crc32.Checksum(p.b, castagnoli) || json.Unmarshal(p.b, s) != nil || len(s.Sizes) != keys.Slots) {
		err = errors.New("the file is corrupt; if the primary is intact, stop this node and delete resync/")
	}
	if err != nil {
		return nil, fmt.Errorf("replication: reading resync/PROGRESS: %w", err)
	}
	if opened {
		s.restart()
	}
	return s, nil
}

// describeResyncLoss is describeLoss for a half-replaced store, which may be all that is left of
// the data.
func (c *linkConn) describeResyncLoss(f fork) string {
	s := c.resync
	switch shard, _ := c.l.m.shard(); {
	case shard != s.Shard || c.l.m.o.SamePrimary == nil && !c.l.samePrimary(): // an operator has moved this node
	case f.at >= s.Reach || f.cause == forkUpstream:
	case f.at == 0 || f.at < s.Settled || f.cause != forkPromotion:
		return fmt.Sprintf("its log lacks offsets %d to %d of the half-replaced store in resync/", f.at, s.Reach)
	}
	return ""
}

// checkPromotable fails during a resync in place, unless the node has left its shard.
func (m *Manager) checkPromotable() error {
	err := m.Store().Resyncing()
	if err != nil && m.o.Members != nil && len(m.o.Members()) == 0 {
		return nil
	}
	return err
}

// discardResync deletes the files of a resync in place that is complete or was abandoned.
func (m *Manager) discardResync() {
	if err := m.Store().DiscardResync(); err != nil {
		m.o.Logger.Warn("replication: failed to remove the files of an earlier resync", "err", err)
	}
}

// discardUnusedResync deletes the hard links that a crash has left beside a complete store, because
// they keep compactions from freeing space. The files of another history may be its last copy.
func (m *Manager) discardUnusedResync() {
	if !hasData(m.Store()) {
		return
	}
	s, err := readResyncState(m.Store())
	if log := m.Store().Log(); errors.Is(err, fs.ErrNotExist) || err == nil && wal.CommonPoint(s.Terms, s.Reach, log.Terms(), log.End()) > 0 {
		m.discardResync()
	}
}
