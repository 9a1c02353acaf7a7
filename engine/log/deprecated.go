package log

import (
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrDamaged is the former name of ErrCorrupt.
//
// Deprecated: Use [ErrCorrupt].
var ErrDamaged = ErrCorrupt

// DamagedError is the former name of CorruptionError.
//
// Deprecated: Use [CorruptionError].
type DamagedError = CorruptionError

// DropCorrupt deletes the segments of a closed log up to and including the one for which Open has
// returned c. It does nothing if that would delete records at or after needed.
//
// Deprecated: set Options.Applied, which keeps the intact records.
func DropCorrupt(fs vfs.FS, dir string, c *CorruptionError, needed uint64) (dropped bool, err error) {
	r := &recovery{fs: fs, dir: dir}
	if err := r.list(); err != nil {
		return false, err
	}
	first := slices.IndexFunc(r.segs, func(f segmentFile) bool { return f.start > c.Offset && f.bad == nil })
	if first <= 0 || r.segs[first].start > needed {
		return false, nil
	}
	for _, f := range r.segs[:first] {
		if err := removeSegment(fs, dir, segmentName(f.start)); err != nil {
			return false, err
		}
	}
	return true, nil
}
