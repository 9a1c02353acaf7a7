// Package vectorset implements vector sets: named vectors with optional attributes, searched by
// cosine similarity. It is not a stable API.
//
// A set is never empty and is always spread. Header.Count is the number of elements.
//
//	meta      quantization(1) flags(1) m(2) dim(4) input dim(4) attributes(8) additions(8)
//	          with flag 2, an index: root(5) last node id(5)
//	sub-keys  'b'               → with flag 4, an incomplete index: the first name it does not cover
//	          'e' name          → norm(4) range(4) vector attributes
//	          'h' hash(4) name  → leaf(5) if indexed; the hash is CRC-32C, and orders the sampling
//	          'n' id(5)         → a node: level(1) parent(5) entries(2) pages(2) vector.Copy
//	          'n' id(5) page(2) → entries of the node; see page.go
//	          'r'               → with flag 1: the projection matrix by rows
//
// Integers are big-endian. Floating-point numbers are little-endian float32, as in Redis. An
// element's attributes follow its vector, so that a filtered search is one scan. The index is
// described in index.go.
package vectorset

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/vector"
	"github.com/cairndb/cairn/engine/types"
)

// Code is the type code of a vector set.
const Code keys.Type = 9

// Limits of a set.
const (
	MaxDim = 1 << 16
	// MaxProjection is the maximum product of the input dimension and the reduced dimension.
	MaxProjection = 1 << 23
	MaxName       = 64 << 10 // bytes
	MinM          = 4
	MaxM          = 4096
)

const (
	cursorPrefix  = 'b'
	elementPrefix = 'e'
	samplePrefix  = 'h'
	nodePrefix    = 'n'
	matrixPrefix  = 'r'
	samplePathLen = 5  // the prefix and the hash
	metaLen       = 28 // without an index

	flagMatrix   = 1
	flagIndex    = 2
	flagBuilding = 4
)

