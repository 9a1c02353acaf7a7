package epoch

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// verifySegments checks the checksums of all batches in the log, of which raft-wal checks only the
// last. They also cover the entries of older releases, which have no checksums of their own.
func (s *walStore) verifySegments() error {
	state, err1 := s.meta.Load(s.dir)
	last, err2 := s.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	for _, info := range state.Segments {
		name := segment.FileName(info)
		b, err := os.ReadFile(filepath.Join(s.dir, name))
		if err != nil {
			return err
		}
		if next := info.BaseIndex + intactEntries(b); next <= cmp.Or(info.MaxIndex, last) {
			return fmt.Errorf("%s: the batch of entry %d does not match its checksum", name, next)
		}
	}
	return nil
}

// intactEntries returns the number of entries in a segment before its first corrupt batch:
//
//	segment: header(32) frames, each padded to a multiple of 8 bytes
//	frame:   type(1) reserved(3) length(4, little endian) payload
//
// In place of a length, a commit frame has the CRC-32C of all bytes since the previous one.
func intactEntries(b []byte) (intact uint64) {
	const segmentHead, head = 32, 8
	var batch, entries uint64
	for at := uint64(segmentHead); at+head <= uint64(len(b)); at += head {
		switch n := binary.LittleEndian.Uint32(b[at+4:]); b[at] {
		case segment.FrameCommit:
			if checksum(b[batch:at]) != n {
				return intact
			}
			intact, batch = entries, at+head
		case segment.FrameEntry:
			entries++
			fallthrough
		case segment.FrameIndex:
			at += (uint64(n) + head - 1) / head * head
		default:
			return intact
		}
	}
	return intact
}

// walMeta is raft-wal's bbolt database, which holds the list of segments, the term and the vote.
// bbolt reads its unverified pages again in every transaction, some of which run on raft-wal's
// goroutine.
type walMeta struct {
	metadb.BoltMetaDB
	path string

	mu         sync.Mutex // keeps the file unchanged during a check
	loaded     bool
	corruption error
}

// maxMetaBytes limits the size of the database, whose content takes a few pages.
const maxMetaBytes = 16 << 20

func (m *walMeta) Load(dir string) (state types.PersistentState, err error) {
	err = m.transact(func() (err error) {
		state, err = m.BoltMetaDB.Load(dir)
		m.loaded = err == nil
		return err
	})
	return state, err
}

func (m *walMeta) GetStable(key []byte) (value []byte, err error) {
	err = m.transact(func() (err error) {
		value, err = m.BoltMetaDB.GetStable(key)
		return err
	})
	return value, err
}

func (m *walMeta) CommitState(state types.PersistentState) error {
	return m.transact(func() error { return m.BoltMetaDB.CommitState(state) })
}

func (m *walMeta) SetStable(key, value []byte) error {
	return m.transact(func() error { return m.BoltMetaDB.SetStable(key, value) })
}

// transact checks the file and runs a transaction. After corruption, all later ones fail.
func (m *walMeta) transact(run func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.corruption != nil {
		return m.corruption
	}
	err := m.check()
	if err == nil {
		err = catchCorruption(run)
	}
	if errors.Is(err, ErrCorrupt) {
		m.corruption = err
	}
	return err
}

func (m *walMeta) check() error {
	if info, err := os.Stat(m.path); err == nil && info.Size() > maxMetaBytes {
		return fmt.Errorf("%w: %s has %d bytes", ErrCorrupt, m.path, info.Size())
	}
	b, err := os.ReadFile(m.path)
	if err != nil {
		// A vote must not fail for lack of a file descriptor, and Load creates a missing file.
		if m.loaded || errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	}
	if err := checkBoltFile(b); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, m.path, err)
	}
	return nil
}
