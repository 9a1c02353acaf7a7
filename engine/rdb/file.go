package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/engine/keys"
)

// File reads an RDB file key by key. It extracts each value in the form that RESTORE accepts, and
// decodes only the keys. The format is:
//
//	REDIS 0011, or VALKEY 080                       magic and version, as digits
//	[expiry] [idle time] [frequency] [metadata] kind key value
//	opcode …                                        other records; see the opcodes
//	FF CRC-64(8, little endian, of all preceding bytes; since version 5; 0 means none)
//
// Source: rdb.c and rdb.h of Redis 7.2 and Valkey. Later additions to Redis's format are based on
// other readers of its files.
type File struct {
	Version int
	// StreamDB is the database that is selected at the start of the replication stream after the
	// file, and AOFBase reports whether the file starts an append-only file. Both are set when Next
	// first returns.
	StreamDB int
	AOFBase  bool
	// RedisVersion and ValkeyVersion name the release that wrote the file, if it has such a field.
	// They are set at the same time.
	RedisVersion, ValkeyVersion string
	// Rollback is set at the same time; see KeyWriter.
	Rollback string
	// Chunks may be set before Next if the receiver of Commands supports CAIRN.LOADCHUNK. Large
	// vector sets and sketches are then read in parts too.
	Chunks bool

	in     io.Reader
	failed error  // error that ended reading from in
	buf    []byte // data read from in
	next   int    // offset of the next byte in buf
	before int64  // number of bytes that preceded buf
	sum    uint64 // checksum of those bytes

	limit        int  // maximum payload size, excluding the footer
	capturing    bool // see beginCapture
	captureStart int  // offset in buf at which the capture starts
	captureLimit int  // maximum size of the capture
	overLimit    bool // the capture exceeded captureLimit and was discarded

	db          uint64
	key         string
	keys        int64
	metadata    bool                // a module's metadata precedes the next key
	templates   map[uint64][][]byte // field names by template ID
	long        *longValue          // long value being read, if any
	longStorage longValue           // storage for long
	maxPayload  int                 // see maxPayload
}

// Part is the type of a record in a file.
type Part int

const (
	// PartValue is a key with a value that RESTORE accepts.
	PartValue Part = iota
	// PartTooLong is a key whose payload exceeds the limit.
	PartTooLong
	// PartModuleValue is a key with a value of a module type that is not registered.
	PartModuleValue
	// PartModuleData is a module's auxiliary data, which belongs to no key.
	PartModuleData
	// PartFunctions is a function library. Its code is the last argument of Command.
	PartFunctions
	// PartLong is a key whose value is too large for a single payload; see File.Commands.
	PartLong
	// PartString is a key with a string value; see Entry.Text and Entry.Bare.
	PartString
	// PartUnsupported is a key with a value of a type that Cairn does not support.
	PartUnsupported
	// PartCommand is a command that was executed while the file was being written.
	PartCommand
	// PartCatalog is the catalog of a Cairn store; see Entry.Catalog.
	PartCatalog
)

// Entry is a single record of an RDB file.
type Entry struct {
	Part        Part
	Module      string // name of the module that the record belongs to
	Encoding    int    // version of the encoding of a module's value
	Unsupported string // plural name of the unsupported type
	Command     []string
	Database    uint64
	Key         string
	ExpireAt    int64 // Unix milliseconds, or 0
	Length      int64 // length in bytes of a PartLong string
	Empty       bool  // a PartModuleData has only zeros, as written by a module that stores nothing
	Metadata    bool  // a module has attached data to the key, which the value does not include

	kind  byte
	value []byte // serialized value of a PartValue or PartString; fields of a PartModuleData
}

