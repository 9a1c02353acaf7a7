package engine

import (
	"bytes"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// maxScanned limits the records that one Scan examines in addition to those that it returns.
const maxScanned = 4096

// Scan calls fn for the live keys of a physical database, starting at cursor, and returns the next
// cursor, or 0 at the end. A cursor has 31 bits, slot(14) and hash(17), and identifies a bucket; a
// bucket is never split across calls. Scan returns at least count keys if that many remain, unless
// it has to skip many records that are expired or in other databases.
//
// If slot is not negative, only that slot is scanned. If t is not nil, its own writes are visible.
func (s *Store) Scan(t *Txn, db uint8, cursor uint64, count int, slot int, fn func(name []byte, r Record)) (next uint64, err error) {
	return s.ScanFiltered(t, db, cursor, count, slot, ScanFilter{}, fn)
}

// ScanFilter lets a scan skip values, which may be much larger than the names.
type ScanFilter struct {
	// Match, if not nil, selects keys by name. The other keys still count towards the page's size.
	Match func(name []byte) bool
	// Prefix, if not empty, is a prefix of all names that Match selects. A scan then costs about as
	// much as the keys with that prefix, and a page may have a few hundred keys more than requested.
	Prefix string
	// NamesOnly allows the scan to pass an empty Record.
	NamesOnly bool
	// TypesOnly allows the scan to pass a Record that has only its Type.
	TypesOnly bool
}

// ScanFiltered is like Scan, with a filter.
func (s *Store) ScanFiltered(t *Txn, db uint8, cursor uint64, count, slot int, f ScanFilter, fn func(name []byte, r Record)) (next uint64, err error) {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return 0, ErrClosed
	}
	if cursor >= keys.CursorEnd {
		return 0, nil
	}
	now := s.beginRead(t)
	r := cursorRange{cursor, keys.CursorEnd}.inSlot(slot).withPrefix(f.Prefix)
	w := &metaIter{s: s, t: t, db: db, match: f.Match, need: f.need(), wanted: count}
	defer w.close()
	if page, ok := w.list(f.Prefix, r); ok {
		w.visitListed(&page, now, fn)
		if r.from = page.End; w.err != nil || w.wanted <= 0 && r.from < r.to {
			return r.from, w.err
		}
	}
	if r.from >= r.to {
		return 0, nil
	}
	cursor, count = r.from, w.wanted
	at, hash := keys.ParseCursor(cursor)
	last := r.lastSlot()
	if count >= minTableScan && s.exceedsBlockCache() {
		w.resumeTables(cursor)
		defer func() { w.suspendTables(next) }()
	}
	scanned, found := 0, 0
	for cur := w.nextSlot(int(at), last); cur <= last; cur = w.nextSlot(cur+1, last) {
		if cur > int(at) {
			hash = 0
		}
		bucket := ^uint64(0)
		// Check before the seek, because the earliest expiry time advances when keys are deleted.
		w.allLive = !s.expiries.mayHaveExpired(uint16(cur), now)
		for ok := w.seek(uint16(cur), hash); ok; ok = w.next() {
			if b := keys.Cursor(uint16(cur), w.p.Hash); b != bucket {
				if found >= count || scanned >= count+maxScanned {
					return b, w.err
				}
				if t != nil && t.Err() != nil {
					return 0, t.Err()
				}
				bucket = b
			}
			scanned++
			w.pace()
			if w.visit(now, fn) {
				found++
				w.wanted--
			}
		}
		if w.err != nil {
			return 0, w.err
		}
		if found >= count && cur < last {
			return keys.Cursor(uint16(cur)+1, 0), nil
		}
	}
	return 0, w.err
}

// visit calls fn for the current record if it is selected and live, and reports whether it counts
// towards the page's size.
func (w *metaIter) visit(now int64, fn func(name []byte, r Record)) bool {
	return w.match != nil && !w.match(w.p.Name) || w.visitLive(now, fn)
}

// visitLive calls fn for the current record if it is live, and reports whether it is.
func (w *metaIter) visitLive(now int64, fn func(name []byte, r Record)) bool {
	r, live := Record{}, true
	if !w.trustsIndex() {
		r, live = w.record(now)
	}
	if live {
		fn(w.p.Name, r)
	}
	return live
}

// trustsIndex reports whether the names of the current slot can be returned without their records.
func (w *metaIter) trustsIndex() bool { return w.need == NeedExistence && w.allLive && !w.writes() }

