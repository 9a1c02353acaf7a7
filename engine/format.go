package engine

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/notice"
)

// A store keeps the oldest data format that can hold its keys, so that older releases can open it,
// replicate it and restore it for as long as possible. The first commit of a key that needs a newer
// format is preceded by these steps:
//
//	1  replace and sync the directory's version file
//	2  append a log record that sets keys.FormatKey
//
// Replicas take the same steps when they receive that record. Two invariants follow:
//
//   - In the log and in Pebble, keys.FormatKey precedes all data that needs its format.
//   - The version file never names an older format than keys.FormatKey.
//
// The file names a newer format after a crash between the steps, after the record was truncated,
// and while another node's data is installed (Install, Repair). Open then corrects it.
// It also does while the log has deltas; see format_deltas.go.

// MaxFormat is the newest data format that this release reads and writes.
const MaxFormat = datadir.MaxFormat

// ErrFormatVetoed indicates that a write needs a newer data format, and that the callback of
// OnFormatRaise has rejected it. It wraps the callback's error. Nothing was written.
var ErrFormatVetoed = errors.New("the write needs a newer data format")

// formatState is the data format of a store.
type formatState struct {
	mu sync.Mutex // serializes raises; see locks.go
	// fileMu keeps RewriteVersion from undoing a raise. No other lock is taken under it.
	fileMu sync.Mutex
	// logged is the value of keys.FormatKey. announced is raised before the record is appended, so
	// it covers everything that a reader of the log can have seen.
	logged, announced atomic.Int32
}

func (f *formatState) set(format int) {
	f.announced.Store(int32(format))
	f.logged.Store(int32(format))
}

// Format returns the store's data format, from 1 to MaxFormat. All data and log records that were
// read from the store before the call have this format or an older one, except for deltas; see
// DeltaFormat.
func (s *Store) Format() int { return int(s.format.announced.Load()) }

// SlotFormat is like Format for the data of the slots, which excludes the catalog and the log.
func (s *Store) SlotFormat() int {
	if format := s.Format(); format != catalogUpdateFormat && format != datadir.LargeDeltaFormat {
		return format
	}
	return catalogFormat
}

// OnFormatRaise registers fn to be called before a write or a slot import that needs a newer data
// format than the store has. If fn returns an error, the write fails with ErrFormatVetoed. Without
// a callback, the format is raised whenever it is needed. Followers do not call it.
//
// With Options.LogDeltas, fn is also asked for DeltaFormat, about ten times a second. An error then
// only means that whole values are logged.
//
// fn runs under slot locks and must not block. Call OnFormatRaise once, before serving traffic.
func (s *Store) OnFormatRaise(fn func(format int) error) { s.hooks.onFormatRaise = fn }

func (s *Store) hasFormat(format int) bool { return int(s.format.logged.Load()) >= format }

// permitFormat returns an error if the store may not be raised to format.
func (s *Store) permitFormat(format int) error {
	if s.hasFormat(format) || s.hooks.onFormatRaise == nil {
		return nil
	}
	if err := s.hooks.onFormatRaise(format); err != nil {
		return fmt.Errorf("%w: %w", ErrFormatVetoed, err)
	}
	return nil
}

// permitType is called before a record of a type other than the core types is written. It checks
// for a veto now rather than at commit time, so that a veto fails one command and not the whole
// commit, which several clients may share.
func (t *Txn) permitType(typ keys.Type) error {
	if t.s.hasFormat(typ.Format()) {
		return nil
	}
	t.mayRaise = true
	return t.s.permitFormat(typ.Format())
}

// raiseForWrites raises the format to the one that the transaction's records need. Records that
// were rolled back or replaced do not count.
func (t *Txn) raiseForWrites() error {
	format := 1
	for _, o := range t.set.All(t.set.Start()) {
		if o.Meta && o.Kind == writeset.OpSet && !o.Superseded {
			var h keys.Header
			_, _ = h.Decode(o.Val) // only the type matters, which is decoded first
			format = max(format, h.Type.Format())
		} else if db, _, ok := keys.ParseCatalog(o.Key); ok {
			format = max(format, formatOfCatalog(db))
		}
	}
	return t.s.raiseFormat(format)
}

// raiseFormat raises the store's format, unless it is already at least format. The world lock must
// be held in either mode, which keeps the store from becoming a follower.
func (s *Store) raiseFormat(format int) error {
	if s.hasFormat(format) {
		return nil
	}
	s.format.mu.Lock()
	defer s.format.mu.Unlock()
	if s.hasFormat(format) {
		return nil
	}
	if err := s.writable(); err != nil {
		return err
	}
	if s.following.Load() {
		return ErrReplica
	}
	if err := s.announceFormat(format); err != nil {
		return err
	}
	var r logrecord.Record
	r.Add(writeset.OpSet, keys.FormatKey, []byte{byte(format)})
	_, err := s.applier.commitRecord(&r)
	if err != nil && !errors.Is(err, ErrUncertain) {
		s.format.announced.Store(s.format.logged.Load())
	}
	return err
}

// announceFormat prepares for the log record that raises the format.
func (s *Store) announceFormat(format int) error {
	if format <= s.Format() {
		return nil
	}
	s.format.fileMu.Lock()
	defer s.format.fileMu.Unlock()
	if err := s.dir.WriteVersion(s.deltas.raise(format)); err != nil {
		return fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	s.format.announced.Store(int32(format))
	return nil
}

// RewriteVersion replaces the directory's version file, whose damage would otherwise show only at
// the next start. For the server.
func (s *Store) RewriteVersion() error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if err := s.writable(); err != nil {
		return err
	}
	s.format.fileMu.Lock()
	defer s.format.fileMu.Unlock()
	return s.dir.WriteVersion(s.DirectoryFormat())
}

// publishFormat applies the log record that raises the format.
func (s *Store) publishFormat(value []byte) error {
	format, err := logrecord.DecodeFormat(value)
	if err == nil && !s.hasFormat(format) {
		s.format.set(format)
		notice.Log(s.o.Logger, "store: raised the data format; older releases can no longer read this data", "format", format)
	}
	return err
}

// loadFormat reads the format of a store whose log has been replayed, and corrects the version
// file.
func (l *loader) loadFormat() error {
	s, format := l.s, 1
	value, closer, err := s.db.Get(keys.FormatKey)
	if err == nil {
		format, err = logrecord.DecodeFormat(value)
		if err = errors.Join(err, closer.Close()); err != nil {
			return err
		}
	} else if !errors.Is(err, pebble.ErrNotFound) {
		return storeerr.Wrap(err)
	}
	s.format.set(format)
	s.deltas.announced.Store(s.deltas.needed())
	format = s.DirectoryFormat()
	if s.o.ReadOnly {
		return nil
	}
	v, err := s.dir.ReadVersion()
	if err != nil || v.Format == format {
		return err
	}
	err = s.dir.WriteVersion(format)
	if err != nil && v.Format > format { // a full disk must not prevent the start
		s.o.Logger.Warn("store: failed to lower the directory's version; older releases will reject it", "err", err)
		return nil
	}
	return err
}
