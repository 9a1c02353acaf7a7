package log

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Cursor reads records in order and follows the log as it grows. It is not safe for concurrent use.
type Cursor struct {
	l     *Log
	first uint64 // offset of the first record
	off   uint64 // offset of the next record
	in    *reader
	end   uint64 // offset up to which in may read
	// link is the checksum of the last record. It is valid only if linked is set.
	link   uint32
	linked bool
}

// Read returns a cursor positioned at from, which must be the start of a record or End. Possible
// errors are ErrDropped, ErrBeyondEnd, ErrNotBoundary and ErrCorrupt.
func (l *Log) Read(from uint64) (*Cursor, error) {
	if from > l.Written() {
		if _, err := l.Flush(); err != nil {
			return nil, err
		}
	}
	switch {
	case from < l.Start():
		return nil, fmt.Errorf("%w: %d, it starts at %d", ErrDropped, from, l.Start())
	case from > l.Written():
		return nil, fmt.Errorf("%w: %d, it ends at %d", ErrBeyondEnd, from, l.Written())
	}
	c := &Cursor{l: l, first: from, off: from}
	if err := c.checkBoundary(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// checkBoundary checks that c.off is the start of a record or the end of the log.
func (c *Cursor) checkBoundary() error {
	ok, err := c.ready()
	if !ok || err != nil {
		return err
	}
	_, _, err = c.in.at(c.in.pos)
	if err == nil {
		return nil
	}
	if !isInvalidRecord(err) {
		return c.readError(c.off, err)
	}
	// Either the offset is wrong or the data is corrupt.
	switch at, scanErr := c.scanToFirst(); {
	case scanErr != nil:
		return c.readError(at, scanErr)
	case at != c.first:
		return fmt.Errorf("%w: %d", ErrNotBoundary, c.first)
	}
	return c.readError(c.off, err)
}

// scanToFirst reads the open segment from its start, and returns the first boundary at or after
// c.first, or the offset of an earlier record that is unreadable.
func (c *Cursor) scanToFirst() (at uint64, err error) {
	scan := newReader(c.in.file, c.in.seg.start, c.in.seg.start, c.in.limit)
	for at = c.in.seg.start; at < c.first; at = scan.seg.offset(scan.pos) {
		if _, _, err := scan.next(); err != nil {
			return at, err
		}
	}
	return at, nil
}

// startedInValue reports whether the cursor started inside a record. A value can imitate a record,
// so a client that chooses the offset could otherwise make an intact log seem corrupt.
func (c *Cursor) startedInValue() bool {
	probe := &Cursor{l: c.l, first: c.first, off: c.first} // c may be in a later segment
	defer probe.Close()
	if ok, err := probe.ready(); !ok || err != nil {
		return false
	}
	at, err := probe.scanToFirst()
	return err == nil && at != c.first
}

// Next returns the next record that has been written to the operating system. It returns io.EOF if
// there is none, and may be called again later. Slots and Payload are valid until the next call.
func (c *Cursor) Next() (Record, error) {
	ok, err := c.ready()
	if err != nil {
		return Record{}, err
	}
	if !ok {
		return Record{}, io.EOF
	}
	rec, h, err := c.in.next()
	if err == nil && c.linked && h.link != c.link {
		err = errLink
	}
	if err != nil {
		if isInvalidRecord(err) && c.startedInValue() {
			return Record{}, fmt.Errorf("%w: %d", ErrNotBoundary, c.first)
		}
		return Record{}, c.readError(c.off, err)
	}
	c.off, c.link, c.linked = rec.End, h.crc, true
	return rec, nil
}

// ready opens the segment that holds c.off. It returns false at the end of the log.
func (c *Cursor) ready() (bool, error) {
	if c.in != nil && c.off < c.end {
		return true, nil
	}
	start, end, err := c.l.locate(c.off)
	if err == nil && c.in != nil && c.in.seg.start != start {
		err = c.Close() // also at the end of the log: an open file keeps a dropped segment on disk
	}
	if err != nil || c.off == end {
		return false, err
	}
	if c.in == nil {
		file, err := c.l.fs.Open(c.l.segmentPath(start), vfs.SequentialReadsOption)
		if err != nil && c.off < c.l.Start() { // dropped concurrently
			return false, fmt.Errorf("%w: %d, it starts at %d", ErrDropped, c.off, c.l.Start())
		}
		if err != nil {
			c.l.o.OnReadError(c.l.segmentPath(start))
			return false, fmt.Errorf("log: %w", err)
		}
		c.in = newReader(file, start, c.off, 0)
	}
	c.end = end
	c.in.limit = c.in.seg.position(end)
	return true, nil
}

// locate returns the start of the segment that contains, or will contain, the record at off, and
// the offset up to which that segment is readable.
func (l *Log) locate(off uint64) (start, end uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end = l.written.Load()
	for i := len(l.segs) - 1; i >= 0; i-- {
		if start = l.segs[i].start; start <= off {
			return start, end, nil
		}
		end = start
	}
	if len(l.segs) == 0 {
		return 0, 0, nil
	}
	return 0, 0, fmt.Errorf("%w: %d, it starts at %d", ErrDropped, off, l.Start())
}

// readError returns an error that describes why the record at off is unreadable.
func (c *Cursor) readError(off uint64, err error) error {
	if err == io.EOF {
		err = errTruncated
	}
	name := c.l.segmentPath(c.in.seg.start)
	if !isInvalidRecord(err) {
		c.l.o.OnReadError(name)
		return fmt.Errorf("log: reading %s: %w", name, err)
	}
	return c.l.noteCorruption(c.in.seg.start, off, err)
}

// Offset returns the offset of the next record.
func (c *Cursor) Offset() uint64 { return c.off }

// Close releases the cursor's file.
func (c *Cursor) Close() error {
	if c.in == nil {
		return nil
	}
	err := c.in.file.Close()
	c.in = nil
	return err
}
