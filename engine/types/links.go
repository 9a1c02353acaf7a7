package types

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Resolver returns the key that the value at from refers to by name. The transaction holds the lock
// of the returned key. ok is false if the reference cannot be followed, for example because it
// crosses slots in a cluster.
type Resolver func(from engine.Key, name []byte) (k engine.Key, ok bool, err error)

// AppendLinks appends the names of the keys that a value refers to; see Descriptor.Links.
func AppendLinks(names [][]byte, rec *engine.Record) [][]byte {
	if d := registry.byCode[rec.Type]; d != nil && d.Links != nil {
		return d.Links(names, *rec)
	}
	return names
}

// Relink updates the keys that refer to a value of the given type, after Rename has moved it.
func Relink(t *engine.Txn, code keys.Type, from, to engine.Key, resolve Resolver) error {
	if d := registry.byCode[code]; d != nil && d.AfterRename != nil {
		return d.AfterRename(t, from, to, resolve)
	}
	return nil
}
