package types

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Descriptor holds everything that type-independent code needs from a data type.
//
// Deletion, expiry, RENAME, COPY, replication, slot migration and backups need no code from a type,
// provided that its values follow these rules:
//
//   - A value consists of its meta record and, if it is spread, the sub-keys under Header.ID. It
//     does not contain its key's name, its slot or its ID, because copies get new ones.
//   - Header.Bytes of a spread value is the sum of keys.SubBytes over its sub-keys, and
//     Header.Count is its number of elements.
//   - A change of the contents writes the meta record, or calls engine.Txn.LogName.
//   - A write preserves Header.ExpireAt. Only hashes and sets may set Header.FieldExpireAt.
//
// Package typetest checks a type against these rules.
type Descriptor struct {
	// Code identifies the type in stored headers, so it can never change.
	Code keys.Type
	// Name is the reply to TYPE, and the argument of SCAN's TYPE option.
	Name string
	// Events is the class of the type's keyspace events. The default is engine.EventModule.
	Events engine.EventClass
	// Encoding returns the OBJECT ENCODING of a record under the given limits. The default returns
	// "raw", as Redis does for the types of modules.
	Encoding func(rec engine.Record, p *engine.Packing) string
	// Verify checks that a value is well formed; see engine.Options.Verify.
	Verify func(rec engine.Record) (engine.Verifier, error)
	// Digest adds the content of the existing value at k to d. The result must not depend on how
	// the value is stored.
	Digest func(d *Digest, t *engine.Txn, k engine.Key) error
	// Spread, if set, implements engine.Options.Spread. Clients must not notice a difference.
	Spread func(t *engine.Txn, k engine.Key, rec engine.Record) error
	// Scrubber, if set, implements engine.Options.Scrubber. A type needs it if deleted data can
	// stay inside a live value.
	Scrubber func(rec engine.Record, unlink bool) engine.Scrubber
	// AfterCopy, if set, is called when Copy has written an exact copy at k. It removes state that
	// must not be duplicated, such as references to other keys. Digest must omit such state. Rename
	// does not call AfterCopy.
	AfterCopy func(t *engine.Txn, k engine.Key) error
	// Links, if set, appends the names of the keys that the value refers to, in its own database.
	// They alias rec. Commands that follow such references lock these keys too.
	Links func(names [][]byte, rec engine.Record) [][]byte
	// AfterRename, if set, updates the keys that refer to a value that is now at to.
	AfterRename func(t *engine.Txn, from, to engine.Key, resolve Resolver) error
	// ElementHead, if set, takes the command argument that follows the key, and returns the first 8
	// bytes of the corresponding sub-key as a big-endian number. The result only guides
	// prefetching, so the argument need not be validated.
	ElementHead func(element []byte) uint64
	// RDB converts values to and from Redis's serialization. It is unset for the core types, whose
	// many historical encodings package rdb implements itself.
	RDB RDBCodec

	// cursorless, if set, reports whether a scan returns the collection in one call; see scan.go.
	cursorless func(rec engine.Record) bool
}

// registry holds the descriptors. It changes only during initialization, so reads need no lock.
var registry struct {
	byCode [256]*Descriptor
	sorted []*Descriptor // by code
}

func init() {
	for _, d := range []*Descriptor{{
		Code: keys.TypeString, Name: "string", Events: engine.EventString,
		Encoding: fixedEncoding(StringEncoding), Verify: verifyString, Digest: digestString, Spread: spreadString,
	}, {
		Code: keys.TypeList, Name: "list", Events: engine.EventList,
		Encoding: fixedEncoding(ListEncoding), Verify: verifyList, Digest: digestList,
	}, {
		Code: keys.TypeSet, Name: "set", Events: engine.EventSet,
		Encoding: setEncoding, Verify: verifySet, Digest: digestSet, cursorless: setIsCursorless,
	}, {
		Code: keys.TypeZSet, Name: "zset", Events: engine.EventZSet,
		Encoding: zsetEncoding, Verify: verifyZSet, Digest: digestZSet, cursorless: zsetIsCursorless,
		Scrubber: zsetScrubber,
	}, {
		Code: keys.TypeHash, Name: "hash", Events: engine.EventHash,
		Encoding: hashEncoding, Verify: verifyHash, Digest: digestHash, cursorless: hashIsCursorless,
	}, {
		Code: keys.TypeStream, Name: "stream", Events: engine.EventStream,
		Encoding: constantEncoding("stream"), Verify: verifyStream, Digest: digestStream,
	}} {
		addDescriptor(d)
	}
}

