package topk

import (
	"encoding/binary"
	"io"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// rdbVersion is the version of the serialized form:
//
//	integers   k, width, depth
//	float      decay
//	string     the buckets, as they are stored
//	string     the heap: k times fingerprint(4) length(4) unused(8) count(4) unused(4)
//	k strings  the item at each position of the heap, if any, followed by a zero byte
const rdbVersion = 0

const rdbEntryLen = 24

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	w.Uint(s.params.K)
	w.Uint(s.params.Width)
	w.Uint(s.params.Depth)
	w.Float64(s.params.Decay)
	if err := s.array.EncodeLayer(w, bucketLayer); err != nil {
		return err
	}
	if err := t.Charge(int(s.params.K) * numberLen); err != nil {
		return err
	}
	numbers := make([]uint32, s.params.K)
	sparse := uint64(s.items) < s.params.K/2
	err = w.Extents(s.params.K*rdbEntryLen, sparse, func(yield func(offset uint64, p []byte) bool) error {
		var p [rdbEntryLen]byte
		return s.eachEntry(func(position uint64, e entry) bool {
			numbers[position] = e.number
			binary.LittleEndian.PutUint32(p[:], e.fingerprint)
			binary.LittleEndian.PutUint32(p[4:], e.length)
			binary.LittleEndian.PutUint32(p[16:], e.count)
			return yield(position*rdbEntryLen, p[:])
		})
	})
	var buf []byte
	for i := 0; i < len(numbers) && err == nil && w.Err() == nil; i++ {
		if buf = buf[:0]; numbers[i] != 0 {
			err = s.withItem(numbers[i], func(item []byte) { buf = append(buf, item...) })
		}
		buf = append(buf, 0)
		w.Bytes(buf)
	}
	return err
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	p := Params{K: r.Uint(), Width: r.Uint(), Depth: r.Uint(), Decay: r.Float64()}
	if r.Version() != rdbVersion || !p.valid() {
		return types.ErrRDBFormat
	}
	s, err := newSketch(t, k, p)
	if err != nil {
		return err
	}
	if err := s.array.DecodeLayer(r, p.grid().Size(), p.grid().Size()); err != nil {
		return err
	}
	if err := s.addLayers(); err != nil {
		return err
	}
	if err := t.Charge(int(p.K) * entryLen); err != nil {
		return err
	}
	if err := readItems(r, p.K, s.restoreItem); err != nil {
		return err
	}
	return s.save()
}

// readItems reads a heap of k entries, and calls fn for those that have an item.
func readItems(r types.RDBReader, k uint64, fn func(position uint64, item []byte, count uint32) error) error {
	entries, err := readHeap(r, k)
	if err != nil {
		return err
	}
	for position, e := range entries {
		item := r.Bytes()
		if len(item) == 0 || item[len(item)-1] != 0 {
			return types.ErrRDBFormat
		}
		if item = item[:len(item)-1]; len(item) == 0 && e == (entry{}) {
			continue
		}
		if err := fn(uint64(position), item, e.count); err != nil {
			return err
		}
	}
	return nil
}

// readHeap reads the counts and fingerprints of the k entries.
func readHeap(r types.RDBReader, k uint64) (entries []entry, err error) {
	size, content := r.Stream()
	if r.Err() != nil || size != k*rdbEntryLen {
		return nil, types.ErrRDBFormat
	}
	var p [rdbEntryLen]byte
	entries = make([]entry, 0, k)
	for range k {
		if _, err := io.ReadFull(content, p[:]); err != nil {
			return nil, err
		}
		entries = append(entries, entry{fingerprint: binary.LittleEndian.Uint32(p[:]), count: binary.LittleEndian.Uint32(p[16:])})
	}
	return entries, nil
}

// restoreItem stores an item at an unused position of the heap. Its fingerprint and length are
// derived from the item rather than taken from the input.
func (s *Sketch) restoreItem(position uint64, item []byte, count uint32) error {
	hash := hashKey(item)
	if number, err := s.lookup(hash); err != nil {
		return err
	} else if number != 0 {
		return types.ErrRDBFormat
	}
	s.items++
	s.setEntry(position, entry{count, s.items, fingerprintOf(item), uint32(len(item))})
	return s.putItem(s.items, hash, item)
}
