package paged

import (
	"bytes"
	"crypto/sha1"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// streamBytes is the amount of a serialized layer that is in memory at a time.
const streamBytes = 256 << 10

// EncodeLayer writes a layer as one string field. It is compressed if the array is mostly empty.
func (a *Array) EncodeLayer(w types.RDBWriter, layer int) error {
	sparse := a.header.ID != 0 && a.header.Bytes < a.total/2
	return w.Extents(a.sizes[layer], sparse, func(yield func(offset uint64, p []byte) bool) error {
		return a.Scan(layer, 0, a.sizes[layer], yield)
	})
}

// DecodeLayer reads a string field into a new layer. A compressed field can be far larger than the
// request that holds it. DecodeLayer therefore rejects a size outside [minSize, maxSize] before it
// reads the contents, and returns engine.ErrTooLarge if the nonzero pages exceed what a transaction
// may write.
func (a *Array) DecodeLayer(r types.RDBReader, minSize, maxSize uint64) error {
	size, content := r.Stream()
	if r.Err() != nil {
		return r.Err()
	}
	if size < minSize || size > maxSize {
		return types.ErrRDBFormat
	}
	if err := a.AddLayer(size); errors.Is(err, ErrTooLarge) {
		return types.ErrRDBFormat
	} else if err != nil {
		return err
	}
	return EachNonzero(content, size, func(offset uint64, p []byte) error {
		if a.header.Bytes/storedPageBytes > engine.MaxTxnBytes/PageSize {
			return engine.ErrTooLarge
		}
		return a.WriteRange(len(a.sizes)-1, offset, p)
	})
}

// EachNonzero reads size bytes in parts, and calls fn for the parts that are not entirely zero.
func EachNonzero(content io.Reader, size uint64, fn func(offset uint64, p []byte) error) error {
	buf := make([]byte, min(size, streamBytes))
	for offset := uint64(0); offset < size; offset += streamBytes {
		p := buf[:min(size-offset, streamBytes)]
		if _, err := io.ReadFull(content, p); err != nil {
			return err
		}
		if IsZero(p) {
			continue
		}
		if err := fn(offset, p); err != nil {
			return err
		}
	}
	return nil
}

// Digest adds the sizes and contents of the layers to d, in time proportional to the stored pages.
func (a *Array) Digest(d *types.Digest) error {
	for layer, size := range a.sizes {
		h := sha1.New()
		number := binary.BigEndian.AppendUint64(nil, size)
		h.Write(number)
		err := a.Scan(layer, 0, size, func(offset uint64, p []byte) bool {
			h.Write(binary.BigEndian.AppendUint64(number[:0], offset))
			h.Write(p)
			return true
		})
		if err != nil {
			return err
		}
		d.Mix(h.Sum(nil))
	}
	return nil
}

// Verifier returns the verifier for the sub-keys of a parsed record. extra receives those that
// start with ExtraPrefix. It may be nil if the owner stores none.
func (a *Array) Verifier(extra engine.Verifier) engine.Verifier { return verifier{a, extra} }

// Verify implements Descriptor.Verify for an owner that has no sub-keys of its own.
func (a *Array) Verify(rec *engine.Record, parseState func([]byte) error) (engine.Verifier, error) {
	if err := a.Inspect(rec, rec.Type, parseState); err != nil {
		return nil, err
	}
	return a.Verifier(nil), nil
}

type verifier struct {
	a     *Array
	extra engine.Verifier
}

func (v verifier) Sub(sub, value []byte) error {
	if v.extra != nil && bytes.HasPrefix(sub, []byte(ExtraPrefix)) {
		return v.extra.Sub(sub, value)
	}
	if len(sub) != subLen || len(value) != PageSize {
		return fmt.Errorf("invalid page: %d bytes with a sub-key of %d bytes", len(value), len(sub))
	}
	id := PageID(binary.BigEndian.Uint64(sub))
	switch {
	case id.layer() >= len(v.a.sizes) || id.offset() >= v.a.sizes[id.layer()]:
		return fmt.Errorf("page %x is outside the array", sub)
	case IsZero(value):
		return fmt.Errorf("page %x is stored but empty", sub)
	case !IsZero(value[min(PageSize, v.a.sizes[id.layer()]-id.offset()):]):
		return fmt.Errorf("page %x has data after the end of its layer", sub)
	}
	return nil
}

func (v verifier) End() error {
	if h := &v.a.header; h.ID != 0 && h.Count != v.a.pageCount() {
		return fmt.Errorf("the header counts %d pages, but the layers have %d", h.Count, v.a.pageCount())
	}
	if v.extra != nil {
		return v.extra.End()
	}
	return nil
}
