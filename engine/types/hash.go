package types

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Hash layout:
//
//	packed   header (EncodingInline), state(1), then for each field, in insertion order:
//	         field(entry) stored(entry)     an entry is length-prefixed; see packed.go
//	spread   header (EncodingSpread, ID, Count = fields, Bytes), state(1)
//	         sub-key 'f' hash(4) field → stored
//	         sub-key 'x' expireAt(8) field → empty; one for each expiring field
//
//	stored   flags(1) [expireAt(8)] value; flag 1 means that expireAt is present
//	state    1: spread, and Redis would have converted it to a hash table
//	         2: a field has, or once had, an expiry
//	         16: a set whose members are stored as fields; see set_timed.go
//
// hash(4) is keys.Hash of the field, on which HSCAN cursors are based. engine.Packing limits the
// size and field count of a packed hash. A spread hash is never packed again.
//
// A packed hash may contain fields that are too long for a Redis listpack. Such a field implies
// that Redis would use a hash table. Redis never converts back, so the hash is spread when the last
// such field is removed.
//
// An expired field is invisible to reads, but is still stored and counted (as in Redis 7.4) until
// active expiry or a write to the field removes it. In a spread hash written by an earlier release,
// Header.FieldExpireAt may be earlier than the first expiry.
const (
	hashField  = 'f'
	hashExpiry = 'x'

	stateTable   = 1 << 0
	stateExpires = 1 << 1
	stateMembers = keys.TimedSet
	hashStates   = keys.HashStates // stateTable | stateExpires

	fieldExpires = 1 << 0
)

// Lengths of the prefixes that precede the field name in sub-keys.
const (
	fieldPrefix  = 1 + 4
	expiryPrefix = 1 + 8
)

// Hash is a transaction's view of the hash at a key, which need not exist. The transaction saves
// its changes; see engine.Handle.
type Hash struct {
	txn     *engine.Txn
	key     engine.Key
	rec     engine.Record
	found   bool
	state   byte
	owned   bool // packed may be modified in place
	changed bool
	// staleExpiry is set if the earliest expiry of a spread hash was removed. Save then finds the
	// next one.
	staleExpiry bool
	packed      []byte // state and entries of a packed hash
	// count is the number of fields in a packed hash, or -1 if not yet counted.
	count   int64
	packing *engine.Packing // see limits
	buf     []byte          // scratch space for sub-keys and entries
	value   []byte          // scratch space for sub-key values
	memory  []byte          // backing array for packed, once it is owned

	unused func(field []byte) bool // see OmitValues
}

// storedField is a field as stored, which may have expired.
type storedField struct {
	value    []byte
	expireAt int64
	// from and to delimit the field's entries in a packed hash.
	from, to int
	// skippedLen is the length of the value if that was not read. Neither was expireAt then.
	skippedLen int
}

func (f *storedField) valueLen() int { return len(f.value) + f.skippedLen }

// len returns the encoded size of f.
func (f *storedField) len() int {
	if f.expireAt != 0 {
		return 1 + 8 + f.valueLen()
	}
	return 1 + f.valueLen()
}

func (f *storedField) append(dst []byte) []byte {
	if f.expireAt == 0 {
		return append(append(dst, 0), f.value...)
	}
	dst = binary.BigEndian.AppendUint64(append(dst, fieldExpires), uint64(f.expireAt))
	return append(dst, f.value...)
}

// decode is the inverse of append. f.value aliases b.
func (f *storedField) decode(b []byte) error {
	switch {
	case len(b) > 0 && b[0] == 0:
		f.expireAt, f.value = 0, b[1:]
		return nil
	case len(b) >= 1+8 && b[0] == fieldExpires:
		f.expireAt, f.value = int64(binary.BigEndian.Uint64(b[1:])), b[9:]
		if f.expireAt > 0 {
			return nil
		}
	}
	return errField
}

// decodeSub validates a field's sub-key and decodes its value.
func (f *storedField) decodeSub(sub, stored []byte) error {
	if len(sub) < fieldPrefix {
		return errField
	}
	return f.decode(stored)
}

// Errors for stored hashes that cannot be decoded.
var (
	errHash        = fmt.Errorf("%w: malformed hash", engine.ErrCorrupt)
	errField       = fmt.Errorf("%w: malformed hash field", engine.ErrCorrupt)
	errFieldExpiry = fmt.Errorf("%w: invalid hash field expiry", engine.ErrCorrupt)
)

