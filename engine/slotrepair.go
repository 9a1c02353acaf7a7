package engine

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// If a store's log diverges from another node's, and Pebble already has data from after the fork,
// the store is repaired slot by slot:
//
//	slots.new   the other node's copies of the slots that the divergent records touch; being
//	            fetched, or fetched
//	log.new/    the other node's log, from the fork to at least the offset of the newest copy
//	REPAIR      slots.new, renamed once both are complete; this is the commit point
//
// After the commit point, the next open of the directory completes the repair. Each step can be
// restarted from its beginning:
//
//	in Pebble   empty the slots, write their copies, and move the applied offset back to the fork
//	in the log  truncate at the fork, and append log.new
//	finally     remove REPAIR
//
// The result is the other node's state at the end of log.new. The next Open replays the log from
// the applied offset, which is at or before the fork. Consider any stored key. If a replayed record
// writes or deletes it, individually or in a range, the last such record determines its value,
// because records hold absolute values. Otherwise its value is the same at the applied offset, at
// the fork and at every later offset: an untouched slot has that value from the common history, and
// a copy was made at one of those offsets. Copies therefore need not be made at the fork, or at the
// same offset as each other. Data outside the slots (the database mapping) must be untouched, or
// the repair is rejected.

// ErrNoRepair indicates that the store cannot be repaired slot by slot, and needs a full sync.
var ErrNoRepair = errors.New("engine: the store cannot be repaired slot by slot")

// Divergent returns, in ascending order, the slots touched by the log records at or after from. It
// returns ErrNoRepair if those records also touch store-wide data, or if some of them are
// unavailable.
func (s *Store) Divergent(from Offset) ([]uint16, error) {
	if s.recovery.Reach > s.recovery.To {
		return nil, fmt.Errorf("%w: the tail of the log is missing", ErrNoRepair)
	}
	if _, err := s.log.Flush(); err != nil {
		return nil, err
	}
	return divergent(s.log, from)
}

func divergent(log *wal.Log, from Offset) ([]uint16, error) {
	cur, err := log.Read(from)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRepair, err)
	}
	defer cur.Close()
	var touched [keys.Slots]bool
	for {
		rec, err := cur.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = markTouched(&rec, &touched)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoRepair, err)
		}
	}
	var slots []uint16
	for slot, is := range touched {
		if is {
			slots = append(slots, uint16(slot))
		}
	}
	return slots, nil
}

// markTouched marks the slots of a record. It fails if the record writes store-wide data.
func markTouched(rec *wal.Record, touched *[keys.Slots]bool) error {
	if rec.Kind == wal.KindTerm {
		return nil
	}
	r := logrecord.Record{Verbatim: wal.Verbatim{Record: *rec}}
	if err := r.Decode(); err != nil {
		return err
	}
	if r.World {
		return fmt.Errorf("the record at %d writes store-wide data", rec.Start)
	}
	for _, slot := range rec.Slots {
		if slot < keys.Slots {
			touched[slot] = true
		}
	}
	return nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// SlotRepair stages the data for a repair. Write the output of the other node's CopySlots to it.
// Put that node's log, from the fork to at least the offset that CopySlots returned, into the log
// directory of Incoming. Then call Repair.
type SlotRepair struct {
	name string
	fs   vfs.FS
	file vfs.File
	out  *bufio.Writer
	size int64
}

// The file consists of this header, followed by the output of CopySlots:
//
//	0  crc    4  CRC-32C of the rest of the header, little endian
//	4  from   8  offset of the fork, little endian
//	12 slots  2048  one bit per slot, least significant bit first
const (
	repairHeader = 12 + SlotSetBytes
	// SlotSetBytes is the length of an encoded set of slots, which has one bit per slot.
	SlotSetBytes = keys.Slots / 8
)

// AppendSlotSet appends a set of slots as a bitmap, least significant bit first.
func AppendSlotSet(b []byte, slots []uint16) []byte {
	at := len(b)
	b = append(b, make([]byte, SlotSetBytes)...)
	for _, slot := range slots {
		b[at+int(slot/8)] |= 1 << (slot % 8)
	}
	return b
}

// DecodeSlotSet is the inverse of AppendSlotSet. b must be SlotSetBytes long.
func DecodeSlotSet(b []byte) (slots []uint16) {
	for slot := range uint16(keys.Slots) {
		if b[slot/8]&(1<<(slot%8)) != 0 {
			slots = append(slots, slot)
		}
	}
	return slots
}

// NewSlotRepair starts staging a repair of the given slots of the store in dir, whose log diverges
// from the other node's at offset from. It discards previously staged slots.
func NewSlotRepair(dir string, fs vfs.FS, from Offset, slots []uint16) (*SlotRepair, error) {
	r := &SlotRepair{name: fs.PathJoin(dir, datadir.NewSlotsFile), fs: fs}
	var err error
	if r.file, err = fs.Create(r.name, vfs.WriteCategoryUnspecified); err != nil {
		return nil, err
	}
	r.out = bufio.NewWriterSize(r.file, 64<<10)
	body := AppendSlotSet(binary.LittleEndian.AppendUint64(nil, from), slots)
	header := binary.LittleEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli))
	if _, err := r.Write(append(header, body...)); err != nil {
		return nil, errors.Join(err, r.file.Close())
	}
	return r, nil
}

