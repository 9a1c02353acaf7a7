package rdb

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// A registered type serializes a value as a sequence of fields; see types.RDBCodec. The fields of a
// module's value are tagged, so a reader can skip them without knowing the module. The fields of a
// built-in Redis kind have no tags; the kind's layout describes how to skip them.
//
//	7     module ID, [tag field], 0
//	kind  [field]
//
//	field    tag  encoding
//	Uint     2    a length
//	Int      2    a length with the same bits; without a tag, 8 bytes, little endian
//	Float32  3    4 bytes, little endian
//	Float64  4    8 bytes, little endian
//	Bytes    5    a string

// Tags of the fields in a module's values.
const (
	moduleEnd      = 0
	moduleSigned   = 1 // accepted, but Redis writes signed integers as moduleUnsigned
	moduleUnsigned = 2
	moduleFloat    = 3
	moduleDouble   = 4
	moduleString   = 5
)

// A module ID is the name of the type, in 9 characters of 6 bits each, and a 10-bit version.
const (
	moduleCharacters  = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	moduleNameLen     = 9
	moduleVersionBits = 10
)

func encodeModuleID(name string, version int) (id uint64) {
	for i := range len(name) {
		id = id<<6 | uint64(strings.IndexByte(moduleCharacters, name[i]))
	}
	return id<<moduleVersionBits | uint64(version)
}

func moduleName(id uint64) string {
	name := make([]byte, moduleNameLen)
	for i := range name {
		name[i] = moduleCharacters[id>>(moduleVersionBits+6*(len(name)-1-i))&63]
	}
	return string(name)
}

// typeOfModule returns the registered type that has the module ID, or TypeNone.
func typeOfModule(id uint64) keys.Type {
	for d := range types.All() {
		if d.RDB.Module != "" && encodeModuleID(d.RDB.Module, 0)>>moduleVersionBits == id>>moduleVersionBits {
			return d.Code
		}
	}
	return keys.TypeNone
}

// typeOfKind returns the registered type that has a kind other than kindString, or TypeNone.
func typeOfKind(kind byte) keys.Type {
	for d := range types.All() {
		if d.RDB.Kind == kind {
			return d.Code
		}
	}
	return keys.TypeNone
}

// fieldCodec returns the codec of a registered type.
func fieldCodec(t keys.Type) types.RDBCodec {
	d, _ := types.Lookup(t)
	return d.RDB
}

// registeredCodec is the codec of all registered types.
var registeredCodec = codec{
	dump: (*writer).registered,
	// Only the type can validate the fields, which it does while it stores them.
	walk: func(*Value, func() error) error { return nil },
	store: func(t *engine.Txn, k engine.Key, v *Value) error {
		r := newFieldReader(v, nil)
		return r.finish(fieldCodec(v.Type).Decode(r, t, k))
	},
	commands: func(c *emitter, v *Value) error { return c.registered(v, nil) },
	empty:    true,
}

// openRegistered completes open for a kind of value that does not belong to a core type.
func (v *Value) openRegistered() error {
	switch l := layoutOf[v.kind]; {
	case v.kind == kindModule2:
		r := v.reader()
		if id, err := r.number(); err == nil {
			v.Type = typeOfModule(id)
		}
	case l != nil:
		if v.Type = typeOfKind(v.kind); v.Type == keys.TypeNone {
			return fmt.Errorf("%w: %s", ErrUnsupported, l.unsupported)
		}
	}
	return checkFormat(v.Type != keys.TypeNone)
}

func (w *writer) registered(t *engine.Txn, k engine.Key, rec engine.Record) error {
	c := fieldCodec(rec.Type)
	fields := fieldWriter{w: w, tagged: c.Module != ""}
	switch {
	case fields.tagged:
		w.kind(kindModule2)
		w.length(encodeModuleID(c.Module, c.Version))
	case isValkey(int(w.version)):
		return fmt.Errorf("%w by Valkey: %s", ErrUnsupported, types.TypeName(rec.Type))
	default:
		w.kind(c.Kind)
		w.version = max(w.version, uint16(c.Version)) // a file's version is already high enough
	}
	err := c.Encode(fields, t, k)
	fields.begin(moduleEnd, 0)
	return cmp.Or(fields.Err(), err)
}

// registered emits the commands for a value of a registered type. file may be nil; see
// fieldReader.file.
func (c *emitter) registered(v *Value, file *File) error {
	commands := fieldCodec(v.Type).Commands
	if chunks := fieldCodec(v.Type).Chunks; chunks != nil {
		commands = func(r types.RDBReader, key string, emit func(args ...string) error) error {
			return chunks(r, func(fields ...string) error {
				return emit(append([]string{"CAIRN.LOADCHUNK", key, types.TypeName(v.Type)}, fields...)...)
			})
		}
	}
	if commands == nil {
		return fmt.Errorf("rdb: cannot convert a value of type %s to commands", types.TypeName(v.Type))
	}
	r := newFieldReader(v, file)
	return r.finish(commands(r, c.key, c.yield))
}

