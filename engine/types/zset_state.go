package types

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// The state of a spread sorted set follows its header:
//
//	flags(1): 1 Redis would still use a listpack, 2 the sort keys have markers
//	for the low end, then for the high end, one of:
//	  n(1) > 0, n entries   the n outermost sort keys, outermost first (see packed.go)
//	  0, one entry          a bound: no sort key is beyond it, except those that it prefixes
//
// The stored sort keys are contiguous: no other sort key is between or beyond them. Elements can
// therefore be popped without a scan, and the scan for the next ones starts after the last removed
// key, so it never encounters the tombstones at that end.
//
// Each end initially holds one sort key, and more after it has been refilled by a scan. A set with
// markers caches its ends in memory and stores only the outermost sort key of each. An end never
// holds a sort key that is too long, or whose score is -0, which a sort key cannot represent.
const (
	zsetListpack = 1 << 0
	zsetOrdered  = 1 << 1

	// maxStoredEndKeys is the maximum number of sort keys stored for an end. A set with markers
	// caches up to maxCachedEndKeys in memory.
	maxStoredEndKeys = 16
	maxCachedEndKeys = 64
	// maxEndKeyLen is the maximum length of a sort key that an end holds.
	maxEndKeyLen = scoreLen + 64
)

// zsetEnds holds the lowest (index 0) and highest (index 1) sort keys of a spread set.
type zsetEnds [2]zsetEnd

type zsetEnd struct {
	greatest     bool
	sortKeys     [][]byte
	bound        []byte // used if sortKeys is empty; nil if the set is empty
	stale        bool   // the end must be refilled before it is saved
	boundRemoved bool   // bound is the removed outermost key, and no insert has followed

	// fill reuses these buffers, so a sort key must not be retained past the next save. order.least
	// is safe, because it is reassigned after each removal, and bound has been reassigned by then.
	list  [][]byte
	arena []byte
}

var errZSetState = fmt.Errorf("%w: malformed sorted set state", engine.ErrCorrupt)

func (z *ZSet) checkState() error {
	if len(z.rec.Value) == 0 || z.rec.Value[0]&^(zsetListpack|zsetOrdered) != 0 {
		return errZSetState
	}
	return nil
}

func (z *ZSet) flag(f byte) bool { return z.rec.Value[0]&f != 0 }

func (z *ZSet) setFlag(f byte, on bool) {
	z.rec.Value = bytes.Clone(z.rec.Value)
	z.rec.Value[0] &^= f
	if on {
		z.rec.Value[0] |= f
	}
}

// loadEnds lazily loads the ends from the cache, or decodes them from the record.
func (z *ZSet) loadEnds() (err error) {
	if z.ends != nil {
		return nil
	}
	if z.flag(zsetOrdered) {
		z.order = cachedOrder(z.txn, z.key.Slot, z.rec.ID, zsetScores, zsetMarkers)
	}
	if z.order != nil {
		z.ends = z.order.blocks.ends.of(z.rec.Value)
	}
	if z.ends == nil {
		z.ends = &zsetEnds{}
		err = z.ends.decode(bytes.Clone(z.rec.Value[1:])) // copied because they may be cached
	}
	if err == nil && z.order != nil {
		z.order.least = z.ends.least()
	}
	return err
}

// changeEnds is loadEnds for callers that modify the ends. It invalidates the cached ends until the
// set is saved.
func (z *ZSet) changeEnds() error {
	err := z.loadEnds()
	if z.order != nil {
		z.order.blocks.ends.ends = nil
	}
	return err
}

// cachedEnds caches the ends of a set whose record has the given value. It may hold more sort keys
// than the record does.
type cachedEnds struct {
	value     []byte
	ends      *zsetEnds
	accounted bool // the memory for maxCachedEndKeys keys is accounted for
}

func (k *cachedEnds) of(value []byte) *zsetEnds {
	if !bytes.Equal(k.value, value) {
		return nil
	}
	return k.ends
}

