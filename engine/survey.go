package engine

import (
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// SurveyRange selects the keys that Survey visits.
type SurveyRange struct {
	DB uint8 // physical database
	// From and To are cursors (see keys.Cursor). To is exclusive, and at most keys.CursorEnd.
	From, To uint64
	// MaxKeys and MaxBytes end the call early, at the next cursor. MaxBytes counts the meta records
	// that were read, without sub-keys.
	MaxKeys, MaxBytes int
}

// SurveyedKey is a key that Survey has found. It is valid only during the callback.
type SurveyedKey struct {
	Key
	Record Record
	// Bytes is the key's contribution to Counts.Bytes.
	Bytes int64
	// Expired is set for a key that has expired but has not been removed, which Counts include.
	Expired bool

	stored []byte
}

// Survey calls fn for the keys in a range, and returns the cursor at which to continue, which is
// r.To at the end. It takes no locks and reads no sub-keys. It leaves the record cache unchanged,
// and bypasses the block cache as a large Scan does.
func (t *Txn) Survey(r SurveyRange, fn func(*SurveyedKey)) (next uint64, err error) {
	s := t.s
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return 0, ErrClosed
	}
	if r.From >= r.To {
		return r.To, nil
	}
	w := &metaIter{s: s, t: t, db: r.DB, wanted: r.MaxKeys}
	defer w.close()
	if s.exceedsBlockCache() {
		w.tables = s.idleScans.take(r.From)
		defer func() { s.idleScans.put(w.tables, next%keys.CursorEnd) }()
	}
	return w.survey(r, s.readNow(t), fn)
}

func (w *metaIter) survey(r SurveyRange, now int64, fn func(*SurveyedKey)) (next uint64, err error) {
	first, hash := keys.ParseCursor(r.From)
	last, _ := keys.ParseCursor(r.To - 1)
	var k SurveyedKey
	read, bucket := 0, keys.CursorEnd
	for slot := w.nextSlot(int(first), int(last)); slot <= int(last); slot = w.nextSlot(slot+1, int(last)) {
		if slot > int(first) {
			hash = 0
		}
		for ok := w.seek(uint16(slot), hash); ok; ok = w.next() {
			if at := keys.Cursor(uint16(slot), w.p.Hash); at != bucket {
				if at >= r.To || read > 0 && (w.wanted <= 0 || read >= r.MaxBytes) {
					return min(at, r.To), nil
				}
				bucket = at
			}
			if k.stored, err = w.it.Value(); err != nil {
				return 0, err
			}
			if k.Record.Value, err = k.Record.Decode(k.stored); err != nil {
				return 0, storeerr.CorruptRecord(w.p.Slot, err)
			}
			k.Key = Key{Slot: w.p.Slot, DB: w.db, Name: w.p.Name}
			k.Bytes = counters.RecordBytes(w.it.Key(), k.stored, &k.Record.Header)
			k.Expired = k.Record.ExpireAt != 0 && k.Record.ExpireAt < now
			read += len(w.it.Key()) + len(k.stored)
			w.wanted--
			fn(&k)
		}
		if w.err != nil {
			return 0, w.err
		}
	}
	return r.To, nil
}

// ReadSurveyed calls read, during which lookups of k return the surveyed record without a lock or a
// cache access. The value must be inline (Record.ID is 0), and read must access no other key.
func (t *Txn) ReadSurveyed(k *SurveyedKey, read func()) {
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	t.remember(writeset.Hash(t.keyBuf), k.stored)
	defer func() { t.memo.ok = false }()
	read()
}
