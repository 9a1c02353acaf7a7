package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine/fsutil"
)

// ErrNotRecord indicates that bytes from another node are not the next record of this log: they
// were corrupted in transit or belong to a different history. Nothing was appended.
var ErrNotRecord = errors.New("log: not the next record of this log")

// Verbatim is a record from another node's log, exactly as received. It has been verified but not
// yet appended.
type Verbatim struct {
	Record
	raw       []byte
	link, crc uint32
}

// DecodeRecord decodes and verifies the record at the start of b, which must have the given offset.
// size is the record's length, and is set as soon as b contains the header; ok is false while b
// holds only part of the record. The result's Slots are appended to slots, and its other slices
// alias b. Any error is ErrNotRecord.
func DecodeRecord(b []byte, offset uint64, slots []uint16) (v Verbatim, size int, ok bool, err error) {
	if len(b) < recordHeaderSize {
		return v, 0, false, nil
	}
	h, err := decodeRecordHeader(b, offset, MaxRecordSize)
	if err != nil {
		return v, 0, false, fmt.Errorf("%w: offset %d: %w", ErrNotRecord, offset, err)
	}
	size = int(h.length)
	if len(b) < size {
		return v, size, false, nil
	}
	raw := b[:size:size]
	if !h.checksumOK(raw) {
		return v, size, false, fmt.Errorf("%w: offset %d: %w", ErrNotRecord, offset, errChecksum)
	}
	return Verbatim{Record: h.record(raw, slots), raw: raw, link: h.link, crc: h.crc}, size, true, nil
}

// AppendVerbatim is like Append, but appends a record from another node's log byte for byte. The
// record must directly follow this log's last record. If it starts a term, the term is added to the
// history.
func (l *Log) AppendVerbatim(v *Verbatim) (end uint64, err error) {
	size := int64(len(v.raw))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.ensureSpace(size); err != nil {
		return 0, err
	}
	switch {
	case v.Start != l.end.Load():
		return 0, fmt.Errorf("%w: it has offset %d, this log ends at %d", ErrNotRecord, v.Start, l.end.Load())
	case v.link != l.link:
		return 0, fmt.Errorf("%w: offset %d: %w", ErrNotRecord, v.Start, errLink)
	}
	l.buf = append(l.buf, v.raw...)
	l.link = v.crc
	l.end.Store(v.End)
	l.counters.Records++
	if v.Kind == KindTerm && validID(string(v.Payload)) {
		l.terms = mergeTerms(l.terms, Term{ID: string(v.Payload), Start: v.Start})
		l.stateDirty = true
	}
	return v.End, nil
}

// AppendRaw appends the complete records at the start of raw, which holds another log's bytes from
// the offset at which this log ends. It moves any trailing partial record to the start of raw and
// returns it.
func (l *Log) AppendRaw(raw []byte) (left []byte, err error) {
	rest := raw
	for {
		v, size, ok, err := DecodeRecord(rest, l.End(), nil)
		if err != nil {
			return nil, err
		}
		if !ok {
			return append(raw[:0], rest...), nil
		}
		if _, err := l.AppendVerbatim(&v); err != nil {
			return nil, err
		}
		rest = rest[size:]
	}
}

// Tail returns the offset after the last record and that record's checksum, which identifies the
// entire preceding history.
func (l *Log) Tail() (end uint64, link uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end.Load(), l.link
}

// LinkAt returns the checksum of the record that ends at off. Possible errors are ErrDropped,
// ErrBeyondEnd and ErrNotBoundary.
func (l *Log) LinkAt(off uint64) (uint32, error) {
	if end, link := l.Tail(); off == end {
		return link, nil
	} else if off > end {
		return 0, fmt.Errorf("%w: %d, it ends at %d", ErrBeyondEnd, off, end)
	}
	if off >= l.Written() {
		if _, err := l.Flush(); err != nil {
			if link, ok := l.unwrittenLink(off); ok {
				return link, nil
			}
			return 0, err
		}
	}
	r, err := l.ReadRaw(off)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	b := make([]byte, recordHeaderSize)
	if n, err := r.Read(b); err != nil {
		return 0, err
	} else if n < len(b) {
		return 0, fmt.Errorf("%w: %d", ErrNotBoundary, off)
	}
	h, err := decodeRecordHeader(b, off, MaxRecordSize)
	if err != nil {
		return 0, fmt.Errorf("%w: %d: %w", ErrNotBoundary, off, err)
	}
	return h.link, nil
}

// unwrittenLink is LinkAt for the first record of a failed write. A replica that has everything
// before it must be able to reconnect, so that it can take over.
func (l *Log) unwrittenLink(off uint64) (link uint32, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if off != l.Written() || len(l.unwritten) < recordHeaderSize {
		return 0, false
	}
	h, err := decodeRecordHeader(l.unwritten[:recordHeaderSize], off, MaxRecordSize)
	return h.link, err == nil
}

