package types

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Stream layout. A stream is never packed, because every XADD would then rewrite it.
//
//	header       EncodingSpread, ID, Count = entries, Bytes = size of all sub-keys
//	state        format(1) last first top maxDeleted added groups nextGroup maxRangeDeleted nodes
//	             [head node] [tail node]
//
//	'b' id(16)                       → a node other than the first and the last:
//	                                   last live deleted listpack fields hash bytes
//	'e' id(16)                       → an entry: fields (field value)…
//	'g' name                         → a consumer group: number last read pending consumers
//	                                   nextConsumer bytes [span]
//	'i' …                            → idempotency records; see stream_idempotency.go
//	'x' group 'c' consumer           → a consumer: name seen active pending [span]
//	'x' group 'n' name               → consumer number
//	'x' group 'p' id(16)             → a pending entry: consumer time count
//	'x' group 'q' consumer id(16)    → empty; indexes the pending entries by consumer
//
// An id is encoded as big-endian milliseconds(8) sequence(8) in keys, and as two uvarints in
// values. Consumer groups and consumers are numbered from 1, and a number is never reused within
// its stream or group. In keys, such a number is a length byte followed by that many big-endian
// bytes, which is order-preserving and prefix-free. In values, numbers are uvarints, except that
// times and numbers that may be -1 are varints. Names, fields and values are length-prefixed unless
// they end a key. A span (pendingSpan) is present if there are pending entries.
//
// All live entries are between first and top, the IDs of the first and the last existing entry.
// Scans are limited to that range, so they never encounter recent tombstones at either end.
//
// A node is the run of entries that Redis would keep in one listpack. Cairn does not store a node's
// entries together. It tracks nodes because approximate trimming deletes entire nodes, and storing
// the counts of each node separately allows a node to be dropped without reading its entries.
const (
	streamNodes   = 'b'
	streamEntries = 'e'
	streamGroups  = 'g'
	streamMembers = 'x' // consumers and pending entries of groups

	streamFormat = 1
)

// errStream indicates a stream record or sub-key that cannot be decoded or is inconsistent with the
// others.
var errStream = fmt.Errorf("%w: malformed stream", engine.ErrCorrupt)

// errStreamNodes indicates an inconsistency that Stream.Repair removes.
var errStreamNodes = fmt.Errorf("%w: the stream's nodes do not match its entries; repair it with CAIRN.XREPAIR", engine.ErrCorrupt)

// Errors returned by stream operations.
var (
	ErrIDTooSmall   = errors.New("types: the ID is not greater than the stream's last ID")
	ErrIDsExhausted = errors.New("types: the stream has exhausted its IDs")
	ErrGroupExists  = errors.New("types: the consumer group already exists")
)

// StreamID identifies a stream entry. It consists of a time, usually in Unix milliseconds, and a
// sequence number.
type StreamID struct{ Ms, Seq uint64 }

// MaxStreamID is the largest ID. The smallest, 0-0, is never assigned to an entry.
var MaxStreamID = StreamID{math.MaxUint64, math.MaxUint64}

// Compare returns -1, 0 or 1 if a is less than, equal to or greater than b.
func (a StreamID) Compare(b StreamID) int {
	if c := cmp.Compare(a.Ms, b.Ms); c != 0 {
		return c
	}
	return cmp.Compare(a.Seq, b.Seq)
}

// IsZero reports whether a is 0-0.
func (a StreamID) IsZero() bool { return a == StreamID{} }

// Next returns the successor of a. ok is false if a is MaxStreamID.
func (a StreamID) Next() (next StreamID, ok bool) {
	switch {
	case a.Seq < math.MaxUint64:
		return StreamID{a.Ms, a.Seq + 1}, true
	case a.Ms < math.MaxUint64:
		return StreamID{a.Ms + 1, 0}, true
	}
	return StreamID{}, false
}

// Prev returns the predecessor of a. ok is false if a is 0-0.
func (a StreamID) Prev() (prev StreamID, ok bool) {
	switch {
	case a.Seq > 0:
		return StreamID{a.Ms, a.Seq - 1}, true
	case a.Ms > 0:
		return StreamID{a.Ms - 1, math.MaxUint64}, true
	}
	return MaxStreamID, false
}

