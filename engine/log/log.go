package log

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

// Record limits.
const (
	// MaxRecordSize is the maximum length of a record, including its header and slots.
	MaxRecordSize = 1 << 31
	// MaxSlots is the maximum number of slots that a record can list.
	MaxSlots = 16384
)

// Policy determines when a record counts as stable. It corresponds to Redis's appendfsync.
type Policy int32

// Sync policies.
const (
	Always Policy = iota // stable once synced to disk
	// EverySec makes a record stable once it is written to the operating system, and syncs in the
	// background at least once a second.
	EverySec
	// No makes a record stable once it is written to the operating system, which decides when to
	// sync it.
	No
)

var policyNames = [...]string{"always", "everysec", "no"}

// String returns the policy's name as used in the configuration.
func (p Policy) String() string {
	if p < 0 || int(p) >= len(policyNames) {
		return fmt.Sprintf("Policy(%d)", int32(p))
	}
	return policyNames[p]
}

// ParsePolicy is the inverse of String.
func ParsePolicy(s string) (p Policy, ok bool) {
	for i, name := range policyNames {
		if s == name {
			return Policy(i), true
		}
	}
	return 0, false
}

// Kind identifies the type of a record's payload.
type Kind uint8

// Record kinds. The log itself interprets only KindTerm.
const (
	KindBatch    Kind = 1 // a committed batch
	KindTerm     Kind = 2 // the start of a term; the payload is its replication ID
	KindFlushAll Kind = 3 // deletion of all keys
	KindDeltas   Kind = 4 // a committed batch in which some values are differences from earlier ones
)

// Record is a decoded log record, as returned by a Cursor.
type Record struct {
	Kind       Kind
	Start, End uint64 // log offsets of the record's first byte and of the byte after its last
	Synced     uint64 // the synced offset when the record was appended
	WallMillis int64  // append time in Unix milliseconds
	Slots      []uint16
	Payload    []byte
}

// Term is a period with a single primary. It covers the records from Start up to the next term's
// Start.
type Term struct {
	ID    string // replication ID, 40 hex digits
	Start uint64 // offset of the record that started the term
}

// Options configures a log. The zero value of each field selects its default.
type Options struct {
	// FS is the file system that holds the segments; vfs.Default if nil. Like an operating system,
	// it must allow a file to be synced while it is being written.
	FS vfs.FS
	// SegmentSize is a segment's capacity for records, 64 MiB by default. It may change between
	// runs.
	SegmentSize int64
	// BufferSize limits the unwritten bytes held in memory, 1 MiB by default. Append flushes the
	// buffer before exceeding the limit. A single larger record is buffered in full.
	BufferSize int
	// Policy is the initial sync policy; see SetPolicy.
	Policy Policy
	// SyncInterval is the interval between background syncs under EverySec. The default is 500 ms,
	// so that the interval plus the sync stays within one second.
	SyncInterval time.Duration
	// Prewrite zero-fills segments before use under Always, which speeds up each sync on file
	// systems that overwrite in place.
	Prewrite bool
	// ReadOnly opens the log for reading and verification only. The directory is not modified, and
	// a torn tail is ignored instead of truncated.
	ReadOnly bool
	// Foreign indicates that the appended records come from another node; see SetForeign.
	Foreign bool
	// Logger receives events of interest to an operator. If nil, they are discarded.
	Logger *slog.Logger
	// OnFailure is called once, on one of the log's goroutines, when a sync has failed and the log
	// accepts no more records. It must not call Close.
	OnFailure func(error)
	// Now is the clock for Record.WallMillis and the age of segments; time.Now if nil.
	Now func() time.Time
	// OnReadError is called with the path of a segment that a reader has failed to open or read, or
	// has found to be corrupt, or that has been deleted. It must not block.
	OnReadError func(path string)
	// Sibling, if set, names a file beside the log's directory that identifies their parent. If both
	// it and the active segment disappear, the log stops instead of continuing in a new segment.
	Sibling string
	// Applied returns the offset before which the caller needs no record, all of which have been
	// synced. If it is set, Open calls it after finding damage, and skips damage that affects no
	// later record. It reports the skipped files to OnReadError.
	Applied func() (uint64, error)
}

