package types

import (
	"errors"
	"io"
	"strings"

	"github.com/cairndb/cairn/engine"
)

// RDBCodec converts the values of a registered type to and from Redis's serialization, which DUMP,
// RESTORE, MIGRATE, RDB files and the merging of backups use. A serialized value is a sequence of
// fields. Package rdb encodes the fields and adds the framing.
//
// Exactly one of Module and Kind must be set. Use Redis's identifier and fields if it has the type,
// so that data can move in both directions.
type RDBCodec struct {
	// Module is the name of a Redis module type: nine letters, digits, hyphens or underscores.
	Module string
	// Kind is the RDB type byte of a type that is built into Redis. It must be one that package rdb
	// can skip in a file, and that no core type uses.
	Kind byte
	// Version is the version that Encode writes. With Module it is the module's encoding version,
	// below 1024. With Kind it is the oldest RDB version that has the kind.
	Version int
	// CairnOnly is set if Redis rejects what Encode writes. An RDB file for Redis or Valkey then
	// cannot hold the values of the type.
	CairnOnly bool

	// Encode writes the fields of the existing value at k. It must not depend on the value fitting
	// in memory, and should stop early if w.Err is not nil.
	Encode func(w RDBWriter, t *engine.Txn, k engine.Key) error
	// Decode reads all fields of a value and stores it, without an expiry, at k, which does not
	// exist. The input is untrusted: Decode returns ErrRDBFormat unless the result would pass
	// Descriptor.Verify, and must not size an allocation by a count from the input. After an error,
	// the caller rolls back the transaction.
	Decode func(r RDBReader, t *engine.Txn, k engine.Key) error
	// Commands, if set, reads all fields of a value and emits commands that recreate it at a key
	// that does not exist. It lets a value of many megabytes be loaded from a file incrementally,
	// instead of in one transaction. emit may retain its arguments.
	Commands func(r RDBReader, key string, emit func(args ...string) error) error
	// Chunks and LoadChunk replace Commands for a type whose own commands cannot recreate a value
	// exactly. Chunks divides a value into chunks of bounded size, and LoadChunk adds one of them
	// to the value at k, which the first creates. Its input is untrusted, as for Decode.
	Chunks    func(r RDBReader, emit func(fields ...string) error) error
	LoadChunk func(t *engine.Txn, k engine.Key, fields [][]byte) error
	// Streams is set if Commands or Chunks reads long strings with RDBReader.Stream. They are then
	// read from a file in parts, and have no size limit.
	Streams bool
}

// ErrRDBFormat means that a serialized value is malformed.
var ErrRDBFormat = errors.New("rdb: bad data format")

// RDBWriter writes the fields of a value. After the first error it discards them.
type RDBWriter interface {
	Uint(n uint64)
	Int(n int64)
	Float32(f float32)
	Float64(f float64)
	Bytes(p []byte)
	// Extents writes a string field of size bytes without holding it in memory. The function each
	// yields the pieces of the string in ascending order, and all other bytes are zero. If compress
	// is set, the gaps take little space, and each is called twice. Extents returns any error from
	// the function each.
	Extents(size uint64, compress bool, each func(yield func(offset uint64, p []byte) bool) error) error
	// Err returns the first error. Encode need not return it.
	Err() error
}

// RDBField is the kind of a field.
type RDBField uint8

// The kinds of fields. RDBEnd is also the result after an error, and for a type that has a Kind.
const (
	RDBEnd RDBField = iota
	RDBInteger
	RDBFloat32
	RDBFloat64
	RDBString
)

// RDBReader reads the fields of a value. After the first error its methods return zero values, so a
// loop over a count that was read must also check Err.
type RDBReader interface {
	// Version returns the version with which the value was written; see RDBCodec.Version. It may be
	// newer than the codec's.
	Version() int
	// Peek returns the kind of the next field of a module's value, without reading it.
	Peek() RDBField
	Uint() uint64
	Int() int64
	Float32() float32
	Float64() float64
	// Bytes returns a string field. It is valid until the next read and must not be modified.
	Bytes() []byte
	// Stream returns a string field without holding it in memory. The caller must read all size
	// bytes before the next field.
	Stream() (size uint64, content io.Reader)
	// Err returns the first error. It takes precedence over the result of Decode or Commands.
	Err() error
}

func (c *RDBCodec) validate() error {
	const (
		moduleCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
		moduleNameLen    = 9
		moduleVersions   = 1 << 10
	)
	switch {
	case c.Encode == nil || c.Decode == nil:
		return errors.New("it needs RDB.Encode and RDB.Decode")
	case (c.Module == "") == (c.Kind == 0):
		return errors.New("it needs either RDB.Module or RDB.Kind")
	case c.Module != "" && (len(c.Module) != moduleNameLen || strings.Trim(c.Module, moduleCharacters) != ""):
		return errors.New("RDB.Module is not a valid name for a module type")
	case c.Version < 0 || c.Version >= moduleVersions || c.Kind != 0 && c.Version == 0:
		return errors.New("RDB.Version is out of range")
	}
	return nil
}