// Write appends output of CopySlots.
func (r *SlotRepair) Write(p []byte) (int, error) {
	n, err := r.out.Write(p)
	r.size += int64(n)
	return n, err
}

// Size returns the number of bytes staged.
func (r *SlotRepair) Size() int64 { return r.size }

// Close makes the staged data durable, unless an error has occurred, and closes the file.
func (r *SlotRepair) Close() error { return fsutil.SyncAndClose(r.file, r.out.Flush()) }

// Repair applies the staged repair to the store in dir, which must not be open. After an error or a
// crash, either nothing has changed or the next Open completes the repair. It returns ErrNoRepair
// if the staged data is incomplete or does not match the store.
func Repair(dir string, o Options) error {
	if err := o.ensureDefaults(); err != nil {
		return err
	}
	o.ReadOnly = false
	d := datadir.Dir{FS: o.FS, Path: dir}
	lock, err := openDataDir(d, &o)
	if err != nil {
		return err
	}
	return errors.Join(repair(d, &o), lock.Close())
}

func repair(dir datadir.Dir, o *Options) error {
	fresh := dir.Join(datadir.NewSlotsFile)
	if err := validateRepair(dir, fresh, o); err != nil {
		return err
	}
	// The fetched log may raise the format. This also syncs the directory.
	if err := dir.WriteVersion(MaxFormat); err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	if err := fsutil.Rename(o.FS, fresh, dir.Join(datadir.RepairFile)); err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	return finishRepair(dir, o)
}

// validateRepair checks all preconditions for the repair to complete and be correct.
func validateRepair(dir datadir.Dir, fresh string, o *Options) error {
	_, reach, err := readOffsets(dir, *o)
	if err != nil {
		return err
	}
	r, err := openRepair(o.FS, fresh)
	if err != nil {
		return err
	}
	from, slots := r.from, r.slots
	if err := errors.Join(r.each(func([]byte) error { return nil }), r.close()); err != nil {
		return err
	}
	own, err := openRead(dir, datadir.LogDir, o)
	if err != nil {
		return err
	}
	defer own.Close()
	fetched, err := openRead(dir, datadir.NewLogDir, o)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoRepair, err)
	}
	defer fetched.Close()
	ownLink, errOwn := own.LinkAt(from)
	link, errLink := fetched.LinkAt(from)
	switch {
	case errOwn != nil || errLink != nil || ownLink != link || fetched.Start() != from:
		return fmt.Errorf("%w: the fetched log begins at %d and does not continue the store's at %d: %w", ErrNoRepair, fetched.Start(), from, errors.Join(errOwn, errLink))
	case reach > own.End():
		return fmt.Errorf("%w: the tail of the log is missing", ErrNoRepair)
	}
	touched, err := divergent(own, from)
	if err != nil {
		return err
	}
	for _, slot := range touched {
		if _, found := slices.BinarySearch(slots, slot); !found {
			return fmt.Errorf("%w: slot %d was touched and is not repaired", ErrNoRepair, slot)
		}
	}
	return checkRepairSpace(dir, fresh, int64(fetched.End()-from), o)
}

func openRead(dir datadir.Dir, subdir string, o *Options) (*wal.Log, error) {
	return wal.Open(dir.Join(subdir), wal.Options{FS: o.FS, ReadOnly: true, Logger: o.Logger, Now: o.Now})
}

// checkRepairSpace rejects a repair for which there is not enough disk space, because a repair
// cannot be aborted once it has started.
func checkRepairSpace(dir datadir.Dir, fresh string, logBytes int64, o *Options) error {
	info, err := o.FS.Stat(fresh)
	if err != nil {
		return err
	}
	need := uint64(2*info.Size() + logBytes)
	u, err := o.FS.GetDiskUsage(dir.Path)
	if err == nil && need > u.AvailBytes {
		return fmt.Errorf("%w: %d MiB of disk space are free, but the repair needs %d", ErrNoRepair, u.AvailBytes>>20, need>>20)
	}
	return nil // try anyway if disk usage is unavailable
}

// repairReader reads a file written by SlotRepair.
type repairReader struct {
	name  string
	file  vfs.File
	in    *bufio.Reader
	from  Offset
	slots []uint16 // ascending
}

func openRepair(fs vfs.FS, name string) (*repairReader, error) {
	file, err := fs.Open(name, vfs.SequentialReadsOption)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRepair, err)
	}
	r := &repairReader{name: name, file: file, in: bufio.NewReaderSize(file, 64<<10)}
	header := make([]byte, repairHeader)
	_, err = io.ReadFull(r.in, header)
	if err == nil && binary.LittleEndian.Uint32(header) != crc32.Checksum(header[4:], castagnoli) {
		err = fmt.Errorf("%w: checksum mismatch", ErrCorrupt)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %s: %w", ErrNoRepair, name, err), file.Close())
	}
	r.from, r.slots = binary.LittleEndian.Uint64(header[4:]), DecodeSlotSet(header[12:])
	return r, nil
}

