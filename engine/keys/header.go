package keys

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// Encoding specifies how a value is stored.
type Encoding uint8

// The stored encodings. Their numbers never change.
const (
	// EncodingInline stores the entire value (a string or a packed collection) after the header.
	EncodingInline Encoding = 0
	// EncodingSpread stores the value in sub-keys (elements or chunks) under Header.ID.
	EncodingSpread Encoding = 1
	// EncodingRaw is EncodingInline for a string that was modified in place (APPEND, SETRANGE,
	// SETBIT). OBJECT ENCODING reports raw regardless of its length.
	EncodingRaw Encoding = 2
	// EncodingText is EncodingInline for a string written by INCRBYFLOAT. OBJECT ENCODING never
	// reports int for it.
	EncodingText Encoding = 3
)

// Header is the start of a meta record.
//
//	format(4 bits) flags(4 bits)   format 1; flags: 1 has expireAt, 2 has id and count,
//	                               4 has fieldExpireAt
//	encoding(4 bits) type(4 bits)  type 15 is an escape: the extended type follows
//	modified(4)
//	[extended type(1)]             16 to 255
//	[expireAt(8)]
//	[fieldExpireAt(8)]
//	[id(uvarint) count(uvarint) [bytes(uvarint), unless a string]]
//	value …
type Header struct {
	Type     Type
	Encoding Encoding
	// Modified is the time of the last write, in unix seconds. OBJECT IDLETIME is based on it.
	Modified uint32
	// ExpireAt is the expiry time in unix milliseconds, or 0.
	ExpireAt int64
	// FieldExpireAt is a lower bound on the earliest expiry time of a hash's fields or a set's
	// members, in unix milliseconds, or 0 if none expires. The key is in the expiry index under
	// this time.
	FieldExpireAt int64
	// Timed is true for a set that has, or once had, expiring members. Such a set is stored as a
	// hash with the TimedSet bit in the first byte of its value, so that older releases can decode
	// the header and consider only the value corrupt.
	Timed bool
	// ID identifies the sub-keys of a spread value. It is 0 for an inline value.
	ID uint64
	// Count is the number of elements of a spread collection, or the length in bytes of a chunked
	// string. It is stored only when ID is not 0.
	Count uint64
	// Bytes is the total size of a spread collection's sub-keys (see SubBytes). It is 0 for a
	// string, whose size is Count. It is stored only when ID is not 0.
	Bytes uint64
}

// Bits in the first byte of a hash's value. TimedSet marks a set (see Header.Timed), and HashStates
// masks the other bits that may be set.
const (
	TimedSet   = 1 << 4
	HashStates = 1<<2 - 1
)

const (
	headerFormat    = 1
	flagExpiry      = 1
	flagID          = 2
	flagFieldExpiry = 4
	knownFlags      = flagExpiry | flagID | flagFieldExpiry
	minHeader       = 6
	maxCoreType     = Type(len(Types))
	maxKnownStore   = EncodingText
)

// MaxHeaderLen is the maximum length of an encoded header. An extended type does not add to it,
// because only hashes and sets have a FieldExpireAt.
const MaxHeaderLen = minHeader + 2*expireLen + 3*binary.MaxVarintLen64

// ErrHeader indicates that the header of a meta record cannot be decoded.
var ErrHeader = errors.New("keys: malformed header")

// Len returns the encoded length of the header.
func (h *Header) Len() (n int) {
	// Every write calls Len, so it must remain inlinable. It is close to the compiler's inlining
	// budget.
	if h.ID != 0 {
		n = (bits.Len64(h.ID)+6)/7 + UvarintLen(h.Count) // the first term is UvarintLen(h.ID)
		if h.Type != TypeString {
			n += UvarintLen(h.Bytes)
		}
	}
	if h.ExpireAt != 0 {
		n += expireLen
	}
	if h.FieldExpireAt != 0 {
		n += expireLen
	}
	if h.Type > typeEscape {
		n++
	}
	return n + minHeader
}

