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

// File reads an RDB file key by key. It cuts out what RESTORE takes and decodes nothing but the
// keys:
//
//	REDIS 0011, or VALKEY 080                       the version as digits
//	[expiry] [idle time] [frequency] [metadata] kind key value
//	opcode …                                        other parts: see the opcodes
//	FF CRC-64(8, little endian, over all before it; since version 5; 0: none)
//
// Source: rdb.c and rdb.h of Redis 7.2 and Valkey; for what Redis has added since, what other
// readers of its files say.
type File struct {
	Version int
	// StreamDB is the database that is selected at the start of the replication stream after the
	// file, and AOFBase reports whether the file starts an append-only file. Both are set when Next
	// first returns.
	StreamDB int
	AOFBase  bool

	in     io.Reader
	failed error  // why nothing more can be read from in
	buf    []byte // what was read from in
	next   int    // where in buf the next byte stands
	before int64  // how many bytes stood before buf
	sum    uint64 // of those

	limit int  // bytes of a payload without its footer
	keep  bool // see begin
	mark  int  // where in buf what is kept begins
	most  int  // bytes of that
	over  bool // there were more, so that none is kept

	db        uint64
	key       string
	keys      int64
	metadata  bool                // a module's metadata precedes the next key
	templates map[uint64][][]byte // names of fields, by the template's ID
	long      *longValue          // that was begun
	room      longValue           // for it
	longest   int                 // see longestPayload
}

// Part is what a part of a file is.
type Part int

const (
	// PartValue is a key with a value that RESTORE takes.
	PartValue Part = iota
	// PartTooLong is a key whose payload is longer than the limit.
	PartTooLong
	// PartModuleValue is a key with a value of a module.
	PartModuleValue
	// PartModuleData is what a module has stored beside the keys.
	PartModuleData
	// PartFunctions is a library of functions, whose code is Command's last argument.
	PartFunctions
	// PartLong is a key with a value that is too long for a payload: see Commands.
	PartLong
	// PartString is a key with a string, which Payload is.
	PartString
	// PartUnserved is a key with a value that Cairn has no type for.
	PartUnserved
	// PartCommand is a command that was executed while the file was written.
	PartCommand
)

// Entry is a part of a file.
type Entry struct {
	Part     Part
	Module   string // the name of the module that it belongs to
	What     string // the name of what is not served, in the plural
	Command  []string
	Database uint64
	Key      string
	ExpireAt int64 // unix milliseconds, or 0
	Length   int64 // of a string that is a PartLong, in bytes
	Empty    bool  // a PartModuleData has only zeros, as written by a module that stores nothing
	Metadata bool  // a module has attached data to the key, which the value does not include

	kind  byte
	value []byte // of a PartValue or PartString, as it stands behind the key
}

// The opcodes that stand where the kind of a value could.
const (
	opNoEviction  = 241 // of Redis: nothing
	opTemplate    = 242 // of Redis: ID, count, names of fields
	opUpdate      = 242 // of Valkey: a command as clients send it
	opMetadata    = 243 // of Redis: count, [name(4), fields of a module]
	opSlotImport  = 243 // of Valkey: name, count, [first, last slot]
	opSlotInfo    = 244 // slot, keys, keys with an expiry
	opFunction2   = 245 // source of a library
	opModuleAux   = 247 // module, fields of the module
	opIdle        = 248 // seconds
	opFreq        = 249 // frequency(1)
	opAux         = 250 // name, value
	opResizeDB    = 251 // keys, keys with an expiry
	opExpireMilli = 252 // unix milliseconds(8, little endian)
	opExpire      = 253 // unix seconds(4, little endian)
	opSelectDB    = 254 // number
	opEnd         = 255
)

// The kinds of values that only a file has.
const (
	kindModule  = 6 // of Redis 4.0's release candidates: nobody but the module knows its length
	kindModule2 = 7 // module, fields
)

const (
	fileBuffer  = 256 << 10 // bytes
	sumVersion  = 5         // the first version with a checksum
	headLen     = len("REDIS0011")
	mostLength  = 1 + 8 // bytes of a length
	shownOfKeys = 100   // bytes
)

