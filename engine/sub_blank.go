package engine

import "github.com/cairndb/cairn/engine/keys"

// Replacing or deleting an element requires only its length, for the size of its collection. Such a
// caller can accept a blank value: zeros in place of a separated value.

// minBlank exceeds the length of any integer, whose size in a listpack depends on its digits.
const minBlank = 32

// zeros backs the blank values that fit. It is never written, so it takes no memory.
var zeros [1 << 20]byte

// Blank implements SubRange.Substitute for an iteration that needs only the lengths of the values.
func Blank(_ []byte, s keys.Summary) []byte {
	switch n := int(s.Len); {
	case n < minBlank:
		return nil
	case n <= len(zeros):
		return zeros[:n:n]
	}
	return make([]byte, s.Len)
}

// GetSubBlank is like GetSub, but only the length of the value is valid.
func (t *Txn) GetSubBlank(slot uint16, id uint64, sub []byte) ([]byte, bool, error) {
	value, skipped, found, err := t.GetSubSkipping(slot, id, sub, keys.SkipAll)
	if skipped.Len == 0 {
		return value, found, err
	}
	if value = Blank(sub, skipped); value != nil {
		return value, true, nil
	}
	return t.GetSub(slot, id, sub)
}
