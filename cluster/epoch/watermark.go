package epoch

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// Corruption can look like a crash: raft-wal silently ends its log before a bad frame, and bbolt
// falls back to its previous transaction. The voter would then forget entries that it has
// acknowledged, or vote twice in a term. The watermark records how far the store has advanced, and
// a store that is behind it is corrupt.
//
// The watermark is only a lower bound. It therefore needs no sync, and stays valid while an older
// release, which ignores the file, advances the store.

const watermarkFile = "watermark" // in the member's directory

// watermark is stored as its fields in order, little endian, followed by their CRC-32C.
type watermark struct {
	Term, VoteTerm, LastTerm, LastIndex, SnapshotIndex uint64
	CandidateSum, SnapshotSum                          uint32
}

// watermark returns the store's current position. The caller must hold s.mu.
func (s *verifiedStore) watermark() watermark {
	meta := &s.snapshot.meta
	w := watermark{
		Term: s.numbers[currentTerm], VoteTerm: s.votedIn, CandidateSum: checksum(s.candidate),
		LastTerm: meta.Term, LastIndex: meta.Index, SnapshotIndex: meta.Index, SnapshotSum: s.snapshot.sum,
	}
	if n := len(s.entries); n > 0 && s.entries[n-1].Index > meta.Index {
		w.LastTerm, w.LastIndex = s.entries[n-1].Term, s.entries[n-1].Index
	}
	return w
}

// position is like watermark, but acquires s.mu.
func (s *verifiedStore) position() watermark {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watermark()
}

// checkWatermark returns an error if the store has lost or changed something that it had stored.
func (s *verifiedStore) checkWatermark() error {
	switch now, was := s.watermark(), s.dir.loadWatermark(); {
	case now.Term < was.Term:
		return fmt.Errorf("the term is %d, but was %d", now.Term, was.Term)
	case now.VoteTerm < was.VoteTerm, now.VoteTerm == was.VoteTerm && now.CandidateSum != was.CandidateSum:
		return fmt.Errorf("the vote in term %d is lost", was.VoteTerm)
	case cmp.Or(cmp.Compare(now.LastTerm, was.LastTerm), cmp.Compare(now.LastIndex, was.LastIndex)) < 0:
		return fmt.Errorf("the log ends at entry %d, but had reached entry %d", now.LastIndex, was.LastIndex)
	case now.SnapshotIndex == was.SnapshotIndex && now.SnapshotSum != was.SnapshotSum:
		return fmt.Errorf("snapshot %s does not match its checksum", s.snapshot.meta.ID)
	}
	return nil
}

// loadWatermark returns the lowest watermark if the file is missing or torn.
func (d stateDir) loadWatermark() (w watermark) {
	if body, err := d.read(watermarkFile); err == nil {
		_, _ = binary.Decode(body, binary.LittleEndian, &w) // leaves w unchanged if it fails
	}
	return w
}

// raiseWatermark overwrites the watermark. It ignores errors, because the previous one stays valid.
func (d stateDir) raiseWatermark(w watermark) {
	f, err := d.fs.OpenReadWrite(d.join(watermarkFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return
	}
	defer f.Close()
	body, _ := binary.Append(nil, binary.LittleEndian, w) // w has a fixed size
	_, _ = f.WriteAt(appendChecksum(body), 0)
}

// removeWatermark must be called before the end of the log is truncated.
func (d stateDir) removeWatermark() error {
	if err := d.remove(watermarkFile); err != nil {
		return err
	}
	return fsutil.SyncDir(d.fs, d.path)
}
