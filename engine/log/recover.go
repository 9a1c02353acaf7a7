package log

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// segmentFile is a segment file found during recovery.
type segmentFile struct {
	start     uint64
	name      string // path
	size      int64
	allocated int64 // disk space, or 0 if it is unknown
	header    segmentHeader
	bad       error // why the header is invalid
	// recognizable is set if the file starts with the remains of a header. headerless is set if the
	// segment is used although its header is invalid.
	recognizable, headerless bool
}

// recovery finds the end of a log. Scanning only reads; repair then makes the necessary changes.
type recovery struct {
	fs       vfs.FS
	dir      string
	readOnly bool
	applied  uint64   // see skip.go
	skipped  []string // paths of the damaged files

	state state
	segs  []segmentFile
	// leftovers are temporary files.
	leftovers []string

	synced        uint64 // highest offset known to be synced
	syncedLocally uint64 // highest offset known to be synced by this node; see rewrite
	first         int    // segment in which reading started
	last          int    // segment in which the log ends; -1 if none remains
	end           uint64
	link          uint32           // crc of the last record
	torn          bool             // there is data after the end that must be removed
	cause         *CorruptionError // why the log ends there
	terms         []Term
}

// scan reads the log directory.
func (r *recovery) scan() (err error) {
	if r.state, err = loadState(r.fs, r.dir); err != nil {
		return err
	}
	if r.state.truncating {
		if r.readOnly {
			return fmt.Errorf("log: %s is being truncated at offset %d; open it for writing to finish", r.dir, r.state.cut)
		}
		if err := r.finishTruncate(); err != nil {
			return err
		}
	}
	r.synced, r.syncedLocally = r.state.synced, r.state.synced
	if err := r.list(); err != nil {
		return err
	}
	if len(r.segs) == 0 {
		r.last = -1
		if r.synced > 0 || r.state.newest != noSegment {
			name := segmentName(r.state.newest)
			if r.state.newest == noSegment {
				name = segmentName(0)
			}
			return r.corruption(ErrMissingSegment, r.fs.PathJoin(r.dir, name), 0, 0, "no segment is left")
		}
		return nil
	}
	if err := r.checkNewest(); err != nil {
		return err
	}
	if err := r.checkSyncedSegments(); err != nil {
		return err
	}
	r.end, r.link = r.segs[r.first].start, r.segs[r.first].header.link
	return r.findEnd()
}

func (r *recovery) list() error {
	names, err := r.fs.List(r.dir)
	if err != nil {
		return fileError(err)
	}
	slices.Sort(names)
	for _, name := range names {
		path := r.fs.PathJoin(r.dir, name)
		if name == nextName || name == stateTmpName || name == repairTmpName {
			r.leftovers = append(r.leftovers, path)
		}
		if start, ok := parseSegmentName(name); ok {
			r.segs = append(r.segs, segmentFile{start: start, name: path})
		}
	}
	if err := r.readHeaders(); err != nil {
		return err
	}
	for i := range r.segs {
		f := &r.segs[i]
		if f.bad == nil {
			r.synced = max(r.synced, f.header.synced)
			r.syncedLocally = max(r.syncedLocally, f.header.synced)
			if f.header.term.ID != "" {
				r.terms = mergeTerms(r.terms, f.header.term)
			}
		}
	}
	return nil
}

// readHeaders reads the header of every segment. Each costs a disk read, so those of a long log are
// read concurrently.
func (r *recovery) readHeaders() error {
	const maxReaders, minPerReader = 16, 128
	errs := make([]error, min(1+len(r.segs)/minPerReader, maxReaders))
	read := func(reader int) {
		for i := reader; i < len(r.segs) && errs[reader] == nil; i += len(errs) {
			if err := r.segs[i].readHeader(r.fs); errors.Is(err, syscall.EIO) && r.segs[i].start < r.applied && r.segs[i].size > 0 {
				r.segs[i].bad = err
			} else if err != nil {
				errs[reader] = fmt.Errorf("log: reading %s: %w", r.segs[i].name, err)
			}
		}
	}
	var wg sync.WaitGroup
	for reader := 1; reader < len(errs); reader++ {
		wg.Go(func() { read(reader) })
	}
	read(0)
	wg.Wait()
	return cmp.Or(errs...)
}

// readHeader reads the segment header. It returns an error if the file is unreadable or has an
// unsupported version. A corrupt header is recorded in f.bad.
func (f *segmentFile) readHeader(fs vfs.FS) error {
	file, err := fs.Open(f.name)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	f.size, f.allocated = info.Size(), allocatedBytes(info)
	b := make([]byte, segmentHeaderSize)
	if _, err := file.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	f.header, f.bad = decodeSegmentHeader(b)
	if f.bad == nil && f.header.start != f.start {
		f.bad = errHeaderStart
	}
	if f.bad != nil {
		f.header = segmentHeader{previous: noSegment, foreign: decodeFlags(b[104:])}
		f.recognizable = string(b[:8]) == segmentMagic || b[12] == segmentVersion
	}
	if errors.Is(f.bad, ErrVersion) {
		return f.bad
	}
	return nil
}

