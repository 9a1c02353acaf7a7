package rollback

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// The kinds of store-wide changes. They are reported, but not saved.
const (
	changeFlush     = "flush"
	changeDatabases = "flushdb-or-swapdb"
	changeFunctions = "functions"
	changeSearch    = "search-definitions"
	changeSlots     = "deleted-slots"
)

const (
	maxValueIDs = 200_000 // held in memory
	scanBatch   = 256     // keys
)

// valueID identifies the sub-keys of a value.
type valueID struct {
	slot uint16
	id   uint64
}

// reader finds the keys that a tail has changed. It skips data that is unreadable, and marks the
// report as incomplete.
type reader struct {
	ctx      context.Context
	store    *engine.Store
	report   *report
	logical  map[uint8]int // by physical database; flushed ones are absent
	scan     *engine.Txn
	firstErr error // the first reason why a key was not saved
	// resolved has the values whose sub-keys may have changed. A sub-key does not name its key, so
	// the slot must be searched for it, unless the tail also has its record or has freed it.
	resolved map[valueID]bool
}

func newReader(ctx context.Context, s *engine.Store, into *report) *reader {
	r := &reader{ctx: ctx, store: s, report: into, logical: map[uint8]int{}, scan: s.NewTxn(), resolved: map[valueID]bool{}}
	r.scan.IgnoreExpiry(true) // every pass must see the same keys
	for db := range s.Databases() {
		r.logical[s.DB(db)] = db
	}
	return r
}

func (r *reader) noteGap(err error) {
	if err != nil {
		r.report.Incomplete, r.firstErr = true, cmp.Or(r.firstErr, err)
	}
}

func (r *reader) noteStoreWide(kind string) {
	if !slices.Contains(r.report.StoreWide, kind) {
		r.report.StoreWide = append(r.report.StoreWide, kind)
	}
}

// visit passes a key to fn, unless clients cannot see it. The source of an import has its keys.
func (r *reader) visit(k engine.Key, fn visitor) error {
	if _, live := r.logical[k.DB]; !live || keys.IsStaging(k.Name) || r.store.IsImporting(k.Slot) {
		return nil
	}
	return fn(k)
}

// eachChanged calls fn at least once for each changed key, in the same order on every call.
func (r *reader) eachChanged(fn visitor) error {
	tail, at := r.report.tail, r.report.tail.from
	for _, s := range r.store.Log().Segments() {
		if s.Start > at {
			r.noteGap(fmt.Errorf("the log no longer has offsets %d to %d", at, s.Start))
		}
		if s.End > at {
			if err := r.readSegment(max(at, s.Start), s.End, fn); err != nil {
				return err
			}
			at = s.End
		}
	}
	if at < tail.to {
		r.noteGap(fmt.Errorf("the log has not written offsets %d to %d", at, tail.to))
	}
	return r.resolve(fn)
}