// Opcodes, which appear in the same position as a value's kind.
const (
	opNoEviction  = 241 // Redis: no operands
	opTemplate    = 242 // Redis: ID, count, field names
	opUpdate      = 242 // Valkey: a command in RESP
	opMetadata    = 243 // Redis: count, [name(4), module fields]
	opSlotImport  = 243 // Valkey: name, count, [first, last slot]
	opSlotInfo    = 244 // slot, keys, keys with an expiry
	opFunction2   = 245 // source code of a library
	opModuleAux   = 247 // module, module fields
	opIdle        = 248 // seconds
	opFreq        = 249 // frequency(1)
	opAux         = 250 // name, value
	opResizeDB    = 251 // keys, keys with an expiry
	opExpireMilli = 252 // Unix milliseconds(8, little endian)
	opExpire      = 253 // Unix seconds(4, little endian)
	opSelectDB    = 254 // number
	opEnd         = 255
)

// Kinds of module values.
const (
	kindModule  = 6 // Redis 4.0 release candidates; only the module can determine the length
	kindModule2 = 7 // module, fields
)

const (
	fileBuffer    = 256 << 10 // bytes
	sumVersion    = 5         // first version with a checksum
	headLen       = len("REDIS0011")
	maxLengthLen  = 1 + 8 // maximum size of an encoded length
	maxKeyInError = 100   // bytes
)

// IsFile reports whether head is the start of an RDB file, or of a file with an RDB preamble.
func IsFile(head []byte) bool {
	return bytes.HasPrefix(head, []byte("REDIS")) || bytes.HasPrefix(head, []byte("VALKEY")) || bytes.HasPrefix(head, compressedHead)
}

// compressedHead is the magic of a file that Valkey wrote with whole-file compression.
var compressedHead = []byte("VCS\x01")

// OpenFile reads the header of an RDB file. limit is the maximum payload size in bytes.
func OpenFile(in io.Reader, limit int) (*File, error) {
	f := &File{in: in, limit: limit - footerLen, maxPayload: maxPayload, buf: make([]byte, 0, fileBuffer)}
	head := slices.Clone(f.peek(headLen))
	head = head[:min(len(head), headLen)]
	if bytes.HasPrefix(head, compressedHead) {
		return nil, errors.New("byte 0: Valkey's whole-file RDB compression is not supported; save the file without it")
	}
	digits, found := bytes.CutPrefix(head, []byte("REDIS"))
	if !found {
		digits, found = bytes.CutPrefix(head, []byte("VALKEY"))
	}
	if err := f.take(uint64(headLen)); err != nil {
		return nil, f.withPosition(err)
	}
	version, err := strconv.ParseUint(string(digits), 10, 16)
	if !found || err != nil {
		return nil, fmt.Errorf("byte 0: %q is not an RDB file header", head)
	}
	if !isKnown(int(version)) {
		return nil, fmt.Errorf("byte 0: unsupported RDB version %d; supported versions are up to %d (Redis 8.12) and %d to %d (Valkey 9 and 10)",
			version, redisVersion, valkeyFirst, valkeyVersion)
	}
	f.Version = int(version)
	return f, nil
}

// Next returns the next record, skipping those that describe the file itself. It returns io.EOF
// after the last one. Other errors include the offset and the number of keys read so far. The value
// in an Entry is valid until the next call.
func (f *File) Next() (Entry, error) {
	err := f.skipLong()
	f.key = ""
	f.capturing = false
	var e Entry
	if err == nil {
		e, err = f.entry()
	}
	if err != nil && err != io.EOF {
		err = f.withPosition(err)
	}
	return e, err
}

// Rest returns the data after the end of the RDB file. In an append-only file, these are the
// commands.
func (f *File) Rest() io.Reader { return io.MultiReader(bytes.NewReader(f.buf[f.next:]), f.in) }

// Offset returns the offset of the next byte.
func (f *File) Offset() int64 { return f.before + int64(f.next) }

// ErrTruncated indicates that the file ends prematurely.
var ErrTruncated = errors.New("the file is truncated")

func (f *File) withPosition(err error) error {
	where := ""
	if len(f.key) > 0 {
		where = fmt.Sprintf(", in the value of %q", f.key[:min(len(f.key), maxKeyInError)])
	}
	return fmt.Errorf("byte %d, after %d keys%s: %w", f.Offset(), f.keys, where, err)
}