// OpenHash returns the hash at k, or ErrWrongType if k holds another type.
func OpenHash(t *engine.Txn, k engine.Key) (h Hash, err error) {
	err = h.Open(t, k)
	return h, err
}

// Open is like OpenHash, but reuses the memory of h. It invalidates all data that h returned
// earlier.
func (h *Hash) Open(t *engine.Txn, k engine.Key) error {
	if err := saveBeforeReuse(t, h.changed); err != nil {
		return err
	}
	rec, found, err := ReadRecord(t, k, keys.TypeHash)
	if err != nil {
		return err
	}
	return h.open(t, k, rec, found)
}

func openHash(t *engine.Txn, k engine.Key, rec engine.Record, found bool) (h Hash, err error) {
	err = h.open(t, k, rec, found)
	return h, err
}

func (h *Hash) open(t *engine.Txn, k engine.Key, rec engine.Record, found bool) error {
	if h.owned && h.packed != nil {
		h.memory = h.packed
	}
	*h = Hash{txn: t, key: k, rec: rec, found: found, count: -1, buf: reused(h.buf), value: reused(h.value), memory: reused(h.memory)}
	if !found {
		h.rec.Type = keys.TypeHash
		h.packed, h.owned, h.count = append(slices.Grow(h.memory, 64), 0), true, 0
		return nil
	}
	states := byte(hashStates)
	if rec.Timed {
		states |= stateMembers
	}
	if len(rec.Value) == 0 || rec.Value[0]&^states != 0 || rec.Encoding > keys.EncodingSpread || h.spread() && len(rec.Value) > 1 {
		return errHash
	}
	h.state = rec.Value[0]
	if !h.spread() {
		h.packed = rec.Value
	}
	return nil
}

// limits returns the packing limits that apply to h. For a timed set, these are the set limits.
func (h *Hash) limits() *engine.Packing {
	if h.packing == nil {
		if h.packing = h.txn.Packing(); h.rec.Timed {
			h.packing = timedPacking(h.packing)
		}
	}
	return h.packing
}

// reused returns memory truncated for reuse, or nil if it is too large to retain.
func reused(memory []byte) []byte {
	const maxCap = 16 << 10
	if cap(memory) > maxCap {
		return nil
	}
	return memory[:0]
}

// Exists reports whether the key exists. A missing hash reads as empty.
func (h *Hash) Exists() bool {
	switch {
	case !h.changed:
		return h.found
	case h.spread():
		return h.rec.Count > 0
	}
	return len(h.packed) > 1
}

func (h *Hash) markDirty() {
	h.changed = true
	h.txn.MarkDirty(h.key, h)
}

func (h *Hash) spread() bool { return h.rec.Encoding == keys.EncodingSpread }

// Len returns the number of fields, including expired fields that have not been removed yet.
func (h *Hash) Len() (int64, error) {
	if h.spread() {
		return int64(h.rec.Count), nil
	}
	if h.count < 0 {
		n := int64(0)
		for rest := h.packed[1:]; len(rest) > 0; n++ {
			var err error
			if _, rest, err = takeEntry(rest); err == nil {
				_, rest, err = takeEntry(rest)
			}
			if err != nil {
				return 0, err
			}
		}
		h.count = n
	}
	return h.count, nil
}

// eachPacked calls fn for each field of a packed hash until fn returns false.
func eachPacked(packed []byte, fn func(field []byte, f *storedField) bool) error {
	var f storedField
	for rest := packed[1:]; len(rest) > 0; {
		f.from = len(packed) - len(rest)
		field, next, err := takeEntry(rest)
		if err != nil {
			return err
		}
		stored, next, err := takeEntry(next)
		if err == nil {
			err = f.decode(stored)
		}
		if err != nil {
			return err
		}
		f.to = len(packed) - len(next)
		if !fn(field, &f) {
			return nil
		}
		rest = next
	}
	return nil
}

