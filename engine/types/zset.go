package types

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// How a sorted set is stored:
//
//	packed  header (EncodingInline), the elements in their order, each as an entry (see packed.go)
//	        and score(8)
//	spread  header (EncodingSpread, ID, Count = elements), state (see zset_state.go)
//	        sub-key 'm' hash(4) member → score(8)
//	        sub-key 's' place          → nothing, or one byte if the score is -0
//	        sub-key 'o' …              → from orderFrom elements on, the markers of the places'
//	                                     order (see order.go)
//
// score is the bits of the number, big endian. A place is score(8) member, with the bits of the
// score such that places compare as bytes like elements: by score, where -0 is 0, then by member.
//
// A packed sorted set has no more bytes and elements than engine.Packing says, but its members may
// be longer than Redis has them in a listpack. That such a member is there tells that Redis has a
// skiplist, which it never turns back: so the set is spread when the last one of these goes.

const (
	zsetMembers = 'm'
	zsetPlaces  = 's'
	zsetMarkers = 'o'

	scoreLen = 8
)

// ErrScoreNaN: a score that would be no number.
var ErrScoreNaN = errors.New("types: the resulting score is not a number")

// Scored is an element of a sorted set.
type Scored struct {
	Member []byte
	Score  float64
}

// Clone is a copy that shares nothing with e.
func (e Scored) Clone() Scored { return Scored{bytes.Clone(e.Member), e.Score} }

// ZSet is the sorted set at a key, present or not, as a transaction sees it. After changes to it,
// Save writes what belongs to all of it; until then the transaction must not look at the key in
// another way.
type ZSet struct {
	txn   *engine.Txn
	key   engine.Key
	rec   engine.Record
	found bool
	dirty bool // to be saved

	// Of a packed set:
	packedCount int64
	skiplist    bool   // Redis has it as one, see above
	owned       bool   // rec.Value is in memory, and may be changed
	memory      []byte // for rec.Value

	ends  *zsetEnds // of a spread set, once they are needed
	order *order    // of a set with markers, once it is needed

	buf    []byte // for memberKey
	place  []byte // for placeKey
	score  [scoreLen]byte
	popped []Scored // for Pop
	taken  []byte   // for their places
}

// OpenZSet returns the sorted set at k; ErrWrongType if another type is there.
func OpenZSet(t *engine.Txn, k engine.Key) (z ZSet, err error) {
	err = z.Open(t, k)
	return z, err
}

// Open is OpenZSet in the memory of a set that is not used any more. Nor may what that set has
// returned be used.
func (z *ZSet) Open(t *engine.Txn, k engine.Key) (err error) {
	memory, buf, place, popped, taken := z.memory, z.buf, z.place, z.popped, z.taken
	*z = ZSet{} // see Set.Open
	z.txn, z.key, z.memory, z.buf, z.place, z.popped, z.taken = t, k, memory, buf, place, popped, taken
	if z.found, err = readInto(t, k, keys.TypeZSet, &z.rec); err == nil {
		err = z.decode()
	}
	return err
}

func (z *ZSet) decode() (err error) {
	switch {
	case !z.found:
	case z.spread():
		err = z.checkState()
	default:
		var longest int
		z.packedCount, longest, err = countScored(z.rec.Value)
		z.skiplist = longest > tellingLen(z.txn.Packing().ZSetValue)
	}
	return err
}

// Exists reports whether there is a set: an absent one reads as empty.
func (z *ZSet) Exists() bool { return z.found }

// Len is the number of elements.
func (z *ZSet) Len() int64 {
	if z.spread() {
		return int64(z.rec.Count)
	}
	return z.packedCount
}

func (z *ZSet) spread() bool { return z.rec.Encoding == keys.EncodingSpread }

// Encoding is what OBJECT ENCODING says of a set that exists.
func (z *ZSet) Encoding() string { return zsetEncodingOf(z.listpack()) }

// listpack reports whether Redis would keep the set in a listpack.
func (z *ZSet) listpack() bool {
	if z.spread() {
		return z.flag(zsetListpack)
	}
	return !z.skiplist
}

// Score returns the score of a member.
func (z *ZSet) Score(member []byte) (score float64, found bool, err error) {
	if !z.spread() {
		e, _, _ := z.findPacked(member)
		return e.Score, e.Member != nil, nil
	}
	v, found, err := z.txn.GetSub(z.key.Slot, z.rec.ID, z.memberKey(member))
	if err != nil || !found {
		return 0, false, err
	}
	score, ok := decodeScore(v)
	if !ok {
		return 0, false, z.corrupt("a score")
	}
	return score, true, nil
}

