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
// onwards. The records from that offset up to the first invalid bytes become a new, single-segment
// log. Everything else is discarded.
type Repair struct {
	From, End uint64 // start and end offsets of the new log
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
	if err := p.readRun(); err != nil {
		return nil, err
	}
	if err := p.readLost(); err != nil {
		return nil, err
	}
	p.r.terms = slices.DeleteFunc(mergeTerms(st.terms, p.r.terms...), func(t Term) bool { return t.Start >= p.End })
	for _, t := range p.r.terms {
		if t.Start <= from {
			p.header.term = t
		}
	}
	return p, nil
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
	for i := max(p.r.at(p.End), 0); i < len(p.r.segs); i++ {
		f := &p.r.segs[i]
		err := f.salvage(p.r.fs, max(p.End, f.start), func(rec *Record) {
			if p.Lost.Records == 0 {
				p.Lost.FirstWall = rec.WallMillis
			}
			p.Lost.Records++
			p.Lost.Bytes += rec.End - rec.Start
			p.Lost.LastWall = rec.WallMillis
			p.Lost.End = max(p.Lost.End, rec.End)
			for _, slot := range rec.Slots {
				slots[slot] = true
			}
		})
		if err != nil {
			return fmt.Errorf("log: reading %s: %w", f.name, err)
		}
	}
	p.Lost.Slots = len(slots)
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

// Apply writes the new log. The original files are preserved in the directory keep, which must not
// exist. If Apply is interrupted, the log either fails to open or opens with the retained records,
// and the repair can be planned and applied again.
func (p *Repair) Apply(keep string) error { return p.apply(keep, p.r.segs) }

// ApplyKeepingLost is like Apply, but preserves only the segments with data after End. For the
// server.
func (p *Repair) ApplyKeepingLost(keep string) error {
	return p.apply(keep, p.r.segs[max(p.r.at(p.End), 0):])
}

func (p *Repair) apply(keep string, segs []segmentFile) error {
	if err := p.keepFiles(keep, segs); err != nil {
		return fmt.Errorf("log: preserving the original files in %s: %w", keep, err)
	}
	fs, dir := p.r.fs, p.r.dir
	if err := createDir(fs, dir); err != nil {
		return fileError(err)
	}
	tmp, name := fs.PathJoin(dir, repairTmpName), fs.PathJoin(dir, segmentName(p.From))
	if err := p.writeSegment(tmp); err != nil {
		return errors.Join(fmt.Errorf("log: writing %s: %w", tmp, err), removeIfExists(fs, tmp))
	}
	// The new segment's header states that everything before it was synced, so Open reports
	// corruption as long as an older segment ends before it.
	if err := errors.Join(fs.Rename(tmp, name), fsutil.SyncDir(fs, dir)); err != nil {
		return fileError(err)
	}
	for _, f := range slices.Backward(p.r.segs) {
		if f.name == name {
			continue
		}
		if err := errors.Join(fs.Remove(f.name), fsutil.SyncDir(fs, dir)); err != nil {
			return fileError(err)
		}
	}
	return saveState(fs, dir, state{synced: p.End, newest: p.From, terms: p.r.terms})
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

// writeSegment writes the retained records as one segment and syncs it.
func (p *Repair) writeSegment(name string) error {
	out, err := p.r.fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	p.header.wall = time.Now().UnixMilli()
	_, err = out.Write(p.header.encode())
	for _, s := range p.run {
		if err == nil {
			err = s.copyTo(p.r.fs, out)
		}
	}
	return fsutil.SyncAndClose(out, err)
}

func (s span) copyTo(fs vfs.FS, out io.Writer) error {
	in, err := fs.Open(s.file, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	_, err = io.CopyN(out, io.NewSectionReader(in, s.from, s.to-s.from), s.to-s.from)
	return errors.Join(err, in.Close())
}