// beginRead returns the time for a read's expiry checks, and makes t depend on all commits that the
// read may see.
func (s *Store) beginRead(t *Txn) int64 {
	if t == nil {
		return s.nowMillis()
	}
	t.dependOn(s.log.End())
	return t.ExpiryNow()
}

// metaIter iterates over the meta records of one database, slot by slot. It overlays Pebble with
// the unsaved records and with the transaction's own writes.
type metaIter struct {
	s   *Store
	t   *Txn
	db  uint8
	it  writeset.MergedIter
	p   keys.Parsed
	err error
	// endHash is the hash at which the iteration of a slot ends, or 0 if there is none.
	endHash uint32
	// saves is the record cache's save count when the Pebble iterator was opened.
	saves    uint64
	arena    arena.Arena
	overlay  []*writeset.Op // buffer for the writes that it overlays
	view     recordcache.View
	viewSize int // number of entries of the slot's order in the next view
	closed   int // steps made by closed iterators
	found    int // records returned by Pebble
	reported int // wasted steps already reported

	// tables is nil unless stored records are read from the table files; see readTables.
	tables *tableScan
	wanted int // records that the scan still needs

	match func(name []byte) bool // see ScanFilter
	need  Need
	// allLive is set if no committed key of the slot has expired.
	allLive bool
	yield   prefixYield

	paced int // calls of pace
	slice timeslice.Timer
	pause func() // replaces slice in background work
}

const (
	minViewSize = 16
	maxViewSize = 1024
	// longGap is the minimum number of wasted steps that are worth reporting.
	longGap = 16
)

// pace lets other requests run during a long scan, unless that would prolong the scan's locks.
func (w *metaIter) pace() {
	const keysPerCheck = 32
	switch w.paced++; {
	case w.paced%keysPerCheck != 0 || w.t != nil && w.t.holdsSlots():
	case w.pause != nil:
		w.pause()
	case w.paced == keysPerCheck:
		w.slice = timeslice.Start()
	default:
		w.slice.Step()
	}
}

// hasKeys reports whether the slot may have keys of the database. If not, the seek can be skipped.
func (w *metaIter) hasKeys(slot uint16) bool { return w.nextSlot(int(slot), int(slot)) == int(slot) }

// nextSlot returns the first slot in [slot, last] that may have keys of the database, or last+1.
func (w *metaIter) nextSlot(slot, last int) int {
	return w.s.counters.NextSlot(w.db, slot, last, w.t.pendingChanges())
}

// seek moves to the first record of the slot whose hash is at least hash. The Pebble iterator is
// reused across slots, until records are saved that it may not see.
func (w *metaIter) seek(slot uint16, hash uint32) bool {
	w.noteWastedSteps()
	w.p.Slot, w.viewSize = slot, minViewSize
	return w.accept(w.loadView(keys.AppendMetaSeek(nil, slot, hash)))
}

// loadView overlays the iterator with the unsaved records from a key onwards, and seeks to that
// key.
func (w *metaIter) loadView(from []byte) bool {
	w.arena.Reset()
	buf, writes := w.view.Ops, w.overlay[:0]
	w.view = recordcache.View{}
	if w.t == nil || !w.t.set.Flushed() {
		w.view = w.s.records.UnsavedFrom(w.s.db.DB, buf, &w.arena, w.p.Slot, from, w.viewSize)
		w.viewSize = min(2*w.viewSize, maxViewSize)
		if !w.view.Complete && w.tables != nil && w.readTables(from) {
			for i := range w.tables.ops {
				writes = append(writes, &w.tables.ops[i])
			}
		}
		for i := range w.view.Ops {
			writes = append(writes, &w.view.Ops[i])
		}
		if !w.view.Complete {
			if w.err = w.open(w.view.Saves); w.err != nil {
				return false
			}
		}
	}

	if w.writes() {
		end := w.view.End
		if end == nil {
			end = keys.AppendKindEnd(nil, w.p.Slot, keys.KindMeta)
		}
		for _, i := range w.t.set.WritesIn(w.p.Slot, keys.AppendKind(nil, w.p.Slot, keys.KindMeta), from, end) {
			writes = append(writes, &w.t.set.Ops()[i])
		}
		if writes, w.err = w.t.appendUnpacked(writes, from, end); w.err != nil {
			return false
		}
	}
	w.overlay = writes
	w.it.Overlay(writes, w.view.Complete)
	return w.it.Seek(from)
}

