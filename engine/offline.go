package engine

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/offline"
	wal "github.com/cairndb/cairn/engine/log"
)

// This file contains the operations on a store that is not open. They lock its directory and leave
// the work to packages offline and datadir.

var (
	// ErrIncomplete indicates that Install found no complete store to install.
	ErrIncomplete = datadir.ErrIncomplete
	// ErrAhead indicates that Pebble's files already contain data from the part of the log that is
	// to be truncated.
	ErrAhead = offline.ErrAhead
	// ErrNoRepair indicates that the store cannot be repaired slot by slot, and needs a full sync.
	ErrNoRepair = offline.ErrNoRepair
)

// AppliedOffset returns the offset from which Open would replay the log of the store in dir, which
// must not be open. For the files of a checkpoint, it is between Start and Until. It reads only
// Pebble's files, and modifies nothing.
func AppliedOffset(dir string, o Options) (Offset, error) {
	if err := o.ensureDefaults(); err != nil {
		return 0, err
	}
	applied, _, err := o.offline(datadir.Dir{FS: o.FS, Path: dir}).Offsets()
	return applied, err
}

// Incoming returns the staging directories, for Pebble's files and for the log, of a store that is
// to be installed in dir. For the server.
func Incoming(dir string, fs vfs.FS) (store, log string) {
	return fs.PathJoin(dir, datadir.NewStoreDir), fs.PathJoin(dir, datadir.NewLogDir)
}

// DiscardIncoming removes the staged files, unless they are being installed.
func DiscardIncoming(dir string, fs vfs.FS) error {
	return datadir.Dir{FS: fs, Path: dir}.DiscardStaged()
}

// Install replaces the store in dir, which must not be open, with the one in its Incoming
// directories, which must be complete and synced. After a crash, either nothing has changed or the
// next Open completes the installation.
func Install(dir string, o Options) error {
	return modifyOffline(dir, &o, datadir.Dir.Install)
}

// modifyOffline completes *o, and calls fn with the data directory locked for writing.
func modifyOffline(dir string, o *Options, fn func(datadir.Dir) error) error {
	if err := o.ensureDefaults(); err != nil {
		return err
	}
	o.ReadOnly = false
	d := datadir.Dir{FS: o.FS, Path: dir}
	lock, err := openDataDir(d, o) // also completes an interrupted installation
	if err != nil {
		return err
	}
	return errors.Join(fn(d), lock.Close())
}

// VerifyIncoming checks that the staged files form a store that opens, and that the staged log
// continues it. It modifies nothing, and the store in dir may be open. It is meant for the server.
func VerifyIncoming(dir string, fs vfs.FS) error {
	d, o := datadir.Dir{FS: fs, Path: dir}, Options{FS: fs, CacheBytes: 1 << 20}
	if err := o.ensureDefaults(); err != nil {
		return err
	}
	options := o.lsmOptions(d, o.newFailure())
	options.Dir, options.ReadOnly = d.Join(datadir.NewStoreDir), true
	db, err := lsm.Open(options)
	if err != nil {
		return err
	}
	applied, err := db.AppliedOffset(false)
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	log, err := wal.Open(d.Join(datadir.NewLogDir), wal.Options{FS: d.FS, ReadOnly: true})
	if err != nil {
		return err
	}
	if applied < log.Start() || applied > log.End() {
		err = fmt.Errorf("%w: the store has applied the log up to offset %d, but the log holds %d to %d", ErrCorrupt, applied, log.Start(), log.End())
	}
	return errors.Join(err, log.Close())
}

// Rewind truncates the log of a store that is not open at the offset where it diverges from another
// node's log. The next Open replays the log up to that offset. If Pebble's files contain data from
// after the offset, Rewind changes nothing and returns ErrAhead. For the server.
func Rewind(dir string, to Offset, o Options) error {
	if err := o.ensureDefaults(); err != nil {
		return err
	}
	d := datadir.Dir{FS: o.FS, Path: dir}
	lock, err := d.OpenReadOnly()
	if err != nil {
		return err
	}
	return errors.Join(o.offline(d).Rewind(to), lock.Close())
}

// SlotSetBytes is the length of an encoded set of slots, which has one bit per slot.
const SlotSetBytes = offline.SlotSetBytes

// AppendSlotSet appends a set of slots as a bitmap, least significant bit first.
func AppendSlotSet(b []byte, slots []uint16) []byte { return offline.AppendSlotSet(b, slots) }

// DecodeSlotSet is the inverse of AppendSlotSet. b must be SlotSetBytes long.
func DecodeSlotSet(b []byte) (slots []uint16) { return offline.DecodeSlotSet(b) }

// SlotRepair stages the data for a repair. Write the output of the other node's CopySlots to it.
// Put that node's log, from the point where the logs diverge to at least the offset that CopySlots
// returned, into the log directory of Incoming. Then call Repair. For the server.
type SlotRepair struct{ w *offline.RepairWriter }

// NewSlotRepair starts staging a repair of the given slots of the store in dir, whose log diverges
// from the other node's at offset from. It discards previously staged slots.
func NewSlotRepair(dir string, fs vfs.FS, from Offset, slots []uint16) (*SlotRepair, error) {
	w, err := offline.NewRepairWriter(dir, fs, from, slots)
	if err != nil {
		return nil, err
	}
	return &SlotRepair{w}, nil
}

// Write appends output of CopySlots.
func (r *SlotRepair) Write(p []byte) (int, error) { return r.w.Write(p) }

// Size returns the number of bytes staged.
func (r *SlotRepair) Size() int64 { return r.w.Size() }

// Close makes the staged data durable, unless an error has occurred, and closes the file.
func (r *SlotRepair) Close() error { return r.w.Close() }

// Repair applies the staged repair to the store in dir, which must not be open. After an error or a
// crash, either nothing has changed or the next Open completes the repair. It returns ErrNoRepair
// if the staged data is incomplete or does not match the store.
func Repair(dir string, o Options) error {
	return modifyOffline(dir, &o, func(d datadir.Dir) error { return o.offline(d).Repair() })
}