// each calls fn with each batch, as a Pebble batch that fn may retain.
func (r *repairReader) each(fn func(repr []byte) error) error {
	for {
		repr, err := slotbatch.ReadCopied(r.in, r.slots)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrNoRepair, r.name, err)
		}
		if err := fn(repr); err != nil {
			return err
		}
	}
}

func (r *repairReader) close() error { return r.file.Close() }

// finishRepair completes a repair that has passed its commit point.
func finishRepair(dir datadir.Dir, o *Options) error {
	name := dir.Join(datadir.RepairFile)
	r, err := openRepair(o.FS, name)
	if err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	err = errors.Join(applyRepair(dir, r, o), r.close())
	if err == nil {
		err = o.FS.Remove(name)
	}
	if err == nil {
		err = dir.Sync()
	}
	if err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	o.Logger.Info("store: slots were repaired", "slots", len(r.slots), "offset", r.from)
	return o.FS.RemoveAll(dir.Join(datadir.NewLogDir))
}

// applyRepair repairs Pebble and then the log.
func applyRepair(dir datadir.Dir, r *repairReader, o *Options) error {
	fetched, err := openRead(dir, datadir.NewLogDir, o)
	if err != nil {
		return err
	}
	defer fetched.Close()
	if err := repairStore(dir, r, fetched.End(), o); err != nil {
		return err
	}
	return replaceLogTail(dir, r.from, fetched, o)
}

// repairStore replaces the slots in Pebble with their copies, which contain no data from after
// until.
func repairStore(dir datadir.Dir, r *repairReader, until Offset, o *Options) error {
	db, err := lsm.Open(o.lsmOptions(dir, o.newFailure()))
	if err != nil {
		return err
	}
	return errors.Join(replaceSlots(db, r, until), db.Close())
}

func replaceSlots(db *lsm.DB, r *repairReader, until Offset) error {
	applied, err := db.AppliedOffset(false)
	if err != nil {
		return err
	}
	if err := emptySlots(db, r.slots); err != nil {
		return err
	}
	err = r.each(func(repr []byte) error {
		b := db.NewBatch()
		if err := b.SetRepr(repr); err != nil {
			return storeerr.Wrap(err)
		}
		// Do not close the batch: Pebble would reuse its buffer for other batches.
		return storeerr.Wrap(db.Apply(b, pebble.NoSync))
	})
	if err != nil {
		return err
	}
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	for _, stamp := range []struct {
		key []byte
		off Offset
	}{{keys.AppliedKey, min(applied, r.from)}, {keys.ReachedDirectKey, until}, {keys.ReachedDrainKey, until}} {
		if err := b.Set(stamp.key, binary.BigEndian.AppendUint64(nil, stamp.off), nil); err != nil {
			return storeerr.Wrap(err)
		}
	}
	if err := db.Apply(b, pebble.NoSync); err != nil {
		return storeerr.Wrap(err)
	}
	return storeerr.Wrap(db.Flush())
}

// emptySlots deletes all data of the slots, and the summary of the last clean shutdown.
func emptySlots(db *lsm.DB, slots []uint16) error {
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	for _, slot := range slots {
		if err := b.DeleteRange(keys.AppendSlot(nil, int(slot)), keys.AppendSlot(nil, int(slot)+1), nil); err != nil {
			return storeerr.Wrap(err)
		}
	}
	if err := b.Delete(keys.SummaryKey, nil); err != nil {
		return storeerr.Wrap(err)
	}
	return storeerr.Wrap(db.Apply(b, pebble.NoSync))
}

// replaceLogTail replaces the log after the fork with the fetched log.
func replaceLogTail(dir datadir.Dir, from Offset, fetched *wal.Log, o *Options) error {
	subdir := dir.Join(datadir.LogDir)
	wo := wal.Options{FS: o.FS, SegmentSize: o.LogSegmentBytes, Policy: wal.No, Foreign: true, Logger: o.Logger, Now: o.Now}
	log, err := wal.Open(subdir, wo) // completes a truncation that a crash interrupted
	if err != nil {
		return err
	}
	if err := log.Close(); err != nil {
		return err
	}
	if err := wal.Rewind(subdir, from, wo); err != nil {
		return err
	}
	if log, err = wal.Open(subdir, wo); err != nil {
		return err
	}
	err = appendLog(log, fetched)
	if err == nil {
		err = log.Sync()
	}
	return errors.Join(err, log.Close())
}

// appendLog appends the records of another log, starting at the end offset of this one.
func appendLog(log, from *wal.Log) error {
	in, err := from.ReadRaw(log.End())
	if err != nil {
		return err
	}
	defer in.Close()
	var pending []byte
	buf := make([]byte, 256<<10)
	for {
		n, err := in.Read(buf)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		pending = append(pending, buf[:n]...)
		if pending, err = log.AppendRaw(pending); err != nil {
			return err
		}
	}
	if len(pending) > 0 {
		return fmt.Errorf("%w: the fetched log ends within a record", ErrCorrupt)
	}
	return nil
}
