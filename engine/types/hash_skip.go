package types

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A long field is in a blob file. Its keys.Summary has its stored length and, except in older
// files, its flags. Only the value and the expiry time require a read.

// skippedFields selects the fields whose summaries meet a need, in a hash whose
// Header.FieldExpireAt is earliest.
func skippedFields(t *engine.Txn, earliest int64, need engine.Need) keys.Skip {
	switch {
	case need == engine.NeedValue:
		return keys.SkipNone
	case earliest == 0:
		return keys.SkipAll
	case need == engine.NeedExpiry || earliest < t.ExpiryNow():
		return keys.SkipFirstByte(0)
	case need == engine.NeedSize:
		return keys.SkipFirstByte(0) | keys.SkipFirstByte(fieldExpires)
	}
	return keys.SkipAll
}

func (h *Hash) skip(need engine.Need) keys.Skip {
	return skippedFields(h.txn, h.rec.FieldExpireAt, need)
}

// findSpread is find for a spread hash.
func (h *Hash) findSpread(field []byte, need engine.Need) (f storedField, found bool, err error) {
	stored, skipped, found, err := h.txn.GetSubSkipping(h.key.Slot, h.rec.ID, h.fieldKey(field), h.skip(need))
	if err != nil || !found {
		return f, false, err
	}
	if skipped.Len == 0 {
		return f, true, f.decode(stored)
	}
	f.skippedLen = int(skipped.Len) - 1
	if flags, known := skipped.FirstByte(); known && flags == fieldExpires {
		f.skippedLen -= 8
	}
	return f, true, nil
}

// Has reports whether a field exists.
func (h *Hash) Has(field []byte) (bool, error) {
	f, found, err := h.find(field, engine.NeedExistence)
	return err == nil && found && !h.expired(f.expireAt), err
}

// ValueLen returns the length of a field's value, or 0 if the field does not exist.
func (h *Hash) ValueLen(field []byte) (int, error) {
	f, _, err := h.find(field, engine.NeedSize)
	if err != nil || h.expired(f.expireAt) {
		return 0, err
	}
	return f.valueLen(), nil
}

// OmitValues allows Each, Scan, Random and Sample to pass an empty value, instead of reading it
// from disk, for the fields that unused selects. It is in effect until the next Open.
func (h *Hash) OmitValues(unused func(field []byte) bool) { h.unused = unused }

// AllFields selects every field, for OmitValues.
func AllFields([]byte) bool { return true }

// emptyField is the stored form of an empty value without an expiry.
var emptyField = []byte{0}

// substitute returns the engine.SubRange.Substitute of an iteration over the fields that does not
// use the values that unused selects. unused may be nil.
func (h *Hash) substitute(unused func(field []byte) bool) func([]byte, keys.Summary) []byte {
	if unused == nil {
		return nil
	}
	live := h.skip(engine.NeedExistence)
	return func(sub []byte, s keys.Summary) []byte {
		if live.Has(s) && len(sub) >= fieldPrefix && unused(sub[fieldPrefix:]) {
			return emptyField
		}
		return nil
	}
}
