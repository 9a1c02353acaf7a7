package engine

import (
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/names"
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
	// Prefix, if not empty, allows the survey to skip the keys that lack it, without counting them.
	Prefix string
	// Background makes the survey pause like a compaction while the store serves other requests,
	// unless the transaction holds locks.
	Background bool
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
	span := cursorRange{r.From, r.To}.withPrefix(r.Prefix)
	if span.from >= span.to {
		return r.To, 0, nil
	}
	w := &metaIter{s: s, t: t, db: r.DB, wanted: r.MaxKeys, match: match, need: r.Need}
	defer w.close()
	if r.Background {
		w.pause = s.db.NewPacer()
	}
	v := surveyor{w: w, maxBytes: r.MaxBytes, now: s.beginRead(t), fn: fn}
	if page, ok := w.list(r.Prefix, span); ok {
		next = v.readListed(&page)
	} else {
		next = v.readStore(span)
	}
	if next == span.to {
		next = r.To
	}
	return next, r.MaxKeys - w.wanted, w.err
}

// surveyor is one call of SurveyMatching. It leaves any error in w.err.
type surveyor struct {
	w              *metaIter
	read, maxBytes int
	now            int64
	bucket         uint64 // the cursor of the last key
	key            SurveyedKey
	fn             func(*SurveyedKey)
}

// endsAt reports whether the call ends before a key with this cursor.
func (v *surveyor) endsAt(cursor uint64) bool {
	ends := cursor != v.bucket && v.read > 0 && (v.w.wanted <= 0 || v.read >= v.maxBytes)
	v.bucket = cursor
	return ends
}

// examine counts a key, and reports whether it matches.
func (v *surveyor) examine(name []byte) bool {
	v.w.wanted--
	v.w.pace()
	v.read += len(name) + 1 // the empty name counts too
	return v.w.match == nil || v.w.match(name)
}

// visit passes the current key to fn.
func (v *surveyor) visit() {
	if v.w.err = v.w.describe(&v.key, v.now); v.w.err == nil {
		v.fn(&v.key)
		v.read += len(v.key.stored)
	}
}

func (v *surveyor) readListed(page *names.Page) (next uint64) {
	w := v.w
	for _, e := range page.Entries {
		if w.err != nil || v.endsAt(e.Cursor()) {
			return e.Cursor()
		}
		switch {
		case !v.examine(e.Name):
		case w.satisfiedByName(page, e, v.now):
			v.key = SurveyedKey{Slot: w.p.Slot, DB: w.db, Name: e.Name}
			v.fn(&v.key)
		case w.find(e, v.now):
			v.visit()
		}
	}
	return page.End
}

func (v *surveyor) readStore(r cursorRange) (next uint64) {
	w := v.w
	if w.s.exceedsBlockCache() {
		w.resumeTables(r.from)
		defer func() { w.suspendTables(next % keys.CursorEnd) }()
	}
	first, hash := keys.ParseCursor(r.from)
	last := r.lastSlot()
	for slot := w.nextSlot(int(first), last); slot <= last && w.err == nil; slot = w.nextSlot(slot+1, last) {
		if slot > int(first) {
			hash = 0
		}
		w.allLive = !w.s.expiries.mayHaveExpired(uint16(slot), v.now) // before the seek, as in a scan
		for ok := w.seek(uint16(slot), hash); ok; ok = w.err == nil && w.next() {
			if at := keys.Cursor(uint16(slot), w.p.Hash); at >= r.to || v.endsAt(at) {
				return min(at, r.to)
			}
			if v.examine(w.p.Name) {
				v.visit()
			}
		}
	}
	return r.to
}

// describe sets k to the current key.
func (w *metaIter) describe(k *SurveyedKey, now int64) (err error) {
	*k = SurveyedKey{Slot: w.p.Slot, DB: w.db, Name: w.p.Name}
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