func (ends *zsetEnds) decode(p []byte) (err error) {
	ends[1].greatest = true
	for i := range ends {
		if len(p) == 0 || p[0] > maxStoredEndKeys {
			return errZSetState
		}
		n := int(p[0])
		p = p[1:]
		e := &ends[i]
		if n == 0 {
			if e.bound, p, err = takeEntry(p); err != nil {
				return errZSetState
			}
			continue
		}
		e.sortKeys = make([][]byte, n)
		for j := range e.sortKeys {
			if e.sortKeys[j], p, err = takeEntry(p); err != nil || len(e.sortKeys[j]) < scoreLen {
				return errZSetState
			}
		}
	}
	if len(p) > 0 {
		return errZSetState
	}
	return nil
}

// append appends the encoded ends to dst, with at most limit sort keys for each.
func (ends *zsetEnds) append(dst []byte, limit int) []byte {
	for i := range ends {
		e := &ends[i]
		n := min(len(e.sortKeys), limit)
		dst = append(slices.Grow(dst, (n+2)*(1+maxEndKeyLen)), byte(n))
		if n == 0 {
			dst = appendEntry(dst, e.bound)
		}
		for _, p := range e.sortKeys[:n] {
			dst = appendEntry(dst, p)
		}
	}
	return dst
}

// insert records a new sort key. complete is true if the key fully describes its element.
func (ends *zsetEnds) insert(sortKey []byte, complete bool) {
	complete = complete && len(sortKey) <= maxEndKeyLen
	for i := range ends {
		ends[i].insert(sortKey, complete)
	}
}

func (e *zsetEnd) insert(sortKey []byte, complete bool) {
	n := len(e.sortKeys)
	at := 0
	if n == 0 {
		e.boundRemoved = false
		if e.bound != nil && !e.beyondBound(sortKey) {
			return
		}
	} else if !e.closerToEnd(sortKey, e.sortKeys[n-1]) {
		return
	} else {
		at = slices.IndexFunc(e.sortKeys, func(p []byte) bool { return e.closerToEnd(sortKey, p) })
	}
	switch {
	case !complete:
		e.sortKeys = e.sortKeys[:at]
		if at == 0 {
			e.setBound(sortKey)
		}
	case n == 0:
		e.sortKeys = append(e.sortKeys, bytes.Clone(sortKey))
		e.stale = false
	default: // insert the key and drop the innermost one
		copy(e.sortKeys[at+1:], e.sortKeys[at:n-1])
		e.sortKeys[at] = bytes.Clone(sortKey)
	}
}

// closerToEnd reports whether a is closer to this end than b.
func (e *zsetEnd) closerToEnd(a, b []byte) bool {
	return (bytes.Compare(a, b) > 0) == e.greatest && !bytes.Equal(a, b)
}

func (e *zsetEnd) beyondBound(sortKey []byte) bool {
	return e.closerToEnd(sortKey, e.bound) && !(e.greatest && bytes.HasPrefix(sortKey, e.bound))
}

func (e *zsetEnd) setBound(sortKey []byte) {
	e.bound = bytes.Clone(sortKey[:min(len(sortKey), maxEndKeyLen)])
}

// remove records the removal of a sort key.
func (ends *zsetEnds) remove(sortKey []byte) {
	for i := range ends {
		e := &ends[i]
		at := -1
		if n := len(e.sortKeys); n > 0 && !e.closerToEnd(e.sortKeys[n-1], sortKey) {
			at = slices.IndexFunc(e.sortKeys, func(p []byte) bool { return bytes.Equal(p, sortKey) })
		}
		switch {
		case at >= 0:
			if at == 0 {
				e.sortKeys = e.sortKeys[1:]
			} else {
				e.sortKeys = slices.Delete(e.sortKeys, at, at+1)
			}
			if len(e.sortKeys) == 0 {
				e.setBound(sortKey)
				e.stale, e.boundRemoved = true, true
			}
		case len(e.sortKeys) == 0 && bytes.HasPrefix(sortKey, e.bound):
			e.stale = true
		}
	}
}

// least returns a lower bound on all sort keys.
func (ends *zsetEnds) least() []byte {
	if p := ends[0].sortKeys; len(p) > 0 {
		return p[0]
	}
	return ends[0].bound
}