// IsFile reports whether a file with such a beginning is an RDB file, or begins as one.
func IsFile(head []byte) bool {
	return bytes.HasPrefix(head, []byte("REDIS")) || bytes.HasPrefix(head, []byte("VALKEY")) || bytes.HasPrefix(head, compressedHead)
}

// compressedHead begins a file that Valkey has compressed as a whole.
var compressedHead = []byte("VCS\x01")

// OpenFile reads the head of a file. Payloads are no longer than limit bytes.
func OpenFile(in io.Reader, limit int) (*File, error) {
	f := &File{in: in, limit: limit - footerLen, longest: longestPayload, buf: make([]byte, 0, fileBuffer)}
	head := slices.Clone(f.peek(headLen))
	head = head[:min(len(head), headLen)]
	if bytes.HasPrefix(head, compressedHead) {
		return nil, errors.New("byte 0: Valkey has compressed the RDB file as a whole, which is not read: have it saved without that")
	}
	digits, found := bytes.CutPrefix(head, []byte("REDIS"))
	if !found {
		digits, found = bytes.CutPrefix(head, []byte("VALKEY"))
	}
	if err := f.take(uint64(headLen)); err != nil {
		return nil, f.explain(err)
	}
	version, err := strconv.ParseUint(string(digits), 10, 16)
	if !found || err != nil {
		return nil, fmt.Errorf("byte 0: %q is not the beginning of an RDB file", head)
	}
	if !isKnown(int(version)) {
		return nil, fmt.Errorf("byte 0: the RDB file is of version %d, and those up to %d (Redis 8.12), and %d to %d (Valkey 9 and 10) are read",
			version, redisVersion, valkeyFirst, valkeyVersion)
	}
	f.Version = int(version)
	return f, nil
}

// Next returns the next part that is not only about the file itself; io.EOF after the last one.
// Other errors tell the offset, and how many keys were read before. What an Entry holds of a value
// is valid until the next call.
func (f *File) Next() (Entry, error) {
	err := f.skipLong()
	f.key = ""
	f.keep = false
	var e Entry
	if err == nil {
		e, err = f.entry()
	}
	if err != nil && err != io.EOF {
		err = f.explain(err)
	}
	return e, err
}

// Rest is what stands behind the file's end: of an append-only file, the commands.
func (f *File) Rest() io.Reader { return io.MultiReader(bytes.NewReader(f.buf[f.next:]), f.in) }

// Offset is that of the next byte.
func (f *File) Offset() int64 { return f.before + int64(f.next) }

// errCut says that the file ends too early.
var errCut = errors.New("the file is cut: it ends here")

func (f *File) explain(err error) error {
	where := ""
	if len(f.key) > 0 {
		where = fmt.Sprintf(", in the value of %q", f.key[:min(len(f.key), shownOfKeys)])
	}
	return fmt.Errorf("byte %d, after %d keys%s: %w", f.Offset(), f.keys, where, err)
}