func (o *Options) setDefaults() {
	o.FS = cmp.Or(o.FS, vfs.Default)
	if o.SegmentSize <= 0 {
		o.SegmentSize = 64 << 20
	}
	if o.BufferSize <= 0 {
		o.BufferSize = 1 << 20
	}
	if o.SyncInterval <= 0 {
		o.SyncInterval = 500 * time.Millisecond
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.OnReadError == nil {
		o.OnReadError = func(string) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
}

// Log is an open log. Its methods are safe for concurrent use.
type Log struct {
	o    Options
	fs   vfs.FS
	dir  string
	torn bool // see TornTail

	// Invariant: start <= synced <= written <= end. Written under mu; read without it.
	start, synced, written, end atomic.Uint64
	policy                      atomic.Int32
	lastSync                    atomic.Int64                    // duration of the last sync, in ns
	syncStart                   atomic.Pointer[time.Time]       // start time of the sync in progress
	delayed                     atomic.Uint64                   // see Stats.Delayed
	writeErr                    atomic.Pointer[writeError]      // see Err
	corruption                  atomic.Pointer[CorruptionError] // see Corruption

	// syncMu is held while syncing or writing the state file.
	syncMu sync.Mutex
	// savedNewest is the newest segment recorded in the state file, or noSegment. Guarded by
	// syncMu.
	savedNewest uint64
	// savedSynced is the synced offset recorded in the state file.
	savedSynced atomic.Uint64

	mu sync.Mutex
	// cond is signalled when writing, preparing or writeErr changes.
	cond sync.Cond
	// buf holds the records from the written offset on or, during a write, those after the ones
	// being written. It never holds records of two segments.
	buf []byte
	// spare is the most recently written buffer, retained for reuse.
	spare []byte
	// unwritten holds the bytes of a failed write. They start at the written offset and precede
	// buf.
	unwritten   []byte
	writing     bool
	link        uint32 // crc of the last record appended
	segs        []*segment
	next        *segment // preallocated; has no header or final name yet
	preparing   bool
	nextTry     time.Time // when to retry a failed preallocation
	terms       []Term
	stateDirty  bool // terms or segs changed since the state file was written
	closed      bool // accepts no more records
	filesClosed bool
	foreign     bool // see SetForeign
	holds       []*Hold
	counters    Stats

	waiters   waiters // callbacks waiting for Stable
	followers waiters // callbacks waiting for Written

	// Preallocating a segment can take arbitrarily long and must not delay callbacks, so the
	// preallocator and the notifier are separate goroutines.
	wakeSyncer, wakePreallocator, wakeNotifier chan struct{}
	quit                                       chan struct{}
	goroutines                                 sync.WaitGroup
	trimmers                                   sync.WaitGroup // see closeSealed
	closeOnce                                  sync.Once
	closeErr                                   error
}

// Open opens the log in dir, creating it if necessary, and finds its end. It truncates a torn tail,
// that is, invalid data at or after the highest offset known to be synced. Invalid data before that
// offset results in a *CorruptionError.
func Open(dir string, o Options) (*Log, error) {
	o.setDefaults()
	l := &Log{
		o:                o,
		fs:               o.FS,
		dir:              dir,
		wakeSyncer:       make(chan struct{}, 1),
		wakePreallocator: make(chan struct{}, 1),
		wakeNotifier:     make(chan struct{}, 1),
		quit:             make(chan struct{}),
	}
	l.cond.L = &l.mu
	l.policy.Store(int32(o.Policy))
	if !o.ReadOnly {
		if err := createDir(l.fs, dir); err != nil {
			return nil, fileError(err)
		}
	}
	r, err := scanLog(dir, &o)
	if err != nil {
		return nil, err
	}
	if r.torn {
		o.Logger.Warn("log has a torn tail", "dir", dir, "end", r.end, "synced", r.synced, "cut", !o.ReadOnly)
	}
	l.adopt(r)
	if o.ReadOnly {
		l.writeErr.Store(&writeError{err: ErrReadOnly})
		l.waiters.close(r.end)
		l.followers.close(r.end)
		return l, nil
	}
	if err := l.makeWritable(r); err != nil {
		_ = l.closeFiles()
		return nil, err
	}
	if err := l.SetForeign(o.Foreign); err != nil {
		_ = l.closeFiles()
		return nil, err
	}
	// The recovered records are synced now, so the next Open must not take them for a torn tail.
	if r.end > r.state.synced {
		if err := l.saveState(r.end); err != nil {
			l.warnUnsaved(err)
		}
	}
	for _, run := range []func(){l.runSyncer, l.runPreallocator, l.runNotifier} {
		l.goroutines.Go(run)
	}
	return l, nil
}

// createDir creates dir durably.
func createDir(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(dir); err == nil {
		return nil
	}
	if err := fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return fsutil.SyncDir(fs, fs.PathDir(dir))
}

// adopt initializes the log from the results of recovery.
func (l *Log) adopt(r *recovery) {
	now, age := l.o.Now(), time.Duration(math.MaxInt64)
	// Downtime does not age a segment: a former primary needs its log to save a rollback.
	lastSeen := now.UnixMilli()
	if r.last >= 0 {
		lastSeen = min(lastSeen, r.segs[r.last].header.wall)
	}
	for i := range r.segs[:r.last+1] {
		f := &r.segs[i]
		used := int64(r.end - f.start)
		if i < r.last {
			used = int64(r.segs[i+1].start - f.start)
		}
		// If the clock was set back, a header may be older than its predecessor, or in the future.
		age = max(min(age, time.Duration(lastSeen-f.header.wall)*time.Millisecond), 0)
		l.segs = append(l.segs, &segment{
			start: f.start, name: segmentName(f.start), began: now.Add(-age),
			reserved: used, nameSynced: true, sealed: true, foreign: f.header.foreign,
		})
	}
	l.link, l.terms, l.savedNewest = r.link, r.terms, r.state.newest
	l.savedSynced.Store(r.state.synced)
	l.torn, l.stateDirty = r.torn, len(r.skipped) > 0
	l.foreign = r.last >= 0 && r.segs[r.last].header.foreign
	if len(r.segs) > 0 {
		l.start.Store(r.segs[0].start)
	}
	for _, off := range []*atomic.Uint64{&l.synced, &l.written, &l.end} {
		off.Store(r.end)
	}
}

// makeWritable truncates the torn tail, makes the recovered records durable (after a process crash
// they may exist only in the page cache), and opens the last segment for writing.
func (l *Log) makeWritable(r *recovery) error {
	if err := r.repair(); err != nil {
		return err
	}
	if r.last < 0 {
		return l.beginFirstSegment()
	}
	l.trimRecovered(r)
	for i := r.first; i <= r.last; i++ {
		file, err := l.fs.OpenReadWrite(r.segs[i].name, vfs.WriteCategoryUnspecified)
		if err != nil {
			return fileError(err)
		}
		l.segs[i].file = file
		if err := r.rewrite(i, file); err != nil {
			return fmt.Errorf("log: rewriting %s: %w", r.segs[i].name, fileError(err))
		}
		if err := file.Sync(); err != nil {
			return fmt.Errorf("log: syncing %s: %w", r.segs[i].name, err)
		}
		if i < r.last {
			l.segs[i].file = nil
			if err := file.Close(); err != nil {
				return fileError(err)
			}
		}
	}
	if err := fsutil.SyncDir(l.fs, l.dir); err != nil {
		return fileError(err)
	}
	active := l.active()
	active.sealed = false
	if err := active.reserve(max(active.reserved, l.o.SegmentSize)); err != nil {
		// The log is readable, and becomes writable as soon as there is disk space.
		l.setNoSpace(err)
		return nil
	}
	return l.prewriteActive(r.end)
}

// beginFirstSegment initializes a new log.
func (l *Log) beginFirstSegment() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.foreign = l.o.Foreign
	if err := l.beginSegment(0); err != nil {
		return err
	}
	if err := l.syncSegments(l.segs); err != nil {
		return fileError(err)
	}
	l.active().nameSynced = true
	return l.prewriteActive(0)
}

func (l *Log) prewrites() bool { return l.o.Prewrite && l.Policy() == Always }

// prewriteActive zero-fills the segment that is active when the log is opened, to speed up its
// syncs; see segment.prewrite.
func (l *Log) prewriteActive(from uint64) error {
	if !l.prewrites() {
		return nil
	}
	return l.active().prewrite(from, nil)
}

func (l *Log) active() *segment { return l.segs[len(l.segs)-1] }

// TornTail reports whether Open found data after the last valid record. That is normally a write
// that a power failure interrupted, but it may be a corrupt record whose sync was not yet recorded.
// For the server.
func (l *Log) TornTail() bool { return l.torn }

// Start returns the offset of the oldest retained record.
func (l *Log) Start() uint64 { return l.start.Load() }

// End returns the offset after the last appended record.
func (l *Log) End() uint64 { return l.end.Load() }

// Written returns the offset up to which the log has been written to the operating system.
func (l *Log) Written() uint64 { return l.written.Load() }

// Synced returns the offset up to which the log has been synced to disk.
func (l *Log) Synced() uint64 { return l.synced.Load() }

// Policy returns the current sync policy.
func (l *Log) Policy() Policy { return Policy(l.policy.Load()) }

// SetPolicy changes the sync policy with immediate effect.
func (l *Log) SetPolicy(p Policy) {
	l.policy.Store(int32(p))
	wake.Notify(l.wakeSyncer)
	wake.Notify(l.wakeNotifier)
}

// BeginTerm appends a record that starts a new term, makes it durable, and adds
// it to the history. id is the replication ID, 40 hex digits.
func (l *Log) BeginTerm(id string) error {
	if !validID(id) {
		return fmt.Errorf("log: %q is not a replication ID", id)
	}
	end, err := l.Append(KindTerm, nil, []byte(id))
	if err != nil {
		return err
	}
	size, _ := recordSize(nil, [][]byte{[]byte(id)})
	l.mu.Lock()
	l.terms = mergeTerms(l.terms, Term{ID: id, Start: end - uint64(size)})
	l.stateDirty = true
	l.mu.Unlock()
	if err := l.Sync(); err != nil {
		return err
	}
	if err := l.saveStateIfDirty(); err != nil {
		// The record is durable, so the term has started regardless.
		l.warnUnsaved(err)
	}
	return nil
}

// saveStateIfDirty writes the state file if its contents have changed. It is called by BeginTerm,
// the syncer and Close.
func (l *Log) saveStateIfDirty() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	unsaved := l.stateDirty
	l.mu.Unlock()
	if !unsaved {
		return nil
	}
	// No sync can start meanwhile, so a slow write of the file counts as a slow sync.
	start := time.Now()
	l.syncStart.Store(&start)
	defer l.waiters.notify(l.wakeNotifier)
	defer l.syncStart.Store(nil)
	return l.saveState(l.synced.Load())
}