// fieldWriter implements types.RDBWriter.
type fieldWriter struct {
	w      *writer
	tagged bool
}

// begin starts a field of about size bytes, and reports whether to write it.
func (f fieldWriter) begin(tag uint64, size int) bool {
	if f.w.err != nil || !f.w.fits(size) {
		return false
	}
	if f.tagged {
		f.w.length(tag)
	}
	return true
}

func (f fieldWriter) Uint(n uint64) {
	if f.begin(moduleUnsigned, 0) {
		f.w.length(n)
	}
}

func (f fieldWriter) Int(n int64) {
	if f.tagged {
		f.Uint(uint64(n))
	} else if f.begin(moduleUnsigned, 0) {
		f.w.littleEndian(uint64(n))
	}
}

func (f fieldWriter) Float32(x float32) {
	if f.begin(moduleFloat, 0) {
		f.w.buf = binary.LittleEndian.AppendUint32(f.w.buf, math.Float32bits(x))
	}
}

func (f fieldWriter) Float64(x float64) {
	if f.begin(moduleDouble, 0) {
		f.w.littleEndian(math.Float64bits(x))
	}
}

func (f fieldWriter) Bytes(p []byte) {
	if f.begin(moduleString, len(p)) {
		f.w.string(p)
	}
}

func (f fieldWriter) Err() error {
	if f.w.overLimit {
		return ErrTooLarge
	}
	return f.w.err
}

// fieldReader implements types.RDBReader.
type fieldReader struct {
	r       reader
	tagged  bool
	version int
	err     error
	// file, if set, has the remaining fields of a value that is read in parts.
	file *File
	of   keys.Type
}

func newFieldReader(v *Value, file *File) *fieldReader {
	f := &fieldReader{r: v.reader(), tagged: v.kind == kindModule2, version: int(v.version), file: file, of: v.Type}
	if f.tagged {
		var id uint64
		id, f.err = f.r.number()
		f.version = moduleEncoding(id)
	}
	return f
}

// begin reads the tag of the next field, and reports whether the field can be read.
func (f *fieldReader) begin(want uint64) bool {
	if f.err == nil && len(f.r.rest) == 0 && f.file != nil {
		f.r.rest, f.err = f.file.nextFields(f.of)
	}
	if f.err == nil && f.tagged {
		tag, err := f.r.number()
		f.err = checkFormat(err == nil && (tag == want || tag == moduleSigned && want == moduleUnsigned))
	}
	return f.err == nil
}

func (f *fieldReader) Peek() types.RDBField {
	if f.err == nil && len(f.r.rest) == 0 && f.file != nil {
		f.r.rest, f.err = f.file.nextFields(f.of)
	}
	if f.err != nil || !f.tagged || len(f.r.rest) == 0 {
		return types.RDBEnd
	}
	switch f.r.rest[0] {
	case moduleSigned, moduleUnsigned:
		return types.RDBInteger
	case moduleFloat:
		return types.RDBFloat32
	case moduleDouble:
		return types.RDBFloat64
	case moduleString:
		return types.RDBString
	}
	return types.RDBEnd
}

// finish checks that all fields have been read. err is the result of the function that read them.
func (f *fieldReader) finish(err error) error {
	if err == nil && f.begin(moduleEnd) {
		err = checkFormat(len(f.r.rest) == 0)
	}
	return cmp.Or(f.err, err)
}

// littleEndian reads a field that is a little-endian integer of size bytes.
func (f *fieldReader) littleEndian(tag, size uint64) uint64 {
	var buf [8]byte
	if f.begin(tag) {
		var p []byte
		p, f.err = f.r.take(size)
		copy(buf[:], p)
	}
	return binary.LittleEndian.Uint64(buf[:])
}

func (f *fieldReader) Uint() (n uint64) {
	if f.begin(moduleUnsigned) {
		n, f.err = f.r.number()
	}
	return n
}

func (f *fieldReader) Int() int64 {
	if f.tagged {
		return int64(f.Uint())
	}
	return int64(f.littleEndian(moduleUnsigned, 8))
}

func (f *fieldReader) Float32() float32 {
	return math.Float32frombits(uint32(f.littleEndian(moduleFloat, 4)))
}

func (f *fieldReader) Float64() float64 { return math.Float64frombits(f.littleEndian(moduleDouble, 8)) }

func (f *fieldReader) Bytes() (p []byte) {
	if f.begin(moduleString) {
		p, f.err = f.r.string()
	}
	return p
}

func (f *fieldReader) Version() int { return f.version }

func (f *fieldReader) Err() error { return f.err }
