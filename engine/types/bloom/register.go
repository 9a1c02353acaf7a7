package bloom

import (
	"bytes"
	"cmp"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// The serialized form is that of Redis:
//
//	filter  items layers options expansion layer…
//	layer   capacity, error rate, hashes, bits per item, bits, power, contents, items
//
// Versions before 4 have no expansion.
const (
	moduleName                   = "MBbloom--"
	oldestRDBVersion, rdbVersion = 2, 4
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

func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	f, err := Open(t, k)
	if err != nil {
		return err
	}
	d.Mix(f.dump())
	return f.array.Digest(d)
}

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	f, err := Open(t, k)
	if err != nil {
		return err
	}
	for _, n := range []uint64{f.items(), uint64(len(f.layers)), f.options, f.expansion} {
		w.Uint(n)
	}
	for n, l := range f.layers {
		w.Uint(l.capacity)
		w.Float64(l.errorRate)
		w.Uint(l.hashes)
		w.Float64(l.bitsPerItem)
		w.Uint(l.bits)
		w.Uint(l.power)
		if err := f.array.EncodeLayer(w, n); err != nil || w.Err() != nil {
			return err
		}
		w.Uint(l.items)
	}
	return nil
}

// read reads a serialized filter into h. It appends each layer to h and then calls contents, which
// must read the layer's bits and set its bytes field. During that call, the layer's item count is
// an estimate, which is exact for any filter that has grown by additions.
func (h *header) read(r types.RDBReader, contents func(l *layer) error) error {
	items, layers := r.Uint(), r.Uint()
	if r.Version() < oldestRDBVersion || r.Version() > rdbVersion || layers > maxLayers {
		return types.ErrRDBFormat
	}
	if h.options, h.expansion = r.Uint(), 2; r.Version() == rdbVersion {
		h.expansion = r.Uint()
	}
	for n := range layers {
		l := layer{
			capacity: r.Uint(), errorRate: r.Float64(), hashes: r.Uint(), bitsPerItem: r.Float64(),
			bits: r.Uint(), power: r.Uint(),
		}
		l.bytes, l.items = (l.bits+7)/8, min(l.capacity, items-h.items())
		if h.layers = append(h.layers, l); !h.valid() {
			return types.ErrRDBFormat
		}
		if err := contents(&h.layers[n]); err != nil {
			return err
		}
		if h.layers[n].items = r.Uint(); !h.valid() {
			return types.ErrRDBFormat
		}
	}
	if !h.valid() || h.items() != items {
		return types.ErrRDBFormat
	}
	return r.Err()
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	f := new(Filter)
	f.array.Init(t, k, Code)
	err := f.read(r, func(l *layer) error {
		// The bits may be padded to a multiple of 64.
		if err := f.array.DecodeLayer(r, l.bytes, (l.bits+63)/8); err != nil {
			return err
		}
		l.bytes = f.array.Size(len(f.layers) - 1)
		return nil
	})
	if err != nil {
		return err
	}
	return f.Save()
}

func commands(r types.RDBReader, key string, emit func(args ...string) error) error {
	var h header
	var sent []byte
	loader := paged.Loader{Command: "BF.LOADCHUNK", Key: key, Emit: emit}
	sendHeader := func() error {
		previous := sent
		switch sent = h.dump(); {
		case previous == nil:
			return loader.Send(paged.FirstIterator, sent)
		case !bytes.Equal(previous, sent):
			return loader.Send(extendIterator, sent)
		}
		return nil
	}
	err := h.read(r, func(l *layer) error {
		size, content := r.Stream()
		if l.bytes = size; !h.valid() {
			return cmp.Or(r.Err(), types.ErrRDBFormat)
		}
		if err := sendHeader(); err != nil {
			return err
		}
		return loader.SendLayer(content, size)
	})
	if err != nil {
		return err
	}
	return sendHeader()
}
