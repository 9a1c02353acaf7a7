package log

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

const repairTmpName = "repair.tmp"

// Repair is a plan for repairing a corrupt log whose records are needed from a given offset
// onwards. The repaired log ends at the first invalid bytes after that offset.
type Repair struct {
	From, End uint64 // start and end offsets of the needed records that are retained
	Records   uint64 // number of records retained
	LastWall  int64  // time of the last one, in Unix milliseconds
	Lost      Lost

	r      *recovery
	header segmentHeader
	run    []span
}

// Lost describes the data after the end of a repaired log.
type Lost struct {
	End     uint64 // highest offset known to have been in the log
	Records uint64 // number of records that are still readable
	Bytes   uint64 // their total size
	Slots   int    // number of slots that they touch
	// Times of the first and last of these records, in Unix milliseconds.
	FirstWall, LastWall int64
}

// span is a run of records in a segment file.
type span struct {
	file     string
	from, to int64 // file positions
}

// PlanRepair determines how much of the log in dir can be retained, starting at offset from. It
// modifies nothing.
func PlanRepair(fs vfs.FS, dir string, from uint64) (*Repair, error) {
	st, err := loadState(fs, dir)
	if errors.Is(err, ErrCorrupt) {
		st, err = state{newest: noSegment}, nil
	}
	if err != nil {
		return nil, err
	}
	p := &Repair{From: from, End: from, r: &recovery{fs: fs, dir: dir, state: st, synced: st.synced}}
	if err := p.r.list(); err != nil && !isNotExist(err) { // the entire directory may be missing
		return nil, err
	}
	p.header = segmentHeader{start: from, previous: noSegment, synced: from}
	p.header.link, _ = p.r.linkAt(from) // without it, replication needs a full sync
	p.r.link = p.header.link
	if err := p.readRun(); err != nil {
		return nil, err
	}
	if err := p.readLost(); err != nil {
		return nil, err
	}
	if err := p.r.recoverTerms(p.r.at(from)); err != nil {
		return nil, err
	}
	p.r.terms = mergeTerms(st.terms, p.r.terms...)
	p.header.term = p.lastTermBefore(min(from+1, p.End))
	return p, nil
}

func (p *Repair) termsBefore(off uint64) []Term {
	return slices.DeleteFunc(slices.Clone(p.r.terms), func(t Term) bool { return t.Start >= off })
}

func (p *Repair) lastTermBefore(off uint64) Term {
	if terms := p.termsBefore(off); len(terms) > 0 {
		return terms[len(terms)-1]
	}
	return Term{}
}

// Continues reports whether the old log had begun by From. For the server.
func (p *Repair) Continues() bool { return p.r.at(p.From) >= 0 || len(p.r.segs) == 0 }

// readRun reads consecutive records starting at p.From. It does not need segment headers. It reads
// each segment to its end before moving to the next, because after an interrupted repair a segment
// may overlap older ones.
func (p *Repair) readRun() error {
	for last, i := -1, p.r.at(p.From); i > last; last, i = i, p.r.at(p.End) {
		f := &p.r.segs[i]
		if last >= 0 && f.start != p.End {
			break
		}
		if err := p.readRunIn(f); err != nil {
			return fmt.Errorf("log: reading %s: %w", f.name, err)
		}
	}
	return nil
}

