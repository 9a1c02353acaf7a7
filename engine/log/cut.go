package log

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// cutName is the file that describes a Cut, among the files that a Repair preserves. It has the
// format of the state file, with Cut.From as "cut" and Cut.End as "synced".
const cutName = "cut"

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

// Forget durably removes the description, but not the segments.
func (c *Cut) Forget() error { return removeSegment(c.fs, c.Dir, cutName) }