// Errors for values that a set cannot hold.
var (
	ErrLongName   = fmt.Errorf("the element's name exceeds %d bytes", MaxName)
	ErrNotFinite  = errors.New("the vector's length is not finite")
	ErrProjection = fmt.Errorf("the product of the input and reduced dimensions exceeds %d", MaxProjection)

	errCorrupt = fmt.Errorf("%w: malformed vector set", engine.ErrCorrupt)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Config holds the properties of a set that are fixed when it is created.
type Config struct {
	Quantization Quantization
	Dim          int // of the stored vectors
	InputDim     int // of the vectors before their projection, or 0 if the set has none
	M            int // Redis's number of links per node
}

func (c *Config) valid() bool {
	return c.Quantization <= Binary && c.Dim >= 1 && c.Dim <= MaxDim && c.M >= MinM && c.M <= MaxM &&
		c.InputDim >= 0 && c.InputDim <= MaxDim && int64(c.InputDim)*int64(c.Dim) <= MaxProjection
}

// meta is the decoded meta record.
type meta struct {
	Config
	// Attributes is the number of elements that have attributes.
	Attributes uint64
	// Additions is the number of vectors that have been added or replaced.
	Additions uint64

	storesMatrix bool // the projection is not the standard one

	root, lastNode uint64 // ids of nodes; 0 without an index
	building       bool   // the index is incomplete
}

func (m *meta) encode() []byte {
	p := append(make([]byte, 0, metaLen+2*idLen), byte(m.Quantization), 0)
	if m.storesMatrix {
		p[1] |= flagMatrix
	}
	if m.building {
		p[1] |= flagBuilding
	}
	p = binary.BigEndian.AppendUint16(p, uint16(m.M))
	p = binary.BigEndian.AppendUint32(p, uint32(m.Dim))
	p = binary.BigEndian.AppendUint32(p, uint32(m.InputDim))
	p = binary.BigEndian.AppendUint64(p, m.Attributes)
	p = binary.BigEndian.AppendUint64(p, m.Additions)
	if m.root == 0 {
		return p
	}
	p[1] |= flagIndex
	return appendID(appendID(p, m.root), m.lastNode)
}

func decodeMeta(rec engine.Record) (m meta, err error) {
	p := rec.Value
	if len(p) < metaLen || rec.ID == 0 || rec.Count == 0 {
		return m, errCorrupt
	}
	switch flags := p[1] &^ flagMatrix; {
	case flags&^flagBuilding == flagIndex && len(p) == metaLen+2*idLen:
		m.root, m.lastNode = idAt(p[metaLen:]), idAt(p[metaLen+idLen:])
		if m.building = flags&flagBuilding != 0; m.root == 0 {
			return m, errCorrupt
		}
	case flags != 0 || len(p) != metaLen:
		return m, errCorrupt
	}
	m.Quantization, m.storesMatrix, m.M = Quantization(p[0]), p[1]&flagMatrix != 0, int(binary.BigEndian.Uint16(p[2:]))
	m.Dim, m.InputDim = int(binary.BigEndian.Uint32(p[4:])), int(binary.BigEndian.Uint32(p[8:]))
	m.Attributes, m.Additions = binary.BigEndian.Uint64(p[12:]), binary.BigEndian.Uint64(p[20:])
	if !m.valid() || m.storesMatrix && m.InputDim == 0 {
		return m, errCorrupt
	}
	return m, nil
}

// Set is a handle for the value at one key. It is valid until its transaction ends. Its exported
// fields are read-only.
type Set struct {
	meta
	txn    *engine.Txn
	key    engine.Key
	header keys.Header // ID is 0 if the key does not exist

	rotation *vector.Quantizer // created on first use
}

// Open returns the set at k, which is empty if k does not exist.
func Open(t *engine.Txn, k engine.Key) (*Set, error) {
	rec, found, err := types.ReadRecord(t, k, Code)
	if err != nil {
		return nil, err
	}
	s := &Set{txn: t, key: k, header: keys.Header{Type: Code, Encoding: keys.EncodingSpread}}
	if found {
		s.header = rec.Header
		s.meta, err = decodeMeta(rec)
	}
	return s, err
}

// Exists reports whether the key exists.
func (s *Set) Exists() bool { return s.header.ID != 0 }

// Len returns the number of elements.
func (s *Set) Len() int64 { return int64(s.header.Count) }

// Bytes returns the stored size of the sub-keys.
func (s *Set) Bytes() int64 { return int64(s.header.Bytes) }

// Create configures a set that does not exist. Each field of c must be within its limits.
func (s *Set) Create(c Config) (err error) {
	if !c.valid() {
		return ErrProjection
	}
	s.Config = c
	s.header.ID, err = s.txn.NewID(s.key.Slot)
	return err
}

// Save implements engine.Handle. It deletes the key if the set is empty.
func (s *Set) Save() error {
	s.txn.MarkClean(s.key)
	s.dropCopy()
	if s.header.Count == 0 {
		_, err := s.txn.Delete(s.key)
		return err
	}
	return s.txn.Put(s.key, s.header, s.encode())
}

func elementKey(name []byte) []byte {
	return append(append(make([]byte, 0, 1+len(name)), elementPrefix), name...)
}

func sampleKey(name []byte) []byte {
	sub := append(make([]byte, 0, samplePathLen+len(name)), samplePrefix)
	return append(binary.BigEndian.AppendUint32(sub, crc32.Checksum(name, castagnoli)), name...)
}

// Get returns an element. It aliases the store's memory.
func (s *Set) Get(name []byte) (e Element, found bool, err error) {
	if !s.Exists() || len(name) > MaxName {
		return e, false, nil
	}
	stored, found, err := s.txn.GetSub(s.key.Slot, s.header.ID, elementKey(name))
	if !found {
		return e, false, err
	}
	e, err = s.decodeElement(stored)
	return e, err == nil, err
}

// Add stores a vector of dimension Dim under a name, and reports whether the name is new. If
// attributes is nil, an existing element keeps its attributes.
func (s *Set) Add(name []byte, v []float32, attributes []byte) (added bool, err error) {
	e, err := s.Quantize(v)
	if err != nil {
		return false, err
	}
	old, found, err := s.Get(name)
	if err != nil {
		return false, err
	}
	if e.Attributes = attributes; attributes == nil {
		e.Attributes = old.Attributes
	}
	if !found {
		return true, s.addNew(name, e)
	}
	s.subtract(name, old)
	s.Additions++
	if err = s.put(name, e); err == nil && !bytes.Equal(e.Vector, old.Vector) {
		if err = s.unindex(name); err == nil {
			err = s.index(name)
		}
	}
	if err != nil {
		return false, err
	}
	return false, s.build()
}

// SetAttributes replaces an element's attributes, and reports whether it exists. Empty attributes
// are the same as none.
func (s *Set) SetAttributes(name, attributes []byte) (found bool, err error) {
	e, found, err := s.Get(name)
	if !found {
		return false, err
	}
	s.subtract(name, e)
	e.Attributes = attributes
	return true, s.put(name, e)
}

// Remove deletes an element, and reports whether it existed.
func (s *Set) Remove(name []byte) (found bool, err error) {
	e, found, err := s.Get(name)
	if !found {
		return false, err
	}
	s.subtract(name, e)
	s.header.Count--
	if err := cmp.Or(s.unindex(name), s.deleteSub(sampleKey(name)), s.txn.DeleteSub(s.key.Slot, s.header.ID, elementKey(name))); err != nil {
		return false, err
	}
	return true, s.build()
}

func (s *Set) addNew(name []byte, e Element) error {
	if len(name) > MaxName {
		return ErrLongName
	}
	s.header.Count++
	s.Additions++
	err := cmp.Or(s.putSub(sampleKey(name), nil), s.put(name, e))
	if err == nil {
		err = s.index(name)
	}
	if err != nil {
		return err
	}
	return s.build()
}

// subtract removes an element's value from the totals.
func (s *Set) subtract(name []byte, e Element) {
	s.txn.MarkDirty(s.key, s)
	s.header.Bytes -= keys.SubBytes(elementKey(name), e.stored)
	if len(e.Attributes) > 0 {
		s.Attributes--
	}
}

func (s *Set) put(name []byte, e Element) error {
	if len(e.Attributes) > engine.MaxElement {
		return engine.ErrElement
	}
	if len(e.Attributes) > 0 {
		s.Attributes++
	}
	return s.putSub(elementKey(name), e.encode())
}

func (s *Set) putSub(sub, value []byte) error {
	s.txn.MarkDirty(s.key, s)
	s.header.Bytes += keys.SubBytes(sub, value)
	return s.txn.PutSub(s.key.Slot, s.header.ID, sub, value)
}

// Names calls fn for the names in [from, to) in ascending order, until fn returns false. A nil to
// means no upper bound. The name is valid during the call.
func (s *Set) Names(from, to []byte, fn func(name []byte) bool) error {
	r := engine.SubRange{From: elementKey(from), To: []byte{elementPrefix + 1}, KeysOnly: true}
	if to != nil {
		r.To = elementKey(to)
	}
	if !s.Exists() || bytes.Compare(r.From, r.To) >= 0 {
		return nil
	}
	return s.txn.WalkSub(s.key.Slot, s.header.ID, r, false, func(sub, _ []byte) bool { return fn(sub[1:]) })
}

// Each calls fn for each element in ascending order of names, until fn returns false. The arguments
// are valid during the call, and fn must not write.
func (s *Set) Each(fn func(name []byte, e Element) bool) error { return s.eachFrom(nil, fn) }

func (s *Set) eachFrom(first []byte, fn func(name []byte, e Element) bool) error {
	if !s.Exists() {
		return nil
	}
	var corrupt error
	r := engine.SubRange{From: elementKey(first), To: []byte{elementPrefix + 1}}
	err := s.txn.WalkSub(s.key.Slot, s.header.ID, r, false, func(sub, stored []byte) bool {
		var e Element
		e, corrupt = s.decodeElement(stored)
		return corrupt == nil && fn(sub[1:], e)
	})
	return cmp.Or(err, corrupt)
}
