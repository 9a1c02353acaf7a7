// Package nodesconf stores nodes.conf. Package topology defines its format, and seal.go adds
// checksums to it.
//
// The file is replaced atomically, so a crash leaves either the old or the new version.
//
// redis-cli sends up to five SETSLOT commands per slot, and replacing the file takes two syncs. A
// SETSLOT mark is therefore appended to the file, and the caller replaces the file soon afterwards.
// An appended mark survives a process crash, and after SyncMarks also a power failure. A mark that
// is missing or torn leaves the slot in its previous state.
package nodesconf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/engine/fsutil"
)

// Store persists nodes.conf. Stage and AddMark queue contents in order without blocking, and
// callers of Flush and FlushMarks write them. Writes are serialized and each includes everything
// queued so far, so one further write satisfies any number of waiters.
type Store struct {
	fs      vfs.FS
	path    string
	lock    io.Closer
	damaged string

	mu    sync.Mutex // never held during disk I/O
	last  uint64     // sequence number of the latest table or mark
	next  draft
	marks []mark // marks not yet included in a saved table
	// lastMark and syncedMark are the sequence numbers of the latest mark and the latest synced one.
	lastMark, syncedMark uint64
	force                bool // write even if the contents are unchanged

	disk  sync.Mutex // held during disk I/O; acquired before mu
	saved []byte     // the table at the start of the file
	seq   uint64     // sequence number of saved
	size  int64      // file size
	file  vfs.File   // open while marks are being appended, otherwise nil
	// failed is set if the last Flush has failed, and flagged while the file of unsavedSuffix exists.
	failed, flagged bool
}

// unsavedSuffix names the file that records a failed save at shutdown. It is empty, so that it fits
// on a full disk.
const unsavedSuffix = ".unsaved"

// draft is a serialized table and its sequence number.
type draft struct {
	text []byte
	seq  uint64
}

// mark is a line to append to the file, and its sequence number.
type mark struct {
	seq    uint64
	line   string
	inFile bool
}

// Open locks and reads nodes.conf. The returned content is nil if the file is missing or empty.
func Open(files vfs.FS, path string) (*Store, *topology.Saved, error) {
	lock, err := files.Lock(path + ".lock")
	if err != nil {
		return nil, nil, fmt.Errorf("%s is in use by another node: %w", path, err)
	}
	s := &Store{fs: files, path: path, lock: lock}
	file, readErr := readFile(files, path)
	was, repaired, err := parse(file)
	if err = cmp.Or(readErr, err); err != nil {
		_ = lock.Close()
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	if repaired {
		s.damaged = path + ".damaged"
		_ = fsutil.WriteFile(files, s.damaged, file) // it is only for inspection
	}
	if _, err := files.Stat(path + unsavedSuffix); err == nil {
		s.flagged = true
		was.MarkOutdated()
	}
	return s, was, nil
}

// Damaged returns the path at which Open has kept a corrupt file that it could repair, or "".
func (s *Store) Damaged() string { return s.damaged }

// Read parses nodes.conf without locking it. It returns nil if the file is missing or empty.
func Read(files vfs.FS, path string) (*topology.Saved, error) {
	file, err := readFile(files, path)
	if err != nil {
		return nil, err
	}
	was, _, err := parse(file)
	return was, err
}

// readFile treats a missing file as empty.
func readFile(files vfs.FS, path string) ([]byte, error) {
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 4*maxTableSize))
}

func parse(file []byte) (was *topology.Saved, repaired bool, err error) {
	text, repaired, err := unseal(file)
	if err != nil {
		return nil, false, err
	}
	if was, err = topology.ParseConf(bytes.NewReader(text)); err != nil || was.Empty() {
		return nil, false, err
	}
	return was, repaired, nil
}

// Stage queues new contents for the file, which must include all earlier marks. It returns the
// argument for Flush.
func (s *Store) Stage(text []byte) (seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	s.next = draft{text, s.last}
	return s.last
}

// ForceWrite makes the next Flush write even if nothing has changed.
func (s *Store) ForceWrite() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.force = true
}