// saveState writes the state file. The log must be durable up to synced. The caller holds syncMu.
func (l *Log) saveState(synced uint64) error {
	l.mu.Lock()
	s := state{synced: synced, newest: l.newestDurableSegment(), terms: slices.Clone(l.terms)}
	l.stateDirty = false
	l.mu.Unlock()
	err := saveState(l.fs, l.dir, s)
	if err != nil {
		l.mu.Lock()
		l.stateDirty = true
		l.mu.Unlock()
		return err
	}
	l.savedNewest = s.newest
	l.savedSynced.Store(synced)
	return nil
}

// newestDurableSegment returns the start of the newest segment whose name and header are synced.
// The caller holds mu.
func (l *Log) newestDurableSegment() uint64 {
	for i := len(l.segs) - 1; i >= 0; i-- {
		if l.segs[i].nameSynced {
			return l.segs[i].start
		}
	}
	return noSegment
}

// warnUnsaved logs a failure to save the state file. Nothing depends on the file yet, and the
// syncer retries.
func (l *Log) warnUnsaved(err error) {
	l.o.Logger.Warn("failed to save the log's state file; retrying", "dir", l.dir, "err", err)
}

// Terms returns the term history, oldest first. The history outlives dropped segments.
func (l *Log) Terms() []Term {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.terms)
}