// writes reports whether the transaction has changed the slot.
func (w *metaIter) writes() bool { return w.t != nil && w.t.touched.Peek(w.p.Slot) != nil }

// open ensures that the Pebble iterator sees all records saved up to the given save count.
func (w *metaIter) open(saves uint64) error {
	if w.it.Store != nil && w.saves == saves {
		return nil
	}
	w.closed += lsm.Steps(w.it.Store)
	if err := w.it.Close(); err != nil {
		return err
	}
	w.it.Store = nil
	it, err := w.s.db.NewIter(&pebble.IterOptions{UpperBound: keys.AppendSlot(nil, keys.Slots)})
	if err != nil {
		return storeerr.Wrap(err)
	}
	w.it.Store, w.saves = it, saves
	return nil
}

func (w *metaIter) next() bool { return w.accept(w.it.Next()) }

// accept skips the records of other databases. It returns false at the end of the slot's meta
// records, or after a read error, which it stores in w.err.
func (w *metaIter) accept(ok bool) bool {
	for ; w.within(ok); ok = w.it.Next() {
		key := w.it.Key()
		p, parsed := keys.Parse(key)
		if !parsed || p.Slot != w.p.Slot || p.Kind != keys.KindMeta {
			return false
		}
		if w.it.FromStore() {
			w.found++
		}
		if w.endHash != 0 && p.Hash >= w.endHash {
			return false
		}
		if w.yield.count(&p, w.db); p.DB == w.db {
			w.p = p
			return true
		}
	}
	if w.it.Store != nil && w.err == nil {
		w.err = storeerr.Wrap(w.it.Store.Error()) // the next seek would clear it
	}
	return false
}

// within loads further views until one covers the iterator's position, and reports whether the
// position is valid.
func (w *metaIter) within(ok bool) bool {
	for w.view.End != nil && w.err == nil && (!ok || bytes.Compare(w.it.Key(), w.view.End) >= 0) {
		if !ok && w.it.Store != nil {
			if w.err = storeerr.Wrap(w.it.Store.Error()); w.err != nil {
				return false
			}
		}
		ok = w.loadView(w.view.End)
	}
	return ok && w.err == nil
}

// noteWastedSteps reports the steps spent on deleted records and old versions, when the iterator
// leaves a slot.
func (w *metaIter) noteWastedSteps() {
	wasted := w.cost() - w.found
	if wasted-w.reported < longGap {
		return
	}

	w.s.records.NoteWastedSteps(w.p.Slot, wasted-w.reported)
	w.reported = wasted
}

// cost returns the number of records stepped over, including deletions and old versions.
func (w *metaIter) cost() int { return w.it.Skipped() + w.closed + lsm.Steps(w.it.Store) }

// record decodes the current record; live is false if it is expired or w.err is set. The record
// may lack whatever is not needed.
func (w *metaIter) record(now int64) (r Record, live bool) {
	if s := w.skipped(); s.Len > 0 {
		r.Type = s.Type()
		return r, true
	}
	v, err := w.it.Value()
	if err == nil {
		if r.Value, err = r.Decode(v); err != nil {
			err = storeerr.CorruptRecord(w.p.Slot, err)
		}
	}
	if err != nil {
		w.err = err
		return r, false
	}
	return r, r.ExpireAt == 0 || r.ExpireAt >= now
}

func (w *metaIter) close() {
	w.s.names.NoteScan(w.yield.examined, w.yield.matched, w.pause != nil)
	w.noteWastedSteps()
	if err := w.it.Close(); err != nil && w.err == nil {
		w.err = err
	}
}

// KeysInSlot returns up to n live keys of database 0 in a slot.
func (s *Store) KeysInSlot(slot uint16, n int) (names [][]byte, err error) {
	return s.DBKeysInSlot(slot, s.DB(0), n)
}

// DBKeysInSlot is like KeysInSlot, for any physical database.
func (s *Store) DBKeysInSlot(slot uint16, db uint8, n int) (names [][]byte, err error) {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return nil, ErrClosed
	}
	if s.counters.Lost(slot) { // callers derive n from the counters
		return nil, errLost(slot)
	}
	now := s.nowMillis()
	w := &metaIter{s: s, db: db, need: NeedExistence, allLive: !s.expiries.mayHaveExpired(slot, now)}
	defer w.close()
	names = w.names(slot, n, now)
	return names, w.err
}