func (r *reader) readSegment(from, to engine.Offset, fn visitor) error {
	cursor, err := r.store.Log().Read(from)
	if err != nil {
		r.noteGap(err)
		return nil
	}
	defer cursor.Close()
	for cursor.Offset() < to && r.ctx.Err() == nil {
		rec, err := cursor.Next()
		if err != nil {
			r.noteGap(err)
			return nil
		}
		if rec.Kind == wal.KindTerm {
			continue
		}
		if err = r.readRecord(&rec, fn); err == nil && len(r.resolved) >= maxValueIDs {
			err = r.resolve(fn)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(r.ctx)
}

func (r *reader) readRecord(rec *wal.Record, fn visitor) error {
	r.report.LastWrite = time.UnixMilli(rec.WallMillis).UTC()
	r.report.FirstWrite = cmp.Or(r.report.FirstWrite, r.report.LastWrite)
	if rec.Kind == wal.KindFlushAll {
		r.noteStoreWide(changeFlush)
	}
	_, n := binary.Uvarint(rec.Payload) // the number of operations
	all := batchrepr.Reader(rec.Payload[max(n, 0):])
	expired := expiredKeys(all, rec.WallMillis)
	for ops := all; len(ops) > 0; {
		kind, key, value, _, err := ops.Next()
		if err != nil {
			r.noteGap(err)
			return nil
		}
		p, ok := keys.Parse(key)
		id := valueID{p.Slot, p.ID}
		switch {
		case !ok:
			r.readStoreWide(rec, key)
		case p.Kind == keys.KindSub && !r.resolved[id]:
			r.resolved[id] = false
		case p.Kind == keys.KindGarbage:
			r.resolved[id] = true
		case p.Kind != keys.KindMeta:
		case kind == pebble.InternalKeyKindDelete && expired[keyName{p.DB, string(p.Name)}]:
		default:
			if h, err := headerOf(kind, value); err == nil && h.ID != 0 {
				r.resolved[valueID{p.Slot, h.ID}] = true
			}
			if err := r.visit(engine.Key{Slot: p.Slot, DB: p.DB, Name: p.Name}, fn); err != nil {
				return err
			}
		}
	}
	return nil
}

// headerOf returns the header that an operation on a meta record writes.
func headerOf(kind pebble.InternalKeyKind, value []byte) (h keys.Header, err error) {
	if kind == engine.DeltaKind {
		h, _, err = engine.Delta(value).Header()
	} else {
		_, err = h.Decode(value)
	}
	return h, err
}

// keyName identifies a key by its physical database and its name.
type keyName struct {
	db   uint8
	name string
}

// expiredKeys returns the keys that had expired when a record was written, as they do on the new
// primary too. The record deletes their entries in the expiry index.
func expiredKeys(ops batchrepr.Reader, now int64) (expired map[keyName]bool) {
	for {
		kind, key, _, ok, _ := ops.Next() // readRecord reports an error
		if !ok {
			return expired
		}
		p, ok := keys.Parse(key)
		if ok && kind == pebble.InternalKeyKindDelete && p.Kind == keys.KindExpiry && p.Expiry == keys.ExpireKey && p.ExpireAt < now {
			if expired == nil {
				expired = map[keyName]bool{}
			}
			expired[keyName{p.DB, string(p.Name)}] = true
		}
	}
}

func (r *reader) readStoreWide(rec *wal.Record, key []byte) {
	switch {
	case bytes.Equal(key, keys.LibrariesKey):
		r.noteStoreWide(changeFunctions)
	case bytes.HasPrefix(key, keys.CatalogPrefix):
		r.noteStoreWide(changeSearch)
	case rec.Kind == wal.KindFlushAll: // the other operations are part of the flush
	case bytes.Equal(key, keys.DatabasesKey):
		r.noteStoreWide(changeDatabases)
	case len(key) == 2:
		// An import starts by deleting its empty slot.
		if slot := binary.BigEndian.Uint16(key); slot < keys.Slots && !r.store.IsImporting(slot) {
			r.noteStoreWide(changeSlots)
		}
	}
}

// resolve calls fn for the keys of which only sub-keys have changed.
func (r *reader) resolve(fn visitor) error {
	defer clear(r.resolved)
	var slots []uint16
	for v, resolved := range r.resolved {
		if !resolved {
			slots = append(slots, v.slot)
		}
	}
	slices.Sort(slots)
	for _, slot := range slices.Compact(slots) {
		err := r.eachInSlot(slot, func(id uint64) bool {
			_, changed := r.resolved[valueID{slot, id}]
			return changed
		}, fn)
		if err != nil {
			return err
		}
	}
	return nil
}

// eachInSlot calls fn for the keys of a slot whose value IDs match.
func (r *reader) eachInSlot(slot uint16, match func(id uint64) bool, fn visitor) error {
	for logical := range r.store.Databases() {
		db := r.store.DB(logical)
		for cursor, more := uint64(0), r.store.SlotDBCounts(slot, db).Keys > 0; more && r.ctx.Err() == nil; {
			var names [][]byte // fn takes locks, which it must not do during Scan
			next, err := r.store.Scan(r.scan, db, cursor, scanBatch, int(slot), func(name []byte, rec engine.Record) {
				if match(rec.ID) {
					names = append(names, bytes.Clone(name))
				}
			})
			r.noteGap(err)
			for _, name := range names {
				if err := r.visit(engine.Key{Slot: slot, DB: db, Name: name}, fn); err != nil {
					return err
				}
			}
			cursor, more = next, next != 0 && err == nil
		}
	}
	return context.Cause(r.ctx)
}