func (z *ZSet) corrupt(what string) error {
	return fmt.Errorf("%w: %s of a sorted set in slot %d", engine.ErrCorrupt, what, z.key.Slot)
}

// How says when Add changes something.
type How uint8

// The options of ZADD.
const (
	ZIfAbsent  How = 1 << iota // NX
	ZIfPresent                 // XX
	ZIfGreater                 // GT: an element that is there only gets a greater score
	ZIfLess                    // LT
	ZIncrement                 // INCR: the score is added to the one that is there
)

// Added is what Add has done.
type Added struct {
	Score float64 // the element's score, if Met
	Met   bool    // the conditions held
	New   bool    // the element was not there
	Moved bool    // its score was another one
}

// Add gives a member a score, under conditions. It fails with ErrScoreNaN before it changes
// anything.
func (z *ZSet) Add(member []byte, score float64, how How) (Added, error) {
	old, found, err := z.Score(member)
	if err != nil {
		return Added{}, err
	}
	done, err := how.apply(score, old, found)
	switch {
	case err != nil:
	case done.New:
		err = z.insert(member, score)
	case done.Moved:
		err = z.move(member, old, done.Score)
	}
	return done, err
}

// apply is what Add does with a member that has an old score, or is not there.
func (how How) apply(score, old float64, found bool) (Added, error) {
	switch {
	case !found && how&ZIfPresent != 0, found && how&ZIfAbsent != 0:
		return Added{}, nil
	case !found:
		return Added{Score: score, Met: true, New: true}, nil
	}
	if how&ZIncrement != 0 {
		if score += old; math.IsNaN(score) {
			return Added{}, ErrScoreNaN
		}
	}
	if (how&ZIfLess != 0 && score >= old) || (how&ZIfGreater != 0 && score <= old) {
		return Added{}, nil
	}
	if score == old {
		return Added{Score: score, Met: true}, nil
	}
	return Added{Score: score, Met: true, Moved: true}, nil
}

// Expect announces that n elements are going to be added, first before all, because Redis chooses
// its encoding by that, and may do so although the elements turn out to be there.
func (z *ZSet) Expect(n int, first []byte) error {
	if z.found { // a new set is written in parts
		const writes = 3 // for an element that gets another score
		z.txn.Reserve(writes * n)
	}
	p := z.txn.Packing()
	if z.listpack() && (n > p.ZSetEntries || (!z.found && len(first) > p.ZSetValue)) {
		z.outgrow()
	}
	if n > p.ZSetEntries && !z.spread() {
		return z.spreadOut()
	}
	return nil
}

// outgrow makes the set one that Redis would not keep in a listpack.
func (z *ZSet) outgrow() {
	z.dirty = true
	if z.spread() {
		z.setFlag(zsetListpack, false)
	} else {
		z.skiplist = true
	}
}

// insert adds an element that is not there.
func (z *ZSet) insert(member []byte, score float64) error {
	p := z.txn.Packing()
	full := z.Len() >= int64(p.ZSetEntries)
	if (full || len(member) > p.ZSetValue) && z.listpack() {
		z.outgrow()
	}
	if !z.spread() && (full || len(z.rec.Value)+entryLen(len(member))+scoreLen > p.Bytes) {
		if err := z.spreadOut(); err != nil {
			return err
		}
	}
	z.dirty, z.found, z.rec.Type = true, true, keys.TypeZSet
	score = z.stored(score)
	if z.spread() {
		return z.insertSpread(member, score)
	}
	z.insertPacked(member, score)
	return nil
}

// stored is a score as it is kept: a listpack has integers as such, which have no -0.
func (z *ZSet) stored(score float64) float64 {
	if score == 0 && z.listpack() {
		return 0
	}
	return score
}

// move gives an element that is there another score.
func (z *ZSet) move(member []byte, old, score float64) error {
	z.dirty = true
	score = z.stored(score)
	if z.spread() {
		return z.moveSpread(member, old, score)
	}
	_, at, end := z.findPacked(member)
	z.cutPacked(at, end, 1)
	z.insertPacked(member, score)
	return nil
}

