package engine

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
)

// DeltaFormat is the data format of a log that has deltas. Unlike the other formats, it does not
// apply to the stored data: it leaves Store.Format unchanged, can be vetoed at any time, and ends
// when the last delta has left the log. The version file names it before a delta is appended.
const DeltaFormat = datadir.DeltaFormat

const (
	// verdictLifetime is how long an answer of the OnFormatRaise callback is reused.
	verdictLifetime = 100 * time.Millisecond
	// announceRetry is the time between attempts to write the version file.
	announceRetry = 10 * time.Second
	// maxStaleBytes is the value of stale.Set.MaxBytes after recovery.
	maxStaleBytes = 1 << 20
)

// deltaState determines whether commits log deltas, and records where the log has them.
type deltaState struct {
	s         *Store
	enabled   atomic.Bool
	announced atomic.Bool // the version file names DeltaFormat; changed under formatState.fileMu
	verdict   atomic.Pointer[deltaVerdict]
	// end is greater than the start of every record with deltas. It is raised before such a record
	// is appended, so it covers everything that a reader of the log can have seen.
	end atomic.Uint64
	// omitted is the number of bytes that deltas have saved since the last drain began. Recovery
	// has to write them, so they count towards the next drain.
	omitted atomic.Uint64

	unlogged unloggedState
}

type deltaVerdict struct {
	permitted bool
	expires   int64 // by wake.Nanos
}

// SetLogDeltas changes Options.LogDeltas.
func (s *Store) SetLogDeltas(enabled bool) {
	if s.deltas.enabled.Swap(enabled) && !enabled {
		_, _ = s.deltas.seal() // lets Close keep the log from here on; it seals again if necessary
	}
}

// DeltasEnd returns an offset at or after which no record with deltas starts. It covers all log
// that was read before the call. For the server.
func (s *Store) DeltasEnd() Offset { return min(s.log.End(), s.deltas.end.Load()) }

// DirectoryFormat returns the data format that a release must read in order to open the directory.
func (s *Store) DirectoryFormat() int { return s.deltas.raise(s.Format()) }

// LogWholeValues prevents deltas in the slots from the time it returns until release is called,
// which must happen once. It waits for the slots' locks. For the server.
func (s *Store) LogWholeValues(slots []uint16) (release func()) {
	slots = slices.Clone(slots)
	for _, slot := range slots {
		st := &s.slots[slot]
		s.world.RLock()
		st.mu.RLock()
		st.wholeValues.Add(1)
		st.mu.RUnlock()
		s.world.RUnlock()
	}
	return func() {
		for _, slot := range slots {
			s.slots[slot].wholeValues.Add(-1)
		}
	}
}

// raise returns the version of a directory whose stored data has the given format.
func (d *deltaState) raise(format int) int {
	if d.announced.Load() {
		return max(format, DeltaFormat)
	}
	return format
}

// permitted reports whether all readers of the log can apply deltas.
func (d *deltaState) permitted() bool {
	s, last, now := d.s, d.verdict.Load(), wake.Nanos()
	if last != nil && now < last.expires {
		return last.permitted
	}
	ok := !s.mayLackBases() && (s.hooks.onFormatRaise == nil || s.hooks.onFormatRaise(DeltaFormat) == nil)
	d.verdict.CompareAndSwap(last, &deltaVerdict{ok, now + int64(verdictLifetime)})
	return d.verdict.Load().permitted
}

// raiseForLargeDeltas raises the store's format for a delta of a value above delta.MaxSmallValue.
// Unlike DeltaFormat, that format is permanent, because its log record is how replicas and backups
// learn of it before they read such a delta.
func (s *Store) raiseForLargeDeltas() error {
	if err := s.permitFormat(datadir.LargeDeltaFormat); err != nil {
		return err
	}
	return s.raiseFormat(datadir.LargeDeltaFormat)
}

// suspend vetoes deltas for at least the given time.
func (d *deltaState) suspend(period time.Duration) {
	expires := wake.Nanos() + int64(period)
	if last := d.verdict.Load(); last != nil && !last.permitted {
		expires = max(expires, last.expires)
	}
	d.verdict.Store(&deltaVerdict{expires: expires})
}

// announce prepares the directory for a record with deltas.
func (d *deltaState) announce() error {
	if d.announced.Load() {
		return nil
	}
	s := d.s
	s.format.fileMu.Lock()
	defer s.format.fileMu.Unlock()
	if d.announced.Load() {
		return nil
	}
	if err := s.dir.WriteVersion(max(s.Format(), DeltaFormat)); err != nil {
		return fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	d.announced.Store(true)
	notice.Log(s.o.Logger, "store: started to log deltas; older releases cannot open this directory while its log has any", "format", DeltaFormat)
	return nil
}

// noteAppend precedes the append of a record with deltas. Other appends must be excluded.
func (d *deltaState) noteAppend(omitted int) {
	d.end.Store(d.s.log.End() + 1)
	d.omitted.Add(uint64(omitted))
}

// load prepares for the replay of the log from an offset.
func (d *deltaState) load(applied Offset) error {
	s := d.s
	if v, err := s.dir.ReadVersion(); err != nil || v.Format < DeltaFormat {
		return err
	}
	const maxScan = 64 << 20 // the retained log can be far too long to read at each start
	if start := s.log.Start(); start < applied && (applied-start > maxScan || logrecord.MayHaveDeltas(s.log, start, applied)) {
		d.end.Store(applied)
	}
	return s.stale.Load(s.db)
}

// needed reports whether the directory has anything of DeltaFormat.
func (d *deltaState) needed() bool { return d.s.DeltasEnd() > d.s.log.Start() || d.s.stale.Any() }

// seal ends the active log segment if it has deltas, and returns the end of the last one with any.
func (d *deltaState) seal() (end Offset, err error) {
	s := d.s
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	all := s.log.Segments()
	for _, segment := range all {
		if segment.Start >= s.DeltasEnd() {
			return segment.Start, nil
		}
	}
	return s.log.End(), s.log.Seal(all[len(all)-1])
}

// withdraw returns the directory to the format of its stored data, if deltas are disabled. The
// store must be flushed and closing.
func (d *deltaState) withdraw() error {
	s := d.s
	if !d.announced.Load() || d.enabled.Load() {
		return nil
	}
	end, err := d.seal()
	if err == nil {
		err = s.log.Drop(min(end, s.dropper.durable.Load()))
	}
	if err != nil {
		return err
	}
	if d.needed() {
		s.o.Logger.Warn("store: the log's deltas are still needed; older releases cannot open this directory")
		return nil
	}
	notice.Log(s.o.Logger, "store: dropped the log that had deltas", "format", s.Format())
	return s.dir.WriteVersion(s.Format())
}
