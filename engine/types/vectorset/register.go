package vectorset

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

func init() {
	types.Register(types.Descriptor{
		Code: Code, Name: "vectorset", Verify: verify, Digest: digest, Scrubber: scrubber,
		RDB: types.RDBCodec{
			Module: "vectorset", Version: ownVersion, CairnOnly: true,
			Encode: encode, Decode: decode, Chunks: chunks, LoadChunk: loadChunk,
		},
	})
}

func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	matrix, err := s.matrix()
	if err != nil {
		return err
	}
	d.Mix((&meta{Config: s.Config}).encode())
	d.Mix(matrix)
	return s.Each(func(name []byte, e Element) bool {
		d.Mix(name)
		d.Mix(e.stored)
		return true
	})
}
