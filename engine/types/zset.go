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

// Sorted set layout:
//
//	packed  header (EncodingInline), then for each element in order:
//	        member(entry) score(8); see packed.go for entries
//	spread  header (EncodingSpread, ID, Count = elements), state (see zset_state.go)
//	        sub-key 'm' hash(4) member → score(8)
//	        sub-key 's' sort key       → empty, or one byte if the score is -0
//	        sub-key 'o' …              → markers of the order index over the sort keys, once
//	                                     there are minOrderedLen elements (see order.go)
//
// score is the IEEE 754 representation, big endian. A sort key is "score(8) member", with the score
// encoded so that byte order matches element order: by score, with -0 equal to 0, then by member.
//
// engine.Packing limits the size and element count of a packed sorted set, but it may contain
// members that are too long for a Redis listpack. Such a member implies that Redis would use a
// skiplist. Redis never converts back, so the set is spread when the last such member is removed.

const (
	zsetMembers = 'm'
	zsetScores  = 's'
	zsetMarkers = 'o'

	scoreLen = 8
)

// ErrScoreNaN is returned if an operation would produce a NaN score.
var ErrScoreNaN = errors.New("types: the resulting score is not a number")

// Scored is an element of a sorted set.
type Scored struct {
	Member []byte
	Score  float64
}

// Clone returns a deep copy of e.
func (e Scored) Clone() Scored { return Scored{bytes.Clone(e.Member), e.Score} }

// ZSet is a transaction's view of the sorted set at a key, which need not exist. The transaction
// saves its changes; see engine.Handle.
type ZSet struct {
	txn   *engine.Txn
	key   engine.Key
	rec   engine.Record
	found bool
	dirty bool // Save must write the set

	// State of a packed set.
	packedCount int64
	skiplist    bool   // Redis would use a skiplist; see the layout above
	owned       bool   // rec.Value is backed by memory and may be modified
	memory      []byte // backing array for rec.Value

	ends  *zsetEnds // for a spread set; loaded lazily
	order *order    // for a set with markers; loaded lazily

	buf        []byte // buffer for memberKey
	scoreKey   []byte // buffer for score sub-keys
	score      [scoreLen]byte
	popped     []Scored // result of Pop
	poppedKeys []byte   // sort keys that back popped
}

// OpenZSet returns the sorted set at k, or ErrWrongType if k holds another type.
func OpenZSet(t *engine.Txn, k engine.Key) (z ZSet, err error) {
	err = z.Open(t, k)
	return z, err
}

// Open is like OpenZSet, but reuses the memory of z. It invalidates all data that z returned
// earlier.
func (z *ZSet) Open(t *engine.Txn, k engine.Key) (err error) {
	if err := saveBeforeReuse(t, z.dirty); err != nil {
		return err
	}
	memory, buf, scoreKey, popped, poppedKeys := z.memory, z.buf, z.scoreKey, z.popped, z.poppedKeys
	*z = ZSet{} // see Set.Open
	z.txn, z.key, z.memory, z.buf, z.scoreKey, z.popped, z.poppedKeys = t, k, memory, buf, scoreKey, popped, poppedKeys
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
		z.skiplist = longest > longThreshold(z.txn.Packing().ZSetValue)
	}
	return err
}

// Exists reports whether the key exists. A missing sorted set reads as empty.
func (z *ZSet) Exists() bool { return z.found }

// Len returns the number of elements.
func (z *ZSet) Len() int64 {
	if z.spread() {
		return int64(z.rec.Count)
	}
	return z.packedCount
}

func (z *ZSet) spread() bool { return z.rec.Encoding == keys.EncodingSpread }

func (z *ZSet) markDirty() {
	z.dirty = true
	z.txn.MarkDirty(z.key, z)
}

func (z *ZSet) markClean() {
	z.dirty = false
	z.txn.MarkClean(z.key)
}

// Encoding returns the OBJECT ENCODING of the set, which must exist.
func (z *ZSet) Encoding() string { return zsetEncodingOf(z.listpack()) }

// listpack reports whether Redis would encode the set as a listpack.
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
		return 0, false, z.corrupt("score")
	}
	return score, true, nil
}

func (z *ZSet) corrupt(part string) error {
	return fmt.Errorf("%w: invalid %s in a sorted set in slot %d", engine.ErrCorrupt, part, z.key.Slot)
}

