package engine

import (
	"errors"
	iofs "io/fs"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// LogRetention keeps log that recovery no longer needs, so that a replica can resume from it. It
// never grows the log beyond a tenth of the disk, and yields to every other use of the disk. It has
// no effect on a file system that does not report its size.
type LogRetention struct {
	// Period is how long records are kept. 0 disables retention.
	Period time.Duration
	// IfReplicated limits retention to the Period after each call of Store.NoteReplication. If the
	// store is closed within that time, the next Open counts as a call.
	IfReplicated bool
}

// RetentionStats describes how much log the store keeps, and why.
type RetentionStats struct {
	Period      time.Duration // the retention period in effect, or 0
	Bytes       uint64        // disk space of the segments that only LogRetention keeps
	Age         time.Duration // of the oldest segment
	ReplayBytes uint64        // the log that recovery would replay after a crash
	// HeldBytes is the log that recovery and the backlog do not need, but a LogHold keeps, by
	// HoldPurpose. The ranges overlap.
	HeldBytes    [holdPurposes]uint64
	RevokedHolds uint64 // since Open
}

const (
	// retentionShare limits a retained log to 1/retentionShare of the disk.
	retentionShare = 10
	// spareSegments is the free space, in segments, that retention leaves for the log to grow.
	spareSegments = 4
	// retiredGrace is how long a damaged segment stays in the backlog. After a restart, replicas
	// need that time to reconnect and hold its intact records.
	retiredGrace = 15 * time.Second
	// replicatedFile exists in the data directory while LogRetention.IfReplicated is satisfied.
	replicatedFile = "REPLICATED"
)

// logDropper drops the log segments that are not needed for recovery, the backlog, a hold or
// retention. It runs after each flush, and whenever free space has been measured.
type logDropper struct {
	s            *Store
	wake         chan struct{}
	backlog      atomic.Uint64
	retention    atomic.Pointer[LogRetention]
	replicatedAt atomic.Pointer[time.Time] // nil if the store has not replicated
	durable      atomic.Uint64             // the applied offset in Pebble's files
	marked       atomic.Bool               // whether replicatedFile exists
	holds        holdSet
	retired      atomic.Pointer[retiredLog]

	mu sync.Mutex // serializes drops
}

// retiredLog is the last call of logDropper.retire.
type retiredLog struct {
	end Offset
	at  time.Time
}

// SetLogBacklog sets how many bytes of log are retained beyond those needed for recovery.
func (s *Store) SetLogBacklog(bytes uint64) { s.dropper.backlog.Store(bytes) }

// SetLogRetention changes the retention of the log. It takes effect within about a second.
func (s *Store) SetLogRetention(r LogRetention) { s.dropper.retention.Store(&r) }

// NoteReplication records that the store has a replica or a primary now. It does not block. For the
// server.
func (s *Store) NoteReplication() {
	now := s.o.Now()
	if s.dropper.replicatedAt.Swap(&now) == nil {
		wake.Notify(s.dropper.wake)
	}
}

// RetainedLogBytes returns RetentionStats.Bytes. For the server.
func (s *Store) RetainedLogBytes() uint64 { return s.admission.space.Reclaimable() }

// InRetainedLog reports whether retention is in effect, and neither recovery nor the backlog would
// keep the log at off. For the server.
func (s *Store) InRetainedLog(off Offset) bool {
	return s.dropper.period() > 0 && off+uint64(s.o.LogSegmentBytes) <= s.dropper.needed()
}

// ReleaseRetainedLog shortens the retained log as if this many bytes had been written to the disk.
// For the server.
func (s *Store) ReleaseRetainedLog(bytes uint64) {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.writable() == nil {
		s.dropper.drop(bytes)
	}
}

func (d *logDropper) init(s *Store) {
	d.s, d.wake = s, make(chan struct{}, 1)
	s.SetLogBacklog(s.o.LogBacklogBytes)
	s.SetLogRetention(s.o.LogRetention)
}

// openLog opens the log. Damage that affects no record that recovery needs does not prevent that.
func (d *logDropper) openLog(o wal.Options) (*wal.Log, error) {
	s, dir := d.s, d.s.dir.Join(datadir.LogDir)
	// Only a file that is known to be absent permits dropping the log that replicas may need.
	if _, err := s.o.FS.Stat(s.dir.Join(replicatedFile)); !errors.Is(err, iofs.ErrNotExist) {
		now := s.o.Now()
		d.replicatedAt.Store(&now)
		d.marked.Store(err == nil)
	}
	if !s.o.ReadOnly {
		o.Applied = d.appliedBeforeOpen // Check must report all damage
		if err := d.freeSpaceToOpen(dir); err != nil && !errors.Is(err, iofs.ErrNotExist) {
			s.o.Logger.Warn("store: failed to release log on a full disk", "err", err)
		}
	}
	return wal.Open(dir, o)
}

// freeSpaceToOpen deletes the oldest log if the disk has filled up while the store was closed. No
// reader has taken its hold yet, so it frees only the space that Open needs, and leaves the rest to
// drop. Retained log is older than any hold, so this follows the order in loghold.go.
func (d *logDropper) freeSpaceToOpen(dir string) error {
	o := &d.s.o
	avail := func() uint64 {
		if u, err := o.FS.GetDiskUsage(dir); err == nil {
			return u.AvailBytes
		}
		return math.MaxUint64
	}
	if avail() >= o.FreeSpaceReserve {
		return nil
	}
	start, end, err := wal.Extent(o.FS, dir)
	if err != nil || end-start <= o.LogBacklogBytes {
		return err
	}
	applied, err := d.appliedBeforeOpen()
	// The replayed records are flushed, and then compacted.
	want := spareSegments*uint64(o.LogSegmentBytes) + 2*(end-min(applied, end))
	// One round is not enough if the disk is beyond its quota, or uses the blocks reserved for root.
	for free := avail(); err == nil && free < want; free = avail() {
		err = wal.DropOldest(o.FS, dir, want-free, applied-min(applied, o.LogBacklogBytes))
		kept, _, listErr := wal.Extent(o.FS, dir)
		if kept <= start {
			return errors.Join(err, listErr)
		}
		o.Logger.Warn("store: the disk is too full to start; deleted the oldest log. "+
			"A backup that lacks it will have a gap, and a replica will need a full sync", "from", start, "to", kept, "available", free)
		if free > 0 { // some file systems report freed space late
			break
		}
		start = kept
	}
	return err
}

// appliedBeforeOpen reads the applied offset without writing to the disk.
func (d *logDropper) appliedBeforeOpen() (Offset, error) {
	o := d.s.o
	o.OnFailure = nil
	db, err := o.offline(d.s.dir).OpenLSM(true)
	if err != nil {
		return 0, err
	}
	applied, err := db.AppliedOffset(true)
	return applied, errors.Join(err, db.Close())
}

// recovered initializes the offsets, before free space is first measured.
func (d *logDropper) recovered() {
	s := d.s
	d.durable.Store(s.recovery.From)
	s.admission.noteFlushed(s.recovery.From)
	if d.period() > 0 {
		s.admission.space.SetReclaimable(uint64(s.log.DroppableBytes(d.needed())))
	}
}

func (d *logDropper) run() {
	for {
		select {
		case <-d.s.stop:
			return
		case <-d.s.db.Flushed():
			d.afterFlush()
		case <-d.wake:
			d.drop(0)
		}
	}
}

func (d *logDropper) afterFlush() {
	durable, err := d.s.db.AppliedOffset(true)
	if err != nil {
		d.s.o.Logger.Warn("store: failed to read the durable offset", "err", err)
		return
	}
	d.durable.Store(durable)
	d.s.admission.noteFlushed(durable)
	d.drop(0)
}

// needed returns the offset from which the log is kept regardless of holds and retention.
func (d *logDropper) needed() Offset {
	durable, keep := d.durable.Load(), d.backlog.Load()
	if d.s.awaitsIndexer.Load() && !d.s.admission.space.Low() {
		keep = max(keep, indexerBacklog)
	}
	needed := durable - min(keep, durable)
	if r := d.retired.Load(); r != nil && d.s.o.Now().Sub(r.at) >= retiredGrace {
		needed = max(needed, min(durable, r.end))
	}
	return needed
}

// retire takes the log up to end, which is the end of a damaged segment, out of the backlog.
func (d *logDropper) retire(end Offset) {
	if r := d.retired.Load(); r == nil || r.end < end {
		d.retired.Store(&retiredLog{end: end, at: d.s.o.Now()})
	}
}

// replicates reports whether the store has replicated within the retention period. A replica that
// has been away for longer could not resume.
func (d *logDropper) replicates() bool {
	at, period := d.replicatedAt.Load(), d.retention.Load().Period
	return at != nil && period > 0 && d.s.o.Now().Sub(*at) < period
}

// period returns the retention period in effect, or 0.
func (d *logDropper) period() time.Duration {
	if r := d.retention.Load(); !r.IfReplicated || d.replicates() {
		return r.Period
	}
	return 0
}

// drop drops segments. incoming is disk space that counts as used already.
func (d *logDropper) drop(incoming uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, needed := d.s, d.needed()
	d.saveReplicates()
	var revoked Offset
	if u, err := s.o.FS.GetDiskUsage(s.dir.Path); err == nil {
		revoked = d.revokeHolds(needed, u.AvailBytes)
	}
	held, _ := d.oldestHold(needed)
	defer s.admission.space.SetRevocable(held) // revoked log counts until it has been deleted
	droppable := s.log.DroppableBytes(needed)
	if droppable == 0 {
		s.admission.space.SetReclaimable(0)
		return
	}
	before := needed
	if period := d.period(); period > 0 {
		before = min(before, max(revoked, s.log.RetentionStart(period, d.maxLogBytes(uint64(droppable), incoming))))
	}
	if before > s.log.Start() {
		if err := s.log.Drop(before); err != nil {
			s.o.Logger.Warn("store: failed to drop log segments", "err", err)
		}
	}
	var retained int64
	if before < needed {
		retained = s.log.DroppableBytes(needed)
	}
	s.admission.space.SetReclaimable(uint64(retained))
}

// maxLogBytes returns the disk space up to which retention may grow the log. Retention takes only
// half of the spare space. It therefore shrinks gradually as the disk fills, and leaves room for
// bursts and for other nodes on the same disk.
func (d *logDropper) maxLogBytes(droppable, incoming uint64) int64 {
	s, space := d.s, &d.s.admission.space
	spare, total := space.Usable(), space.Total()
	if u, err := s.o.FS.GetDiskUsage(s.dir.Path); err == nil {
		spare, total = u.AvailBytes+droppable, u.TotalBytes
	}
	spare -= min(spare, 2*space.Reserve()) // backups stop at twice the reserve
	spare -= min(spare, incoming+spareSegments*uint64(s.o.LogSegmentBytes))
	return min(int64(total/retentionShare), s.log.Stats().DiskBytes-int64(droppable)+int64(spare/2))
}

// saveReplicates creates or removes replicatedFile. After a failure, the next drop retries.
func (d *logDropper) saveReplicates() {
	dir, replicates := d.s.dir, d.replicates()
	switch {
	case replicates == d.marked.Load():
	case replicates:
		d.marked.Store(fsutil.WriteFile(dir.FS, dir.Join(replicatedFile), nil) == nil && dir.Sync() == nil)
	default:
		d.marked.Store(dir.FS.RemoveAll(dir.Join(replicatedFile)) != nil)
	}
}

func (d *logDropper) stats() RetentionStats {
	st := RetentionStats{Period: d.period(), Bytes: d.s.RetainedLogBytes(), Age: d.s.log.Age()}
	if !d.s.o.ReadOnly {
		st.ReplayBytes = d.s.admission.replayBytes()
		st.HeldBytes, st.RevokedHolds = d.holds.heldBytes(d.needed()), d.holds.revocations.Load()
	}
	return st
}