func (f *File) entry() (Entry, error) {
	var e Entry
	for {
		p, err := f.some(1)
		if err != nil {
			return e, err
		}
		switch op := p[0]; op {
		case opExpire:
			if p, err = f.some(4); err == nil {
				e.ExpireAt = int64(binary.LittleEndian.Uint32(p)) * 1000
			}
		case opExpireMilli:
			if p, err = f.some(8); err == nil {
				e.ExpireAt = int64(binary.LittleEndian.Uint64(p))
			}
		case opSelectDB:
			f.db, err = f.number()
		case opFreq:
			_, err = f.some(1)
		case opIdle:
			err = f.walk("n")
		case opAux:
			err = f.aux()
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
			err = f.newer(op)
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

// aux reads a field that describes the file.
func (f *File) aux() error {
	name, err := f.text()
	if err != nil {
		return err
	}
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
	case "aof-base", "aof-preamble":
		value, err := f.text()
		f.AOFBase = value == "1"
		return err
	}
	return f.string()
}

// end checks the file's checksum, and returns io.EOF when it is right.
func (f *File) end() error {
	if f.Version < sumVersion {
		return io.EOF
	}
	sum := addChecksum(f.sum, f.buf[:f.next])
	p, err := f.some(8)
	if err != nil {
		return err
	}
	if stored := binary.LittleEndian.Uint64(p); stored != 0 && stored != sum {
		return errors.New("the checksum is wrong: the file is damaged, and what was read from it may be, too")
	}
	return io.EOF
}

// newer reads what Redis and Valkey have added, each for itself.
func (f *File) newer(op byte) error {
	switch {
	case isValkey(f.Version) && op == opSlotImport:
		return f.walk("s[nn]")
	case isValkey(f.Version):
		return fmt.Errorf("%d is neither the type of a value nor an opcode", op)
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
			return errors.New("a value of a module in the form of Redis 4.0's release candidates, whose length is not known")
		}
		return fmt.Errorf("%d is neither the type of a value nor an opcode", kind)
	}
	if e.Key, err = f.readKey(); err != nil {
		return err
	}
	switch {
	case kind == kindModule2:
		e.Part = PartModuleValue
		e.Module, err = f.module()
	case l.Type == keys.TypeNone:
		e.Part, e.What = PartUnserved, l.what
		err = f.walk(l.form)
	default:
		err = f.served(kind, l, e)
	}
	if err == nil {
		f.keys++
	}
	return err
}

// served reads a value of a type that Cairn has.
func (f *File) served(kind byte, l *layout, e *Entry) error {
	if kind == kindString {
		return f.stringValue(e)
	}
	f.begin(f.limit - 1)
	long, err := f.elements(l)
	kept := f.taken()
	switch {
	case err != nil:
		return err
	case f.over:
		e.Part = PartTooLong
		return nil
	case long != nil && !templates(kind):
		long.kind, long.layout, long.expireAt, long.kept = kind, l, e.ExpireAt, kept
		f.long, e.Part = long, PartLong
		return nil
	default:
		e.Part = PartValue
	}
	e.kind, e.value = kind, kept
	if templates(kind) {
		return f.rewrite(e)
	}
	return nil
}

func (f *File) readKey() (key string, err error) {
	key, err = f.text()
	if err == nil && f.over {
		err = errors.New("a key is longer than the limit")
	}
	f.key = key
	return key, err
}

// text reads a string; f.over says that it is longer than the limit.
func (f *File) text() (string, error) {
	f.begin(f.limit + mostLength)
	err := f.string()
	kept := f.taken()
	if err != nil || f.over {
		return "", err
	}
	r := reader{rest: kept, maxLen: int64(f.limit)}
	p, err := r.string()
	return string(p), err
}

// begin has all that is read from now on kept, if it is no more than so many bytes.
func (f *File) begin(most int) {
	f.keep, f.over, f.mark, f.most = true, false, f.next, most
}

// kept is how many bytes are kept.
func (f *File) kept() int {
	if f.over {
		return 0
	}
	return f.next - f.mark
}

// taken returns what was kept, which is valid until more is read.
func (f *File) taken() []byte {
	f.keep = false
	if f.over {
		return nil
	}
	return f.buf[f.mark:f.next]
}

// walk reads what consists of such elements: see layout.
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
		case 'T':
			err = f.templated()
		case '[':
			end := closing(form, i)
			var n uint64
			for n, err = f.number(); n > 0 && err == nil; n-- {
				err = f.walk(form[i+1 : end])
			}
			i = end
		}
	}
	return err
}

// closing returns where the bracket ends that opens at form[i].
func closing(form string, i int) int {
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
	p, err := f.some(1)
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
	return f.stringBehind(n, encoding)
}

// short reads a string if that is simple, as it is for most: it has less than 16 KiB, is not
// encoded and was read from the file already.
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
	if n > len(p) || f.keep && (f.over || n > f.most-f.kept()) {
		return false
	}
	f.next += n
	return true
}

