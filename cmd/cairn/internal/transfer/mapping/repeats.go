package mapping

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"os"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

const (
	repeatPartitions = 256
	repeatMemory     = 16 << 20 // bytes, for the buffers and again for a partition's distinct keys
)

// Repeats finds the keys that occur more than once, exactly and in bounded memory. It partitions
// the keys by their hash, spills them to a temporary file if there are many, and then searches one
// partition at a time.
type Repeats struct {
	memory     int
	seed       maphash.Seed
	partitions [repeatPartitions]partition
	file       *os.File
	size       int64 // of the file
}

// partition is a sequence of entries: a position and the length of a key as varints, and the key.
type partition struct {
	spilled []extent
	buf     []byte
}

type extent struct{ offset, size int64 }

// NewRepeats returns an empty set, which must be closed.
func NewRepeats() *Repeats { return &Repeats{memory: repeatMemory, seed: maphash.MakeSeed()} }

// Add records that a key occurs at a position.
func (r *Repeats) Add(key string, position uint64) (err error) {
	p := &r.partitions[maphash.String(r.seed, key)%repeatPartitions]
	p.buf = append(binary.AppendUvarint(binary.AppendUvarint(p.buf, position), uint64(len(key))), key...)
	limit := r.memory / repeatPartitions
	if len(p.buf) < limit {
		return nil
	}
	if r.file == nil {
		if r.file, err = dataset.TempFile(); err != nil {
			return err
		}
	}
	if _, err := r.file.Write(p.buf); err != nil {
		return fmt.Errorf("failed to save the names of the keys (TMPDIR selects the directory): %w", err)
	}
	p.spilled = append(p.spilled, extent{r.size, int64(len(p.buf))})
	r.size += int64(len(p.buf))
	if p.buf = p.buf[:0]; cap(p.buf) > 2*limit {
		p.buf = nil
	}
	return nil
}

// Each calls fn for every occurrence of a key but the first, with the position of the first.
func (r *Repeats) Each(ctx context.Context, fn func(key string, first, again uint64)) error {
	seen := map[string]uint64{}
	for i := range r.partitions {
		if err := cmp.Or(context.Cause(ctx), r.search(ctx, &r.partitions[i], seen, fn)); err != nil {
			return err
		}
	}
	return nil
}

// search finds the repeats in a partition. Keys that do not fit in seen are partitioned again.
func (r *Repeats) search(ctx context.Context, p *partition, seen map[string]uint64, fn func(string, uint64, uint64)) error {
	const entryOverhead = 48 // bytes
	overflow := &Repeats{memory: r.memory, seed: maphash.MakeSeed()}
	defer overflow.Close()
	used := 0
	err := r.entries(p, func(key []byte, position uint64) error {
		switch first, repeated := seen[string(key)]; {
		case repeated:
			fn(string(key), first, position)
		case used > r.memory:
			return overflow.Add(string(key), position)
		default:
			seen[string(key)] = position
			used += len(key) + entryOverhead
		}
		return nil
	})
	if clear(seen); err != nil || used <= r.memory {
		return err
	}
	return overflow.Each(ctx, fn)
}

func (r *Repeats) entries(p *partition, fn func(key []byte, position uint64) error) error {
	var buf []byte
	for _, e := range p.spilled {
		buf = slices.Grow(buf[:0], int(e.size))[:e.size]
		if _, err := r.file.ReadAt(buf, e.offset); err != nil {
			return err
		}
		if err := decodeEntries(buf, fn); err != nil {
			return err
		}
	}
	return decodeEntries(p.buf, fn)
}

func decodeEntries(buf []byte, fn func(key []byte, position uint64) error) (err error) {
	for len(buf) > 0 && err == nil {
		position, n := binary.Uvarint(buf)
		size, m := binary.Uvarint(buf[n:])
		buf = buf[n+m:]
		err, buf = fn(buf[:size], position), buf[size:]
	}
	return err
}

// Close frees the temporary file.
func (r *Repeats) Close() {
	if r.file != nil {
		_ = r.file.Close()
	}
}