func (f *File) entry() (Entry, error) {
	var e Entry
	for {
		p, err := f.read(1)
		if err != nil {
			return e, err
		}
		switch op := p[0]; op {
		case opExpire:
			if p, err = f.read(4); err == nil {
				e.ExpireAt = int64(binary.LittleEndian.Uint32(p)) * 1000
			}
		case opExpireMilli:
			if p, err = f.read(8); err == nil {
				e.ExpireAt = int64(binary.LittleEndian.Uint64(p))
			}
		case opSelectDB:
			f.db, err = f.number()
		case opFreq:
			_, err = f.read(1)
		case opIdle:
			err = f.walk("n")
		case opAux:
			var name string
			if name, err = f.text(); err == nil && name == catalogField {
				return f.catalog()
			} else if err == nil {
				err = f.aux(name)
			}
		case opResizeDB:
			err = f.walk("nn")
		case opSlotInfo:
			err = f.walk("nnn")
		case opNoEviction, opTemplate, opMetadata:
			if op == opUpdate && isValkey(f.Version) {
				e = Entry{Part: PartCommand, Database: f.db}
				e.Command, err = f.command()
				return e, err
			}
			err = f.extension(op)
		case opFunction2:
			return f.library()
		case opModuleAux:
			return f.moduleData()
		case opEnd:
			return e, f.end()
		default:
			e.Database, e.Metadata, f.metadata = f.db, f.metadata, false
			err = f.value(kindOf(op, f.Version), &e)
			return e, err
		}
		if err != nil {
			return e, err
		}
	}
}

// aux reads the value of an auxiliary field, which describes the file.
func (f *File) aux(name string) (err error) {
	switch name {
	case "repl-stream-db":
		value, err := f.text()
		if err != nil {
			return err
		}
		if f.StreamDB, err = strconv.Atoi(value); err != nil {
			return fmt.Errorf("invalid repl-stream-db %.20q", value)
		}
		f.StreamDB = max(f.StreamDB, 0)
		return nil
	case "redis-ver":
		f.RedisVersion, err = f.text()
		return err
	case "valkey-ver":
		f.ValkeyVersion, err = f.text()
		return err
	case rollbackField:
		f.Rollback, err = f.text()
		return err
	case "aof-base", "aof-preamble":
		value, err := f.text()
		f.AOFBase = value == "1"
		return err
	}
	return f.string()
}

// end verifies the file's checksum and returns io.EOF if it matches.
func (f *File) end() error {
	if f.Version < sumVersion {
		return io.EOF
	}
	sum := addChecksum(f.sum, f.buf[:f.next])
	p, err := f.read(8)
	if err != nil {
		return err
	}
	if stored := binary.LittleEndian.Uint64(p); stored != 0 && stored != sum {
		return errors.New("checksum mismatch: the file is corrupt, and the data already read from it may be corrupt too")
	}
	return io.EOF
}

// extension reads a record whose opcode has different meanings in Redis and Valkey.
func (f *File) extension(op byte) error {
	switch {
	case isValkey(f.Version) && op == opSlotImport:
		return f.walk("s[nn]")
	case isValkey(f.Version):
		return fmt.Errorf("%d is neither a value type nor an opcode", op)
	case op == opTemplate:
		return f.template()
	case op == opMetadata:
		n, err := f.number()
		for ; n > 0 && err == nil; n-- {
			if err = f.take(4); err == nil {
				var empty bool
				empty, err = f.fields()
				f.metadata = f.metadata || !empty
			}
		}
		return err
	}
	return nil
}