// stringBehind reads what stands behind the length of a string, or behind its encoding.
func (f *File) stringBehind(n uint64, encoding byte) (err error) {
	switch {
	case encoding == encLZF:
		if n, err = f.number(); err == nil {
			_, err = f.number()
		}
	case encoding >= encInt8 && encoding <= encInt32:
		n = 1 << (encoding - encInt8)
	case encoding != 0:
		return fmt.Errorf("%#x is no encoding of a string", encoding)
	}
	if err != nil {
		return err
	}
	return f.take(n)
}

func (f *File) number() (uint64, error) {
	n, encoding, err := f.length()
	if err == nil && encoding != 0 {
		err = fmt.Errorf("%#x stands where a length should", encoding)
	}
	return n, err
}

// length reads a length, or the encoding that stands in its place.
func (f *File) length() (n uint64, encoding byte, err error) {
	r := reader{rest: f.peek(mostLength)}
	all := r.rest
	if n, encoding, err = r.length(); err == nil {
		return n, encoding, f.take(uint64(len(all) - len(r.rest)))
	}
	if len(all) > 0 && all[0] > len64 && all[0] < encInt8 {
		return 0, 0, fmt.Errorf("%#x is no length", all[0])
	}
	f.next += len(all)
	return 0, 0, f.cut()
}

// The fields of a module's values.
const (
	moduleEnd    = 0
	moduleFloat  = 3
	moduleDouble = 4
	moduleString = 5
)

// module reads past what a module has stored, and returns the module's name.
func (f *File) module() (name string, err error) {
	id, err := f.number()
	if err == nil {
		_, err = f.fields()
	}
	return moduleName(id), err
}

// moduleData reads past the data that a module has stored apart from the keys.
func (f *File) moduleData() (Entry, error) {
	id, err := f.number()
	if err == nil {
		err = f.walk("nn") // an integer field: whether the data precedes or follows the keys
	}
	e := Entry{Part: PartModuleData, Module: moduleName(id)}
	if err == nil {
		e.Empty, err = f.fields()
	}
	return e, err
}

// fields reads past the fields of a module, and reports whether all of them are the integer 0.
func (f *File) fields() (empty bool, err error) {
	for empty = true; ; {
		field, err := f.number()
		if err != nil || field == moduleEnd {
			return empty, err
		}
		value := uint64(1)
		switch field {
		case 1, 2: // integers
			value, err = f.number()
		case moduleFloat:
			err = f.take(4)
		case moduleDouble:
			err = f.take(8)
		case moduleString:
			err = f.walk("s")
		default:
			err = fmt.Errorf("%d is no field of a module's value", field)
		}
		if err != nil {
			return false, err
		}
		empty = empty && value == 0
	}
}

// moduleName decodes the ID of a module's type: 9 characters of 6 bits, and 10 bits of a version.
func moduleName(id uint64) string {
	const characters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	name := make([]byte, 9)
	for i := range name {
		name[i] = characters[id>>(10+6*(len(name)-1-i))&63]
	}
	return string(name)
}

// some reads a few bytes, which are valid until more are read.
func (f *File) some(n int) ([]byte, error) {
	p := f.peek(n)
	if len(p) < n {
		f.next += len(p)
		return nil, f.cut()
	}
	return p[:n], f.take(uint64(n))
}

// take reads n bytes.
func (f *File) take(n uint64) error {
	if f.keep && !f.over {
		f.over = n > uint64(max(f.most-f.kept(), 0))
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
			return f.cut()
		}
	}
}

// peek returns the next bytes, at least n if the file has them.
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

// shift drops what was read and is not kept, so that there is room behind the rest.
func (f *File) shift() {
	from := f.next
	if f.keep && !f.over {
		from = f.mark
	}
	f.sum = addChecksum(f.sum, f.buf[:from])
	f.before += int64(from)
	rest, into := f.buf[from:], f.buf
	// It grows with what is there, not with what is announced.
	if size := max(fileBuffer, 2*len(rest)); size > cap(into) || size < cap(into)/4 {
		into = make([]byte, size)
	}
	f.buf = into[:copy(into[:len(rest)], rest)]
	f.next -= from
	f.mark = 0
}

// cut is the error of a file that has no more bytes.
func (f *File) cut() error {
	if errors.Is(f.failed, io.EOF) || f.failed == nil {
		return errCut
	}
	return f.failed
}
