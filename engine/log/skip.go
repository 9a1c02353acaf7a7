package log

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math/bits"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// With Options.Applied, Open skips damage that costs the log's owner no record: anything before the
// applied offset, segment headers, and the state file. It deletes nothing, because a backup or a
// replica may need the intact records on either side. A reader that reaches the damage gets
// ErrCorrupt, as if it had occurred after Open.

var errNoLink = errors.New("log: the checksum of the last applied record is unknown")

// scanLog finds the end of the log in dir.
func scanLog(dir string, o *Options) (*recovery, error) {
	strict := &recovery{fs: o.FS, dir: dir, readOnly: o.ReadOnly}
	err := strict.scan()
	damaged := errors.Is(err, ErrCorrupt) || errors.Is(err, syscall.EIO)
	if o.Applied == nil || strict.state.truncating || !damaged && (err != nil || !strict.torn) {
		return strict, err
	}
	applied, appliedErr := o.Applied()
	if appliedErr != nil || !damaged && applied <= strict.end {
		return strict, err
	}
	if !damaged { // an applied record has been synced, so it cannot be torn
		strict.synced = applied
		err = strict.tail(strict.last, strict.cause)
	}
	r := &recovery{fs: o.FS, dir: dir, readOnly: o.ReadOnly, applied: applied}
	var needed *CorruptionError
	if skipErr := r.scanFromApplied(); errors.As(skipErr, &needed) {
		return nil, needed
	} else if skipErr != nil {
		return nil, err
	}
	o.Logger.Warn("skipped log damage that affects no needed record", "dir", dir, "applied", applied, "files", r.skipped)
	for _, name := range r.skipped {
		o.OnReadError(name)
	}
	return r, nil
}

// scanFromApplied is like scan, but requires only the records from r.applied on to be intact.
func (r *recovery) scanFromApplied() (err error) {
	if r.state, err = loadState(r.fs, r.dir); errors.Is(err, ErrCorrupt) {
		r.state, r.skipped = state{newest: noSegment}, []string{r.fs.PathJoin(r.dir, stateName)}
	} else if err != nil {
		return err
	}
	r.synced = max(r.state.synced, r.applied)
	r.syncedLocally = r.synced
	if err := r.list(); err != nil {
		return err
	}
	r.skipHeaders()
	if r.first = r.at(r.applied); r.first >= 0 && r.segs[r.first].bad != nil {
		r.first-- // created just before a crash
	}
	if r.first < 0 || r.state.truncating {
		return ErrDropped
	}
	if err := r.checkNewest(); err != nil {
		return err
	}
	if r.link, err = r.linkAt(r.applied); err != nil {
		return err
	}
	r.end = r.applied
	return r.findEnd()
}

// skipHeaders accepts the segments with corrupt headers that were once durable. The records carry
// their own offsets and links.
func (r *recovery) skipHeaders() {
	for i := range r.segs {
		f := &r.segs[i]
		// A header that is gone entirely may have taken records with it that were synced, but are
		// not known to be.
		listed := r.state.newest != noSegment && f.start <= r.state.newest
		switch {
		case f.bad != nil && (f.start < r.synced || listed && f.recognizable):
			f.bad, f.headerless = nil, true
			r.noteSkipped(f)
		case f.bad == nil && i > 0 && f.header.previous != r.segs[i-1].start:
			r.noteSkipped(&r.segs[i-1]) // it now appears to include the missing segments
		}
	}
}

func (r *recovery) noteSkipped(f *segmentFile) {
	if !slices.Contains(r.skipped, f.name) {
		r.skipped = append(r.skipped, f.name)
	}
}

// linkAt returns the checksum of the record that ends at off, even if that record is corrupt.
// Replicas and backups continue a log only if they agree on it.
func (r *recovery) linkAt(off uint64) (link uint32, err error) {
	i := r.at(off)
	if i < 0 {
		return 0, errNoLink
	}
	f := &r.segs[i]
	if off == 0 || f.start == off && f.bad == nil && !f.headerless {
		return f.header.link, nil
	}
	if link, err = r.linkIn(f, off); err != nil && f.start == off && i > 0 {
		return r.linkIn(&r.segs[i-1], off)
	}
	return link, err
}

// linkIn implements linkAt for one segment. It also collects the segment's terms before off.
func (r *recovery) linkIn(f *segmentFile, off uint64) (link uint32, _ error) {
	file, err := r.fs.Open(f.name, vfs.SequentialReadsOption)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	in, end := newReader(file, f.start, f.start, f.size), f.start
	in.limit = min(f.size, in.seg.position(off))
	err = in.salvage(func(rec *Record, h *recordHeader) {
		if rec.Start != end {
			r.noteSkipped(f)
		}
		end, link = rec.End, h.crc
		r.noteTerm(rec)
	})
	if end == off && off > f.start {
		return link, nil
	}
	r.noteSkipped(f)
	in.limit = f.size
	if _, h, err := in.at(in.seg.position(off)); err == nil {
		return h.link, nil
	}
	if err != nil || off-end < recordHeaderSize || off-end > MaxRecordSize {
		return 0, errNoLink
	}
	last, err := in.peek(in.seg.position(end), int(off-end))
	if err != nil {
		return 0, err
	}
	return originalChecksum(last)
}

// originalChecksum returns the checksum with which a corrupt record was written. It modifies b.
func originalChecksum(b []byte) (uint32, error) {
	stored, length := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	binary.LittleEndian.PutUint32(b[4:], uint32(len(b)))
	computed := crc32.Checksum(b[4:], castagnoli)
	switch diff := stored ^ computed; {
	case diff>>bits.TrailingZeros32(diff) <= 0xff: // damage elsewhere changes more than 8 adjacent bits
		return computed, nil
	case length == uint32(len(b)) && stored != 0:
		return stored, nil
	}
	return 0, errNoLink
}

// salvage calls fn for every intact record from the reader's position on.
func (r *reader) salvage(fn func(*Record, *recordHeader)) error {
	for {
		rec, h, err := r.next()
		switch {
		case err == nil:
			fn(&rec, &h)
		case err == io.EOF:
			return nil
		case !isInvalidRecord(err):
			return err
		default:
			if r.pos, err = r.search(r.pos + 1); err != nil {
				return err
			}
		}
	}
}
