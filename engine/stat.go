package engine

import "github.com/cairndb/cairn/engine/keys"

// Need specifies what a caller needs to know of a key or an element. A separated value is not read
// if its keys.Summary meets the need. Each need includes those after it.
type Need uint8

// The needs.
const (
	// NeedValue is everything.
	NeedValue Need = iota
	// NeedExpiry adds the expiry time, which suffices to replace or delete a key or an element.
	NeedExpiry
	// NeedSize adds the type, the size, and whether there is an expiry time.
	NeedSize
	// NeedExistence is whether the key or element exists and has not expired.
	NeedExistence
)

// skip selects the records whose summaries meet the need. allLive specifies that no key of their
// slot has expired.
func (n Need) skip(allLive bool) keys.Skip {
	switch {
	case n == NeedValue:
		return keys.SkipNone
	case n == NeedExpiry || !allLive:
		return keys.SkipPersistent
	case n == NeedSize:
		return keys.SkipTyped
	}
	return keys.SkipAll
}

// skipFor is Need.skip for a lookup in a slot.
func (t *Txn) skipFor(slot uint16, need Need) keys.Skip {
	if need == NeedValue || t.s.stale.Any() { // a stale key is recognized by its header
		return keys.SkipNone
	}
	return need.skip(need != NeedExpiry && !t.s.expiries.mayHaveExpired(slot, t.ExpiryNow()))
}

// KeyInfo describes a key without its value.
type KeyInfo struct {
	// These fields require NeedSize. Bytes is the size of the value, without the header.
	Type    keys.Type
	Bytes   int64
	Expires bool
	// ExpireAt requires NeedExpiry. It is in unix milliseconds, or 0 for none.
	ExpireAt int64
}

// Stat is like Get, but does not read a value from a blob file unless the need requires it.
func (t *Txn) Stat(k Key, need Need) (info KeyInfo, found bool, err error) {
	if err := t.saveBeforeAccess(k); err != nil {
		return info, false, err
	}
	if err := t.seekFor(k, need); err != nil {
		return info, false, err
	}
	if s := t.memo.skipped; s.Len > 0 {
		t.noteHit()
		return KeyInfo{Type: s.Type(), Bytes: int64(s.ValueLen()), Expires: s.Expires()}, true, nil
	}
	r, found, err := t.Get(k)
	info = KeyInfo{Type: r.Type, Bytes: int64(len(r.Value)), Expires: r.ExpireAt != 0, ExpireAt: r.ExpireAt}
	info.Bytes += int64(r.Spread())
	return info, found, err
}

// ReadyFor is like Ready, for Stat. For NeedExpiry, it also covers Put and Delete. For the server.
func (t *Txn) ReadyFor(k Key, need Need) bool {
	slow := t.s.reads.slow()
	if !slow && !t.s.exceedsPageCache() || t.set.Flushed() {
		return true
	}
	if t.lockForRead(k.Slot) != nil {
		return false
	}
	if !t.peek(k) {
		return t.readyUncached(k.Slot, need)
	}
	r, _ := t.memo.record() // a later read returns the error
	return r == nil || r.ID == 0 || !slow || need != NeedValue
}
