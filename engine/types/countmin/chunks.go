package countmin

import (
	"encoding/binary"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// chunks emits the state as a chunk of one field, and then the counters as chunks of two.
func chunks(r types.RDBReader, emit func(fields ...string) error) error {
	s := Sketch{grid: newGrid(r.Uint(), r.Uint())}
	s.total = int64(min(r.Uint(), math.MaxInt64))
	if r.Version() != rdbVersion || !s.grid.Valid() {
		return types.ErrRDBFormat
	}
	if err := emit(string(s.appendState(nil))); err != nil {
		return err
	}
	return paged.EmitFirstLayer(r, s.grid.Size(), emit)
}

func loadChunk(t *engine.Txn, k engine.Key, fields [][]byte) error {
	isState := len(fields) == 1 && len(fields[0]) == stateLen
	if isState {
		be := binary.BigEndian
		if err := Create(t, k, be.Uint64(fields[0]), uint64(be.Uint32(fields[0][8:]))); err != nil {
			return err
		}
	}
	s, err := Open(t, k)
	switch {
	case err != nil:
	case !isState:
		err = s.array.LoadFirstLayer(fields)
	case s.setState(fields[0]) != nil:
		err = types.ErrRDBFormat
	}
	if err != nil {
		return err
	}
	return s.save()
}