// clamp narrows a span to the known bounds of the set.
func (ends *zsetEnds) clamp(s Span) Span {
	from, to := ends.least(), ends[1].bound
	if p := ends[1].sortKeys; len(p) > 0 {
		to = p[0]
	}
	if bytes.Compare(s.from, from) < 0 {
		s.from = from
	}
	if to = prefixSuccessor(to); to != nil && (s.to == nil || bytes.Compare(to, s.to) < 0) {
		s.to = to
	}
	return s
}

// prefixSuccessor returns the smallest key that is greater than all keys with the given prefix, or
// nil if there is none.
func prefixSuccessor(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xFF {
			end := bytes.Clone(prefix[:i+1])
			end[i]++
			return end
		}
	}
	return nil
}

// fill scans for the outermost sort keys of an end.
func (z *ZSet) fill(e *zsetEnd) error {
	e.stale = false
	limit := maxStoredEndKeys
	if z.order != nil {
		limit = maxCachedEndKeys
		if k := &z.order.blocks.ends; !k.accounted {
			k.accounted = true
			z.order.resized(2 * maxCachedEndKeys * maxEndKeyLen)
		}
	}
	// If the scan excludes the key that was just popped, it encounters none of the transaction's
	// own deletions and reads only one tree.
	s := z.ends.clamp(Span{})
	switch {
	case e.boundRemoved && e.greatest:
		s.to = e.bound
	case e.boundRemoved:
		s.from = append(slices.Clip(e.bound), 0)
	}
	e.boundRemoved = false
	e.list, e.arena = slices.Grow(e.list[:0], limit), e.arena[:0]
	err := z.walkSubs(s, e.greatest, func(sortKey, value []byte) bool {
		complete := len(value) == 0 && len(sortKey) <= maxEndKeyLen
		if complete {
			e.add(sortKey, limit)
		} else if len(e.list) == 0 {
			e.setBound(sortKey)
		}
		return complete && len(e.list) < limit
	})
	e.sortKeys = e.list
	return err
}

// add appends a copy of a sort key to e.list, which will hold at most limit keys.
func (e *zsetEnd) add(sortKey []byte, limit int) {
	if cap(e.arena)-len(e.arena) < len(sortKey) {
		e.arena = make([]byte, 0, len(sortKey)*limit)
	}
	at := len(e.arena)
	e.arena = append(e.arena, sortKey...)
	e.list = append(e.list, slices.Clip(e.arena[at:]))
}

// spreadOut allocates an ID for a packed set and moves its elements to sub-keys.
func (z *ZSet) spreadOut() error {
	flags := byte(0)
	if z.listpack() {
		flags = zsetListpack
	}
	return z.spreadAs(flags)
}

// spreadAs is like spreadOut, but uses the given flags.
func (z *ZSet) spreadAs(flags byte) error {
	packed := z.rec.Value
	id, err := z.txn.NewID(z.key.Slot)
	if err != nil {
		return err
	}
	z.rec.Encoding, z.rec.ID, z.rec.Count, z.rec.Bytes = keys.EncodingSpread, id, 0, 0
	z.rec.Value = []byte{flags}
	z.ends = &zsetEnds{1: {greatest: true}}
	z.packedCount, z.owned, z.dirty = 0, false, true
	for len(packed) > 0 {
		var e Scored
		e, packed, _ = takeScored(packed)
		if err := z.insertSpread(e.Member, e.Score); err != nil {
			return err
		}
	}
	return nil
}

// saveSpread writes the meta record of a spread set.
func (z *ZSet) saveSpread() error {
	if err := z.loadEnds(); err != nil {
		return err
	}
	for i := range z.ends {
		if e := &z.ends[i]; e.stale {
			if err := z.fill(e); err != nil {
				return err
			}
		}
	}
	if z.rec.Count >= minOrderedLen && !z.flag(zsetOrdered) {
		o, size, err := buildOrder(z.txn, z.key.Slot, z.rec.ID, zsetScores, zsetMarkers)
		if err != nil {
			return err
		}
		z.order = o
		z.rec.Bytes += uint64(size)
		z.setFlag(zsetOrdered, true)
	}
	cached, limit := &cachedEnds{}, maxStoredEndKeys
	if z.order != nil {
		size, err := z.order.save()
		if err != nil {
			return err
		}
		z.rec.Bytes += uint64(size)
		cached, limit = &z.order.blocks.ends, 1
	}
	cached.value = z.ends.append(append(cached.value[:0], z.rec.Value[0]), limit)
	cached.ends, z.rec.Value = z.ends, cached.value
	return z.txn.Put(z.key, z.rec.Header, z.rec.Value)
}