// Append appends a to dst in the format "milliseconds-sequence".
func (a StreamID) Append(dst []byte) []byte {
	dst = append(strconv.AppendUint(dst, a.Ms, 10), '-')
	return strconv.AppendUint(dst, a.Seq, 10)
}

func (a StreamID) String() string { return string(a.Append(nil)) }

func minID(a, b StreamID) StreamID {
	if a.Compare(b) < 0 {
		return a
	}
	return b
}

func maxID(a, b StreamID) StreamID {
	if a.Compare(b) > 0 {
		return a
	}
	return b
}

func (a StreamID) appendKey(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, a.Ms), a.Seq)
}

func (a StreamID) appendValue(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, a.Ms), a.Seq)
}

// keyID decodes the ID at the end of a key.
func keyID(key []byte) (StreamID, bool) {
	if len(key) < 16 {
		return StreamID{}, false
	}
	b := key[len(key)-16:]
	return StreamID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}, true
}

// streamKey returns the sub-key of an entry or a node.
func streamKey(kind byte, id StreamID) []byte {
	return id.appendKey(append(make([]byte, 0, 18), kind))
}

// streamRange returns the range of sub-keys of a kind with IDs in [from, to].
func streamRange(kind byte, from, to StreamID) engine.SubRange {
	return engine.SubRange{From: streamKey(kind, from), To: append(streamKey(kind, to), 0)}
}

// fieldReader decodes a stored value sequentially. After the first error, bad remains set and all
// reads return zero.
type fieldReader struct {
	b   []byte
	bad bool
}

func (r *fieldReader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *fieldReader) int() int64 {
	v := r.uint()
	return int64(v>>1) ^ -int64(v&1)
}

func (r *fieldReader) id() StreamID {
	ms := r.uint()
	return StreamID{ms, r.uint()}
}

// bytes reads a length-prefixed byte string. The result aliases the value.
func (r *fieldReader) bytes() []byte {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.bad, r.b = true, nil
		return nil
	}
	p := r.b[:n:n]
	r.b = r.b[n:]
	return p
}

// err returns errStream if decoding failed or left trailing bytes.
func (r *fieldReader) err() error {
	if r.bad || len(r.b) > 0 {
		return errStream
	}
	return nil
}

func appendBytes(dst, p []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(p))), p...)
}

// streamState is the state that follows the header in a stream's meta record.
type streamState struct {
	last       StreamID // last ID generated, passed to XADD or set by XSETID
	first, top StreamID // first and last existing entry; zero if the stream is empty
	maxDeleted StreamID // largest ID deleted by XDEL
	added      uint64   // number of entries ever added
	groups     uint64   // number of consumer groups
	nextGroup  uint64   // number to assign to the next group
	// maxRangeDeleted is the largest ID ever covered by a range deletion. A point read may still
	// return an entry that a range deletion has removed, so IDs up to this one are looked up with a
	// scan.
	maxRangeDeleted StreamID
	nodes           uint64
	head            streamNode // valid if nodes >= 2
	tail            streamNode // valid if nodes >= 1
}

func (s *streamState) append(dst []byte) []byte {
	dst = append(dst, streamFormat)
	for _, id := range [...]StreamID{s.last, s.first, s.top, s.maxDeleted} {
		dst = id.appendValue(dst)
	}
	for _, n := range [...]uint64{s.added, s.groups, s.nextGroup} {
		dst = binary.AppendUvarint(dst, n)
	}
	dst = s.maxRangeDeleted.appendValue(dst)
	dst = binary.AppendUvarint(dst, s.nodes)
	if s.nodes > 1 {
		dst = s.head.append(s.head.first.appendValue(dst))
	}
	if s.nodes > 0 {
		dst = s.tail.append(s.tail.first.appendValue(dst))
	}
	return dst
}

func (s *streamState) decode(value []byte) error {
	if len(value) == 0 || value[0] != streamFormat {
		return errStream
	}
	r := fieldReader{b: value[1:]}
	for _, id := range [...]*StreamID{&s.last, &s.first, &s.top, &s.maxDeleted} {
		*id = r.id()
	}
	for _, n := range [...]*uint64{&s.added, &s.groups, &s.nextGroup} {
		*n = r.uint()
	}
	s.maxRangeDeleted = r.id()
	s.nodes = r.uint()
	if s.nodes > 1 {
		s.head.first = r.id()
		s.head.decode(&r)
	}
	if s.nodes > 0 {
		s.tail.first = r.id()
		s.tail.decode(&r)
	}
	return r.err()
}