// Flush returns when the contents with sequence number seq or later are durable.
func (s *Store) Flush(seq uint64) error {
	s.disk.Lock()
	defer s.disk.Unlock()
	s.mu.Lock()
	next, force, marks := s.next, s.force, len(s.marks)
	var appended []byte
	for _, m := range s.marks {
		if m.seq > next.seq {
			appended = append(appended, m.line...)
		}
	}
	s.mu.Unlock()
	if s.seq >= seq && !force {
		return nil
	}
	content := append(sealTable(next.text), appended...)
	if force || !bytes.Equal(next.text, s.saved) || s.size != int64(len(content)) {
		if err := s.replace(content); err != nil {
			s.failed = true
			return err
		}
	}
	s.failed, s.flagged = false, s.flagged && s.fs.Remove(s.path+unsavedSuffix) != nil
	s.saved, s.seq = next.text, next.seq
	s.mu.Lock()
	defer s.mu.Unlock()
	s.force = false
	var rest []mark
	for i, m := range s.marks {
		if m.seq > next.seq {
			m.inFile = m.inFile || i < marks
			rest = append(rest, m)
		}
	}
	s.marks = rest
	return nil
}

// replace is like fsutil.ReplaceFile, but tracks the file's size from the moment of the rename,
// because marks are appended to the new file even if the directory cannot be synced.
func (s *Store) replace(content []byte) error {
	tmp := s.path + fsutil.TempSuffix
	if err := errors.Join(fsutil.WriteFile(s.fs, tmp, content), s.closeFile()); err != nil {
		return err
	}
	if err := s.fs.Rename(tmp, s.path); err != nil {
		return err
	}
	s.saved, s.seq, s.size = nil, 0, int64(len(content)) // not durable until the directory is synced
	return fsutil.SyncDir(s.fs, s.fs.PathDir(s.path))
}

// AddMark queues a line for appending.
func (s *Store) AddMark(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	s.lastMark = s.last
	s.marks = append(s.marks, mark{seq: s.last, line: sealMark(line)})
}

// FlushMarks appends the queued marks that are not yet in the file.
func (s *Store) FlushMarks() error {
	s.disk.Lock()
	defer s.disk.Unlock()
	return s.appendMarks()
}

// SyncMarks returns when the queued marks are durable.
func (s *Store) SyncMarks() error {
	s.mu.Lock()
	last, synced, staged := s.lastMark, s.syncedMark, s.next.seq
	s.mu.Unlock()
	if synced >= last {
		return nil
	}
	if !s.syncAppended() {
		// A repeated sync could succeed without writing anything, so the file is replaced.
		s.ForceWrite()
		if err := s.Flush(staged); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.syncedMark = max(s.syncedMark, last)
	return nil
}

// syncAppended appends and syncs the queued marks, and reports whether they are durable.
func (s *Store) syncAppended() bool {
	s.disk.Lock()
	defer s.disk.Unlock()
	if s.saved != nil && (s.appendMarks() != nil || s.file != nil && s.file.SyncData() != nil) {
		s.saved, s.seq = nil, 0
	}
	return s.saved != nil
}

// TryFlushMarks is like FlushMarks, but returns false instead of waiting for another write.
func (s *Store) TryFlushMarks() (done bool, err error) {
	if !s.disk.TryLock() {
		return false, nil
	}
	defer s.disk.Unlock()
	return true, s.appendMarks()
}

// appendMarks requires that the caller holds s.disk.
func (s *Store) appendMarks() error {
	s.mu.Lock()
	marks := len(s.marks)
	var lines []byte
	for _, m := range s.marks {
		if !m.inFile {
			lines = append(lines, m.line...)
		}
	}
	s.mu.Unlock()
	if len(lines) == 0 {
		return nil
	}
	if s.file == nil {
		f, err := s.fs.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		s.file = f
	}
	if _, err := s.file.WriteAt(lines, s.size); err != nil {
		return errors.Join(err, s.closeFile())
	}
	s.size += int64(len(lines))
	s.mu.Lock()
	for i := range marks {
		s.marks[i].inFile = true
	}
	s.mu.Unlock()
	return nil
}

// closeFile closes the file before it is replaced or after an error. The caller must hold s.disk.
func (s *Store) closeFile() error {
	f := s.file
	if s.file = nil; f == nil {
		return nil
	}
	s.saved, s.seq = nil, 0 // its marks can no longer be synced
	return f.Close()
}

// Close releases the lock on the file. It does not flush.
func (s *Store) Close() error {
	s.disk.Lock()
	defer s.disk.Unlock()
	if s.failed && fsutil.WriteFile(s.fs, s.path+unsavedSuffix, nil) == nil {
		_ = fsutil.SyncDir(s.fs, s.fs.PathDir(s.path)) // Flush has reported the disk's error
	}
	return errors.Join(s.closeFile(), s.lock.Close())
}