// fixedEncoding adapts an encoding function that does not depend on the current limits.
func fixedEncoding(name func(engine.Record) string) func(engine.Record, *engine.Packing) string {
	return func(rec engine.Record, _ *engine.Packing) string { return name(rec) }
}

func constantEncoding(name string) func(engine.Record, *engine.Packing) string {
	return func(engine.Record, *engine.Packing) string { return name }
}

// Register adds a data type to the program. It may be called only from an init function, normally
// that of the type's package, so that a program supports exactly the types that it imports, in
// every store that it opens. It panics if d is incomplete or conflicts with another type.
func Register(d Descriptor) {
	if err := d.validate(); err != nil {
		panic(fmt.Sprintf("types: cannot register type %d (%q): %v", d.Code, d.Name, err))
	}
	keys.RegisterType(d.Code)
	d.Events = cmp.Or(d.Events, engine.EventModule)
	if d.Encoding == nil {
		d.Encoding = constantEncoding("raw")
	}
	addDescriptor(&d)
}

func (d *Descriptor) validate() error {
	if d.Name == "" || strings.EqualFold(d.Name, noType) || d.Verify == nil || d.Digest == nil {
		return errors.New("it needs a name, Verify and Digest")
	}
	if err := d.RDB.validate(); err != nil {
		return err
	}
	for _, other := range registry.sorted {
		if d.Code == other.Code || strings.EqualFold(d.Name, other.Name) ||
			d.RDB.Module == other.RDB.Module && d.RDB.Kind == other.RDB.Kind {
			return fmt.Errorf("it has the code, name or RDB identifier of %s", other.Name)
		}
	}
	return nil
}

func addDescriptor(d *Descriptor) {
	registry.byCode[d.Code] = d
	registry.sorted = append(registry.sorted, d)
	slices.SortFunc(registry.sorted, func(a, b *Descriptor) int { return cmp.Compare(a.Code, b.Code) })
}

// Lookup returns the descriptor of a core type or a registered type.
func Lookup(code keys.Type) (Descriptor, bool) {
	if d := registry.byCode[code]; d != nil {
		return *d, true
	}
	return Descriptor{}, false
}

// All iterates over the core types and the registered types, in the order of their codes.
func All() iter.Seq[Descriptor] {
	return func(yield func(Descriptor) bool) {
		for _, d := range registry.sorted {
			if !yield(*d) {
				return
			}
		}
	}
}

// noType is the type name of a missing key.
const noType = "none"

// TypeName returns the name of t as used by TYPE and by SCAN's TYPE option.
func TypeName(t keys.Type) string {
	if d := registry.byCode[t]; d != nil {
		return d.Name
	}
	return noType
}

// EventClass returns the class of the keyspace events of t, or 0 if t is unknown.
func EventClass(t keys.Type) engine.EventClass {
	if d := registry.byCode[t]; d != nil {
		return d.Events
	}
	return 0
}

// ObjectEncoding returns the OBJECT ENCODING of a record under the default limits.
func ObjectEncoding(rec engine.Record) string {
	p := engine.DefaultPacking()
	return ObjectEncodingWithLimits(rec, &p)
}

// ObjectEncodingWithLimits returns the OBJECT ENCODING of a record under the limits p.
func ObjectEncodingWithLimits(rec engine.Record, p *engine.Packing) string {
	if d := registry.byCode[rec.Type]; d != nil {
		return d.Encoding(rec, p)
	}
	return "unknown"
}

// IsCursorless reports whether HSCAN, SSCAN or ZSCAN returns the entire collection in one call.
func IsCursorless(rec engine.Record) bool {
	d := registry.byCode[rec.Type]
	return d != nil && d.cursorless != nil && d.cursorless(rec)
}

// Verify implements engine.Options.Verify for all data types.
func Verify(rec engine.Record) (engine.Verifier, error) {
	if d := registry.byCode[rec.Type]; d != nil {
		return d.Verify(rec)
	}
	return nil, nil
}
