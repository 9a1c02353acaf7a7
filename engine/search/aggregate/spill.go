package aggregate

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/search/expr"
)

const (
	fanIn      = 16       // the number of runs in one merge
	bufferSize = 16 << 10 // bytes of buffer for each run that is read or written
)

// spill stores sorted runs in one temporary file, and merges them. A run is a sequence of rows:
//
//	row   = uvarint(columns) { string value }
//	value = kind(1) [ float64(8) | string | uvarint(items) { value } ]
//
// The file is unlinked as soon as it is open, so a crash leaves nothing behind.
type spill struct {
	env Env
	allowance
	ordering
	needed int // the number of rows

	file   vfs.File
	path   string // only if the file could not be unlinked, as on Windows
	size   int64
	runs   []extent
	widest int // the size of the largest row in a run
}

func (r *run) newSpill(o ordering, needed int) spill {
	return spill{
		env: r.env, ordering: o, needed: needed,
		maxBytes: r.env.Memory, unreserved: r.unreserved, budget: r.env.Budget,
	}
}

type extent struct{ offset, length int64 }

var errDiskFull = errors.New("ERR the aggregation needs a temporary file, but the disk is nearly full")

func spillError(err error) error {
	return fmt.Errorf("ERR failed to use a temporary file for an aggregation: %w", err)
}

func (s *spill) create() error {
	fs := s.env.FS
	if s.env.TempDir == "" {
		return fmt.Errorf("ERR the aggregation needs more than %d bytes of memory", s.env.Memory)
	}
	if err := fsutil.Mkdir(fs, s.env.TempDir, 0o700); err != nil {
		return spillError(err)
	}
	path := fs.PathJoin(s.env.TempDir, "aggregate-"+rand.Text()+".tmp")
	file, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return spillError(err)
	}
	if s.file = file; fs.Remove(path) != nil {
		s.path = path
	}
	return nil
}

// write appends a run.
func (s *spill) write(ctx context.Context, rows Source) error {
	if s.file == nil {
		if err := s.create(); err != nil {
			return err
		}
	}
	start := s.size
	buffer := make([]byte, 0, bufferSize)
	flush := func() error {
		if s.size+int64(len(buffer)) > s.env.Disk {
			return fmt.Errorf("ERR the aggregation needs more than %d bytes of disk space", s.env.Disk)
		}
		if s.env.DiskFull != nil && s.env.DiskFull() {
			return errDiskFull
		}
		if _, err := s.file.WriteAt(buffer, s.size); err != nil {
			return spillError(err)
		}
		s.size += int64(len(buffer))
		buffer = buffer[:0]
		return nil
	}
	err := each(ctx, window{count: s.needed}.apply(rows), func(row expr.Row) error {
		before := s.size + int64(len(buffer))
		buffer = binary.AppendUvarint(buffer, uint64(len(row)))
		for _, c := range row {
			var rest string // a string goes through the buffer in pieces, to avoid a copy
			if buffer = appendString(buffer, c.Name); c.Value.Kind == expr.String {
				rest = c.Value.Str
				buffer = binary.AppendUvarint(append(buffer, byte(expr.String)), uint64(len(rest)))
			} else {
				buffer = appendValue(buffer, c.Value)
			}
			for len(buffer)+len(rest) >= bufferSize {
				n := max(bufferSize-len(buffer), 0)
				buffer, rest = append(buffer, rest[:n]...), rest[n:]
				if err := flush(); err != nil {
					return err
				}
			}
			buffer = append(buffer, rest...)
		}
		s.widest = max(s.widest, int(s.size+int64(len(buffer))-before))
		return nil
	})
	if err == nil {
		err = flush()
	}
	s.runs = append(s.runs, extent{start, s.size - start})
	return err
}

