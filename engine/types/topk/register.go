package topk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/maphash"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

func init() {
	types.Register(types.Descriptor{
		Code: Code, Name: "TopK-TYPE", Verify: verify, Digest: digest,
		RDB: types.RDBCodec{
			Module: "TopK-TYPE", Version: rdbVersion,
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
	if err != nil {
		return nil, err
	}
	if rec.ID == 0 {
		return nil, errors.New("top-k sketch is not spread")
	}
	return &verifier{pages: s.array.Verifier(nil), items: s.items, longest: s.longest, seed: maphash.MakeSeed()}, nil
}

// verifier checks in constant memory that the heap, the positions, the items and the hashes agree.
// Each property of an item is stored in two places. The verifier adds the property's checksum to
// balance for one copy and subtracts it for the other. The order of the heap is not checked,
// because Redis does not always maintain it.
type verifier struct {
	pages          engine.Verifier
	items, longest uint32
	seen           uint32 // items
	seed           maphash.Seed
	balance        uint64
}

// itemProperty is one property of the item with the given number.
type itemProperty struct {
	number, position, fingerprint, length uint32
	hash                                  string
}

func (v *verifier) sum(f itemProperty) uint64 { return maphash.Comparable(v.seed, f) }

func (v *verifier) Sub(sub, value []byte) error {
	switch {
	case bytes.HasPrefix(sub, []byte(hashPrefix)) && len(value) == numberLen:
		v.balance += v.sum(itemProperty{number: binary.BigEndian.Uint32(value), hash: string(sub)})
	case bytes.HasPrefix(sub, []byte(itemPrefix)):
		if v.seen++; !bytes.Equal(sub, itemKey(v.seen)) || len(value) > int(v.longest) {
			return errors.New("top-k sketch has an unexpected item")
		}
		v.balance -= v.sum(itemProperty{number: v.seen, hash: string(hashKey(value))})
		v.balance -= v.sum(itemProperty{number: v.seen, fingerprint: fingerprintOf(value), length: uint32(len(value))})
	default:
		if err := v.pages.Sub(sub, value); err != nil {
			return err
		}
		v.page(paged.PageID(binary.BigEndian.Uint64(sub)), value)
	}
	return nil
}

func (v *verifier) page(id paged.PageID, p []byte) {
	switch heap, positions := paged.PageOf(heapLayer, 0), paged.PageOf(positionLayer, 0); {
	case id >= positions:
		for number := uint32(id-positions)*(paged.PageSize/positionLen) + 1; len(p) > 0; number, p = number+1, p[positionLen:] {
			if position := binary.LittleEndian.Uint32(p); position != 0 {
				v.balance -= v.sum(itemProperty{number: number, position: position})
			}
		}
	case id >= heap:
		for position := uint32(id-heap)*(paged.PageSize/entryLen) + 1; len(p) > 0; position, p = position+1, p[entryLen:] {
			if e := decodeEntry(p); e != (entry{}) {
				v.balance += v.sum(itemProperty{number: e.number, position: position})
				v.balance += v.sum(itemProperty{number: e.number, fingerprint: e.fingerprint, length: e.length})
			}
		}
	}
}

func (v *verifier) End() error {
	if v.seen != v.items || v.balance != 0 {
		return errors.New("top-k sketch's heap does not match its items")
	}
	return v.pages.End()
}

// digest omits the numbers of the items, because serialization does not preserve them.
func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	buf := s.params.appendTo(nil)
	d.Mix(buf)
	err = s.array.Scan(bucketLayer, 0, s.array.Size(bucketLayer), func(offset uint64, p []byte) bool {
		buf = append(binary.BigEndian.AppendUint64(buf[:0], offset), p...)
		d.Mix(buf)
		return true
	})
	if err != nil {
		return err
	}
	entries, err := s.entries()
	for i := 0; i < len(entries) && err == nil; i++ {
		d.Mix(binary.BigEndian.AppendUint32(buf[:0], entries[i].count))
		err = s.withItem(entries[i].number, d.Mix)
	}
	return err
}
