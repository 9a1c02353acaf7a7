package countmin

import (
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

func init() {
	types.Register(types.Descriptor{
		Code: Code, Name: "CMSk-TYPE", Verify: verify, Digest: digest,
		RDB: types.RDBCodec{
			Module: "CMSk-TYPE", Version: rdbVersion,
			Encode: encode, Decode: decode, Chunks: chunks, LoadChunk: loadChunk, Streams: true,
		},
	})
}

func verify(rec engine.Record) (engine.Verifier, error) {
	s := new(Sketch)
	state, err := s.array.Parse(&rec)
	if err == nil {
		err = s.setState(state)
	}
	if err != nil || rec.ID == 0 {
		return nil, err
	}
	return s.array.Verifier(nil), nil
}

func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	d.Mix(s.appendState(nil))
	return s.array.Digest(d)
}

// rdbVersion is the version of the serialized form: the integers width, depth and total, and then
// the counters as one string.
const rdbVersion = 0

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	w.Uint(s.grid.Width)
	w.Uint(s.grid.Depth)
	w.Int(s.total)
	return s.array.EncodeLayer(w, 0)
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	s := Sketch{grid: newGrid(r.Uint(), r.Uint())}
	s.total = int64(min(r.Uint(), math.MaxInt64))
	if r.Version() != rdbVersion || !s.grid.Valid() {
		return types.ErrRDBFormat
	}
	s.array.Init(t, k, Code)
	if err := s.array.DecodeLayer(r, s.grid.Size(), s.grid.Size()); err != nil {
		return err
	}
	return s.save()
}
