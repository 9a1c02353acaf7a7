package epoch

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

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
// bbolt reads its unverified pages again in every write, some of which run on raft-wal's goroutine.
type walMeta struct {
	metadb.BoltMetaDB
	path       string
	corruption atomic.Pointer[error]
}

func (m *walMeta) CommitState(state types.PersistentState) error {
	return m.write(func() error { return m.BoltMetaDB.CommitState(state) })
}

func (m *walMeta) SetStable(key, value []byte) error {
	return m.write(func() error { return m.BoltMetaDB.SetStable(key, value) })
}

// write runs a transaction. Once one has found corruption, all later ones fail.
func (m *walMeta) write(commit func() error) error {
	if err := m.corruption.Load(); err != nil {
		return *err
	}
	err := m.checkPages()
	if err == nil {
		err = catchCorruption(commit)
	}
	if isBadOffset(err) {
		err = unreadable(err)
	}
	if errors.Is(err, ErrCorrupt) {
		m.corruption.Store(&err)
	}
	return err
}

// isBadOffset reports whether a write has failed because of a corrupt page number. Package os
// rejects a negative offset itself, as the operation "writeat".
func isBadOffset(err error) bool {
	failed, ok := errors.AsType[*os.PathError](err)
	return ok && (failed.Op == "writeat" || errors.Is(err, syscall.EFBIG) || errors.Is(err, syscall.EINVAL))
}

// checkPages returns an error if a page extends beyond the file. bbolt would try to add billions of
// pages to its free list, and run out of memory. A page starts with:
//
//	number(8) flags(2) count(2) overflow pages(4)
func (m *walMeta) checkPages() error {
	const maxSize = 16 << 20 // the content takes a few pages
	if info, err := os.Stat(m.path); err == nil && info.Size() > maxSize {
		return fmt.Errorf("%w: %s has %d bytes", ErrCorrupt, m.path, info.Size())
	}
	b, _ := os.ReadFile(m.path) // the write must not fail for lack of a file descriptor
	size := uint64(os.Getpagesize())
	pages := uint64(len(b)) / size
	for i := range pages {
		page := b[i*size:]
		if binary.NativeEndian.Uint64(page) == i && i+uint64(binary.NativeEndian.Uint32(page[12:])) >= pages {
			return fmt.Errorf("%w: page %d of %s is too long", ErrCorrupt, i, m.path)
		}
	}
	return nil
}
