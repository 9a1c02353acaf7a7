// Package keys defines the format of the data that Cairn stores in Pebble: the key layout, the
// header of a meta record, and the hash slot. The package is a stable API.
//
//	slot(2) 'm' hash(4) db(1) userkey   → header + value, or header + packed collection
//	slot(2) 's' id(8) subkey            → an element of a large collection, or a chunk of a
//	                                      large string
//	slot(2) 'g' id(8)                   → a dead id to reclaim: its number of elements as a
//	                                      uvarint, or 0 if unknown
//	slot(2) 'e' expireAt-ms(8) kind(1) db(1) userkey
//	                                    → expiry index entry, with an empty value
//	slot(2) 'c'                         → the slot's counters
//	slot(2) 'a'                         → the future counters of a slot that is being imported;
//	                                      replaces 'c' during the import
//	0xF0 'a'                            → applied offset: the store has all of the log up to here
//	0xF0 'p', 0xF0 'q'                  → reach: the store has no data from after the greater of
//	                                      these log offsets
//	0xF0 'd'                            → database table
//	0xF0 'f'                            → function libraries
//	0xF0 'i' db(1) name                 → catalog entry of a search index; db is logical
//	0xF0 'l' key                        → marker: the stored key has missed a logged delta
//	0xF0 's'                            → summary written by a clean shutdown
//	0xF0 'v'                            → data format, one byte; absent in format 1
//	0xF0 'w'                            → progress of a standby cluster's writer
//
// The slot and all other fixed-width integers are big endian, so that byte order matches numeric
// order. A slot is at most 0x3FFF, so no slot's range reaches 0xF0. Any change requires a new
// format version, because all stored and replicated data depends on this layout.
//
// The package depends only on the standard library.
package keys

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// Slots is the number of hash slots (Redis Cluster spec, "Key distribution model").
const Slots = 16384

// Kind is the byte after the slot, which identifies the kind of key.
type Kind byte

// The kinds of keys within a slot's range.
const (
	KindImport   Kind = 'a' // sorts first, so one seek finds it or the counters
	KindCounters Kind = 'c'
	KindExpiry   Kind = 'e'
	KindGarbage  Kind = 'g'
	KindMeta     Kind = 'm'
	KindSub      Kind = 's'
)

// ExpiryKind specifies whether an expiry index entry is for a key or for its fields.
type ExpiryKind byte

// The kinds of expiry index entries.
const (
	// ExpireKey marks the entry for a key's Header.ExpireAt.
	ExpireKey ExpiryKind = 0
	// ExpireField marks the entry for the Header.FieldExpireAt of a hash or set. The entry names
	// the key, not the field, so that RENAME rewrites only one entry.
	ExpireField ExpiryKind = 1
)

const (
	slotLen    = 2
	kindLen    = 1
	hashLen    = 4
	dbLen      = 1
	idLen      = 8
	expireLen  = 8
	prefixLen  = slotLen + kindLen
	metaLen    = prefixLen + hashLen + dbLen
	subLen     = prefixLen + idLen
	expiryLen  = prefixLen + expireLen + 1 + dbLen
	nodePrefix = 0xF0
)

// MetaOverhead is the length of a meta key without the user key.
const MetaOverhead = metaLen

// The node-local keys. Except for the database table, the libraries, the catalog, the format and
// the progress of a standby, they never appear in the log.
var (
	NodePrefix       = []byte{nodePrefix} // common prefix
	AppliedKey       = []byte{nodePrefix, 'a'}
	ReachedDirectKey = []byte{nodePrefix, 'p'} // reach of writes applied at commit
	ReachedDrainKey  = []byte{nodePrefix, 'q'} // reach of drained writes
	DatabasesKey     = []byte{nodePrefix, 'd'}
	LibrariesKey     = []byte{nodePrefix, 'f'}
	StalePrefix      = []byte{nodePrefix, 'l'}
	SummaryKey       = []byte{nodePrefix, 's'}
	FormatKey        = []byte{nodePrefix, 'v'}
	StandbyKey       = []byte{nodePrefix, 'w'}
	CatalogPrefix    = []byte{nodePrefix, 'i'}
	CatalogEnd       = []byte{nodePrefix, 'i' + 1} // exclusive upper bound of the catalog
)

// AppendCatalog appends the key of a catalog entry. db is a logical database.
func AppendCatalog(dst []byte, db uint8, name string) []byte {
	return append(append(append(dst, CatalogPrefix...), db), name...)
}