// ZAddFlags controls the behaviour of ZSet.Add.
type ZAddFlags uint8

// The options of ZADD.
const (
	ZIfAbsent  ZAddFlags = 1 << iota // NX
	ZIfPresent                       // XX
	ZIfGreater                       // GT: update an existing element only to a greater score
	ZIfLess                          // LT
	ZIncrement                       // INCR: add the score to the existing one
)

// ZAddResult is the result of ZSet.Add.
type ZAddResult struct {
	Score float64 // the element's score, if Met is true
	Met   bool    // the conditions were met
	New   bool    // the element was added
	Moved bool    // the score of an existing element changed
}

// Add adds a member or updates its score, subject to flags. If it returns ErrScoreNaN, it has
// changed nothing.
func (z *ZSet) Add(member []byte, score float64, flags ZAddFlags) (ZAddResult, error) {
	old, found, err := z.Score(member)
	if err != nil {
		return ZAddResult{}, err
	}
	done, err := flags.apply(score, old, found)
	switch {
	case err != nil:
	case done.New:
		err = z.insert(member, score)
	case done.Moved:
		err = z.move(member, old, done.Score)
	}
	return done, err
}

// apply computes the result of Add. old is the member's current score, if found is true.
func (flags ZAddFlags) apply(score, old float64, found bool) (ZAddResult, error) {
	switch {
	case !found && flags&ZIfPresent != 0, found && flags&ZIfAbsent != 0:
		return ZAddResult{}, nil
	case !found:
		return ZAddResult{Score: score, Met: true, New: true}, nil
	}
	if flags&ZIncrement != 0 {
		if score += old; math.IsNaN(score) {
			return ZAddResult{}, ErrScoreNaN
		}
	}
	if (flags&ZIfLess != 0 && score >= old) || (flags&ZIfGreater != 0 && score <= old) {
		return ZAddResult{}, nil
	}
	if score == old {
		return ZAddResult{Score: score, Met: true}, nil
	}
	return ZAddResult{Score: score, Met: true, Moved: true}, nil
}

// Expect declares that n elements are about to be added, starting with the member first. Redis
// chooses the encoding from these values, even if the elements turn out to exist.
func (z *ZSet) Expect(n int, first []byte) error {
	if z.found { // a new set is written incrementally
		const writes = 3 // per score update
		z.txn.Reserve(writes * n)
	}
	p := z.txn.Packing()
	if z.listpack() && (n > p.ZSetEntries || (!z.found && len(first) > p.ZSetValue)) {
		z.markSkiplist()
	}
	if n > p.ZSetEntries && !z.spread() {
		z.markDirty()
		return z.spreadOut()
	}
	return nil
}

// markSkiplist records that Redis would no longer encode the set as a listpack.
func (z *ZSet) markSkiplist() {
	z.markDirty()
	if z.spread() {
		z.setFlag(zsetListpack, false)
	} else {
		z.skiplist = true
	}
}

// insert adds an element that is not in the set.
func (z *ZSet) insert(member []byte, score float64) error {
	p := z.txn.Packing()
	full := z.Len() >= int64(p.ZSetEntries)
	if (full || len(member) > p.ZSetValue) && z.listpack() {
		z.markSkiplist()
	}
	if !z.spread() && (full || len(z.rec.Value)+entryLen(len(member))+scoreLen > p.Bytes) {
		if err := z.spreadOut(); err != nil {
			return err
		}
	}
	z.markDirty()
	z.found, z.rec.Type = true, keys.TypeZSet
	score = z.stored(score)
	if z.spread() {
		return z.insertSpread(member, score)
	}
	z.insertPacked(member, score)
	return nil
}

// stored returns score as it is stored. A listpack encodes integral scores as integers, so -0
// becomes 0.
func (z *ZSet) stored(score float64) float64 {
	if score == 0 && z.listpack() {
		return 0
	}
	return score
}

// move changes the score of an existing element.
func (z *ZSet) move(member []byte, old, score float64) error {
	z.markDirty()
	score = z.stored(score)
	if z.spread() {
		return z.moveSpread(member, old, score)
	}
	_, at, end := z.findPacked(member)
	z.cutPacked(at, end, 1)
	z.insertPacked(member, score)
	return nil
}

