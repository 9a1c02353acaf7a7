package types

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// String layout:
//
//	up to MaxInline bytes   header (EncodingInline, EncodingRaw or EncodingText), the bytes
//	once it grows larger    header (EncodingSpread, ID, Count = length in bytes)
//	                        sub-key chunk(4, big endian) → up to ChunkSize bytes
//
// Missing chunks and the missing part of a short chunk read as zeros. The cost of a write therefore
// depends only on the chunks that it touches, not on its offset. A shorter string can have a chunk
// too; see spreadString.
const (
	// MaxInline is the maximum length, in bytes, of a string stored in its meta record.
	MaxInline = 16 << 10
	// ChunkSize is the chunk size of longer strings, in bytes. It must never change.
	ChunkSize = 16 << 10
	// embstrLimit is the maximum length of a string that OBJECT ENCODING reports as embstr
	// (OBJ_ENCODING_EMBSTR_SIZE_LIMIT in Redis).
	embstrLimit = 44
)

// String is a transaction's view of the string at a key, which need not exist. Its bytes are read
// on demand.
type String struct {
	txn   *engine.Txn
	key   engine.Key
	rec   engine.Record
	found bool
}

// OpenString returns the string at k, or ErrWrongType if k holds another type.
func OpenString(t *engine.Txn, k engine.Key) (s String, err error) {
	s.txn, s.key = t, k
	s.found, err = readInto(t, k, keys.TypeString, &s.rec)
	return s, err
}

// StringLen returns the length of the string at k, which is 0 if k does not exist, or ErrWrongType.
// Unlike OpenString, it avoids reading the value.
func StringLen(t *engine.Txn, k engine.Key) (int64, error) {
	info, found, err := t.Stat(k, engine.NeedSize)
	if found && info.Type != keys.TypeString {
		return 0, ErrWrongType
	}
	return info.Bytes, err
}

// Exists reports whether the key exists. A missing string reads as empty.
func (s *String) Exists() bool { return s.found }

// ExpireAt returns the expiry in Unix milliseconds, or 0 if there is none.
func (s *String) ExpireAt() int64 { return s.rec.ExpireAt }

// Len returns the length in bytes.
func (s *String) Len() int64 {
	if s.spread() {
		return int64(s.rec.Count)
	}
	return int64(len(s.rec.Value))
}

func (s *String) spread() bool { return s.rec.Encoding == keys.EncodingSpread }

// Inline returns the value without copying it; the caller must not modify it. ok is false if the
// value is stored in chunks.
func (s *String) Inline() (value []byte, ok bool) { return s.rec.Value, !s.spread() }

// Bytes returns the entire value. The caller must not modify it, because it is copied only if it is
// stored in chunks.
func (s *String) Bytes() ([]byte, error) {
	if !s.spread() {
		return s.rec.Value, nil
	}
	if err := s.txn.Charge(int(s.Len())); err != nil {
		return nil, err
	}
	return s.Append(make([]byte, 0, s.Len()), 0, s.Len())
}

// NumberText returns the text that an increment parses: "0" for a missing key, and nothing for a
// value that is too long to be a number.
func (s *String) NumberText() ([]byte, error) {
	switch {
	case !s.found:
		return []byte("0"), nil
	case s.Len() > maxFloatText:
		return []byte{}, nil // Increment.Add takes nil for a missing value
	}
	return s.Bytes()
}

// Append appends the bytes in [from, to) to dst. The range must be within the value.
func (s *String) Append(dst []byte, from, to int64) ([]byte, error) {
	if !s.spread() {
		return append(dst, s.rec.Value[from:to]...), nil
	}
	err := s.Each(from, to, func(_ int64, p []byte) bool {
		dst = append(dst, p...)
		return true
	})
	return dst, err
}

var zeros [ChunkSize]byte

// Each calls fn with consecutive pieces of the bytes in [from, to) and their offsets, until fn
// returns false. A piece is valid only during the call.
func (s *String) Each(from, to int64, fn func(off int64, p []byte) bool) error {
	if !s.spread() {
		fn(from, s.rec.Value[from:to])
		return nil
	}
	more := true
	emit := func(p []byte) {
		more = fn(from, p)
		from += int64(len(p))
	}
	fill := func(until int64) { // emits zeros for the gaps between chunks
		for more && from < until {
			emit(zeros[:min(until-from, ChunkSize)])
		}
	}
	var first, limit [4]byte
	chunks := engine.SubRange{From: chunkKey(&first, from/ChunkSize), To: chunkKey(&limit, (to+ChunkSize-1)/ChunkSize), Entire: true}
	err := s.txn.WalkSub(s.key.Slot, s.rec.ID, chunks, false, func(sub, chunk []byte) bool {
		start := int64(binary.BigEndian.Uint32(sub)) * ChunkSize
		fill(start)
		end := min(start+int64(len(chunk)), to)
		if more && from < end {
			emit(chunk[from-start : end-start])
		}
		return more && from < to
	})
	if err == nil {
		fill(to)
	}
	return err
}

func chunkKey(buf *[4]byte, index int64) []byte {
	binary.BigEndian.PutUint32(buf[:], uint32(index))
	return buf[:]
}

// SetString stores value at k, replacing any existing value. expireAt is in Unix milliseconds, or 0
// for no expiry.
func SetString(t *engine.Txn, k engine.Key, value []byte, expireAt int64) error {
	return setString(t, k, value, expireAt, keys.EncodingInline)
}