// ParseCatalog decodes the key of a catalog entry. ok is false for any other key.
func ParseCatalog(key []byte) (db uint8, name []byte, ok bool) {
	if len(key) < 3 || key[0] != nodePrefix || key[1] != CatalogPrefix[1] {
		return 0, nil, false
	}
	return key[2], key[3:], true
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Hash returns the hash that orders the keys within a slot. SCAN cursors and RANDOMKEY seeks are
// based on it. It is CRC-32C, which takes one or two hardware instructions, mixed so that its top
// bits are also independent of the slot.
func Hash(name []byte) uint32 {
	h := crc32.Update(0, castagnoli, name)
	h ^= h >> 16
	h *= 0x85ebca6b
	h ^= h >> 13
	h *= 0xc2b2ae35
	return h ^ h>>16
}

func appendPrefix(dst []byte, slot uint16, k Kind) []byte {
	return append(dst, byte(slot>>8), byte(slot), byte(k))
}

// AppendMeta appends the key of a user key's meta record.
func AppendMeta(dst []byte, slot uint16, db uint8, name []byte) []byte {
	dst = appendPrefix(dst, slot, KindMeta)
	dst = binary.BigEndian.AppendUint32(dst, Hash(name))
	dst = append(dst, db)
	return append(dst, name...)
}

// IsMeta reports whether key, which was built by AppendMeta, belongs to the given user key. It does
// not compute the hash.
func IsMeta(key []byte, slot uint16, db uint8, name []byte) bool {
	return len(key) >= metaLen && binary.BigEndian.Uint16(key) == slot && key[metaLen-1] == db &&
		string(key[metaLen:]) == string(name)
}

// AppendMetaSeek appends the first possible meta key with this hash or a greater one.
func AppendMetaSeek(dst []byte, slot uint16, hash uint32) []byte {
	return binary.BigEndian.AppendUint32(appendPrefix(dst, slot, KindMeta), hash)
}

// AppendSub appends the key of an element or a chunk.
func AppendSub(dst []byte, slot uint16, id uint64, sub []byte) []byte {
	dst = binary.BigEndian.AppendUint64(appendPrefix(dst, slot, KindSub), id)
	return append(dst, sub...)
}

// SubBytes returns a sub-key's contribution to Header.Bytes.
func SubBytes(sub, value []byte) uint64 { return uint64(subLen + len(sub) + len(value)) }

// AppendSubEnd appends the exclusive upper bound of an id's sub-keys.
func AppendSubEnd(dst []byte, slot uint16, id uint64) []byte {
	if id == ^uint64(0) {
		return appendPrefix(dst, slot, KindSub+1)
	}
	return AppendSub(dst, slot, id+1, nil)
}

// AppendGarbage appends the key that marks an id as dead.
func AppendGarbage(dst []byte, slot uint16, id uint64) []byte {
	return binary.BigEndian.AppendUint64(appendPrefix(dst, slot, KindGarbage), id)
}

// AppendExpiry appends the expiry index entry of a user key.
func AppendExpiry(dst []byte, slot uint16, expireAt int64, kind ExpiryKind, db uint8, name []byte) []byte {
	dst = AppendExpirySeek(dst, slot, expireAt)
	dst = append(dst, byte(kind), db)
	return append(dst, name...)
}

// AppendExpirySeek appends the first possible expiry entry at or after expireAt, which is not
// negative.
func AppendExpirySeek(dst []byte, slot uint16, expireAt int64) []byte {
	return binary.BigEndian.AppendUint64(appendPrefix(dst, slot, KindExpiry), uint64(expireAt))
}

// AppendCounters appends the key of the slot's counters.
func AppendCounters(dst []byte, slot uint16) []byte {
	return appendPrefix(dst, slot, KindCounters)
}

// AppendImport appends the key that marks a slot that is being imported.
func AppendImport(dst []byte, slot uint16) []byte {
	return appendPrefix(dst, slot, KindImport)
}

// AppendKind appends the first possible key of a kind in a slot.
func AppendKind(dst []byte, slot uint16, k Kind) []byte { return appendPrefix(dst, slot, k) }

// AppendKindEnd appends the exclusive upper bound of the keys of a kind in a slot.
func AppendKindEnd(dst []byte, slot uint16, k Kind) []byte { return appendPrefix(dst, slot, k+1) }

// AppendSlot appends the first possible key of a slot. Pass slot+1 for the exclusive upper bound.
func AppendSlot(dst []byte, slot int) []byte { return append(dst, byte(slot>>8), byte(slot)) }

// Parsed is a decoded key. Which fields are set depends on Kind.
type Parsed struct {
	Slot     uint16
	Kind     Kind
	Hash     uint32     // meta
	DB       uint8      // meta, expiry
	Name     []byte     // meta, expiry: the user key
	ID       uint64     // sub, garbage
	Sub      []byte     // sub
	ExpireAt int64      // expiry
	Expiry   ExpiryKind // expiry
}

// Parse decodes a key that belongs to a slot. ok is false for any other or malformed key. The
// slices in p alias key.
func Parse(key []byte) (p Parsed, ok bool) {
	if len(key) < prefixLen || key[0] >= Slots>>8 {
		return p, false
	}
	p.Slot = binary.BigEndian.Uint16(key)
	p.Kind = Kind(key[2])
	switch p.Kind {
	case KindMeta:
		if len(key) < metaLen {
			return p, false
		}
		p.Hash = binary.BigEndian.Uint32(key[prefixLen:])
		p.DB = key[metaLen-1]
		p.Name = key[metaLen:]
	case KindSub:
		if len(key) < subLen {
			return p, false
		}
		p.ID = binary.BigEndian.Uint64(key[prefixLen:])
		p.Sub = key[subLen:]
	case KindGarbage:
		if len(key) != subLen {
			return p, false
		}
		p.ID = binary.BigEndian.Uint64(key[prefixLen:])
	case KindExpiry:
		if len(key) < expiryLen || key[prefixLen] >= 0x80 || key[expiryLen-2] > byte(ExpireField) {
			return p, false
		}
		p.ExpireAt = int64(binary.BigEndian.Uint64(key[prefixLen:]))
		p.Expiry = ExpiryKind(key[expiryLen-2])
		p.DB = key[expiryLen-1]
		p.Name = key[expiryLen:]
	case KindCounters, KindImport:
		return p, len(key) == prefixLen
	default:
		return p, false
	}
	return p, true
}

// SetDB sets the database in the key of a meta record or expiry index entry. The key must be well
// formed.
func SetDB(key []byte, db uint8) {
	switch Kind(key[slotLen]) {
	case KindMeta:
		key[metaLen-1] = db
	case KindExpiry:
		key[expiryLen-1] = db
	}
}

// Split returns the length of the key prefix that Bloom filters hold in stores created before draft
// format 3, which preceded version 1. That is the entire key, except that the sub-keys of an id
// share a prefix. A key that does not parse is its own prefix.
func Split(key []byte) int {
	if len(key) > subLen && key[2] == byte(KindSub) && key[0] < Slots>>8 {
		return subLen
	}
	return len(key)
}

// ImmediateSuccessor appends the smallest key greater than prefix that is its own prefix.
func ImmediateSuccessor(dst, prefix []byte) []byte {
	if len(prefix) != subLen || prefix[2] != byte(KindSub) || prefix[0] >= Slots>>8 {
		return append(append(dst, prefix...), 0)
	}
	n := len(dst)
	dst = append(dst, prefix...)
	for i := len(dst) - 1; i >= n; i-- {
		dst[i]++
		if dst[i] != 0 {
			break
		}
	}
	return dst
}

// A SCAN cursor has 31 bits (14 for the slot, 17 for the hash), because stock redis-cli stores it
// in a C int.
const (
	cursorHashBits = 17
	hashShift      = 32 - cursorHashBits
	// CursorEnd is greater than every cursor.
	CursorEnd = uint64(Slots) << cursorHashBits
)

// Cursor returns the cursor of the bucket that contains a key.
func Cursor(slot uint16, hash uint32) uint64 {
	return uint64(slot)<<cursorHashBits | uint64(hash>>hashShift)
}

// ParseCursor returns the slot and the lowest hash of a bucket. cursor must be less than CursorEnd.
func ParseCursor(cursor uint64) (slot uint16, hash uint32) {
	return uint16(cursor >> cursorHashBits), uint32(cursor&(1<<cursorHashBits-1)) << hashShift
}

// UvarintLen returns the length of x encoded as a uvarint.
func UvarintLen(x uint64) int { return (bits.Len64(x|1) + 6) / 7 }
