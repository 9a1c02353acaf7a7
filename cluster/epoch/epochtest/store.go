package epochtest

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

// OpenStore is an epoch.StoreOpener that uses only files. Every write replaces one file atomically,
// so the store survives restarts and vfs.MemFS.CrashClone, and fails when the file system does.
// That is too slow for more than a few thousand entries.
func OpenStore(files vfs.FS, dir string, _ *slog.Logger) (epoch.Store, error) {
	s := &store{fs: files, path: files.PathJoin(dir, "store")}
	f, err := files.Open(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	if n := len(b) - crc32.Size; n < 0 || crc32.ChecksumIEEE(b[:n]) != binary.LittleEndian.Uint32(b[n:]) {
		return nil, fmt.Errorf("%w: %s", epoch.ErrCorrupt, s.path)
	}
	if err := gob.NewDecoder(bytes.NewReader(b)).Decode(&s.state); err != nil {
		return nil, fmt.Errorf("read %s: %w", s.path, err)
	}
	return s, nil
}

// state is the content of the file. Its maps and slices are replaced and never modified.
type state struct {
	Entries      []raft.Log // with consecutive indexes
	Values       map[string][]byte
	Numbers      map[string]uint64
	Snapshot     *raft.SnapshotMeta
	SnapshotData []byte
}

type store struct {
	fs   vfs.FS
	path string

	writing wake.Mutex // held across a sync, which may be slow and must not block readers

	mu    sync.Mutex
	state state
}

func (s *store) load() state {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// update makes a change visible once it is durable.
func (s *store) update(change func(*state) error) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	next := s.load()
	if err := change(&next); err != nil {
		return err
	}
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(next); err != nil {
		return err
	}
	sealed := binary.LittleEndian.AppendUint32(b.Bytes(), crc32.ChecksumIEEE(b.Bytes()))
	if err := fsutil.ReplaceFile(s.fs, s.path, sealed); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = next
	return nil
}

func (s *store) FirstIndex() (uint64, error) {
	if entries := s.load().Entries; len(entries) > 0 {
		return entries[0].Index, nil
	}
	return 0, nil
}

func (s *store) LastIndex() (uint64, error) {
	if entries := s.load().Entries; len(entries) > 0 {
		return entries[len(entries)-1].Index, nil
	}
	return 0, nil
}

func (s *store) GetLog(index uint64, l *raft.Log) error {
	entries := s.load().Entries
	if len(entries) == 0 || index < entries[0].Index || index > entries[len(entries)-1].Index {
		return raft.ErrLogNotFound
	}
	*l = entries[index-entries[0].Index]
	return nil
}

func (s *store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs rejects gaps, as raft-wal does.
func (s *store) StoreLogs(logs []*raft.Log) error {
	return s.update(func(st *state) error {
		st.Entries = slices.Clip(st.Entries)
		for _, l := range logs {
			if n := len(st.Entries); n > 0 && l.Index != st.Entries[n-1].Index+1 {
				return fmt.Errorf("entry %d does not follow entry %d", l.Index, st.Entries[n-1].Index)
			}
			st.Entries = append(st.Entries, *l)
		}
		return nil
	})
}

func (s *store) DeleteRange(first, last uint64) error {
	return s.update(func(st *state) error {
		st.Entries = slices.DeleteFunc(slices.Clone(st.Entries), func(l raft.Log) bool {
			return first <= l.Index && l.Index <= last
		})
		return nil
	})
}

func (s *store) Set(key, value []byte) error {
	return s.update(func(st *state) error {
		st.Values = with(st.Values, key, bytes.Clone(value))
		return nil
	})
}

func (s *store) SetUint64(key []byte, value uint64) error {
	return s.update(func(st *state) error {
		st.Numbers = with(st.Numbers, key, value)
		return nil
	})
}

// with returns a copy of m in which key has the given value.
func with[V any](m map[string]V, key []byte, value V) map[string]V {
	next := make(map[string]V)
	maps.Copy(next, m)
	next[string(key)] = value
	return next
}

func (s *store) Get(key []byte) ([]byte, error)       { return s.load().Values[string(key)], nil }
func (s *store) GetUint64(key []byte) (uint64, error) { return s.load().Numbers[string(key)], nil }
func (s *store) Snapshots() raft.SnapshotStore        { return snapshots{s} }
func (s *store) IsMonotonic() bool                    { return true }
func (s *store) Close() error                         { return nil }

// HasFreeSpace rewrites the file.
func (s *store) HasFreeSpace() bool { return s.update(func(*state) error { return nil }) == nil }

// snapshots retains only the newest snapshot.
type snapshots struct{ store *store }

func (s snapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{store: s.store, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
		Configuration: c, ConfigurationIndex: configIndex,
	}}, nil
}

func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	if meta := s.store.load().Snapshot; meta != nil {
		return []*raft.SnapshotMeta{meta}, nil
	}
	return nil, nil
}

func (s snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	st := s.store.load()
	if st.Snapshot == nil || st.Snapshot.ID != id {
		return nil, nil, fmt.Errorf("snapshot %s: %w", id, fs.ErrNotExist)
	}
	return st.Snapshot, io.NopCloser(bytes.NewReader(st.SnapshotData)), nil
}

// sink buffers a snapshot until it is closed.
type sink struct {
	bytes.Buffer
	store *store
	meta  raft.SnapshotMeta
	done  bool
}

func (s *sink) ID() string { return s.meta.ID }

func (s *sink) Cancel() error {
	s.done = true
	return nil
}

// Close is idempotent, because both the state machine and Raft call it.
func (s *sink) Close() error {
	if s.done {
		return nil
	}
	s.done, s.meta.Size = true, int64(s.Len())
	return s.store.update(func(st *state) error {
		st.Snapshot, st.SnapshotData = &s.meta, s.Bytes()
		return nil
	})
}
