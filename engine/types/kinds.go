package types

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// kind is what the rest of Cairn asks of a data type whose operations it does not know. Where else
// a new type needs a place is told by tests, see CONTRIBUTING.md.
type kind struct {
	// name is what TYPE and SCAN's option of that name call it.
	name string
	// encoding is what OBJECT ENCODING calls the representation of a record, given the limits.
	encoding func(rec engine.Record, p *engine.Packing) string
	// scannedWhole reports whether a collection has no cursors: see scan.go.
	scannedWhole func(rec engine.Record) bool
	// verify checks the form of a value: see engine.Options.Verify.
	verify func(rec engine.Record) (engine.Verifier, error)
}

func never(engine.Record) bool { return false }

// as is an encoding that does not depend on the present limits.
func as(name func(engine.Record) string) func(engine.Record, *engine.Packing) string {
	return func(rec engine.Record, _ *engine.Packing) string { return name(rec) }
}

// kinds has a row for each type that a header can name.
var kinds = [...]kind{
	keys.TypeString: {"string", as(StringEncoding), never, verifyString},
	keys.TypeList:   {"list", as(ListEncoding), never, verifyList},
	keys.TypeSet:    {"set", setEncoding, setScannedWhole, verifySet},
	keys.TypeZSet:   {"zset", zsetEncoding, zsetScannedWhole, verifyZSet},
	keys.TypeHash:   {"hash", hashEncoding, hashScannedWhole, verifyHash},
	keys.TypeStream: {"stream", as(func(engine.Record) string { return "stream" }), never, verifyStream},
}

// kindOf returns the row of a type, nil when there is no key.
func kindOf(t keys.Type) *kind {
	if t == keys.TypeNone || int(t) >= len(kinds) {
		return nil
	}
	return &kinds[t]
}

// ObjectEncoding is what OBJECT ENCODING calls the representation of a record in a store with the
// usual limits.
func ObjectEncoding(rec engine.Record) string {
	p := engine.DefaultPacking()
	return EncodingWithin(rec, &p)
}

// EncodingWithin is ObjectEncoding for a store with other limits.
func EncodingWithin(rec engine.Record, p *engine.Packing) string {
	if k := kindOf(rec.Type); k != nil {
		return k.encoding(rec, p)
	}
	return "unknown"
}

// TypeName is the name that TYPE and SCAN's TYPE option use.
func TypeName(t keys.Type) string {
	if k := kindOf(t); k != nil {
		return k.name
	}
	return "none"
}

// ScannedWhole reports whether a collection has no cursors.
func ScannedWhole(rec engine.Record) bool {
	k := kindOf(rec.Type)
	return k != nil && k.scannedWhole(rec)
}

// Verify is engine.Options.Verify: it knows the form of each type's values.
func Verify(rec engine.Record) (engine.Verifier, error) {
	k := kindOf(rec.Type)
	if k == nil {
		return nil, nil
	}
	return k.verify(rec)
}
