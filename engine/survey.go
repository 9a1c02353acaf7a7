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
	// Need specifies which parts of each SurveyedKey must be valid.
	Need Need
}

// SurveyedKey is a key that Survey has found. It is valid only during the callback.
type SurveyedKey struct {
	Key
	Record Record
	// Bytes is the key's contribution to Counts.Bytes.
	Bytes int64
	// Expired is set for a key that has expired but has not been removed, which Counts include.
	Expired bool
	// Expires is set if the key has an expiry time. See also Txn.ReadExpiry.
	Expires bool

	stored []byte
}

// Survey calls fn for the keys in a range, and returns the cursor at which to continue, which is
// r.To at the end. It takes no locks and reads no sub-keys. It leaves the record cache unchanged,
// and bypasses the block cache as a large Scan does. For the server.
func (t *Txn) Survey(r SurveyRange, fn func(*SurveyedKey)) (next uint64, err error) {
	next, _, err = t.SurveyMatching(r, nil, fn)
	return next, err
}

// SurveyMatching is like Survey, but does not read the values of the keys that match rejects. They
// still count towards r.MaxKeys and examined. match may be nil. For the server.
func (t *Txn) SurveyMatching(r SurveyRange, match func(name []byte) bool, fn func(*SurveyedKey)) (next uint64, examined int, err error) {
	s := t.s
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return 0, 0, ErrClosed
	}
	if r.From >= r.To {
		return r.To, 0, nil
	}
	w := &metaIter{s: s, t: t, db: r.DB, wanted: r.MaxKeys, match: match, need: r.Need}
	defer w.close()
	if s.exceedsBlockCache() {
		w.resumeTables(r.From)
		defer func() { w.suspendTables(next % keys.CursorEnd) }()
	}
	next, err = w.survey(r, s.beginRead(t), fn)
	return next, r.MaxKeys - w.wanted, err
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
		w.allLive = !w.s.expiries.mayHaveExpired(uint16(slot), now) // before the seek, as in a scan
		for ok := w.seek(uint16(slot), hash); ok; ok = w.next() {
			if at := keys.Cursor(uint16(slot), w.p.Hash); at != bucket {
				if at >= r.To || read > 0 && (w.wanted <= 0 || read >= r.MaxBytes) {
					return min(at, r.To), nil
				}
				bucket = at
			}
			w.wanted--
			if read += len(w.it.Key()); w.match != nil && !w.match(w.p.Name) {
				continue
			}
			if err := w.describe(&k, now); err != nil {
				return 0, err
			}
			fn(&k)
			read += len(k.stored)
		}
		if w.err != nil {
			return 0, w.err
		}
	}
	return r.To, nil
}

// describe sets k to the current key.
func (w *metaIter) describe(k *SurveyedKey, now int64) (err error) {
	*k = SurveyedKey{Key: Key{Slot: w.p.Slot, DB: w.db, Name: w.p.Name}}
	if s := w.skipped(); s.Len > 0 {
		k.Record.Type, k.Expires, k.Bytes = s.Type(), s.Expires(), int64(len(w.it.Key()))+int64(s.Len)
		return nil
	}
	if k.stored, err = w.it.Value(); err != nil {
		return err
	}
	if k.Record.Value, err = k.Record.Decode(k.stored); err != nil {
		return storeerr.CorruptRecord(w.p.Slot, err)
	}
	k.Bytes = counters.RecordBytes(w.it.Key(), k.stored, &k.Record.Header)
	k.Expires = k.Record.ExpireAt != 0
	k.Expired = k.Expires && k.Record.ExpireAt < now
	return nil
}

// ReadExpiry sets k.Record.ExpireAt in the callback of a survey with NeedSize. A key that has been
// deleted meanwhile expires now. For the server.
func (t *Txn) ReadExpiry(k *SurveyedKey) (err error) {
	if !k.Expires || k.Record.ExpireAt != 0 {
		return nil
	}
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	h := keys.Header{ExpireAt: t.Now()}
	if k.stored, err = t.s.db.GetCopy(t.keyBuf); k.stored != nil {
		if _, err = h.Decode(k.stored); err != nil {
			return storeerr.CorruptRecord(k.Slot, err)
		}
	}
	k.Record.ExpireAt = h.ExpireAt
	return err
}

// ReadSurveyed calls read, during which lookups of k return the surveyed record without a lock or a
// cache access. The value must be inline (Record.ID is 0), and read must access no other key.
// For the server.
func (t *Txn) ReadSurveyed(k *SurveyedKey, read func()) {
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	t.remember(writeset.Hash(t.keyBuf), k.stored)
	defer func() { t.memo.ok = false }()
	read()
}