// find returns a stored field, even if it has expired. Only the needed parts of f are valid.
func (h *Hash) find(field []byte, need engine.Need) (f storedField, found bool, err error) {
	if h.spread() {
		return h.findSpread(field, need)
	}
	for rest := h.packed[1:]; len(rest) > 0; {
		name, next, err := takeEntry(rest)
		if err != nil {
			return f, false, err
		}
		stored, next, err := takeEntry(next)
		if err != nil {
			return f, false, err
		}
		if bytes.Equal(name, field) {
			f.from, f.to = len(h.packed)-len(rest), len(h.packed)-len(next)
			err = f.decode(stored)
			return f, true, err
		}
		rest = next
	}
	return f, false, nil
}

// fieldKey returns the sub-key of a field, valid until the next call to fieldKey or expiryKey.
func (h *Hash) fieldKey(field []byte) []byte {
	h.buf = slices.Grow(h.buf[:0], expiryPrefix+len(field))
	h.buf = binary.BigEndian.AppendUint32(append(h.buf, hashField), keys.Hash(field))
	h.buf = append(h.buf, field...)
	return h.buf
}

func (h *Hash) expiryKey(at int64, field []byte) []byte {
	h.buf = binary.BigEndian.AppendUint64(append(h.buf[:0], hashExpiry), uint64(at))
	h.buf = append(h.buf, field...)
	return h.buf
}

// expired reports whether the expiry time at has passed. 0 means no expiry.
func (h *Hash) expired(at int64) bool { return at != 0 && at < h.txn.ExpiryNow() }

// mayHaveExpired reports whether any field might have expired.
func (h *Hash) mayHaveExpired() bool { return h.expired(h.rec.FieldExpireAt) }

// Get returns the value of a field. It is valid until the transaction ends or the hash is modified.
func (h *Hash) Get(field []byte) (value []byte, found bool, err error) {
	f, found, err := h.find(field, engine.NeedValue)
	if err != nil || !found || h.expired(f.expireAt) {
		return nil, false, err
	}
	return f.value, true, nil
}

// ExpireAt returns the expiry of a field in Unix milliseconds, or 0 if it has none.
func (h *Hash) ExpireAt(field []byte) (at int64, found bool, err error) {
	f, found, err := h.find(field, engine.NeedExpiry)
	if err != nil || !found || h.expired(f.expireAt) {
		return 0, false, err
	}
	return f.expireAt, true, nil
}

// Live returns the number of unexpired fields. Its cost is proportional to the number of expired
// ones.
func (h *Hash) Live() (int64, error) {
	n, err := h.Len()
	if err != nil || !h.mayHaveExpired() {
		return n, err
	}
	if !h.spread() {
		n = 0
		err = h.Each(func(_, _ []byte) bool { n++; return true })
		return n, err
	}
	err = h.walkExpiries(h.txn.ExpiryNow(), func(int64, []byte) bool { n--; return true })
	return n, err
}

// walkExpiries calls fn, in expiry order, for each field of a spread hash that expires before the
// given time.
func (h *Hash) walkExpiries(before int64, fn func(at int64, field []byte) bool) error {
	r := engine.SubRange{
		From: binary.BigEndian.AppendUint64([]byte{hashExpiry}, uint64(h.rec.FieldExpireAt)),
		To:   binary.BigEndian.AppendUint64([]byte{hashExpiry}, uint64(before)),
	}
	corrupt := false
	err := h.txn.WalkSub(h.key.Slot, h.rec.ID, r, false, func(sub, _ []byte) bool {
		if corrupt = len(sub) < expiryPrefix; corrupt {
			return false
		}
		return fn(int64(binary.BigEndian.Uint64(sub[1:])), sub[expiryPrefix:])
	})
	if err == nil && corrupt {
		err = errFieldExpiry
	}
	return err
}

// Each calls fn for each field until fn returns false. The slices are valid only during the call,
// and fn must not write to the transaction.
func (h *Hash) Each(fn func(field, value []byte) bool) error {
	if !h.spread() {
		checkExpiry := h.mayHaveExpired()
		return eachPacked(h.packed, func(field []byte, f *storedField) bool {
			return checkExpiry && h.expired(f.expireAt) || fn(field, f.value)
		})
	}
	return h.walkSpread(nil, h.unused, func(sub []byte, f *storedField) bool { return fn(sub[setHashLen:], f.value) })
}

// EachWithExpiry is like Each, but also passes the field's expiry in Unix milliseconds, or 0 if it
// has none.
func (h *Hash) EachWithExpiry(fn func(field, value []byte, at int64) bool) error {
	if !h.spread() {
		return eachPacked(h.packed, func(field []byte, f *storedField) bool {
			return h.expired(f.expireAt) || fn(field, f.value, f.expireAt)
		})
	}
	return h.walkSpread(nil, nil, func(sub []byte, f *storedField) bool { return fn(sub[setHashLen:], f.value, f.expireAt) })
}