// Stream is a transaction's view of the stream at a key, which need not exist. The transaction
// saves its changes, and those of its groups and its idempotency table; see engine.Handle.
type Stream struct {
	streamState
	txn   *engine.Txn
	key   engine.Key
	rec   engine.Record
	found bool
	saved keys.Header  // stored header, corresponding to rec.Value
	cache *streamCache // nil if nothing is cached

	// The parts that may have buffered changes. dirty also covers the meta record.
	dirty            bool
	wroteSubs        bool
	dirtyGroups      []*Group
	dirtyIdempotency *IdempotencyTable

	// sub and scratch are buffers for the key and the value of an entry or a group.
	sub        [48]byte
	scratch    [128]byte
	firstGroup Group      // storage for the first group that is opened
	ids        []StreamID // IDs of the entries being delivered
}

// OpenStream returns the stream at k, or ErrWrongType if k holds another type.
func OpenStream(t *engine.Txn, k engine.Key) (*Stream, error) {
	s := &Stream{}
	return s, s.Open(t, k)
}

// Open is like OpenStream, but reuses the memory of s. It invalidates all groups that s returned
// earlier.
func (s *Stream) Open(t *engine.Txn, k engine.Key) error {
	if err := saveBeforeReuse(t, s.dirty); err != nil {
		return err
	}
	ids, groups, changed := s.ids[:0], s.dirtyGroups[:0], s.firstGroup.changed[:0]
	*s = Stream{}
	s.ids, s.dirtyGroups, s.firstGroup.changed = ids, groups, changed
	rec, found, err := ReadRecord(t, k, keys.TypeStream)
	s.txn, s.key, s.rec, s.found, s.saved = t, k, rec, found, rec.Header
	if !found || err != nil {
		return err
	}
	if rec.ID == 0 {
		return errStream
	}
	if s.cache, _ = t.Derived(k.Slot, rec.ID).(*streamCache); s.cache != nil {
		if state, ok := s.cache.record.get(rec.Value); ok {
			s.streamState = state
			return nil
		}
	}
	return s.decode(rec.Value)
}

// Create initializes an empty stream at a key that does not exist. expireAt is in Unix
// milliseconds, or 0 for no expiry.
func (s *Stream) Create(expireAt int64) error {
	id, err := s.txn.NewID(s.key.Slot)
	if err != nil {
		return err
	}
	s.rec.Header = keys.Header{Type: keys.TypeStream, Encoding: keys.EncodingSpread, ID: id, ExpireAt: expireAt}
	s.streamState = streamState{nextGroup: 1}
	s.found = true
	s.markDirty()
	return nil
}

// markDirty makes the transaction save the stream. Save compares the records with the stored ones,
// so an operation calls markDirty whether or not it turns out to change them.
func (s *Stream) markDirty() {
	s.dirty = true
	s.txn.MarkDirty(s.key, s)
}

// Save implements engine.Handle.
func (s *Stream) Save() error {
	if !s.dirty {
		return nil
	}
	for _, g := range s.dirtyGroups {
		if err := g.write(); err != nil {
			return err
		}
	}
	if m := s.dirtyIdempotency; m != nil {
		if err := m.write(); err != nil {
			return err
		}
	}
	clear(s.dirtyGroups)
	s.dirty, s.dirtyGroups, s.dirtyIdempotency = false, s.dirtyGroups[:0], nil
	s.txn.MarkClean(s.key)
	var buf [256]byte
	value := s.append(buf[:0])
	wroteSubs := s.wroteSubs
	s.wroteSubs = false
	switch unchanged := s.rec.Header == s.saved && bytes.Equal(value, s.rec.Value); {
	case !s.found, unchanged && !wroteSubs:
		return nil
	case unchanged:
		return s.txn.LogName(s.key)
	}
	if err := s.txn.Put(s.key, s.rec.Header, value); err != nil {
		return err
	}
	s.cacheRecord(value)
	s.saved, s.rec.Value = s.rec.Header, nil // another Save, if any, writes unconditionally
	return nil
}