// rewriteWithout rewrites and saves a spread set, omitting n elements starting at rank.
func (z *ZSet) rewriteWithout(rank, n int64) error {
	var gone [2]Scored // first and last omitted element
	for i, at := range [...]int64{rank, rank + n - 1} {
		err := z.Walk(Span{}, false, at, 1, func(e Scored) bool {
			gone[i] = e.Clone()
			return false
		})
		if err != nil {
			return err
		}
	}
	return z.rewrite(z.Len()-n, func(e Scored) bool { return compareScored(e, gone[0]) < 0 || compareScored(e, gone[1]) > 0 })
}

// rewrite copies the n elements of a spread set for which retain returns true to a new ID, and
// saves the set. The old ID is reclaimed in the background.
func (z *ZSet) rewrite(n int64, retain func(Scored) bool) error {
	oldID, flags := z.rec.ID, z.rec.Value[0]&zsetListpack
	z.rec.Value, z.order = nil, nil
	if err := z.spreadAs(flags); err != nil {
		return err
	}
	subs, corrupt := int64(0), false
	err := copySubs(z.txn, z.key.Slot, oldID, z.key.Slot, z.rec.ID, func(sub, value []byte) bool {
		e, isElement, ok := elementOf(sub, value)
		if corrupt = corrupt || !ok; !isElement || !ok || !retain(e) {
			return false
		}
		subs++
		z.rec.Bytes += keys.SubBytes(sub, value)
		return true
	})
	if err != nil {
		return err
	}
	if corrupt || subs != 2*n {
		return z.corrupt("element")
	}
	z.rec.Count = uint64(n)
	z.markClean()
	z.ends[0].stale, z.ends[1].stale = true, true
	return z.saveSpread()
}

// elementOf decodes the element of a sub-key. isElement is true for a member or score sub-key and
// false for a marker. ok is false if the sub-key is malformed.
func elementOf(sub, value []byte) (e Scored, isElement, ok bool) {
	switch {
	case len(sub) > setHashLen && sub[0] == zsetMembers:
		e.Member = sub[1+setHashLen:]
		e.Score, ok = decodeScore(value)
		return e, true, ok
	case len(sub) > 0 && sub[0] == zsetScores:
		e, ok = decodeSortKey(sub[1:], value)
		return e, true, ok
	}
	return e, false, len(sub) > 0 && sub[0] == zsetMarkers
}

// memberKey returns the sub-key of a member, valid until the next call.
func (z *ZSet) memberKey(member []byte) []byte {
	z.buf = binary.BigEndian.AppendUint32(append(z.buf[:0], zsetMembers), keys.Hash(member))
	z.buf = append(z.buf, member...)
	return z.buf
}

// scoreSubKey returns an element's score sub-key: a one-byte prefix followed by its sort key.
func scoreSubKey(score float64, member []byte) []byte {
	return appendScoreSubKey(make([]byte, 0, 1+scoreLen+len(member)), score, member)
}

func appendScoreSubKey(dst []byte, score float64, member []byte) []byte {
	return append(appendOrdered(append(dst, zsetScores), score), member...)
}

var negativeZero = []byte{1}

// sortKeyValue returns the value to store under an element's score sub-key.
func sortKeyValue(score float64) []byte {
	if isNegativeZero(score) {
		return negativeZero
	}
	return nil
}

func (z *ZSet) insertSpread(member []byte, score float64) error {
	if err := z.putMember(member, score); err != nil {
		return err
	}
	z.rec.Count++
	z.rec.Bytes += uint64(subSize(z.buf, nil) + scoreLen)
	return z.putSortKey(member, score)
}

func (z *ZSet) moveSpread(member []byte, old, score float64) error {
	if err := z.putMember(member, score); err != nil {
		return err
	}
	if err := z.deleteSortKey(member, old, false); err != nil {
		return err
	}
	return z.putSortKey(member, score)
}

