package index

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"slices"
	"syscall"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/search/segment"
)

// manifestVersion must be raised with every change to the manifest. Files of an unknown version
// are deleted, and the indexes rebuilt. Version 1 lacks storedIndex.expiry. Version 3 has the
// layout of version 2, and lists the omitted keys for reindexing.
const manifestVersion = 3

// version returns the lowest version that describes man, so that older nodes can use most files.
func (man *manifest) version() uint64 {
	if slices.ContainsFunc(man.indexes, func(s storedIndex) bool { return s.failures.count > 0 }) {
		return manifestVersion
	}
	return 2
}

// manifest describes the indexes on the disk.
type manifest struct {
	// position is the log offset at which the follower resumes. The indexes contain nothing from
	// after maxOffset, which belongs to term. The log was synced up to maxOffset.
	position, maxOffset engine.Offset
	term                wal.Term
	closed              bool // written by Close
	nextID              uint64
	indexes             []storedIndex
}

type storedIndex struct {
	id                identity
	physical          uint8
	segments          []uint64
	unverified, stale *roaring.Bitmap
	redo              []string // omitted keys, and those that truncated log records have named
	failures          failures
	expiry            expiryRange
	// successor and args are set for the version of an index that preceded FT.ALTER, which is not
	// in the catalog.
	successor identity
	args      []string
}

// newManifest captures the indexes as they will be once the parts in replaced have been rewritten.
func (f *follower) newManifest(replaced map[*part]uint64, closed bool, cut *truncation) *manifest {
	man := &manifest{position: f.position, maxOffset: f.store.End(), closed: closed, nextID: f.nextID}
	if cut != nil {
		man.position, man.maxOffset = min(man.position, cut.at), min(man.maxOffset, cut.at)
	}
	for _, t := range f.store.Log().Terms() {
		if t.Start < man.maxOffset {
			man.term = t
		}
	}
	for _, ix := range f.indexes {
		s := storedIndex{id: ix.id, physical: ix.physical, unverified: ix.unverified.Clone(), stale: ix.stale.Clone(), failures: ix.failures}
		f.lock()
		s.expiry = ix.expiry
		f.unlock()
		for _, p := range ix.parts {
			id := p.id
			if replaced[p] != 0 {
				id = replaced[p]
			}
			s.segments = append(s.segments, id)
		}
		slices.Sort(s.segments)
		s.segments = slices.Compact(s.segments)
		for _, item := range ix.queue.items {
			if item.at != 0 {
				man.position = min(man.position, item.at)
				break
			}
			s.redo = append(s.redo, item.name)
		}
		s.redo = slices.AppendSeq(s.redo, maps.Keys(ix.omitted.keys))
		for slot := range ix.omitted.slots {
			s.unverified.Add(uint32(slot))
		}
		if cut != nil && cut.redo[ix] != nil {
			s.redo = append(s.redo, cut.redo[ix].first(cut.redo[ix].len())...)
		}
		if ix.successor != nil {
			s.successor, s.args = ix.successor.id, ix.args
		}
		man.indexes = append(man.indexes, s)
	}
	return man
}

func (man *manifest) encode() []byte {
	var w encoder
	for _, n := range []uint64{man.version(), man.position, man.maxOffset, man.term.Start, man.nextID} {
		w.uint(n)
	}
	w.string(man.term.ID)
	w.bool(man.closed)
	w.uint(uint64(len(man.indexes)))
	for i := range man.indexes {
		s := &man.indexes[i]
		w.string(string(s.id[:]))
		w.uint(uint64(s.physical))
		w.uint(uint64(len(s.segments)))
		for _, id := range s.segments {
			w.uint(id)
		}
		w.slots(s.unverified)
		w.slots(s.stale)
		w.strings(s.redo)
		w.uint(s.failures.count)
		w.string(s.failures.lastKey)
		w.string(s.failures.reason)
		if w.strings(s.args); len(s.args) > 0 {
			w.string(string(s.successor[:]))
		}
		w.uint(uint64(s.expiry.first))
		w.uint(uint64(s.expiry.last))
	}
	return w
}

func decodeManifest(b []byte) (*manifest, error) {
	r := newDecoder(b)
	version := r.Uvarint()
	if version < 1 || version > manifestVersion {
		return nil, fmt.Errorf("unknown manifest version %d", version)
	}
	man := &manifest{position: r.Uvarint(), maxOffset: r.Uvarint(), term: wal.Term{Start: r.Uvarint()}, nextID: r.Uvarint()}
	man.term.ID, man.closed = r.string(), r.bool()
	for n := r.count(); n > 0 && !r.Failed(); n-- {
		var s storedIndex
		copy(s.id[:], r.string())
		s.physical = uint8(r.Uvarint())
		for range r.count() {
			s.segments = append(s.segments, r.Uvarint())
		}
		s.unverified, s.stale, s.redo = r.slots(), r.slots(), r.strings()
		s.failures = failures{r.Uvarint(), r.string(), r.string()}
		if version < 3 && s.failures.count > 0 { // any of the failures may be an omitted key
			s.unverified, s.stale, s.failures = allSlots(), allSlots(), failures{}
		}
		if s.args = r.strings(); len(s.args) > 0 {
			copy(s.successor[:], r.string())
		}
		if s.expiry = anyExpiry; version > 1 {
			s.expiry = expiryRange{int64(r.Uvarint()), int64(r.Uvarint())}
		}
		man.indexes = append(man.indexes, s)
	}
	return man, r.finish()
}

// inHistory reports whether the store's log history includes everything that the manifest was
// derived from. A term has one writer, so the term and the offset identify that history.
func (man *manifest) inHistory(log *wal.Log) bool {
	return man.maxOffset > 0 && wal.CommonPoint([]wal.Term{man.term}, man.maxOffset, log.Terms(), log.End()) == man.maxOffset
}

// readManifest opens the index files. It returns nil if there are none.
func (f *follower) readManifest() (man *manifest, err error) {
	if _, err := f.m.o.FS.Stat(f.m.o.Dir); errors.Is(err, iofs.ErrNotExist) {
		return nil, nil
	}
	var b []byte
	f.readOnly = f.m.resources.ReadOnly
	if f.db, err = f.m.openDB(f.readOnly); isAny(err, syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EROFS) {
		f.readOnly = true // queries work meanwhile; see probeDisk
		f.db, err = f.m.openDB(true)
	}
	if f.m.resources.ReadOnly && errors.Is(err, segment.ErrNoDB) {
		return nil, nil // the process ended while it was creating the files
	}
	if err == nil {
		b, err = f.db.Manifest()
	}
	if err == nil && b != nil {
		man, err = decodeManifest(b)
	}
	return man, loadError(err)
}

// loadError marks the index files as unusable after any error except a lack of resources.
func loadError(err error) error {
	if err == nil || segment.LacksResources(err) {
		return err
	}
	return fmt.Errorf("%w: %w", errUnusable, err)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