// value reads a key and its value.
func (f *File) value(kind byte, e *Entry) (err error) {
	l := layoutOf[kind]
	if l == nil && kind != kindModule2 {
		if kind == kindModule {
			return errors.New("cannot skip a module value in the format of the Redis 4.0 release candidates: its length is unknown")
		}
		return fmt.Errorf("%d is neither a value type nor an opcode", kind)
	}
	if e.Key, err = f.readKey(); err != nil {
		return err
	}
	switch {
	case kind == kindModule2:
		err = f.moduleValue(e)
	case l.Type == keys.TypeNone:
		err = f.builtInValue(kind, l, e)
	default:
		err = f.coreValue(kind, l, e)
	}
	if err == nil {
		f.keys++
	}
	return err
}

// coreValue reads a value of a core type.
func (f *File) coreValue(kind byte, l *layout, e *Entry) error {
	if kind == kindString {
		return f.stringValue(e)
	}
	f.beginCapture(f.limit - 1)
	long, err := f.elements(l)
	captured := f.endCapture()
	switch {
	case err != nil:
		return err
	case f.overLimit:
		e.Part = PartTooLong
		return nil
	case long != nil && !usesTemplate(kind):
		long.kind, long.of, long.expireAt, long.captured = kind, l.Type, e.ExpireAt, captured
		f.long, e.Part = long, PartLong
		return nil
	default:
		e.Part = PartValue
	}
	e.kind, e.value = kind, captured
	if usesTemplate(kind) {
		return f.expandTemplate(e)
	}
	return nil
}

func (f *File) readKey() (key string, err error) {
	key, err = f.text()
	if err == nil && f.overLimit {
		err = errors.New("key exceeds the size limit")
	}
	f.key = key
	return key, err
}

// text reads a string. It sets f.overLimit if the string exceeds the limit.
func (f *File) text() (string, error) {
	f.beginCapture(f.limit + maxLengthLen)
	err := f.string()
	captured := f.endCapture()
	if err != nil || f.overLimit {
		return "", err
	}
	r := reader{rest: captured, maxLen: int64(f.limit)}
	p, err := r.string()
	return string(p), err
}

// beginCapture starts retaining the bytes that are read, up to limit bytes.
func (f *File) beginCapture(limit int) {
	f.capturing, f.overLimit, f.captureStart, f.captureLimit = true, false, f.next, limit
}

// captured returns the number of bytes captured so far.
func (f *File) captured() int {
	if f.overLimit {
		return 0
	}
	return f.next - f.captureStart
}

// endCapture stops capturing and returns the captured bytes, which are valid until the next read.
func (f *File) endCapture() []byte {
	f.capturing = false
	if f.overLimit {
		return nil
	}
	return f.buf[f.captureStart:f.next]
}

// walk reads past data with the given form; see layout.
func (f *File) walk(form string) (err error) {
	for i := 0; i < len(form) && err == nil; i++ {
		switch form[i] {
		case 's':
			err = f.string()
		case 'n':
			_, err = f.number()
		case 't':
			err = f.scoreText()
		case '8':
			err = f.take(8)
		case 'i':
			err = f.take(streamIDLen)
		case 'A':
			err = f.array()
		case 'a':
			err = f.arrayElement()
		case 'T':
			err = f.templated()
		case '[':
			end := closingBracket(form, i)
			var n uint64
			for n, err = f.number(); n > 0 && err == nil; n-- {
				err = f.walk(form[i+1 : end])
			}
			i = end
		}
	}
	return err
}

// closingBracket returns the index of the bracket that matches the one at form[i].
func closingBracket(form string, i int) int {
	for depth := 0; ; i++ {
		switch form[i] {
		case '[':
			depth++
		case ']':
			if depth--; depth == 0 {
				return i
			}
		}
	}
}

func (f *File) scoreText() error {
	p, err := f.read(1)
	if err != nil || p[0] >= scoreNaN {
		return err
	}
	return f.take(uint64(p[0]))
}

func (f *File) string() error {
	if f.short() {
		return nil
	}
	n, encoding, err := f.length()
	if err != nil {
		return err
	}
	return f.stringBody(n, encoding)
}

