package vectorset

import (
	"bytes"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/vector"
	"github.com/cairndb/cairn/engine/types"
)

// The serialized form is a sequence of these fields:
//
//	dim, count, quantization | m<<8, flags
//	with hasProjection: input dim, matrix
//	for each element: name, attributes (with hasAttributes), vector, n, n integers
//
// The last of the integers is norm | range<<32, in the bits of float32. In Redis's version of the
// form, the other integers are the element's links in the graph, which are skipped. Cairn has no
// graph, so it writes a version that Redis rejects: n is 1, and the standard matrix is an empty
// string.
const (
	redisVersion = 0
	ownVersion   = 512

	hasProjection = 1
	hasAttributes = 2

	// DefaultM is the default for VADD's M option. It also applies to a set from a version of Redis
	// that did not save M.
	DefaultM = 16
)

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	w.Uint(uint64(s.Dim))
	w.Uint(s.header.Count)
	w.Uint(uint64(s.Quantization) | uint64(s.M)<<8)
	if s.InputDim == 0 {
		w.Uint(hasAttributes)
	} else {
		matrix, err := s.matrix()
		if err != nil {
			return err
		}
		w.Uint(hasAttributes | hasProjection)
		w.Uint(uint64(s.InputDim))
		w.Bytes(matrix)
	}
	return s.Each(func(name []byte, e Element) bool {
		w.Bytes(name)
		w.Bytes(e.Attributes)
		w.Bytes(e.Vector)
		w.Uint(1)
		w.Uint(uint64(math.Float32bits(e.Norm)) | uint64(math.Float32bits(e.Range))<<32)
		return w.Err() == nil
	})
}

// serialized holds the fields that precede the elements.
type serialized struct {
	Config
	count, flags uint64
	matrix       []byte // valid until the next read
}

func readHeader(r types.RDBReader) (h serialized, err error) {
	dim, count, config, flags := r.Uint(), r.Uint(), r.Uint(), r.Uint()
	var inputDim uint64
	if flags&hasProjection != 0 {
		inputDim = r.Uint()
	}
	c := Config{Quantization: Quantization(config), Dim: int(min(dim, MaxDim+1)), InputDim: int(min(inputDim, MaxDim+1)), M: int(uint16(config >> 8))}
	if c.M == 0 {
		c.M = DefaultM
	}
	if r.Version() != redisVersion && r.Version() != ownVersion || count == 0 || flags > hasProjection|hasAttributes ||
		!c.valid() || flags&hasProjection != 0 && inputDim == 0 {
		return h, types.ErrRDBFormat
	}
	h = serialized{Config: c, count: count, flags: flags}
	if inputDim != 0 {
		if h.matrix = r.Bytes(); len(h.matrix) == 0 && r.Version() != ownVersion {
			return h, types.ErrRDBFormat
		}
	}
	return h, nil
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	h, err := readHeader(r)
	if err != nil {
		return err
	}
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	if err := s.restoreConfig(h.Config, h.matrix); err != nil {
		return err
	}
	for range h.count {
		name, e, err := h.readElement(r)
		if err == nil {
			err = s.restoreElement(name, e)
		}
		if err != nil {
			return err
		}
	}
	return s.saveRestored()
}

// saveRestored completes the index, and saves the set.
func (s *Set) saveRestored() error {
	for s.building {
		if err := s.build(); err != nil {
			return err
		}
	}
	return s.Save()
}

// restoreConfig creates the set. An empty matrix stands for the standard one.
func (s *Set) restoreConfig(c Config, matrix []byte) error {
	if !c.valid() {
		return types.ErrRDBFormat
	}
	if err := s.Create(c); err != nil || len(matrix) == 0 || len(matrix) == s.matrixLen() && s.isStandard(matrix) {
		return err
	}
	if len(matrix) != s.matrixLen() {
		return types.ErrRDBFormat
	}
	if _, err := vector.Decode(nil, vector.Float32, matrix); err != nil {
		return types.ErrRDBFormat
	}
	s.storesMatrix = true
	return s.putSub([]byte{matrixPrefix}, matrix)
}

func (h *serialized) readElement(r types.RDBReader) (name []byte, e Element, err error) {
	name = bytes.Clone(r.Bytes()) // the next read invalidates the bytes
	if h.flags&hasAttributes != 0 {
		e.Attributes = bytes.Clone(r.Bytes())
	}
	e.Vector = bytes.Clone(r.Bytes())
	n, last := r.Uint(), uint64(0)
	for i := uint64(0); i < n && r.Err() == nil; i++ {
		last = r.Uint()
	}
	if e.Norm = math.Float32frombits(uint32(last)); h.Quantization == Int8 {
		e.Range = math.Float32frombits(uint32(last >> 32))
	}
	if r.Err() != nil || n == 0 {
		err = types.ErrRDBFormat
	}
	return name, e, err
}

func (s *Set) restoreElement(name []byte, e Element) error {
	switch _, repeated, err := s.Get(name); {
	case err != nil:
		return err
	case repeated || len(name) > MaxName || e.Range != 0 && s.Quantization != Int8 || !s.wellFormed(e):
		return types.ErrRDBFormat
	}
	return s.addNew(name, e)
}