// readRunIn continues the run in one segment.
func (p *Repair) readRunIn(f *segmentFile) error {
	file, err := p.r.fs.Open(f.name, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer file.Close()
	in := newReader(file, f.start, p.End, f.size)
	from := in.pos
	for {
		rec, h, err := in.next()
		if err == io.EOF || isInvalidRecord(err) || err == nil && p.Records > 0 && h.link != p.r.link {
			break
		}
		if err != nil {
			return err
		}
		if p.Records == 0 {
			p.header.link = h.link
		}
		p.r.noteTerm(&rec)
		p.End, p.r.link, p.LastWall = h.end(), h.crc, h.wall
		p.Records++
	}
	if to := (&segment{start: f.start}).position(p.End); to > from {
		p.run = append(p.run, span{file: f.name, from: from, to: to})
	}
	return nil
}

// readLost scans for records after p.End.
func (p *Repair) readLost() error {
	p.Lost.End = max(p.End, p.r.synced)
	slots := make(map[uint16]bool)
	err := p.r.salvage(p.End, func(rec *Record) {
		if p.Lost.Records == 0 {
			p.Lost.FirstWall = rec.WallMillis
		}
		p.Lost.Records++
		p.Lost.Bytes += rec.End - rec.Start
		p.Lost.LastWall = rec.WallMillis
		p.Lost.End = max(p.Lost.End, rec.End)
		p.r.noteTerm(rec)
		for _, slot := range rec.Slots {
			slots[slot] = true
		}
	})
	p.Lost.Slots = len(slots)
	return err
}

// salvage calls fn for every readable record at or after offset from, in any segment.
func (r *recovery) salvage(from uint64, fn func(*Record)) error {
	for _, f := range r.segs[max(r.at(from), 0):] {
		if err := f.salvage(r.fs, max(from, f.start), fn); err != nil {
			return fmt.Errorf("log: reading %s: %w", f.name, err)
		}
	}
	return nil
}

// salvage calls fn for every readable record at or after offset from, at any position in the file.
func (f *segmentFile) salvage(fs vfs.FS, from uint64, fn func(*Record)) error {
	file, err := fs.Open(f.name, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer file.Close()
	return newReader(file, f.start, from, f.size).salvage(func(rec *Record, _ *recordHeader) { fn(rec) })
}

// Apply replaces the log with a single segment that starts at From, so that no damage remains. The
// original files are preserved in the directory keep, which must not exist. If Apply is
// interrupted, the log either fails to open or opens with the retained records, and the repair can
// be planned and applied again.
func (p *Repair) Apply(keep string) error {
	if err := p.preserve(keep, p.r.segs); err != nil {
		return err
	}
	// The new segment's header states that everything before it was synced, so Open reports
	// corruption as long as an older segment ends before it.
	return p.endWith(p.header, p.run, p.r.segs)
}

// ApplyKeepingLost is like Apply, but removes and preserves only the data after End. A backup or a
// rollback may need the log before From, so it stays, with any damage that Options.Applied skips.
// For the server.
func (p *Repair) ApplyKeepingLost(keep string) error {
	if err := p.preserve(keep, p.r.segs[max(p.r.at(p.End), 0):]); err != nil {
		return err
	}
	h := segmentHeader{start: p.End, previous: noSegment, synced: p.End, link: p.r.link, term: p.lastTermBefore(p.End)}
	last := p.lastRetained()
	if last >= 0 {
		f := &p.r.segs[last]
		h.previous = f.start
		// The preserved file is a hard link, so it cannot be truncated in place.
		prefix := span{file: f.name, to: min(f.size, (&segment{start: f.start}).position(p.End))}
		if err := p.replaceFile(f.name, nil, []span{prefix}); err != nil {
			return err
		}
	}
	return p.endWith(h, nil, p.r.segs[last+1:])
}

// lastRetained returns the index of the segment with the last record before End, or -1.
func (p *Repair) lastRetained() int {
	for i, f := range slices.Backward(p.r.segs) {
		if f.start < p.End && (len(p.run) == 0 || f.name == p.run[len(p.run)-1].file) {
			return i
		}
	}
	return -1
}

// endWith writes the log's last segment, and then deletes the segments that it replaces.
func (p *Repair) endWith(h segmentHeader, records []span, replaced []segmentFile) error {
	fs, dir := p.r.fs, p.r.dir
	if err := createDir(fs, dir); err != nil {
		return fileError(err)
	}
	h.wall = time.Now().UnixMilli()
	if err := p.replaceFile(fs.PathJoin(dir, segmentName(h.start)), h.encode(), records); err != nil {
		return err
	}
	for _, f := range slices.Backward(replaced) {
		if f.start == h.start {
			continue
		}
		if err := removeSegment(fs, dir, segmentName(f.start)); err != nil {
			return err
		}
	}
	return saveState(fs, dir, state{synced: p.End, newest: h.start, terms: p.termsBefore(p.End)})
}

// preserve saves segments, and the Cut if there is one, in a new directory.
func (p *Repair) preserve(keep string, segs []segmentFile) error {
	err := p.keepFiles(keep, segs)
	if err == nil && p.Lost.End > p.End {
		err = (&Cut{Dir: keep, From: p.End, End: p.Lost.End, Terms: p.termsBefore(p.Lost.End), fs: p.r.fs}).save()
	}
	if err != nil {
		return fmt.Errorf("log: preserving the original files in %s: %w", keep, err)
	}
	return nil
}

// keepFiles links or copies the segments and the state file into a new directory.
func (p *Repair) keepFiles(keep string, segs []segmentFile) error {
	fs := p.r.fs
	if _, err := fs.Stat(keep); !isNotExist(err) {
		return errors.Join(errors.New("directory already exists"), err)
	}
	if err := fs.MkdirAll(keep, 0o755); err != nil {
		return err
	}
	names := []string{fs.PathJoin(p.r.dir, stateName)}
	for _, f := range segs {
		names = append(names, f.name)
		_ = trimFile(fs, f.name, f.size) // a link would keep the reservation
	}
	for _, name := range names {
		if err := vfs.LinkOrCopy(fs, name, fs.PathJoin(keep, fs.PathBase(name))); err != nil && !isNotExist(err) {
			return err
		}
	}
	return errors.Join(fsutil.SyncDir(fs, keep), fsutil.SyncDir(fs, fs.PathDir(keep)))
}

// replaceFile atomically and durably replaces or creates a segment file.
func (p *Repair) replaceFile(name string, header []byte, spans []span) error {
	fs, tmp := p.r.fs, p.r.fs.PathJoin(p.r.dir, repairTmpName)
	out, err := fs.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fileError(err)
	}
	_, err = out.Write(header)
	for _, s := range spans {
		if err == nil {
			err = s.copyTo(fs, out)
		}
	}
	if err = fsutil.SyncAndClose(out, err); err != nil {
		return errors.Join(fmt.Errorf("log: writing %s: %w", tmp, err), removeIfExists(fs, tmp))
	}
	return fileError(fsutil.Rename(fs, tmp, name))
}

func (s span) copyTo(fs vfs.FS, out io.Writer) error {
	in, err := fs.Open(s.file, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	_, err = io.CopyN(out, io.NewSectionReader(in, s.from, s.to-s.from), s.to-s.from)
	return errors.Join(err, in.Close())
}