// term returns the current term. The caller holds mu.
func (l *Log) term() Term {
	if len(l.terms) == 0 {
		return Term{}
	}
	return l.terms[len(l.terms)-1]
}

func (l *Log) segmentPath(start uint64) string { return l.fs.PathJoin(l.dir, segmentName(start)) }

// Close writes and syncs all records and stops the log's goroutines. It is idempotent.
func (l *Log) Close() error {
	l.closeOnce.Do(func() { l.closeErr = l.close() })
	return l.closeErr
}

func (l *Log) close() error {
	var sealErr error
	if !l.o.ReadOnly {
		if active, missing := l.checkActive(); missing {
			sealErr = l.Seal(active) // Open needs the newest segment
		}
	}
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	var err error
	if !l.o.ReadOnly {
		err = l.Sync()
		if errors.Is(err, ErrStalled) && l.Recover() == nil {
			err = l.Sync()
		}
		close(l.quit)
		l.goroutines.Wait()
		if err == nil {
			l.mu.Lock()
			l.stateDirty = true // persist the final synced offset
			l.mu.Unlock()
			err = l.saveStateIfDirty()
		}
	}
	l.waiters.close(l.Stable())
	l.followers.close(l.Written())
	return errors.Join(sealErr, err, l.closeFiles())
}

