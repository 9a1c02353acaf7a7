package log

import (
	"cmp"
	"io"
)

// SegmentInfo describes the written part of a segment. For the server.
type SegmentInfo struct {
	Name       string // of the file, without its directory
	Start, End uint64
}

// Size returns the number of bytes at the start of the file that hold the header and the records.
func (s SegmentInfo) Size() int64 { return segmentHeaderSize + int64(s.End-s.Start) }

// Segments returns the retained segments, oldest first. For the server.
func (l *Log) Segments() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, end := make([]SegmentInfo, len(l.segs)), l.written.Load()
	for i := len(all) - 1; i >= 0; i-- {
		start := l.segs[i].start
		all[i], end = SegmentInfo{Name: l.segs[i].name, Start: start, End: end}, start
	}
	return all
}

// Verify verifies the segment's header and records in constant memory. f should be buffered. After
// an error, pos is the position in f of the first bad record, or 0 if the header is bad.
func (s SegmentInfo) Verify(f io.ReaderAt) (pos int64, err error) {
	buf := make([]byte, 4096) // no larger than a sector, so that pos locates a bad one
	if _, err := f.ReadAt(buf[:segmentHeaderSize], 0); err != nil {
		return 0, err
	}
	if h, err := decodeSegmentHeader(buf); err != nil || h.start != s.Start {
		return 0, cmp.Or(err, errHeaderStart)
	}
	v := verifier{start: s.Start}
	for at := int64(segmentHeaderSize); at < s.Size() && err == nil; {
		n, readErr := f.ReadAt(buf[:min(int64(len(buf))-at%int64(len(buf)), s.Size()-at)], at)
		at, err = at+int64(n), cmp.Or(v.add(buf[:n], s.End), readErr)
	}
	if err == io.EOF || err == nil && v.start != s.End {
		err = errTruncated
	}
	return (&segment{start: s.Start}).position(v.start), err
}

// SetVerified updates Corruption with the result of s.Verify. For the server.
func (l *Log) SetVerified(s SegmentInfo, pos int64, err error) {
	if err != nil {
		_ = l.recordCorruption(s.Start, s.Start+uint64(max(pos-segmentHeaderSize, 0)), err)
	} else if last := l.corruption.Load(); last != nil && s.Start <= last.Offset && last.Offset < s.End {
		l.corruption.CompareAndSwap(last, nil)
	}
}

// Seal syncs the log, and starts a new segment if s is the active one. Open then reads only the
// header of s. It may not finish while records are being appended. For the server.
func (l *Log) Seal(s SegmentInfo) error {
	if err := l.roll(func() (foreign, needed bool) { return l.foreign, l.active().start == s.Start }); err != nil {
		return err
	}
	return l.RewriteState()
}

// RewriteState replaces the state file with the state in memory. For the server.
func (l *Log) RewriteState() error {
	l.mu.Lock()
	err := l.appendErr()
	l.stateDirty = true
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.saveStateIfDirty()
}