// walkSpread calls fn with the key "hash(4) field" of each unexpired field of a spread hash,
// starting at from. For unused, see OmitValues.
func (h *Hash) walkSpread(from []byte, unused func(field []byte) bool, fn func(sub []byte, f *storedField) bool) error {
	var f storedField
	var failed error
	checkExpiry := h.mayHaveExpired()
	r := engine.SubRange{From: append([]byte{hashField}, from...), To: []byte{hashField + 1}, Substitute: h.substitute(unused)}
	err := h.txn.WalkSub(h.key.Slot, h.rec.ID, r, false, func(sub, stored []byte) bool {
		if failed = f.decodeSub(sub, stored); failed != nil {
			return false
		}
		return checkExpiry && h.expired(f.expireAt) || fn(sub[1:], &f)
	})
	if err == nil {
		err = failed
	}
	return err
}

// Scan calls fn for approximately count fields, starting at cursor. It returns the next cursor, or
// 0 at the end. See scanBuckets.
func (h *Hash) Scan(cursor uint64, count int, fn func(field, value []byte)) (next uint64, err error) {
	if h.state&stateTable == 0 {
		return 0, h.Each(func(field, value []byte) bool { fn(field, value); return true })
	}
	var f storedField
	checkExpiry := h.mayHaveExpired()
	return scanBuckets(h.txn, h.key.Slot, h.rec.ID, []byte{hashField}, cursor, count, h.substitute(h.unused), func(field, stored []byte) error {
		err := f.decode(stored)
		if err == nil && !(checkExpiry && h.expired(f.expireAt)) {
			fn(field, f.value)
		}
		return err
	})
}

// Set sets a field and reports whether it is new. It clears the field's expiry unless keepExpiry is
// true.
func (h *Hash) Set(field, value []byte, keepExpiry bool) (created bool, err error) {
	old, had, err := h.find(field, engine.NeedExpiry)
	if err != nil {
		return false, err
	}
	created = !had || h.expired(old.expireAt)
	f := storedField{value: value}
	if keepExpiry && !created {
		f.expireAt = old.expireAt
	}
	return created, h.put(field, old, had, f)
}

// Expect declares the number of fields that are about to be set, including duplicates. If it
// exceeds the listpack limit, Redis converts to a hash table up front.
func (h *Hash) Expect(fields int) {
	if fields > h.limits().HashEntries {
		h.state |= stateTable
	}
	if h.spread() { // a packed hash will be spread, and mostly written incrementally
		h.txn.Reserve(fields)
	}
}

// put stores a field, replacing old if had is true. It spreads the hash if a packing limit is
// exceeded.
func (h *Hash) put(field []byte, old storedField, had bool, f storedField) error {
	n, err := h.Len()
	if err != nil {
		return err
	}
	if !had {
		n++
	}
	limits := h.limits()
	if n > int64(limits.HashEntries) || needsSpread(max(len(field), len(f.value)), limits.HashValue) {
		h.state |= stateTable
	}
	if f.expireAt != 0 {
		h.state |= stateExpires
		if h.rec.FieldExpireAt == 0 || f.expireAt < h.rec.FieldExpireAt {
			h.rec.FieldExpireAt = f.expireAt
		}
	}
	h.markDirty()
	if !h.spread() {
		if had && !tooLong(limits, field, &f) {
			h.beforeRemove(field, &old)
		}
		size := len(h.packed) - (old.to - old.from) + entryLen(len(field)) + entryLen(f.len())
		if h.state&stateTable == 0 && size <= limits.Bytes {
			h.count = n
			h.putPacked(field, old, had, &f)
			return nil
		}
		if err := h.spreadOut(); err != nil {
			return err
		}
	}
	if tooLong(limits, field, &f) {
		h.state |= stateTable
	}
	return h.putSpread(field, old, had, &f)
}

// tooLong reports whether a field is long enough to imply that Redis would use a hash table.
func tooLong(p *engine.Packing, field []byte, f *storedField) bool {
	return max(len(field), len(f.value)) > longThreshold(p.HashValue)
}

