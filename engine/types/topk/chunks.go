package topk

import (
	"encoding/binary"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// The number of fields identifies a chunk:
//
//	1  the parameters, which create the sketch
//	2  buckets; see paged.EmitFirstLayer
//	3  an item's position in the heap and its count, as big-endian uint32, and the item
const paramsLen = 24

func chunks(r types.RDBReader, emit func(fields ...string) error) error {
	p := Params{K: r.Uint(), Width: r.Uint(), Depth: r.Uint(), Decay: r.Float64()}
	if r.Version() != rdbVersion || !p.valid() {
		return types.ErrRDBFormat
	}
	if err := emit(string(p.appendTo(nil))); err != nil {
		return err
	}
	if err := paged.EmitFirstLayer(r, p.grid().Size(), emit); err != nil {
		return err
	}
	return readItems(r, p.K, func(position uint64, item []byte, count uint32) error {
		be := binary.BigEndian
		return emit(string(be.AppendUint32(nil, uint32(position))), string(be.AppendUint32(nil, count)), string(item))
	})
}

func decodeParams(p []byte) Params {
	be := binary.BigEndian
	return Params{
		K: uint64(be.Uint32(p)), Width: be.Uint64(p[4:]), Depth: uint64(be.Uint32(p[12:])),
		Decay: math.Float64frombits(be.Uint64(p[16:])),
	}
}

func loadChunk(t *engine.Txn, k engine.Key, fields [][]byte) error {
	if len(fields) == 1 && len(fields[0]) == paramsLen {
		return Create(t, k, decodeParams(fields[0]))
	}
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	if len(fields) == 3 && len(fields[0]) == 4 && len(fields[1]) == 4 {
		position := uint64(binary.BigEndian.Uint32(fields[0]))
		if position >= s.params.K || s.entry(position) != (entry{}) {
			return types.ErrRDBFormat
		}
		err = s.restoreItem(position, fields[2], binary.BigEndian.Uint32(fields[1]))
	} else {
		err = s.array.LoadFirstLayer(fields)
	}
	if err != nil {
		return err
	}
	return s.save()
}
