package epoch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/engine/wake"
)

// ErrCorrupt means that a node's Raft state is corrupt. Raft would panic on it, apply it, or
// continue with part of it missing.
var ErrCorrupt = errors.New("epoch: the Raft state is corrupt")

// The keys under which Raft stores its term and its vote.
const (
	currentTerm   = "CurrentTerm"
	voteTerm      = "LastVoteTerm"
	voteCandidate = "LastVoteCand"
)

// verifiedStore reads and verifies a whole Store once, and then serves all reads from memory. Raft
// therefore never applies or replicates bytes that have changed on disk since, and never gets a
// read error, on which it would panic. Snapshots keep the log to a few thousand small entries.
type verifiedStore struct {
	Store
	dir stateDir

	// watermarkMu orders the writes of the watermark. It is acquired before mu.
	watermarkMu wake.Mutex

	mu        sync.Mutex
	entries   []raft.Log // with consecutive indexes
	numbers   map[string]uint64
	candidate []byte
	// votedIn is the term of the vote for candidate. Raft writes the two separately.
	votedIn  uint64
	snapshot storedSnapshot
}

// verifyStore loads a member's store. The error wraps ErrCorrupt unless it may be transient.
func verifyStore(store Store, dir stateDir) (*verifiedStore, error) {
	s := &verifiedStore{Store: store, dir: dir, numbers: make(map[string]uint64)}
	for _, step := range []func() error{s.loadVote, s.loadSnapshot, s.loadEntries, s.checkWatermark} {
		if err := catchCorruption(step); err != nil {
			return nil, unreadable(err)
		}
	}
	s.update(func() {})
	return s, nil
}

// catchCorruption turns a panic into ErrCorrupt. raft-wal and bbolt do not validate their files,
// and bbolt reads through a memory mapping, where a wrong offset causes a fault.
func catchCorruption(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrCorrupt, r)
		}
	}()
	return fn()
}

func (s *verifiedStore) loadVote() (err error) {
	for _, key := range []string{currentTerm, voteTerm} {
		if s.numbers[key], err = s.Store.GetUint64([]byte(key)); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	if s.votedIn = s.numbers[voteTerm]; s.votedIn > s.numbers[currentTerm] {
		return fmt.Errorf("a vote in term %d, but the term is %d", s.votedIn, s.numbers[currentTerm])
	}
	s.candidate, err = s.Store.Get([]byte(voteCandidate))
	return err
}

func (s *verifiedStore) loadEntries() error {
	first, err1 := s.Store.FirstIndex()
	last, err2 := s.Store.LastIndex()
	if err := errors.Join(err1, err2); err != nil || last == 0 {
		return err
	}
	if next := s.snapshot.meta.Index + 1; first > next {
		return fmt.Errorf("entries %d to %d are missing", next, first-1)
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := s.Store.GetLog(i, &l); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if l.Index != i || !sealEntry(&l) {
			return fmt.Errorf("entry %d does not match its checksum", i)
		}
		s.entries = append(s.entries, l)
	}
	return nil
}

// sealEntry adds a checksum to an entry that has none, and reports whether the entry is intact. The
// checksum is the entry's Extensions, which older releases store and replicate without reading:
//
//	CRC-32C(4, little endian) of: index(uvarint) term(uvarint) type(1) data
func sealEntry(l *raft.Log) (intact bool) {
	head := append(binary.AppendUvarint(binary.AppendUvarint(nil, l.Index), l.Term), byte(l.Type))
	sum := binary.LittleEndian.AppendUint32(nil, crc32.Update(checksum(head), castagnoli, l.Data))
	if len(l.Extensions) == 0 {
		l.Extensions = sum
	}
	return bytes.HasPrefix(l.Extensions, sum)
}

// update applies a change that is already durable to the copy in memory and to the watermark.
func (s *verifiedStore) update(change func()) {
	s.watermarkMu.Lock()
	defer s.watermarkMu.Unlock()
	s.updateLocked(change)
}

func (s *verifiedStore) updateLocked(change func()) {
	s.mu.Lock()
	change()
	w := s.watermark()
	s.mu.Unlock()
	s.dir.raiseWatermark(w)
}

func (s *verifiedStore) bounds() (first, last uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entries) == 0 {
		return 0, 0
	}
	return s.entries[0].Index, s.entries[len(s.entries)-1].Index
}

// FirstIndex implements raft.LogStore.
func (s *verifiedStore) FirstIndex() (uint64, error) {
	first, _ := s.bounds()
	return first, nil
}

// LastIndex implements raft.LogStore.
func (s *verifiedStore) LastIndex() (uint64, error) {
	_, last := s.bounds()
	return last, nil
}

// GetLog implements raft.LogStore.
func (s *verifiedStore) GetLog(index uint64, l *raft.Log) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entries) == 0 || index < s.entries[0].Index || index > s.entries[len(s.entries)-1].Index {
		return raft.ErrLogNotFound
	}
	*l = s.entries[index-s.entries[0].Index]
	return nil
}

// StoreLog implements raft.LogStore.
func (s *verifiedStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It rejects corrupt entries, which a leader of an older
// release may send.
func (s *verifiedStore) StoreLogs(logs []*raft.Log) error {
	entries, sealed := make([]raft.Log, len(logs)), make([]*raft.Log, len(logs))
	for i, l := range logs {
		entries[i], sealed[i] = *l, &entries[i]
		if !sealEntry(sealed[i]) {
			return fmt.Errorf("epoch: the leader's entry %d does not match its checksum", l.Index)
		}
	}
	if err := s.Store.StoreLogs(sealed); err != nil {
		return err
	}
	s.update(func() { s.entries = append(s.entries, entries...) })
	return nil
}

// DeleteRange implements raft.LogStore.
func (s *verifiedStore) DeleteRange(first, last uint64) error {
	s.watermarkMu.Lock()
	defer s.watermarkMu.Unlock()
	if _, end := s.bounds(); last >= end {
		if err := s.dir.removeWatermark(); err != nil {
			return err
		}
	}
	if err := s.Store.DeleteRange(first, last); err != nil {
		return err
	}
	s.updateLocked(func() {
		s.entries = slices.DeleteFunc(s.entries, func(l raft.Log) bool { return first <= l.Index && l.Index <= last })
	})
	return nil
}

// GetUint64 implements raft.StableStore.
func (s *verifiedStore) GetUint64(key []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.numbers[string(key)], nil
}

// SetUint64 implements raft.StableStore.
func (s *verifiedStore) SetUint64(key []byte, value uint64) error {
	if err := s.Store.SetUint64(key, value); err != nil {
		return err
	}
	s.update(func() { s.numbers[string(key)] = value })
	return nil
}

// Get implements raft.StableStore. Raft uses it only for voteCandidate.
func (s *verifiedStore) Get([]byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.candidate, nil
}

// Set implements raft.StableStore.
func (s *verifiedStore) Set(key, value []byte) error {
	if string(key) != voteCandidate {
		return fmt.Errorf("epoch: unknown Raft key %q", key)
	}
	if err := s.Store.Set(key, value); err != nil {
		return err
	}
	s.update(func() { s.candidate, s.votedIn = bytes.Clone(value), s.numbers[voteTerm] })
	return nil
}
