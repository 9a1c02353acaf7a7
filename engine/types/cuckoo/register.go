package cuckoo

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// The serialized form is that of Redis:
//
//	filter  layers, buckets, items, deletions, bucket size, max iterations, expansion, layer…
//	layer   buckets, contents
const (
	moduleName = "MBbloomCF"
	rdbVersion = 4
)

func init() {
	types.Register(types.Descriptor{
		Code: Code, Name: moduleName, Verify: verify, Digest: digest,
		RDB: types.RDBCodec{
			Module: moduleName, Version: rdbVersion,
			Encode: encode, Decode: decode, Commands: commands, Streams: true,
		},
	})
}

func verify(rec engine.Record) (engine.Verifier, error) {
	f := new(Filter)
	return f.array.Verify(&rec, f.parseState)
}

// digest omits the cursor, which is not serialized.
func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	f, err := Open(t, k)
	if err != nil {
		return err
	}
	d.Mix(f.dump(f.array.Layers()))
	return f.array.Digest(d)
}

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	f, err := Open(t, k)
	if err != nil {
		return err
	}
	for _, n := range []uint64{uint64(f.array.Layers()), f.buckets, f.items, f.deletions, f.bucketSize, f.maxIterations, f.expansion} {
		w.Uint(n)
	}
	for layer := range f.array.Layers() {
		w.Uint(f.array.Size(layer) / f.bucketSize)
		if err := f.array.EncodeLayer(w, layer); err != nil || w.Err() != nil {
			return err
		}
	}
	return nil
}

// readHeader reads the fields that precede the layers, and returns the expected layer sizes.
func readHeader(r types.RDBReader) (h header, sizes []uint64, ok bool) {
	layers := r.Uint()
	h = header{
		buckets: r.Uint(), items: r.Uint(), deletions: r.Uint(),
		bucketSize: r.Uint(), maxIterations: r.Uint(), expansion: r.Uint(),
	}
	sizes, ok = h.layerSizes(layers)
	return h, sizes, ok && r.Version() == rdbVersion
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	h, sizes, ok := readHeader(r)
	if !ok {
		return types.ErrRDBFormat
	}
	f := &Filter{header: h}
	f.array.Init(t, k, Code)
	for _, size := range sizes {
		if r.Uint() != size/h.bucketSize {
			return types.ErrRDBFormat
		}
		if err := f.array.DecodeLayer(r, size, size); err != nil {
			return err
		}
	}
	return f.Save()
}

func commands(r types.RDBReader, key string, emit func(args ...string) error) error {
	h, sizes, ok := readHeader(r)
	if !ok {
		return types.ErrRDBFormat
	}
	loader := paged.Loader{Command: "CF.LOADCHUNK", Key: key, Emit: emit}
	if err := loader.Send(paged.FirstIterator, h.dump(len(sizes))); err != nil {
		return err
	}
	for _, want := range sizes {
		buckets := r.Uint()
		size, content := r.Stream()
		if size != want || buckets != size/h.bucketSize {
			return types.ErrRDBFormat
		}
		if err := loader.SendLayer(content, size); err != nil {
			return err
		}
	}
	return nil
}