// Remove removes an element and reports whether it existed.
func (z *ZSet) Remove(member []byte) (bool, error) {
	if !z.spread() {
		e, at, end := z.findPacked(member)
		if e.Member == nil {
			return false, nil
		}
		z.cutPacked(at, end, 1)
		z.markDirty()
		return true, nil
	}
	score, found, err := z.Score(member)
	if err != nil || !found {
		return false, err
	}
	z.markDirty()
	return true, z.removeSpread(member, score)
}

// RemoveAll removes elements, saves the set, and returns the number that existed.
func (z *ZSet) RemoveAll(members [][]byte) (removed int64, err error) {
	if z.spread() && z.shouldRewriteNamed(int64(len(members)), members) {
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

// shouldRewriteNamed reports whether to remove n of the members by rewriting the set.
func (z *ZSet) shouldRewriteNamed(n int64, members [][]byte) bool {
	return shouldRewrite(z.txn, z.key.Slot, &z.rec, n, deletesOf(2*n, scoreLen+meanLen(members)))
}

// removeMany implements RemoveAll for a large fraction of the set. If too few of the members exist,
// it does nothing and returns 0.
func (z *ZSet) removeMany(members [][]byte) (removed int64, err error) {
	gone := newNameSet(members)
	err = z.walkHashed(nil, func(sub []byte, _ float64) bool {
		if gone.has(sub[setHashLen:]) {
			removed++
		}
		return true
	})
	switch {
	case err != nil || !z.shouldRewriteNamed(removed, members):
		return 0, err
	case removed == z.Len():
		return removed, z.clear()
	}
	return removed, z.rewrite(z.Len()-removed, func(e Scored) bool { return !gone.has(e.Member) })
}

// Save implements engine.Handle. It deletes the key if no elements remain.
func (z *ZSet) Save() error {
	if !z.dirty {
		return nil
	}
	if z.Len() > 0 && !z.spread() && z.skiplist && !z.hasLong() {
		if err := z.spreadOut(); err != nil {
			return err
		}
	}
	z.markClean()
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

// zsetEncodingOf returns the OBJECT ENCODING of a sorted set, given whether Redis would use a
// listpack.
func zsetEncodingOf(listpack bool) string {
	if listpack {
		return "listpack"
	}
	return "skiplist"
}

// ZSetEncoding returns the OBJECT ENCODING of a sorted set's record under the default limits.
func ZSetEncoding(rec engine.Record) string {
	p := engine.DefaultPacking()
	return zsetEncoding(rec, &p)
}

func zsetEncoding(rec engine.Record, p *engine.Packing) string {
	if rec.Encoding == keys.EncodingSpread {
		return zsetEncodingOf(zsetIsCursorless(rec))
	}
	_, longest, _ := countScored(rec.Value)
	return zsetEncodingOf(longest <= longThreshold(p.ZSetValue))
}

// The following methods implement the members interface.

func (z *ZSet) byHash() bool {
	const maxPointReads = 16 // up to this many, point reads are cheaper than sorting
	return z.spread() || z.Len() > maxPointReads
}

func (z *ZSet) lookup(member []byte) (float64, bool, error) { return z.Score(member) }

func (z *ZSet) eachPacked(fn func(member []byte, score float64) bool) {
	z.walkPacked(Span{}, false, 0, -1, func(e Scored) bool { return fn(e.Member, e.Score) })
}

func (z *ZSet) walkHashed(from []byte, fn func(sub []byte, score float64) bool) error {
	corrupt := false
	r := engine.SubRange{From: append([]byte{zsetMembers}, from...), To: []byte{zsetMembers + 1}}
	err := z.txn.WalkSub(z.key.Slot, z.rec.ID, r, false, func(sub, value []byte) bool {
		score, ok := decodeScore(value)
		corrupt = !ok || len(sub) <= setHashLen
		return !corrupt && fn(sub[1:], score)
	})
	if err == nil && corrupt {
		err = z.corrupt("member")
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

// zsetIsCursorless implements IsCursorless for sorted sets.
func zsetIsCursorless(rec engine.Record) bool {
	return rec.Encoding != keys.EncodingSpread || len(rec.Value) > 0 && rec.Value[0]&zsetListpack != 0
}