func setString(t *engine.Txn, k engine.Key, value []byte, expireAt int64, enc keys.Encoding) error {
	h := keys.Header{Type: keys.TypeString, Encoding: enc, ExpireAt: expireAt}
	if len(value) <= MaxInline {
		return t.Put(k, h, value)
	}
	s := String{txn: t, key: k, rec: engine.Record{Header: h}}
	if err := s.spreadOut(); err != nil {
		return err
	}
	return s.putChunks(0, value)
}

// WriteAt writes p at offset off, padding the value with zeros if necessary. It preserves the
// expiry.
func (s *String) WriteAt(off int64, p []byte) error {
	length := max(s.Len(), off+int64(len(p)))
	s.rec.Type = keys.TypeString
	if !s.spread() && length <= MaxInline {
		value := make([]byte, length)
		copy(value, s.rec.Value)
		copy(value[off:], p)
		s.rec.Encoding = keys.EncodingRaw
		s.rec.Value, s.found = value, true
		return s.txn.Put(s.key, s.rec.Header, value)
	}
	if !s.spread() {
		old := s.rec.Value
		if err := s.spreadOut(); err != nil {
			return err
		}
		if err := s.writeChunks(0, old); err != nil {
			return err
		}
	}
	return s.putChunks(off, p)
}

// spreadOut allocates a collection ID for the chunks and resets the value to empty.
func (s *String) spreadOut() error {
	id, err := s.txn.NewID(s.key.Slot)
	s.rec.Encoding, s.rec.ID, s.rec.Count, s.rec.Value = keys.EncodingSpread, id, 0, nil
	return err
}

// putChunks writes p at off and updates the header.
func (s *String) putChunks(off int64, p []byte) error {
	if err := s.writeChunks(off, p); err != nil {
		return err
	}
	s.found = true
	return s.txn.Put(s.key, s.rec.Header, nil)
}

func (s *String) writeChunks(off int64, p []byte) error {
	old := int64(s.rec.Count)
	s.rec.Count = max(s.rec.Count, uint64(off)+uint64(len(p)))
	for len(p) > 0 {
		start := off % ChunkSize
		n := min(int64(len(p)), ChunkSize-start)
		if err := s.writeChunk(off/ChunkSize, start, p[:n], old); err != nil {
			return err
		}
		p, off = p[n:], off+n
	}
	return nil
}

// writeChunk writes p at offset start within a chunk. old is the previous length of the value.
func (s *String) writeChunk(index, start int64, p []byte, old int64) error {
	var sub [4]byte
	at := chunkKey(&sub, index)
	stored := min(max(old-index*ChunkSize, 0), ChunkSize) // upper bound on the chunk's length
	if start == 0 && int64(len(p)) >= stored {
		return s.txn.PutSub(s.key.Slot, s.rec.ID, at, p)
	}
	was, _, err := s.txn.PeekSub(s.key.Slot, s.rec.ID, at)
	if err != nil {
		return err
	}
	before, after := was[:min(int(start), len(was))], was[min(int(start)+len(p), len(was)):]
	return s.txn.PutSubParts(s.key.Slot, s.rec.ID, at, before, zeros[:int(start)-len(before)], p, after)
}

// IncrBy adds n to the integer at k and returns the sum. A missing key counts as 0. The expiry is
// preserved.
func IncrBy(t *engine.Txn, k engine.Key, n int64) (int64, error) {
	var rec engine.Record
	found, err := readInto(t, k, keys.TypeString, &rec)
	if err != nil {
		return 0, err
	}
	var old int64
	if found {
		var ok bool
		if old, ok = ParseInt(rec.Value); !ok {
			return 0, ErrNotInteger
		}
	}
	sum := old + n
	if (n < 0) != (sum < old) && n != 0 {
		return 0, ErrOverflow
	}
	var buf [20]byte
	h := keys.Header{Type: keys.TypeString, ExpireAt: rec.ExpireAt}
	return sum, t.Put(k, h, appendInt(&buf, sum))
}

// IncrByFloat adds the number in text to the number at k and returns the sum as stored. A missing
// key counts as 0. The expiry is preserved.
func IncrByFloat(t *engine.Txn, k engine.Key, text []byte) ([]byte, error) {
	s, err := OpenString(t, k)
	if err != nil {
		return nil, err
	}
	old, err := s.NumberText()
	if err != nil {
		return nil, err
	}
	a, ok := ParseLongDouble(old)
	if !ok {
		return nil, ErrNotFloat
	}
	b, ok := ParseLongDouble(text)
	if !ok {
		return nil, ErrNotFloat
	}
	if a.IsInf() || b.IsInf() || a.Add(a, b).MantExp(nil) > longDoubleMaxExp {
		return nil, ErrNaN
	}
	sum := formatLongDouble(a)
	h := keys.Header{Type: keys.TypeString, Encoding: keys.EncodingText, ExpireAt: s.rec.ExpireAt}
	return sum, t.Put(k, h, sum)
}

// StringEncoding returns the OBJECT ENCODING of a string's record.
func StringEncoding(rec engine.Record) string {
	switch {
	case rec.Encoding == keys.EncodingSpread, rec.Encoding == keys.EncodingRaw, len(rec.Value) > embstrLimit:
		return "raw"
	case rec.Encoding == keys.EncodingText:
		return "embstr"
	}
	if _, ok := ParseInt(rec.Value); ok {
		return "int"
	}
	return "embstr"
}