func (l *Log) closeFiles() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.filesClosed = true
	l.trimmers.Wait()
	var errs []error
	for _, s := range l.segs {
		if s.file != nil {
			errs = append(errs, s.file.Close())
			s.file = nil
		}
	}
	if l.next != nil {
		errs = append(errs, l.next.file.Close(), l.fs.Remove(l.fs.PathJoin(l.dir, nextName)))
		l.next = nil
	}
	return errors.Join(errs...)
}

// Stats is a snapshot of the log's counters.
type Stats struct {
	Start, End, Written, Synced uint64
	Policy                      Policy
	Segments                    int
	DiskBytes                   int64 // disk space used by segments
	Buffered                    int   // bytes not yet written
	Records                     uint64
	Writes                      uint64 // write calls
	Syncs                       uint64
	SyncTime                    time.Duration // total time spent in syncs
	LastSync                    time.Duration // duration of the last sync
	MaxSync                     time.Duration // duration of the longest sync
	// Delayed counts how often a caller had to wait for a slow sync under EverySec.
	Delayed uint64
	Stalled bool // see ErrStalled
	Failed  bool // see ErrFailed
}

// Stats returns a snapshot of the log's counters.
func (l *Log) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.counters
	s.Start, s.End, s.Written, s.Synced = l.Start(), l.End(), l.Written(), l.Synced()
	s.Policy = l.Policy()
	s.Delayed = l.delayed.Load()
	s.Segments = len(l.segs)
	for _, seg := range l.segs {
		s.DiskBytes += seg.diskBytes()
	}
	if l.next != nil {
		s.DiskBytes += l.next.diskBytes()
	}
	s.Buffered = int(s.End - s.Written)
	err := l.Err()
	s.Stalled, s.Failed = errors.Is(err, ErrStalled), errors.Is(err, ErrFailed)
	return s
}