// Exists reports whether the key exists. An existing stream may be empty.
func (s *Stream) Exists() bool { return s.found }

// Len returns the number of entries.
func (s *Stream) Len() uint64 { return s.rec.Count }

// LastID returns the last ID that was used by an entry or set by XSETID.
func (s *Stream) LastID() StreamID { return s.last }

// FirstID returns the ID of the first entry, or zero if the stream is empty.
func (s *Stream) FirstID() StreamID { return s.first }

// TopID returns the ID of the last entry, or zero if the stream is empty.
func (s *Stream) TopID() StreamID { return s.top }

// MaxDeletedID returns the largest ID that was explicitly deleted, as opposed to trimmed.
func (s *Stream) MaxDeletedID() StreamID { return s.maxDeleted }

// Added returns the number of entries ever added.
func (s *Stream) Added() uint64 { return s.added }

// GroupCount returns the number of consumer groups.
func (s *Stream) GroupCount() uint64 { return s.groups }

// NodeCount returns the number of listpacks that Redis would use for the entries.
func (s *Stream) NodeCount() uint64 { return s.nodes }

// SetIDs implements XSETID. The caller must have validated the arguments against the entries.
func (s *Stream) SetIDs(last, maxDeleted StreamID, added uint64) {
	if last != s.last { // a consumer could not tell this from entries that it has yet to receive
		s.txn.LogAsReplaced(s.key)
	}
	s.last, s.maxDeleted, s.added = last, maxDeleted, added
	s.markDirty()
}

// absent is the length used for a value that does not exist.
const absent = -1

// put writes a sub-key. old is the length of its previous value, or absent.
func (s *Stream) put(sub, value []byte, old int) error {
	s.markDirty()
	s.wroteSubs = true
	s.subtractSize(sub, old)
	s.rec.Bytes += keys.SubBytes(sub, value)
	return s.txn.PutSub(s.key.Slot, s.rec.ID, sub, value)
}

// drop deletes a sub-key. old is the length of its value.
func (s *Stream) drop(sub []byte, old int) error {
	s.markDirty()
	s.wroteSubs = true
	s.subtractSize(sub, old)
	return s.txn.DeleteSub(s.key.Slot, s.rec.ID, sub)
}

// streamSubLen is the approximate length of the sub-key of an entry or a pending entry.
const streamSubLen = 22

// expectDrops prepares for n calls of drop; see relocateFor.
func (s *Stream) expectDrops(n int64) error {
	moved, err := relocateFor(s.txn, s.key.Slot, &s.rec, deletesOf(n, streamSubLen))
	if moved {
		s.cache = nil // it belongs to the old ID
		s.markDirty()
	}
	return err
}

// expectMoreDrops is called with the running count n of the entries that a command removes from the
// stream, or from some groups. Their total is not known, so it prepares for a few at a time.
func (s *Stream) expectMoreDrops(n, groups int) error {
	const step = 64
	if n%step != 0 {
		return nil
	}
	// Each has a sub-key and a node, and up to two sub-keys in each group.
	return s.expectDrops(step * int64(2+2*groups))
}

// prefersRange reports whether to delete n consecutive sub-keys with a range deletion.
func (s *Stream) prefersRange(n uint64) bool {
	return n >= minStreamRangeDelete || !s.txn.DeletesFit(deletesOf(int64(n), streamSubLen))
}

func (s *Stream) subtractSize(sub []byte, old int) {
	if old != absent {
		s.rec.Bytes -= keys.SubBytes(sub, nil) + uint64(old)
	}
}

func (s *Stream) get(sub []byte) ([]byte, bool, error) {
	return s.txn.GetSub(s.key.Slot, s.rec.ID, sub)
}

func (s *Stream) walk(r engine.SubRange, reverse bool, fn func(sub, value []byte) bool) error {
	return s.txn.WalkSub(s.key.Slot, s.rec.ID, r, reverse, fn)
}

// minStreamRangeDelete is the number of sub-keys at which a range deletion becomes cheaper overall
// than point deletions.
const minStreamRangeDelete = 512