// short is the fast path of string. It reads past a string that is shorter than 16 KiB, has no
// special encoding and is already buffered, and reports whether it did.
func (f *File) short() bool {
	p := f.buf[f.next:]
	if len(p) < 2 {
		return false
	}
	n := 1 + int(p[0])
	switch p[0] & kindMask {
	case 0:
	case len14:
		n = 2 + int(p[0]&len6Mask)<<8 + int(p[1])
	default:
		return false
	}
	if n > len(p) || f.capturing && (f.overLimit || n > f.captureLimit-f.captured()) {
		return false
	}
	f.next += n
	return true
}

// stringBody reads the part of a string that follows its length or encoding.
func (f *File) stringBody(n uint64, encoding byte) (err error) {
	switch {
	case encoding == encLZF:
		if n, err = f.number(); err == nil {
			_, err = f.number()
		}
	case encoding >= encInt8 && encoding <= encInt32:
		n = 1 << (encoding - encInt8)
	case encoding != 0:
		return fmt.Errorf("invalid string encoding %#x", encoding)
	}
	if err != nil {
		return err
	}
	return f.take(n)
}

func (f *File) number() (uint64, error) {
	n, encoding, err := f.length()
	if err == nil && encoding != 0 {
		err = fmt.Errorf("expected a length, found %#x", encoding)
	}
	return n, err
}

// length reads a length, or returns the special encoding that replaces it.
func (f *File) length() (n uint64, encoding byte, err error) {
	r := reader{rest: f.peek(maxLengthLen)}
	all := r.rest
	if n, encoding, err = r.length(); err == nil {
		return n, encoding, f.take(uint64(len(all) - len(r.rest)))
	}
	if len(all) > 0 && all[0] > len64 && all[0] < encInt8 {
		return 0, 0, fmt.Errorf("invalid length encoding %#x", all[0])
	}
	f.next += len(all)
	return 0, 0, f.readErr()
}

// read returns the next n bytes, for a small n. They are valid until the next read.
func (f *File) read(n int) ([]byte, error) {
	p := f.peek(n)
	if len(p) < n {
		f.next += len(p)
		return nil, f.readErr()
	}
	return p[:n], f.take(uint64(n))
}

// take consumes n bytes.
func (f *File) take(n uint64) error {
	if f.capturing && !f.overLimit {
		f.overLimit = n > uint64(max(f.captureLimit-f.captured(), 0))
	}
	for {
		p := f.buf[f.next:]
		if n < uint64(len(p)) {
			p = p[:n]
		}
		f.next += len(p)
		if n -= uint64(len(p)); n == 0 {
			return nil
		}
		if len(f.peek(1)) == 0 {
			return f.readErr()
		}
	}
}

// peek returns the buffered bytes without consuming them: at least n, unless the file ends first.
func (f *File) peek(n int) []byte {
	if len(f.buf)-f.next < n && f.failed == nil {
		f.shift()
		for len(f.buf)-f.next < n && f.failed == nil {
			var more int
			more, f.failed = f.in.Read(f.buf[len(f.buf):cap(f.buf)])
			f.buf = f.buf[:len(f.buf)+more]
		}
	}
	return f.buf[f.next:]
}

// shift discards consumed bytes that are not being captured, to free space at the end of the
// buffer.
func (f *File) shift() {
	from := f.next
	if f.capturing && !f.overLimit {
		from = f.captureStart
	}
	f.sum = addChecksum(f.sum, f.buf[:from])
	f.before += int64(from)
	rest, into := f.buf[from:], f.buf
	// Size the buffer by the data actually read, not by lengths that the file claims.
	if size := max(fileBuffer, 2*len(rest)); size > cap(into) || size < cap(into)/4 {
		into = make([]byte, size)
	}
	f.buf = into[:copy(into[:len(rest)], rest)]
	f.next -= from
	f.captureStart = 0
}

// readErr returns the error to report when no more bytes can be read.
func (f *File) readErr() error {
	if errors.Is(f.failed, io.EOF) || f.failed == nil {
		return ErrTruncated
	}
	return f.failed
}
