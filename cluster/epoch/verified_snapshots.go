package epoch

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/hashicorp/raft"
)

// storedSnapshot is a member's newest snapshot. Its index is 0 if there is none.
type storedSnapshot struct {
	meta raft.SnapshotMeta
	data []byte
	sum  uint32 // of data, and of the metadata, which Raft's own checksum omits
}

// seal checks that the metadata describes the table, and computes the checksum.
func (s *storedSnapshot) seal() error {
	t, err := decodeTable(s.data)
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", s.meta.ID, err)
	}
	m := &s.meta
	if m.Version != raft.SnapshotVersionMax || t.Version > m.Index || !slices.Equal(t.Voters, serverIDs(m.Configuration.Servers)) {
		return fmt.Errorf("snapshot %s does not match its metadata", m.ID)
	}
	m.Size = int64(len(s.data))
	b := fmt.Appendln(nil, m.Index, m.Term, m.ConfigurationIndex)
	for _, server := range m.Configuration.Servers {
		b = fmt.Appendln(b, int(server.Suffrage), server.ID, server.Address)
	}
	s.sum = checksum(append(b, s.data...))
	return nil
}

func (s *verifiedStore) loadSnapshot() error {
	all, err := s.Store.Snapshots().List()
	if err != nil || len(all) == 0 {
		return err
	}
	meta, content, err := s.Store.Snapshots().Open(all[0].ID)
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", all[0].ID, err)
	}
	defer content.Close()
	s.snapshot.meta = *meta
	if s.snapshot.data, err = io.ReadAll(io.LimitReader(content, maxFrame+1)); err != nil {
		return err
	}
	return s.snapshot.seal()
}

// Snapshots implements Store.
func (s *verifiedStore) Snapshots() raft.SnapshotStore { return verifiedSnapshots{s} }

// verifiedSnapshots is the raft.SnapshotStore of a verifiedStore. It offers only the newest
// snapshot, because the log may not continue an older one.
type verifiedSnapshots struct{ store *verifiedStore }

func (v verifiedSnapshots) newest() storedSnapshot {
	v.store.mu.Lock()
	defer v.store.mu.Unlock()
	return v.store.snapshot
}

func (v verifiedSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if s := v.newest(); s.meta.Index != 0 {
		return []*raft.SnapshotMeta{&s.meta}, nil
	}
	return nil, nil
}

func (v verifiedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s := v.newest()
	if s.meta.ID != id {
		return nil, nil, fmt.Errorf("snapshot %s: %w", id, fs.ErrNotExist)
	}
	return &s.meta, io.NopCloser(bytes.NewReader(s.data)), nil
}

func (v verifiedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := v.store.Store.Snapshots().Create(version, index, term, c, configIndex, t)
	if err != nil {
		return nil, err
	}
	meta := raft.SnapshotMeta{Version: version, ID: sink.ID(), Index: index, Term: term, Configuration: c, ConfigurationIndex: configIndex}
	return &verifiedSink{SnapshotSink: sink, store: v.store, snapshot: storedSnapshot{meta: meta}}, nil
}

// verifiedSink keeps a copy of the snapshot that it writes.
type verifiedSink struct {
	raft.SnapshotSink
	store    *verifiedStore
	snapshot storedSnapshot
}

func (s *verifiedSink) Write(b []byte) (int, error) {
	s.snapshot.data = append(s.snapshot.data, b...)
	return s.SnapshotSink.Write(b)
}

func (s *verifiedSink) Close() error {
	if err := s.snapshot.seal(); err != nil {
		_ = s.Cancel() // an incomplete snapshot is never read
		return err
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	s.store.update(func() {
		if s.snapshot.meta.Index >= s.store.snapshot.meta.Index {
			s.store.snapshot = s.snapshot
		}
	})
	return nil
}
