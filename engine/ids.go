package engine

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine/keys"
)

// valueID names the sub-keys of a value, or the expiry index of a slot: its entries are kept in
// memory and brought to Pebble as sub-keys are.
type valueID struct {
	slot uint16
	id   uint64 // 0 for the expiry index: no value has that id
}

const (
	// subPrefix is how many bytes the keys of an id's sub-keys begin with in common.
	subPrefix = 11
	// indexPrefix is the same for the entries of a slot's expiry index.
	indexPrefix = 3
)

func expiryIndex(slot uint16) valueID { return valueID{slot: slot} }

func (v valueID) isExpiryIndex() bool { return v.id == 0 }

// appendKey appends the stored key of a sub-key.
func (v valueID) appendKey(dst, sub []byte) []byte {
	if v.isExpiryIndex() {
		return append(keys.AppendKind(dst, v.slot, keys.KindExpiry), sub...)
	}
	return keys.AppendSub(dst, v.slot, v.id, sub)
}

// keyIn returns the stored key of a sub-key in an arena.
func (v valueID) keyIn(a *arena, sub []byte) []byte {
	return v.appendKey(a.alloc(v.prefix() + len(sub))[:0], sub)
}

// appendEnd appends the exclusive upper bound of the sub-keys.
func (v valueID) appendEnd(dst []byte) []byte {
	if v.isExpiryIndex() {
		return keys.AppendKindEnd(dst, v.slot, keys.KindExpiry)
	}
	return keys.AppendSubEnd(dst, v.slot, v.id)
}

// prefix is how many bytes the keys of all sub-keys begin with in common.
func (v valueID) prefix() int {
	if v.isExpiryIndex() {
		return indexPrefix
	}
	return subPrefix
}

// treesOf returns whose trees a stored key belongs to; ok is false if it reaches Pebble another
// way.
func treesOf(key []byte) (v valueID, ok bool) {
	if len(key) < indexPrefix {
		return v, false
	}
	v.slot = binary.BigEndian.Uint16(key)
	switch keys.Kind(key[2]) {
	case keys.KindSub:
		v.id = binary.BigEndian.Uint64(key[3:])
		return v, true
	case keys.KindExpiry:
		return v, true
	}
	return v, false
}