// beforeRemove marks a packed hash for spreading if f, which is about to be removed or replaced, is
// its only long field.
func (h *Hash) beforeRemove(field []byte, f *storedField) {
	if p := h.limits(); tooLong(p, field, f) && !anyTooLong(p, h.packed, f.from) {
		h.state |= stateTable
	}
}

// anyTooLong reports whether a packed hash has a long field other than the one at offset except. It
// leaves decoding errors for other functions to report.
func anyTooLong(p *engine.Packing, packed []byte, except int) (found bool) {
	_ = eachPacked(packed, func(field []byte, f *storedField) bool {
		found = f.from != except && tooLong(p, field, f)
		return !found
	})
	return found
}

// putPacked replaces or appends a field's entries.
func (h *Hash) putPacked(field []byte, old storedField, had bool, f *storedField) {
	h.buf = slices.Grow(h.buf[:0], entryLen(len(field))+entryLen(f.len()))
	h.buf = appendEntry(h.buf, field)
	h.buf = binary.AppendUvarint(h.buf, uint64(f.len()))
	h.buf = f.append(h.buf)
	h.ownPacked(len(h.buf))
	if !had {
		old.from, old.to = len(h.packed), len(h.packed)
	}
	h.packed = slices.Replace(h.packed, old.from, old.to, h.buf...)
}

// ownPacked makes a private copy of h.packed, with capacity for more additional bytes, if it still
// aliases the record.
func (h *Hash) ownPacked(more int) {
	if !h.owned {
		h.packed = append(slices.Grow(h.memory, len(h.packed)+more), h.packed...)
		h.owned = true
	}
}

// putSpread writes a field's sub-keys.
func (h *Hash) putSpread(field []byte, old storedField, had bool, f *storedField) error {
	if had {
		h.rec.Bytes -= keys.SubBytes(h.fieldKey(field), nil) + uint64(old.len())
	} else {
		h.rec.Count++
	}
	h.value = f.append(slices.Grow(h.value[:0], f.len()))
	if err := h.moveExpiry(field, old.expireAt, f.expireAt); err != nil {
		return err
	}
	sub := h.fieldKey(field)
	h.rec.Bytes += keys.SubBytes(sub, h.value)
	return h.txn.PutSub(h.key.Slot, h.rec.ID, sub, h.value)
}

// moveExpiry updates the expiry sub-key of a field. A time of 0 means no expiry.
func (h *Hash) moveExpiry(field []byte, from, to int64) error {
	if from == to {
		return nil
	}
	if from != 0 {
		h.staleExpiry = h.staleExpiry || from == h.rec.FieldExpireAt
		sub := h.expiryKey(from, field)
		h.rec.Bytes -= keys.SubBytes(sub, nil)
		if err := h.txn.DeleteSub(h.key.Slot, h.rec.ID, sub); err != nil {
			return err
		}
	}
	if to == 0 {
		return nil
	}
	sub := h.expiryKey(to, field)
	h.rec.Bytes += keys.SubBytes(sub, nil)
	return h.txn.PutSub(h.key.Slot, h.rec.ID, sub, nil)
}

// spreadOut moves the fields of a packed hash to sub-keys.
func (h *Hash) spreadOut() error {
	id, err := h.txn.NewID(h.key.Slot)
	if err != nil {
		return err
	}
	packed := h.packed
	h.rec.Encoding, h.rec.ID, h.rec.Count, h.rec.Bytes = keys.EncodingSpread, id, 0, 0
	h.packed = nil
	h.staleExpiry = h.rec.FieldExpireAt != 0 // a packed hash updates FieldExpireAt only in Save
	var failed error
	limits := h.limits()
	err = eachPacked(packed, func(field []byte, f *storedField) bool {
		if tooLong(limits, field, f) {
			h.state |= stateTable
		}
		failed = h.putSpread(field, storedField{}, false, f)
		return failed == nil
	})
	if err == nil {
		err = failed
	}
	return err
}

// Delete deletes a field and reports whether it existed.
func (h *Hash) Delete(field []byte) (bool, error) {
	f, found, err := h.find(field, engine.NeedExpiry)
	if err != nil || !found {
		return false, err
	}
	live := !h.expired(f.expireAt)
	return live, h.remove(field, f)
}