// checkNewest checks that the newest segment recorded in the state file exists. If only newer
// segments remain, it was dropped before the state file was updated.
func (r *recovery) checkNewest() error {
	newest := r.state.newest
	if newest == noSegment || newest < r.segs[0].start {
		return nil
	}
	i, found := slices.BinarySearchFunc(r.segs, newest, func(f segmentFile, start uint64) int { return cmp.Compare(f.start, start) })
	name := r.fs.PathJoin(r.dir, segmentName(newest))
	switch {
	case !found:
		return r.corruption(ErrMissingSegment, name, newest, 0, "a segment is missing")
	case r.segs[i].bad != nil:
		return r.corruption(ErrCorrupt, name, newest, 0, r.segs[i].bad.Error())
	}
	return nil
}

// checkSyncedSegments sets first to the segment that contains the synced offset. That segment and
// all earlier ones were once durable, so they must form an unbroken chain.
func (r *recovery) checkSyncedSegments() error {
	for i := range r.segs {
		f := &r.segs[i]
		if f.start > r.synced {
			break
		}
		r.first = i
		if f.bad != nil {
			if f.start == r.synced {
				// No part of the segment is known to be synced: it may have been created just
				// before the crash.
				r.first = max(i-1, 0)
				break
			}
			return r.corruption(ErrCorrupt, f.name, f.start, 0, f.bad.Error())
		}
		if i > 0 && f.header.previous != r.segs[i-1].start {
			name := r.fs.PathJoin(r.dir, segmentName(f.header.previous))
			return r.corruption(ErrMissingSegment, name, f.header.previous, 0, "a segment is missing")
		}
	}
	return nil
}

// at returns the index of the segment that contains, or would contain, the record at off, or -1 if
// there is none.
func (r *recovery) at(off uint64) int {
	i, found := slices.BinarySearchFunc(r.segs, off, func(f segmentFile, off uint64) int { return cmp.Compare(f.start, off) })
	if !found {
		i--
	}
	return i
}

// noteTerm adds the term that rec starts, if any.
func (r *recovery) noteTerm(rec *Record) {
	if rec.Kind == KindTerm && validID(string(rec.Payload)) {
		r.terms = mergeTerms(r.terms, Term{ID: string(rec.Payload), Start: rec.Start})
	}
}

// findEnd determines the end of the log and its terms.
func (r *recovery) findEnd() error {
	err := r.readRecords()
	if err == nil {
		err = r.recoverTerms(r.first)
	}
	r.terms = slices.DeleteFunc(mergeTerms(r.state.terms, r.terms...), func(t Term) bool { return t.Start >= r.end })
	return err
}

// readRecords reads from r.end, which is in segment r.first, until it reaches invalid data.
func (r *recovery) readRecords() error {
	for i := r.first; i < len(r.segs); i++ {
		f := &r.segs[i]
		if i > r.first && f.bad == nil && !f.headerless && f.header.link != r.link {
			f.bad = errLink
		}
		if f.bad != nil {
			return r.tail(i-1, r.corruption(ErrCorrupt, f.name, f.start, 0, f.bad.Error()))
		}
		complete, err := r.readSegment(i)
		if err != nil || !complete {
			return err
		}
	}
	return nil
}

// readSegment reads segment i from r.end. It reports whether the segment is complete, that is,
// whether its records end where the next segment starts. Otherwise the log ends in it.
func (r *recovery) readSegment(i int) (complete bool, err error) {
	f := &r.segs[i]
	file, err := r.fs.Open(f.name, vfs.SequentialReadsOption)
	if err != nil {
		return false, fileError(err)
	}
	defer file.Close()
	in := newReader(file, f.start, r.end, f.size)
	for i+1 == len(r.segs) || r.end != r.segs[i+1].start {
		rec, h, err := in.next()
		if err == nil && h.link != r.link {
			err = errLink
		}
		switch {
		case err == io.EOF:
			return false, r.tail(i, r.endOfSegment(i, in.pos, errTruncated))
		case isInvalidRecord(err):
			return false, r.tail(i, r.endOfSegment(i, in.pos, err))
		case err != nil:
			return false, fmt.Errorf("log: reading %s: %w", f.name, err)
		}
		r.end, r.link = h.end(), h.crc
		r.synced = max(r.synced, h.synced)
		if !f.header.foreign {
			r.syncedLocally = max(r.syncedLocally, h.synced)
		}
		r.noteTerm(&rec)
	}
	return true, nil
}