// Remove takes an element out and reports whether it was there.
func (z *ZSet) Remove(member []byte) (bool, error) {
	if !z.spread() {
		e, at, end := z.findPacked(member)
		if e.Member == nil {
			return false, nil
		}
		z.cutPacked(at, end, 1)
		z.dirty = true
		return true, nil
	}
	score, found, err := z.Score(member)
	if err != nil || !found {
		return false, err
	}
	z.dirty = true
	return true, z.removeSpread(member, score)
}

// RemoveAll takes elements out, saves the set, and returns how many of them there were.
func (z *ZSet) RemoveAll(members [][]byte) (removed int64, err error) {
	if z.spread() && rather(int64(len(members)), z.Len()) {
		if removed, err = z.removeMany(members); removed > 0 || err != nil {
			return removed, err
		}
	}
	z.Preload(members)
	for _, member := range members {
		if z.Len() == 0 {
			break
		}
		found, err := z.Remove(member)
		if err != nil {
			return 0, err
		}
		if found {
			removed++
		}
	}
	return removed, z.Save()
}

// removeMany is RemoveAll for elements that are a good part of the set; else it does nothing.
func (z *ZSet) removeMany(members [][]byte) (removed int64, err error) {
	gone := newNames(members)
	err = z.walkHashed(nil, func(sub []byte, _ float64) bool {
		if gone.has(sub[setHashLen:]) {
			removed++
		}
		return true
	})
	switch {
	case err != nil || !rather(removed, z.Len()):
		return 0, err
	case removed == z.Len():
		return removed, z.clear()
	}
	return removed, z.renew(z.Len()-removed, func(e Scored) bool { return !gone.has(e.Member) })
}

// Save writes the record of a set that was changed, or deletes the key if nothing is left.
func (z *ZSet) Save() error {
	if !z.dirty {
		return nil
	}
	if z.Len() > 0 && !z.spread() && z.skiplist && !z.hasLong() {
		if err := z.spreadOut(); err != nil {
			return err
		}
	}
	z.dirty = false
	switch {
	case z.Len() == 0:
		z.found = false
		_, err := z.txn.Delete(z.key)
		return err
	case z.spread():
		return z.saveSpread()
	}
	return z.txn.Put(z.key, z.rec.Header, z.rec.Value)
}

// zsetEncodingOf is what OBJECT ENCODING says of a set that Redis has in a listpack, or not.
func zsetEncodingOf(listpack bool) string {
	if listpack {
		return "listpack"
	}
	return "skiplist"
}

// ZSetEncoding is what OBJECT ENCODING says about a sorted set's record in a store with the usual
// limits.
func ZSetEncoding(rec engine.Record) string {
	p := engine.DefaultPacking()
	return zsetEncoding(rec, &p)
}

func zsetEncoding(rec engine.Record, p *engine.Packing) string {
	if rec.Encoding == keys.EncodingSpread {
		return zsetEncodingOf(zsetScannedWhole(rec))
	}
	_, longest, _ := countScored(rec.Value)
	return zsetEncodingOf(longest <= tellingLen(p.ZSetValue))
}

// A sorted set as members.

func (z *ZSet) byHash() bool {
	const few = 16 // for which looking them up takes less than sorting
	return z.spread() || z.Len() > few
}

func (z *ZSet) lookup(member []byte) (float64, bool, error) { return z.Score(member) }

func (z *ZSet) eachPacked(fn func(member []byte, score float64) bool) {
	z.walkPacked(Span{}, false, 0, -1, func(e Scored) bool { return fn(e.Member, e.Score) })
}

func (z *ZSet) walkHashed(from []byte, fn func(sub []byte, score float64) bool) error {
	damaged := false
	r := engine.SubRange{From: append([]byte{zsetMembers}, from...), To: []byte{zsetMembers + 1}}
	err := z.txn.WalkSub(z.key.Slot, z.rec.ID, r, false, func(sub, value []byte) bool {
		score, ok := decodeScore(value)
		damaged = !ok || len(sub) <= setHashLen
		return !damaged && fn(sub[1:], score)
	})
	if err == nil && damaged {
		err = z.corrupt("a member")
	}
	return err
}

func decodeScore(v []byte) (float64, bool) {
	if len(v) != scoreLen {
		return 0, false
	}
	score := math.Float64frombits(binary.BigEndian.Uint64(v))
	return score, !math.IsNaN(score)
}

// zsetScannedWhole reports whether the sorted set has no cursors: see ScannedWhole.
func zsetScannedWhole(rec engine.Record) bool {
	return rec.Encoding != keys.EncodingSpread || len(rec.Value) > 0 && rec.Value[0]&zsetListpack != 0
}