// DeleteAll deletes fields and returns the number that existed.
func (h *Hash) DeleteAll(fields [][]byte) (deleted int64, err error) {
	if h.spread() && h.shouldRewrite(int64(len(fields)), fields) {
		if done, deleted, err := h.deleteMany(fields); done || err != nil {
			return deleted, err
		}
	}
	h.preload(fields, 1, engine.NeedExpiry)
	for _, field := range fields {
		found, err := h.Delete(field)
		if err != nil {
			return 0, err
		}
		if found {
			deleted++
		}
	}
	return deleted, nil
}

// Purge removes a field if it has expired, as any write to the field would.
func (h *Hash) Purge(field []byte) error {
	if !h.mayHaveExpired() {
		return nil
	}
	f, found, err := h.find(field, engine.NeedExpiry)
	if err != nil || !found || !h.expired(f.expireAt) {
		return err
	}
	return h.remove(field, f)
}

// remove removes a field that is stored as f.
func (h *Hash) remove(field []byte, f storedField) error {
	if _, err := h.Len(); err != nil {
		return err
	}
	h.markDirty()
	if !h.spread() {
		if h.count > 1 {
			h.beforeRemove(field, &f)
		}
		if h.state&stateTable == 0 {
			h.ownPacked(0)
			h.packed = slices.Delete(h.packed, f.from, f.to)
			h.count--
			return nil
		}
		if err := h.spreadOut(); err != nil {
			return err
		}
	}
	if err := h.moveExpiry(field, f.expireAt, 0); err != nil {
		return err
	}
	return h.removeSpread(field, f)
}

// removeSpread deletes a field's sub-key, but not its expiry sub-key.
func (h *Hash) removeSpread(field []byte, f storedField) error {
	sub := h.fieldKey(field)
	h.rec.Count--
	h.rec.Bytes -= keys.SubBytes(sub, nil) + uint64(f.len())
	return h.txn.DeleteSub(h.key.Slot, h.rec.ID, sub)
}

// Save implements engine.Handle. It deletes the key if no fields remain.
func (h *Hash) Save() error {
	if !h.changed {
		return nil
	}
	h.changed = false
	h.txn.MarkClean(h.key)
	n, err := h.Len()
	if err != nil {
		return err
	}
	if n == 0 {
		h.found = false
		_, err := h.txn.Delete(h.key)
		return err
	}
	h.found = true
	if h.spread() {
		if h.staleExpiry {
			if err := h.seekExpiry(); err != nil {
				return err
			}
		}
		return h.txn.Put(h.key, h.rec.Header, []byte{h.state})
	}
	if h.rec.FieldExpireAt != 0 {
		if h.rec.FieldExpireAt, err = earliest(h.packed); err != nil {
			return err
		}
	}
	h.ownPacked(0)
	h.packed[0] = h.state
	return h.txn.Put(h.key, h.rec.Header, h.packed)
}

// seekExpiry recomputes the earliest field expiry of a spread hash.
func (h *Hash) seekExpiry() error {
	next := int64(0)
	err := h.walkExpiries(math.MaxInt64, func(at int64, _ []byte) bool {
		next = at
		return false
	})
	h.rec.FieldExpireAt, h.staleExpiry = next, false
	return err
}

// earliest returns the earliest field expiry of a packed hash, or 0 if there is none.
func earliest(packed []byte) (at int64, err error) {
	err = eachPacked(packed, func(_ []byte, f *storedField) bool {
		if f.expireAt != 0 && (at == 0 || f.expireAt < at) {
			at = f.expireAt
		}
		return true
	})
	return at, err
}

// HashEncoding returns the OBJECT ENCODING of a hash's record under the default limits. It reports
// a listpack only while the fields are stored in insertion order.
func HashEncoding(rec engine.Record) string {
	p := engine.DefaultPacking()
	return hashEncoding(rec, &p)
}

func hashEncoding(rec engine.Record, p *engine.Packing) string {
	switch {
	case rec.Encoding == keys.EncodingSpread, len(rec.Value) > 0 && anyTooLong(p, rec.Value, -1):
		return "hashtable"
	case len(rec.Value) > 0 && rec.Value[0]&stateExpires != 0:
		return "listpackex"
	}
	return "listpack"
}

// hashIsCursorless implements IsCursorless for hashes.
func hashIsCursorless(rec engine.Record) bool {
	return len(rec.Value) > 0 && rec.Value[0]&stateTable == 0
}