// Spread returns the number of bytes stored in sub-keys.
func (h *Header) Spread() uint64 {
	switch {
	case h.ID == 0:
		return 0
	case h.Type == TypeString:
		return h.Count
	}
	return h.Bytes
}

// Append appends the encoded header.
func (h *Header) Append(dst []byte) []byte {
	flags := byte(0)
	if h.ExpireAt != 0 {
		flags |= flagExpiry
	}
	if h.FieldExpireAt != 0 {
		flags |= flagFieldExpiry
	}
	if h.ID != 0 {
		flags |= flagID
	}
	stored := min(h.Type, typeEscape)
	if h.Timed {
		stored = TypeHash
	}
	dst = append(dst, headerFormat<<4|flags, byte(h.Encoding)<<4|byte(stored))
	dst = binary.BigEndian.AppendUint32(dst, h.Modified)
	if stored == typeEscape {
		dst = append(dst, byte(h.Type))
	}
	if h.ExpireAt != 0 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(h.ExpireAt))
	}
	if h.FieldExpireAt != 0 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(h.FieldExpireAt))
	}
	if h.ID != 0 {
		dst = binary.AppendUvarint(dst, h.ID)
		dst = binary.AppendUvarint(dst, h.Count)
		if h.Type != TypeString {
			dst = binary.AppendUvarint(dst, h.Bytes)
		}
	}
	return dst
}

// Plain reports whether the header belongs to a spread collection without expiring elements. Such a
// header is unchanged by a round trip through Append and Decode. value is the data after the
// header.
func (h *Header) Plain(value []byte) bool {
	return h.Encoding == EncodingSpread && h.ID != 0 && h.Type > TypeString && known[h.Type] &&
		h.ExpireAt >= 0 && h.FieldExpireAt == 0 && !h.Timed && !h.isTimedSet(value)
}

func (h *Header) isTimedSet(value []byte) bool {
	return h.Type == TypeHash && len(value) > 0 && value[0]&^HashStates == TimedSet
}

// Decode decodes the header at the start of a meta record, and returns the remaining bytes.
func (h *Header) Decode(rec []byte) (value []byte, err error) {
	if len(rec) < minHeader || rec[0]>>4 != headerFormat || rec[0]&0xF&^knownFlags != 0 {
		return nil, ErrHeader
	}
	*h = Header{
		Type:     Type(rec[1] & 0xF),
		Encoding: Encoding(rec[1] >> 4),
		Modified: binary.BigEndian.Uint32(rec[2:]),
	}
	if h.Type == TypeNone || h.Encoding > maxKnownStore {
		return nil, ErrHeader
	}
	flags := rec[0] & 0xF
	rec = rec[minHeader:]
	if h.Type > maxCoreType {
		if rec, err = h.decodeRegisteredType(rec); err != nil {
			return nil, err
		}
	}
	if flags&flagExpiry != 0 {
		if h.ExpireAt, rec, err = takeTime(rec); err != nil {
			return nil, err
		}
	}
	if flags&flagFieldExpiry != 0 {
		if h.FieldExpireAt, rec, err = takeTime(rec); err != nil {
			return nil, err
		}
		if h.Type != TypeHash {
			return nil, ErrHeader
		}
	}
	if flags&flagID != 0 {
		if rec, err = h.decodeID(rec); err != nil {
			return nil, err
		}
	}
	if (h.Encoding == EncodingSpread) != (h.ID != 0) {
		return nil, ErrHeader
	}
	if h.isTimedSet(rec) {
		h.Type, h.Timed = TypeSet, true
	}
	return rec, nil
}

