package engine

import (
	"slices"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// A shard of a standby cluster stores how far it has copied the active cluster, as one opaque
// value. The value is in the same log as the data, so a shard that loses writes also loses the
// progress that covers them.

// StandbyFormat is the data format that introduced the progress of a standby.
const StandbyFormat = datadir.LargeDeltaFormat

// DelegateExpiry specifies whether a suspension of expiry is permanent, because another cluster
// deletes the keys. A purge then does not wait for its end, and leaves expired keys and links to
// missing keys to that cluster. For the server.
func (s *Store) DelegateExpiry(on bool) { s.expiries.delegated.Store(on) }

// StandbyProgress returns the value stored by SetStandbyProgress, or nil. The caller must not
// modify it. For the server.
func (s *Store) StandbyProgress() []byte {
	if value := s.standby.Load(); value != nil {
		return *value
	}
	return nil
}

// SetStandbyProgress stores the progress of a standby in a commit of its own, and returns the end
// of that record. admit is called under the world lock, and can veto the write. For the server.
func (s *Store) SetStandbyProgress(value []byte, admit func() error) (Offset, error) {
	t := s.NewTxn()
	defer t.Discard()
	t.LockWorld()
	if err := admit(); err != nil {
		return 0, err
	}
	if err := s.permitFormat(StandbyFormat); err != nil {
		return 0, err
	}
	if err := s.raiseFormat(StandbyFormat); err != nil {
		return 0, err
	}
	value, previous := slices.Clone(value), s.standby.Load()
	t.set.Add(writeset.OpSet, 0, writeset.Hash(keys.StandbyKey), keys.StandbyKey, value).Undo = func() { s.standby.Store(previous) }
	s.standby.Store(&value)
	err := t.Commit()
	return t.Barrier(), err
}
