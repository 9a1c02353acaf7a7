package vectorset

import (
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// VADD would project and quantize the vectors again, so a large set is loaded in chunks of stored
// elements. A chunk has these fields:
//
//	config           quantization, dim, input dim and m, as big-endian uint32
//	matrix           only in the first chunk; empty for the standard one
//	name, element …  at least one pair
const (
	chunkElements = 256
	chunkBytes    = 256 << 10
	configLen     = 16
)

func chunks(r types.RDBReader, emit func(fields ...string) error) error {
	h, err := readHeader(r)
	if err != nil {
		return err
	}
	var config []byte
	for _, n := range [...]int{int(h.Quantization), h.Dim, h.InputDim, h.M} {
		config = binary.BigEndian.AppendUint32(config, uint32(n))
	}
	fields, size := []string{string(config), string(h.matrix)}, 0
	for left := h.count; left > 0; left-- {
		name, e, err := h.readElement(r)
		if err != nil {
			return err
		}
		stored := e.encode()
		fields, size = append(fields, string(name), string(stored)), size+len(name)+len(stored)
		if left == 1 || size >= chunkBytes || len(fields) > 2*chunkElements {
			if err := emit(fields...); err != nil {
				return err
			}
			fields, size = []string{string(config), ""}, 0
		}
	}
	return nil
}

func loadChunk(t *engine.Txn, k engine.Key, fields [][]byte) error {
	if len(fields) < 4 || len(fields)%2 != 0 || len(fields[0]) != configLen {
		return types.ErrRDBFormat
	}
	number := func(i int) int { return int(binary.BigEndian.Uint32(fields[0][4*i:])) }
	c := Config{Quantization: Quantization(number(0)), Dim: number(1), InputDim: number(2), M: number(3)}
	s, err := Open(t, k)
	switch {
	case err != nil:
	case !s.Exists():
		err = s.restoreConfig(c, fields[1])
	case s.Config != c:
		err = types.ErrRDBFormat
	}
	if err != nil {
		return err
	}
	for pair := range slices.Chunk(fields[2:], 2) {
		e, err := c.decodeElement(pair[1])
		if err != nil {
			return types.ErrRDBFormat
		}
		if err := s.restoreElement(pair[0], e); err != nil {
			return err
		}
	}
	return s.saveRestored()
}