// decodeRegisteredType validates a type other than the core types, and decodes it first if it is
// extended. Each type has one encoding, so that Len is the length of the stored header.
func (h *Header) decodeRegisteredType(rec []byte) ([]byte, error) {
	if h.Type == typeEscape {
		if len(rec) == 0 || Type(rec[0]) <= typeEscape {
			return nil, ErrHeader
		}
		h.Type, rec = Type(rec[0]), rec[1:]
	}
	if !known[h.Type] {
		return nil, ErrHeader
	}
	return rec, nil
}

func takeTime(rec []byte) (at int64, rest []byte, err error) {
	if len(rec) < expireLen {
		return 0, nil, ErrHeader
	}
	if at = int64(binary.BigEndian.Uint64(rec)); at <= 0 {
		return 0, nil, ErrHeader
	}
	return at, rec[expireLen:], nil
}

func (h *Header) decodeID(rec []byte) ([]byte, error) {
	id, n := binary.Uvarint(rec)
	if n <= 0 || id == 0 {
		return nil, ErrHeader
	}
	count, m := binary.Uvarint(rec[n:])
	if m <= 0 {
		return nil, ErrHeader
	}
	h.ID, h.Count = id, count
	rec = rec[n+m:]
	if h.Type == TypeString {
		return rec, nil
	}
	if h.Bytes, n = binary.Uvarint(rec); n <= 0 {
		return nil, ErrHeader
	}
	return rec[n:], nil
}

// DBCounters are the counters of one physical database within a slot.
type DBCounters struct {
	DB                   uint8
	Keys, Expires, Bytes uint64
}

// Counters are the counters of a slot.
//
//	format(1) nextID(uvarint) n(uvarint) n×[db(1) keys(uvarint) expires(uvarint) bytes(uvarint)]
type Counters struct {
	// NextID is the next id to allocate for a large value. Ids start at 1 and are never reused.
	NextID uint64
	// DBs is sorted by DB and has no empty entries.
	DBs []DBCounters
}

const countersFormat = 1

// ErrCounters indicates that counters cannot be decoded.
var ErrCounters = errors.New("keys: malformed counters")

// Append appends the encoded counters.
func (c *Counters) Append(dst []byte) []byte {
	dst = append(dst, countersFormat)
	dst = binary.AppendUvarint(dst, c.NextID)
	dst = binary.AppendUvarint(dst, uint64(len(c.DBs)))
	for _, d := range c.DBs {
		dst = append(dst, d.DB)
		dst = binary.AppendUvarint(dst, d.Keys)
		dst = binary.AppendUvarint(dst, d.Expires)
		dst = binary.AppendUvarint(dst, d.Bytes)
	}
	return dst
}

// Decode decodes the counters at the start of b, and returns the remaining bytes.
func (c *Counters) Decode(b []byte) (rest []byte, err error) {
	if len(b) == 0 || b[0] != countersFormat {
		return nil, ErrCounters
	}
	b = b[1:]
	var n uint64
	for _, p := range []*uint64{&c.NextID, &n} {
		if b, err = takeUvarint(b, p); err != nil {
			return nil, err
		}
	}
	if n > 256 {
		return nil, ErrCounters
	}
	c.DBs = c.DBs[:0]
	for ; n > 0; n-- {
		if len(b) == 0 {
			return nil, ErrCounters
		}
		d := DBCounters{DB: b[0]}
		b = b[1:]
		for _, p := range []*uint64{&d.Keys, &d.Expires, &d.Bytes} {
			if b, err = takeUvarint(b, p); err != nil {
				return nil, err
			}
		}
		if len(c.DBs) > 0 && c.DBs[len(c.DBs)-1].DB >= d.DB {
			return nil, ErrCounters
		}
		c.DBs = append(c.DBs, d)
	}
	return b, nil
}

// Clone returns a deep copy of c.
func (c *Counters) Clone() Counters {
	return Counters{NextID: c.NextID, DBs: append([]DBCounters(nil), c.DBs...)}
}

func takeUvarint(b []byte, p *uint64) ([]byte, error) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, ErrCounters
	}
	*p = v
	return b[n:], nil
}
