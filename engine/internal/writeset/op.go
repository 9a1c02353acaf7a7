package writeset

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/keys"
)

// Kind is the kind of an Op.
type Kind uint8

// The kinds of ops.
const (
	OpSet Kind = iota
	OpDelete
	OpDeleteRange // deletes [key, val)
	OpFlushAll    // cancels all earlier ops
	OpRun         // marks the position of packed writes; always has Superseded set
)

// Op is one write. An op that is superseded by a later write of the same key stays in the list, so
// that Rollback can restore it, but is not committed.
type Op struct {
	Key, Val   []byte
	Delta      counters.Delta
	Undo       func()     // for an op on store-wide data, restores the state that it has replaced
	Hash       uint64     // Hash(key)
	Hint       btree.Hint // optional hint for a sub-key's position in its tree
	prev       int32      // index of the op that it supersedes, or -1
	Slot       uint16
	Kind       Kind
	Superseded bool
	Meta       bool // applied to the record cache
	InTrees    bool // applied to the sub-key trees
}

// IsPoint reports whether the op is a point write or deletion of a key of kind k.
func (o *Op) IsPoint(k keys.Kind) bool {
	return o.Kind <= OpDelete && len(o.Key) > 2 && o.Key[2] == byte(k)
}

// AppendOp appends an operation in Pebble's batch format: kind, key, value.
func AppendOp(b []byte, kind Kind, key, val []byte) []byte {
	b = append(b, batchKinds[kind])
	b = binary.AppendUvarint(b, uint64(len(key)))
	b = append(b, key...)
	if kind != OpDelete {
		b = binary.AppendUvarint(b, uint64(len(val)))
		b = append(b, val...)
	}
	return b
}

var batchKinds = [...]byte{
	OpSet:         byte(pebble.InternalKeyKindSet),
	OpDelete:      byte(pebble.InternalKeyKindDelete),
	OpDeleteRange: byte(pebble.InternalKeyKindRangeDelete),
}

// EncodeOp adds an op to a Pebble batch.
func EncodeOp(b *pebble.Batch, o *Op) error {
	switch o.Kind {
	case OpSet:
		d := b.SetDeferred(len(o.Key), len(o.Val))
		copy(d.Key, o.Key)
		copy(d.Value, o.Val)
		return d.Finish()
	case OpDelete:
		d := b.DeleteDeferred(len(o.Key))
		copy(d.Key, o.Key)
		return d.Finish()
	case OpDeleteRange:
		return b.DeleteRange(o.Key, o.Val, nil)
	}
	return nil
}

// Hash returns the hash that indexes keys in the record cache and in write sets.
func Hash(key []byte) uint64 { return maphash.Bytes(tableSeed, key) }

var tableSeed = maphash.MakeSeed()
