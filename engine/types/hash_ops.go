package types

import (
	"bytes"
	"cmp"
	"math"
	"math/big"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// IncrBy adds n to the integer in a field and returns the sum. A missing field counts as 0. The
// field's expiry is preserved.
func (h *Hash) IncrBy(field []byte, n int64) (int64, error) {
	old, had, err := h.find(field, engine.NeedValue)
	if err != nil {
		return 0, err
	}
	sum := n
	f := storedField{}
	if had && !h.expired(old.expireAt) {
		before, ok := ParseInt(old.value)
		if !ok {
			return 0, ErrNotInteger
		}
		sum = before + n
		if (n < 0) != (sum < before) && n != 0 {
			return 0, ErrOverflow
		}
		f.expireAt = old.expireAt
	}
	var buf [20]byte
	f.value = appendInt(&buf, sum)
	return sum, h.put(field, old, had, f)
}

// IncrByFloat adds n, which must be finite, to the number in a field and returns the sum as stored.
// A missing field counts as 0. The field's expiry is preserved. ErrNotFloat refers to the field's
// value.
func (h *Hash) IncrByFloat(field []byte, n *big.Float) ([]byte, error) {
	old, had, err := h.find(field, engine.NeedValue)
	if err != nil {
		return nil, err
	}
	sum := new(big.Float).SetPrec(longDoubleBits)
	f := storedField{}
	if had && !h.expired(old.expireAt) {
		before, ok := ParseLongDouble(old.value)
		if !ok {
			return nil, ErrNotFloat
		}
		sum, f.expireAt = before, old.expireAt
	}
	if sum.IsInf() || sum.Add(sum, n).MantExp(nil) > longDoubleMaxExp {
		return nil, ErrNaN
	}
	f.value = formatLongDouble(sum)
	return f.value, h.put(field, old, had, f)
}

// FieldResult is the result of changing a field's expiry. The values match Redis's replies.
type FieldResult int64

// Results of changing a field's expiry.
const (
	FieldAbsent    FieldResult = -2
	FieldNoExpiry  FieldResult = -1 // there is no expiry to remove
	FieldUnchanged FieldResult = 0  // the condition is not met
	FieldChanged   FieldResult = 1
	FieldDeleted   FieldResult = 2 // the time is in the past
)

// SetExpiry sets the expiry of a field to at, in Unix milliseconds, if cond holds for its current
// expiry. A time in the past deletes the field.
func (h *Hash) SetExpiry(field []byte, at int64, cond Condition) (FieldResult, error) {
	f, found, err := h.find(field, engine.NeedValue)
	switch {
	case err != nil:
		return 0, err
	case !found || h.expired(f.expireAt):
		return FieldAbsent, nil
	case !cond.allows(f.expireAt, at):
		return FieldUnchanged, nil
	case at <= h.txn.ExpiryNow():
		return FieldDeleted, h.remove(field, f)
	}
	return FieldChanged, h.put(field, f, true, storedField{value: f.value, expireAt: at})
}

// Persist removes the expiry of a field.
func (h *Hash) Persist(field []byte) (FieldResult, error) {
	f, found, err := h.find(field, engine.NeedValue)
	switch {
	case err != nil:
		return 0, err
	case !found || h.expired(f.expireAt):
		return FieldAbsent, nil
	case f.expireAt == 0:
		return FieldNoExpiry, nil
	}
	return FieldChanged, h.put(field, f, true, storedField{value: f.value})
}

// ExpireFields implements engine.Options.ExpireFields.
func ExpireFields(t *engine.Txn, k engine.Key, rec engine.Record, limit int) (n int, err error) {
	h, err := openHash(t, k, rec, true)
	if err != nil {
		return 0, err
	}
	var fields [][]byte
	expired := func([]byte) {}
	if t.WantsEvents(engine.EventSubkeys) {
		expired = func(field []byte) { fields = append(fields, bytes.Clone(field)) }
	}
	if h.spread() {
		n, err = h.expireSpread(limit, expired)
	} else {
		n, err = h.expirePacked(expired)
	}
	if err != nil {
		return 0, err
	}
	h.markDirty() // FieldExpireAt may change even if no field expired
	if err := h.Save(); err != nil || n == 0 {
		return n, err
	}
	if rec.Type == keys.TypeSet {
		t.NotifyKey(engine.EventSet, "sexpired", k)
	} else {
		t.NotifyKey(engine.EventHash, "hexpired", k)
		t.NotifySubkeys("hexpired", k, fields)
	}
	if !h.Exists() {
		t.NotifyKey(engine.EventGeneric, "del", k)
	}
	return n, nil
}

// expirePacked removes all expired fields and passes each to expired.
func (h *Hash) expirePacked(expired func(field []byte)) (n int, err error) {
	kept := make([]byte, 1, len(h.packed))
	wasLong := anyTooLong(h.limits(), h.packed, -1)
	h.count = 0
	err = eachPacked(h.packed, func(field []byte, f *storedField) bool {
		if h.expired(f.expireAt) {
			expired(field)
			n++
			return true
		}
		h.count++
		kept = append(kept, h.packed[f.from:f.to]...)
		return true
	})
	h.packed, h.owned = kept, true
	if err == nil && wasLong && h.count > 0 && !anyTooLong(h.limits(), kept, -1) {
		h.state |= stateTable
		err = h.spreadOut()
	}
	return n, err
}

// minExpiryRangeDelete is the minimum number of expiry sub-keys for which a range deletion is used.
const minExpiryRangeDelete = 256

// expireSpread removes up to limit expired fields, earliest first, and passes each to expired.
func (h *Hash) expireSpread(limit int, expired func(field []byte)) (n int, err error) {
	type expiredField struct {
		at    int64
		field []byte
	}
	var all []expiredField
	next := int64(0)
	err = h.walkExpiries(math.MaxInt64, func(at int64, field []byte) bool {
		if len(all) == limit || !h.expired(at) {
			next = at
			return false
		}
		all = append(all, expiredField{at, append([]byte(nil), field...)})
		return true
	})
	if err != nil {
		return 0, err
	}
	byRange := len(all) >= minExpiryRangeDelete
	if byRange {
		first, last := all[0], all[len(all)-1]
		r := engine.SubRange{From: append([]byte(nil), h.expiryKey(first.at, first.field)...), To: append(h.expiryKey(last.at, last.field), 0)}
		if err := h.txn.DeleteSubRange(h.key.Slot, h.rec.ID, r); err != nil {
			return 0, err
		}
	}
	for _, d := range all {
		expired(d.field)
		var f storedField
		stored, found, err := h.txn.PeekSub(h.key.Slot, h.rec.ID, h.fieldKey(d.field))
		if err == nil && found {
			err = f.decode(stored)
		}
		if err == nil && (!found || f.expireAt != d.at) {
			err = errFieldExpiry
		}
		if err != nil {
			return 0, err
		}
		if byRange {
			h.rec.Bytes -= keys.SubBytes(h.expiryKey(d.at, d.field), nil)
		} else if err := h.moveExpiry(d.field, d.at, 0); err != nil {
			return 0, err
		}
		if err := h.removeSpread(d.field, f); err != nil {
			return 0, err
		}
	}
	h.rec.FieldExpireAt, h.staleExpiry = next, false
	return len(all), nil
}

// shouldRewrite reports whether to delete n of the fields by rewriting the hash.
func (h *Hash) shouldRewrite(n int64, fields [][]byte) bool {
	subs := n
	if h.rec.FieldExpireAt != 0 {
		subs *= 2
	}
	return shouldRewrite(h.txn, h.key.Slot, &h.rec, n, deletesOf(subs, expiryPrefix+meanLen(fields)))
}

// deleteMany implements DeleteAll for a large fraction of a spread hash by rewriting the remaining
// fields under a new ID. If too few of the fields exist, it does nothing and done is false.
func (h *Hash) deleteMany(fields [][]byte) (done bool, deleted int64, err error) {
	removed := newNameSet(fields)
	var omit []bool // for each field, in scan order
	n := int64(0)   // includes expired fields
	all := engine.SubRange{From: []byte{hashField}, To: []byte{hashField + 1}, Substitute: h.substitute(AllFields)}
	walked := h.txn.WalkSub(h.key.Slot, h.rec.ID, all, false, func(sub, stored []byte) bool {
		var f storedField
		if err = f.decodeSub(sub, stored); err != nil {
			return false
		}
		hit := removed.has(sub[fieldPrefix:])
		if omit = append(omit, hit); hit {
			n++
			if !h.expired(f.expireAt) {
				deleted++
			}
		}
		return true
	})
	switch err = cmp.Or(err, walked); {
	case err != nil || !h.shouldRewrite(n, fields):
		return false, 0, err
	case n == int64(h.rec.Count):
		h.rec.Count = 0
		h.markDirty()
		return true, deleted, nil
	}
	return true, deleted, h.rewriteWithout(removed, omit, uint64(n))
}

// rewriteWithout rewrites a spread hash under a new ID, omitting n fields. omit marks them, in
// sub-key order. The old ID is reclaimed in the background.
func (h *Hash) rewriteWithout(removed nameSet, omit []bool, n uint64) error {
	id, err := h.txn.NewID(h.key.Slot)
	if err != nil {
		return err
	}
	size := uint64(0)
	err = copySubs(h.txn, h.key.Slot, h.rec.ID, h.key.Slot, id, func(sub, value []byte) bool {
		switch {
		case sub[0] == hashField && len(omit) > 0:
			out := omit[0]
			if omit = omit[1:]; out {
				return false
			}
		case sub[0] == hashExpiry && len(sub) >= expiryPrefix && removed.has(sub[expiryPrefix:]):
			return false
		}
		size += keys.SubBytes(sub, value)
		return true
	})
	h.markDirty()
	h.staleExpiry = h.rec.FieldExpireAt != 0
	h.rec.ID, h.rec.Count, h.rec.Bytes = id, h.rec.Count-n, size
	return err
}
