package log

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A segment ends early after a change of role, or before a large record. Its file is then truncated
// to release the rest of its reservation. No record is affected, so the truncation needs no sync,
// and Open repeats one that a crash has undone.

// worthTrimming spares an ordinary, full segment the metadata update.
func (l *Log) worthTrimming(unused int64) bool { return unused > max(l.o.SegmentSize/64, 8<<10) }

// closeSealed seals a synced segment whose records end at end. It trims the file in the background,
// because a sync or a failover is waiting. The caller holds mu.
func (l *Log) closeSealed(s *segment, end uint64) error {
	file, used := s.file, int64(end-s.start)
	s.sealed, s.file = true, nil
	if !l.worthTrimming(s.reserved - used) {
		return file.Close()
	}
	s.reserved = used
	l.trimmers.Go(func() { l.warnUntrimmed(s, trimAndClose(file, s.position(end))) })
	return nil
}

// trimRecovered trims the complete segments that a crash or an earlier release has left untrimmed.
func (l *Log) trimRecovered(r *recovery) {
	for i, f := range r.segs[:r.last] {
		size := min(f.size, l.segs[i].diskBytes())
		if l.worthTrimming(f.allocated - size) {
			l.warnUntrimmed(l.segs[i], trimFile(l.fs, f.name, size))
		}
	}
}

func trimFile(fs vfs.FS, name string, size int64) error {
	file, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return trimAndClose(file, size)
}

func trimAndClose(file vfs.File, size int64) error {
	return errors.Join(truncate(file, size), file.Close())
}

func (l *Log) warnUntrimmed(s *segment, err error) {
	if err != nil {
		l.o.Logger.Warn("failed to release the unused space of a log segment", "file", l.segmentPath(s.start), "err", err)
	}
}
