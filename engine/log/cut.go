package log

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// cutName is the file that describes a Cut, among the files that a Repair preserves. It has the
// format of the state file, with Cut.From as "cut" and Cut.End as "synced".
const cutName = "cut"

// redundantName is an empty file among those, if none of them is the only copy of a record.
const redundantName = "redundant"

// Cut is the part of a log that a Repair has removed. Another node may yet supply its records, so
// it stays on disk until the log's owner knows whether they are lost. For the server.
type Cut struct {
	Dir       string // has the preserved segments
	From, End uint64
	Terms     []Term // the history up to End

	fs vfs.FS
}

func (c *Cut) save() error {
	s := state{newest: noSegment, truncating: true, cut: c.From, synced: c.End, terms: c.Terms}
	return fsutil.ReplaceFile(c.fs, c.fs.PathJoin(c.Dir, cutName), s.encode())
}

// ReadCut returns the Cut of the Repair that has preserved its files in dir. The error wraps
// fs.ErrNotExist if no record was removed, or after Forget. For the server.
func ReadCut(fs vfs.FS, dir string) (*Cut, error) {
	name := fs.PathJoin(dir, cutName)
	b, err := readStateFile(fs, name)
	if err != nil {
		return nil, err
	}
	s, err := decodeState(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	return &Cut{Dir: dir, From: s.cut, End: s.synced, Terms: s.terms, fs: fs}, nil
}

// Salvage calls fn for every intact record from an offset on. A record is valid during its call.
func (c *Cut) Salvage(from uint64, fn func(*Record)) error {
	r := &recovery{fs: c.fs, dir: c.Dir}
	if err := r.list(); err != nil {
		return err
	}
	return r.salvage(from, fn)
}

// Compare reports whether l has all records of the cut again. Otherwise, if l has entered another
// history, lost is set, and fork is the offset at which it did.
func (c *Cut) Compare(l *Log) (regained, lost bool, fork uint64) {
	end := l.End() // before the terms, which must cover it
	fork = CommonPoint(c.Terms, c.End, l.Terms(), end)
	return fork >= c.End, fork < min(c.End, end), fork
}

// MarkRedundant durably records that the log has every record that a Repair has preserved in dir.
// For the server.
func MarkRedundant(fs vfs.FS, dir string) error {
	return fsutil.ReplaceFile(fs, fs.PathJoin(dir, redundantName), nil)
}

// IsRedundant reports whether MarkRedundant was called for dir. For the server.
func IsRedundant(fs vfs.FS, dir string) bool {
	_, err := fs.Stat(fs.PathJoin(dir, redundantName))
	return err == nil
}

// Forget durably removes the description, but not the segments.
func (c *Cut) Forget() error { return removeSegment(c.fs, c.Dir, cutName) }