func (z *ZSet) removeSpread(member []byte, score float64) error {
	if err := z.deleteMember(member); err != nil {
		return err
	}
	return z.deleteSortKey(member, score, false)
}

// putMember writes a member's sub-key and leaves the key in z.buf.
func (z *ZSet) putMember(member []byte, score float64) error {
	value := appendScore(z.score[:0], score)
	return z.txn.PutSub(z.key.Slot, z.rec.ID, z.memberKey(member), value)
}

func (z *ZSet) deleteMember(member []byte) error {
	if err := z.txn.DeleteSub(z.key.Slot, z.rec.ID, z.memberKey(member)); err != nil {
		return err
	}
	z.rec.Count--
	z.rec.Bytes -= uint64(subSize(z.buf, nil) + scoreLen)
	return nil
}

func (z *ZSet) putSortKey(member []byte, score float64) error {
	if err := z.changeEnds(); err != nil {
		return err
	}
	z.scoreKey = appendScoreSubKey(z.scoreKey[:0], score, member)
	sub, value := z.scoreKey, sortKeyValue(score)
	if err := z.txn.PutSub(z.key.Slot, z.rec.ID, sub, value); err != nil {
		return err
	}
	z.rec.Bytes += uint64(subSize(sub, value))
	z.ends.insert(sub[1:], len(value) == 0)
	return z.count(sub[1:], 1)
}

// deleteSortKey removes an element's sort key. rangeDeleted is true if a range deletion already
// covers it.
func (z *ZSet) deleteSortKey(member []byte, score float64, gone bool) error {
	if err := z.changeEnds(); err != nil {
		return err
	}
	z.scoreKey = appendScoreSubKey(z.scoreKey[:0], score, member)
	sub := z.scoreKey
	if !gone {
		if err := z.txn.DeleteSub(z.key.Slot, z.rec.ID, sub); err != nil {
			return err
		}
	}
	z.rec.Bytes -= uint64(subSize(sub, sortKeyValue(score)))
	z.ends.remove(sub[1:])
	return z.count(sub[1:], -1)
}

// count updates the order index after a sort key was written or deleted.
func (z *ZSet) count(sortKey []byte, delta int64) error {
	if !z.flag(zsetOrdered) {
		return nil
	}
	if err := z.openOrder(); err != nil {
		return err
	}
	z.order.least = z.ends.least()
	size, err := z.order.add(sortKey, delta)
	z.rec.Bytes += uint64(size)
	return err
}

func (z *ZSet) openOrder() (err error) {
	if z.order != nil {
		return nil
	}
	if err = z.loadEnds(); err != nil || z.order != nil {
		return err
	}
	if z.order, err = openOrder(z.txn, z.key.Slot, z.rec.ID, zsetScores, zsetMarkers); err == nil {
		z.order.least = z.ends.least()
	}
	return err
}

// walkFromEnd is like walkSubs, for a caller that stops after skip+limit sort keys unless limit is
// negative. It reads nothing if an end holds them. The ends must be loaded.
func (z *ZSet) walkFromEnd(s Span, reverse bool, skip, limit int64, fn func(sortKey, value []byte) bool) error {
	known := z.ends[0].sortKeys
	if reverse {
		known = z.ends[1].sortKeys
	}
	if s.from != nil || s.to != nil || limit < 0 || limit > int64(len(known))-skip {
		return z.walkSubs(z.ends.clamp(s), reverse, fn)
	}
	for _, sortKey := range known {
		if !fn(sortKey, nil) {
			break
		}
	}
	return nil
}

// walkSubs calls fn for each sort key in a span, with its value.
func (z *ZSet) walkSubs(s Span, reverse bool, fn func(sortKey, value []byte) bool) error {
	r := engine.SubRange{From: append([]byte{zsetScores}, s.from...), To: []byte{zsetScores + 1}}
	if s.to != nil {
		r.To = append([]byte{zsetScores}, s.to...)
	}
	return z.txn.WalkSub(z.key.Slot, z.rec.ID, r, reverse, func(sub, value []byte) bool { return fn(sub[1:], value) })
}