// finish returns the rows of all runs, merged with the sorted rows that are still in memory.
func (s *spill) finish(ctx context.Context, last []expr.Row) (Source, error) {
	if !s.mayRetain() {
		if err := s.write(ctx, fromRows(last)); err != nil {
			return nil, err
		}
		last = nil
		s.release()
	}
	if len(s.runs) == 0 {
		return fromRows(last), nil
	}
	// A merge holds one row of each run in memory, and a cursor can keep the last merge open for
	// minutes. The last merge therefore gets a smaller memory limit than the earlier ones.
	width, lastWidth := max(s.runsWithin(s.maxBytes), 2), max(s.runsWithin(s.unreserved), 1)
	for len(s.runs) > lastWidth {
		merged := merge(s.take(min(width, len(s.runs)-lastWidth+1)), s.ordering)
		if err := s.write(ctx, merged); err != nil {
			return nil, err
		}
	}
	all := merge(append(s.take(len(s.runs)), fromRows(last)), s.ordering)
	return window{count: s.needed}.apply(all), nil
}

// runsWithin returns the number of runs that one merge can read in this many bytes.
func (s *spill) runsWithin(bytes int) int {
	if s.widest <= bufferSize {
		return fanIn
	}
	return min(bytes/s.widest, fanIn)
}

// take removes the n oldest runs, and returns their rows.
func (s *spill) take(n int) []Source {
	sources := make([]Source, n)
	for i, e := range s.runs[:n] {
		section := io.NewSectionReader(s.file, e.offset, e.length)
		d := &decoder{in: bufio.NewReaderSize(section, int(min(e.length, bufferSize))), size: e.length}
		sources[i] = stream{next: d.next}
	}
	s.runs = s.runs[n:]
	return sources
}

func (s *spill) close() error {
	if s.release(); s.file == nil {
		return nil
	}
	err := s.file.Close()
	if s.path != "" {
		err = errors.Join(err, s.env.FS.Remove(s.path))
	}
	s.file = nil
	return err
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// appendValue produces the same encoding for two values if and only if expr.Compare finds them
// equal.
func appendValue(b []byte, v expr.Value) []byte {
	b = append(b, byte(v.Kind))
	switch v.Kind {
	case expr.Number:
		if v.Num == 0 {
			v.Num = 0 // not -0
		} else if math.IsNaN(v.Num) {
			v.Num = math.NaN()
		}
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(v.Num))
	case expr.String:
		b = appendString(b, v.Str)
	case expr.List:
		b = binary.AppendUvarint(b, uint64(len(v.List)))
		for _, item := range v.List {
			b = appendValue(b, item)
		}
	}
	return b
}

// decoder reads a run. After an error, its methods return zero values.
type decoder struct {
	in      *bufio.Reader
	size    int64
	scratch []byte
	err     error
}

func (d *decoder) next(context.Context) (expr.Row, bool, error) {
	if _, err := d.in.Peek(1); errors.Is(err, io.EOF) {
		return nil, false, nil
	}
	row := make(expr.Row, d.count())
	for i := range row {
		row[i].Name = d.string()
		row[i].Value = d.value()
	}
	if d.err != nil {
		return nil, false, spillError(d.err)
	}
	return row, true, nil
}

func (d *decoder) count() int {
	var n uint64
	if d.err == nil {
		n, d.err = binary.ReadUvarint(d.in)
	}
	if d.err == nil && n > uint64(d.size) {
		d.err = errMalformed
	}
	if d.err != nil {
		return 0
	}
	return int(n)
}

func (d *decoder) bytes(n int) []byte {
	d.scratch = append(d.scratch[:0], make([]byte, n)...)
	if d.err == nil {
		_, d.err = io.ReadFull(d.in, d.scratch)
	}
	return d.scratch
}

// string reads in pieces, so that a long string is not in memory twice.
func (d *decoder) string() string {
	var s strings.Builder
	n := d.count()
	for s.Grow(n); s.Len() < n && d.err == nil; {
		s.Write(d.bytes(min(n-s.Len(), bufferSize)))
	}
	return s.String()
}

func (d *decoder) value() expr.Value {
	v := expr.Value{Kind: expr.Kind(d.bytes(1)[0])}
	switch v.Kind {
	case expr.Number:
		v.Num = math.Float64frombits(binary.LittleEndian.Uint64(d.bytes(8)))
	case expr.String:
		v.Str = d.string()
	case expr.List:
		v.List = make([]expr.Value, d.count())
		for i := range v.List {
			v.List[i] = d.value()
		}
	}
	return v
}