// endOfSegment returns the error to report if the log must not end here, in segment i.
func (r *recovery) endOfSegment(i int, pos int64, reason error) *CorruptionError {
	if i+1 < len(r.segs) && r.segs[i+1].bad == nil && r.segs[i+1].header.previous == r.end {
		return r.corruption(ErrMissingSegment, r.fs.PathJoin(r.dir, segmentName(r.end)), r.end, 0, "a segment is missing")
	}
	return r.corruption(ErrCorrupt, r.segs[i].name, r.end, pos, reason.Error())
}

// tail ends the log at r.end in segment last, or before the first segment if last is -1. It
// classifies the remaining bytes as empty, a torn tail, or the remainder of a corrupt log.
func (r *recovery) tail(last int, corruption *CorruptionError) error {
	r.last, r.cause = last, corruption
	r.torn = last+1 < len(r.segs)
	for i := max(last, 0); i < len(r.segs); i++ {
		f := &r.segs[i]
		from := f.start
		if i == last {
			from = r.end
		}
		rest, err := f.scanRest(r.fs, from)
		if err != nil {
			return fmt.Errorf("log: reading %s: %w", f.name, err)
		}
		r.torn = r.torn || rest.dirty
		if !r.isForeign(i) {
			r.synced = max(r.synced, rest.synced)
		}
	}
	// The oldest remaining segment is always durable, because its header defines the log's start.
	if r.synced > r.end || (last < 0 && r.end > 0) {
		corruption.Synced = max(r.synced, r.end)
		return corruption
	}
	return nil
}

// isForeign reports whether the synced offsets in segment i's records refer to another node. When
// the flag changes, the new header is synced before any record is written. A segment with an
// invalid header is therefore assumed to have the same flag as its predecessor.
func (r *recovery) isForeign(i int) bool {
	for i > 0 && r.segs[i].bad != nil {
		i--
	}
	return r.segs[i].bad == nil && r.segs[i].header.foreign
}

// scanRest inspects the contents of the file after offset from.
func (f *segmentFile) scanRest(fs vfs.FS, from uint64) (trailingData, error) {
	file, err := fs.Open(f.name, vfs.SequentialReadsOption)
	if err != nil {
		return trailingData{}, err
	}
	defer file.Close()
	in := newReader(file, f.start, from, f.size)
	return in.scanRest(in.pos)
}

func (r *recovery) corruption(kind error, file string, off uint64, pos int64, reason string) *CorruptionError {
	return &CorruptionError{File: file, Offset: off, Pos: pos, Synced: r.synced, Reason: reason, kind: kind}
}

// repair durably removes everything after the end, so that it can never be mistaken for part of the
// log.
func (r *recovery) repair() error {
	for _, name := range r.leftovers {
		if err := r.fs.Remove(name); err != nil {
			return fileError(err)
		}
	}
	if !r.torn {
		return nil
	}
	for i := len(r.segs) - 1; i > r.last; i-- {
		if err := r.fs.Remove(r.segs[i].name); err != nil {
			return fileError(err)
		}
	}
	if err := fsutil.SyncDir(r.fs, r.dir); err != nil {
		return fileError(err)
	}
	if r.last < 0 {
		return nil
	}
	f := &r.segs[r.last]
	if err := zeroFrom(r.fs, f.name, (&segment{start: f.start}).position(r.end), f.size); err != nil {
		return fmt.Errorf("log: truncating the torn tail of %s: %w", f.name, err)
	}
	return nil
}

// rewrite writes the records of segment i again, unchanged, unless this node is known to have
// synced them. If a sync failed in an earlier process, the kernel may have marked their pages clean
// although they are not on disk. The next sync would skip them, and a later power loss would leave
// a hole in the log.
func (r *recovery) rewrite(i int, file vfs.File) error {
	s, end := segment{start: r.segs[i].start}, r.end
	if i < r.last {
		end = r.segs[i+1].start
	}
	pos := int64(0)
	if r.syncedLocally > s.start {
		pos = s.position(r.syncedLocally)
	}
	b := make([]byte, readBufferSize)
	for to := s.position(end); pos < to; {
		part := b[:min(int64(len(b)), to-pos)]
		n, err := file.ReadAt(part, pos)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		clear(part[n:]) // a crash may have truncated trailing zeros
		if _, err := file.WriteAt(part, pos); err != nil {
			return err
		}
		pos += int64(len(part))
	}
	return nil
}

// zeroFrom overwrites a file from pos to size with zeros and syncs it.
func zeroFrom(fs vfs.FS, name string, pos, size int64) error {
	file, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	zeros := make([]byte, readBufferSize)
	for err == nil && pos < size {
		n := min(int64(len(zeros)), size-pos)
		_, err = file.WriteAt(zeros[:n], pos)
		pos += n
	}
	return fsutil.SyncAndClose(file, err)
}