// names returns the first n live keys of a slot.
func (w *metaIter) names(slot uint16, n int, now int64) (names [][]byte) {
	for ok := n > 0 && w.hasKeys(slot) && w.seek(slot, 0); ok; ok = w.next() {
		if _, live := w.record(now); live {
			names = append(names, bytes.Clone(w.p.Name))
		}
		if len(names) >= n || w.err != nil {
			break
		}
	}
	return names
}

// A scan of a store that exceeds the block cache reads the table files directly. It falls back to a
// Pebble iterator for whatever tables.Scanner does not support, such as a slot with unflushed
// writes.

const (
	// minTableScan is the smallest page size, in keys, for which a scan reads the table files
	// directly. With smaller pages, each of many clients would read one block per sorted run,
	// although the block cache would have held those blocks.
	minTableScan = 100
	// maxTableScanBytes limits the keys and values in one view.
	maxTableScanBytes = 256 << 10
	// maxIdleScans limits the scans that keep their read-ahead between two pages.
	maxIdleScans = 4
)

// tableScan is the state that a scan of the table files keeps from one page (one call of Scan) to
// the next.
type tableScan struct {
	scanner   tables.Scanner
	cursor    uint64 // cursor of the next page
	ops       []writeset.Op
	summaries []keys.Summary // of the ops whose values were skipped, by index
	last      keys.Summary   // of the value that was skipped last
	arena     arena.Arena
	overlay   []*writeset.Op // buffer for metaIter.overlay
}

// idleScans holds the scans that are between two pages, oldest first.
type idleScans struct {
	mu   sync.Mutex
	list []*tableScan
}

// take returns the scan that continues at cursor, or an unused one.
func (p *idleScans) take(cursor uint64) *tableScan {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, ts := range p.list {
		if ts.cursor == cursor {
			p.list = slices.Delete(p.list, i, i+1)
			return ts
		}
	}
	if len(p.list) < maxIdleScans {
		return &tableScan{scanner: tables.Scanner{KeepPosition: true}}
	}
	oldest := p.list[0] // put would evict it, so its buffers are reused
	p.list = slices.Delete(p.list, 0, 1)
	return oldest
}

// put retains a scan for its next page, unless it has ended.
func (p *idleScans) put(ts *tableScan, next uint64) {
	if ts.scanner.Release(); next == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.list) == maxIdleScans {
		p.list = slices.Delete(p.list, 0, 1)
	}
	ts.cursor, p.list = next, append(p.list, ts)
}

// resumeTables makes w read the table files, continuing the scan that has ended at cursor, if any.
func (w *metaIter) resumeTables(cursor uint64) {
	w.tables = w.s.idleScans.take(cursor)
	w.overlay = w.tables.overlay
	w.tables.scanner.SkipValue = w.skipsValue
}

// suspendTables retains the state of the scan for the page that starts at next.
func (w *metaIter) suspendTables(next uint64) {
	w.tables.scanner.SkipValue = nil
	clear(w.overlay[:cap(w.overlay)]) // do not pin the transaction's writes
	w.tables.overlay = w.overlay
	w.s.idleScans.put(w.tables, next)
}

// readTables completes the current view with stored records, starting at from. It shortens the view
// to about as many records as the scan still needs, and reports whether it succeeded.
func (w *metaIter) readTables(from []byte) bool {
	ts, end := w.tables, w.view.End
	ts.ops, ts.summaries, ts.last = ts.ops[:0], ts.summaries[:0], keys.Summary{}
	ts.arena.Reset()
	to := end
	if to == nil {
		to = keys.AppendKindEnd(nil, w.p.Slot, keys.KindMeta)
	}
	if !ts.scanner.Scan(w.s.tables, w.db, from, to, func(key, value []byte) bool {
		// Read one record more than needed, to find where the page's last bucket ends.
		if len(ts.ops) > max(w.wanted, minViewSize) || ts.arena.Used() >= maxTableScanBytes {
			end = slices.Clone(key)
			return false
		}
		ts.ops = append(ts.ops, writeset.Op{Kind: writeset.OpSet, Key: ts.arena.Copy(key), Val: ts.arena.Copy(value)})
		ts.summaries, ts.last = append(ts.summaries, ts.last), keys.Summary{}
		return true
	}) {
		return false
	}
	w.view.Complete, w.view.End = true, end
	return true
}