// Start is the starting point of a log that continues another node's log.
type Start struct {
	Offset uint64
	Link   uint32 // checksum of the record that ends at Offset, 0 at offset 0
	Terms  []Term // term history before Offset
}

// Create creates a log that starts at the given point and is continued with AppendVerbatim. dir
// must not already contain a log.
func Create(dir string, at Start, o Options) (*Log, error) {
	o.setDefaults()
	o.Foreign = true
	if err := createDir(o.FS, dir); err != nil {
		return nil, fileError(err)
	}
	r := &recovery{fs: o.FS, dir: dir}
	if err := r.scan(); err != nil {
		return nil, err
	}
	if len(r.segs) > 0 {
		return nil, fmt.Errorf("log: %s already contains a log", dir)
	}
	if err := writeFirstSegment(dir, at, &o); err != nil {
		return nil, err
	}
	return Open(dir, o)
}

// writeFirstSegment writes an empty segment and the term history. The segment gets its final name
// only once it is synced.
func writeFirstSegment(dir string, at Start, o *Options) error {
	terms := slices.Clone(at.Terms)
	terms = slices.DeleteFunc(terms, func(t Term) bool { return t.Start >= at.Offset || !validID(t.ID) })
	h := segmentHeader{
		start:    at.Offset,
		previous: noSegment,
		synced:   at.Offset,
		wall:     o.Now().UnixMilli(),
		link:     at.Link,
		foreign:  true,
	}
	if n := len(terms); n > 0 {
		h.term = terms[n-1]
	}
	tmp := o.FS.PathJoin(dir, nextName)
	s, err := createSegmentFile(o.FS, tmp, o.SegmentSize)
	if err != nil {
		return err
	}
	_, err = s.file.WriteAt(h.encode(), 0)
	if err := fsutil.SyncAndClose(s.file, err); err != nil {
		return fileError(err)
	}
	if err := o.FS.Rename(tmp, o.FS.PathJoin(dir, segmentName(at.Offset))); err != nil {
		return fileError(err)
	}
	return saveState(o.FS, dir, state{synced: at.Offset, newest: noSegment, terms: terms})
}

// SetForeign specifies whether subsequent records come from another node (AppendVerbatim) or from
// this one. The synced offset in a foreign record refers to the other node's disk, so a change
// starts a new segment whose header records the setting.
func (l *Log) SetForeign(on bool) error {
	return l.roll(func() (foreign, needed bool) { return on, l.foreign != on })
}

// roll syncs the log, and starts a new segment if decide, which runs under mu, says so.
func (l *Log) roll(decide func() (foreign, needed bool)) error {
	for {
		if err := l.Sync(); err != nil {
			return err
		}
		if done, err := l.tryRoll(decide); done || err != nil {
			return err
		}
	}
}

// Foreign reports whether appended records come from another node; see SetForeign.
func (l *Log) Foreign() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.foreign
}

// WroteTail reports whether the last record originated on this node. It returns false if that
// record has been dropped.
func (l *Log) WroteTail() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slices.Backward(l.segs) {
		if s.start < l.End() {
			return !s.foreign
		}
	}
	return false
}

// tryRoll returns false if records have been appended since the last sync.
func (l *Log) tryRoll(decide func() (foreign, needed bool)) (bool, error) {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.writing || l.preparing {
		l.cond.Wait()
	}
	foreign, needed := decide()
	switch err := l.appendErr(); {
	case !needed:
		return true, nil
	case err != nil:
		return false, err
	case l.synced.Load() != l.end.Load() || len(l.unsealed()) > 1:
		return false, nil
	}
	old, was := l.active(), l.foreign
	l.foreign = foreign
	if err := l.beginSegment(0); err != nil {
		l.foreign = was
		return false, err
	}
	l.seal(old)
	if err := l.syncSegments([]*segment{l.active()}); err != nil {
		return false, l.fail(err)
	}
	l.active().nameSynced = true
	return true, nil
}

// seal closes a fully synced segment. If the segment is empty, the new one has replaced it under
// the same name.
func (l *Log) seal(old *segment) {
	if old.start == l.active().start {
		l.segs = slices.DeleteFunc(l.segs, func(s *segment) bool { return s == old })
	}
	_ = l.closeSealed(old, l.active().start) // already synced, so no data can be lost
}

// foreignFlag is the bit for segmentHeader.foreign in the header's flags.
const foreignFlag = 1

func (h *segmentHeader) flags() uint32 {
	if h.foreign {
		return foreignFlag
	}
	return 0
}

func decodeFlags(b []byte) (foreign bool) { return binary.LittleEndian.Uint32(b)&foreignFlag != 0 }
