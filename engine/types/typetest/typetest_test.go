package typetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/soak"
)

// elements returns n distinct elements, numbered from first.
func elements(first int64, n int) (list [][]byte) {
	for i := range int64(n) {
		list = append(list, fmt.Appendf(nil, "element %d", first+i))
	}
	return list
}

// coreWriters has a function for each core type that adds n elements to a value.
var coreWriters = map[keys.Type]func(t *engine.Txn, k engine.Key, n int) error{
	keys.TypeString: func(t *engine.Txn, k engine.Key, n int) error {
		rec, _, err := t.Get(k)
		if err != nil {
			return err
		}
		size := int64(len(rec.Value)) + int64(rec.Count)
		return types.SetString(t, k, bytes.Join(elements(size, n), nil), rec.ExpireAt)
	},
	keys.TypeList: func(t *engine.Txn, k engine.Key, n int) error {
		l, err := types.OpenList(t, k)
		if err != nil {
			return err
		}
		return l.Push(types.Right, elements(l.Len(), n)...)
	},
	keys.TypeSet: func(t *engine.Txn, k engine.Key, n int) error {
		s, err := types.OpenSet(t, k)
		if err != nil {
			return err
		}
		return errors.Join(errorOf(s.Add(elements(s.Len(), n))), s.Save())
	},
	keys.TypeZSet: func(t *engine.Txn, k engine.Key, n int) error {
		z, err := types.OpenZSet(t, k)
		if err != nil {
			return err
		}
		var scored []types.Scored
		for i, member := range elements(z.Len(), n) {
			scored = append(scored, types.Scored{Member: member, Score: float64(i)})
		}
		return errorOf(z.AddAll(scored, 0))
	},
	keys.TypeHash: func(t *engine.Txn, k engine.Key, n int) error {
		h, err := types.OpenHash(t, k)
		if err != nil {
			return err
		}
		fields, err := h.Len()
		return errors.Join(err, errorOf(h.SetAll(elements(2*fields, 2*n))), h.Save())
	},
	keys.TypeStream: func(t *engine.Txn, k engine.Key, n int) error {
		s, err := types.OpenStream(t, k)
		if err == nil && !s.Exists() {
			err = s.Create(0)
		}
		for ; n > 0 && err == nil; n-- {
			err = s.Add(types.StreamID{Ms: s.Len() + 1}, elements(0, 2))
		}
		if err != nil {
			return err
		}
		return s.Save()
	},
}

func TestCoreTypes(t *testing.T) {
	t.Parallel()
	for _, code := range keys.Types {
		t.Run(types.TypeName(code), func(t *testing.T) {
			t.Parallel()
			Run(t, code, map[string]Write{
				"small": func(t *engine.Txn, k engine.Key) error { return coreWriters[code](t, k, 3) },
				"large": func(t *engine.Txn, k engine.Key) error { return coreWriters[code](t, k, soak.Size(600, 1500)) },
			})
		})
	}
}

// A series of floats covers cases that package example omits: a code that is not extended, inline
// values, AfterCopy, and an RDB kind that is built into Redis, that of arrays. Its value is
//
//	copied(1) float(8) …
const floatsCode keys.Type = 14

const (
	arrayKind     = 28
	arrayVersion  = 14
	arrayFloatTag = 2
)

func init() {
	types.Register(types.Descriptor{
		Code: floatsCode, Name: "floats",
		Verify: func(rec engine.Record) (engine.Verifier, error) {
			if len(rec.Value)%8 != 1 {
				return nil, errors.New("partial float")
			}
			return nil, nil
		},
		Digest: func(d *types.Digest, t *engine.Txn, k engine.Key) error {
			rec, _, err := t.Get(k)
			d.Mix(rec.Value[1:])
			return err
		},
		AfterCopy: func(t *engine.Txn, k engine.Key) error {
			rec, _, err := t.Get(k)
			return errors.Join(err, t.Put(k, rec.Header, slices.Concat([]byte{1}, rec.Value[1:])))
		},
		RDB: types.RDBCodec{Kind: arrayKind, Version: arrayVersion, Encode: encodeFloats, Decode: decodeFloats},
	})
}

func appendFloat(t *engine.Txn, k engine.Key, f float64) error {
	rec, found, err := types.ReadRecord(t, k, floatsCode)
	if err != nil {
		return err
	}
	if !found {
		rec.Type, rec.Value = floatsCode, []byte{0}
	}
	return t.Put(k, rec.Header, binary.BigEndian.AppendUint64(slices.Clone(rec.Value), math.Float64bits(f)))
}

func encodeFloats(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	rec, _, err := t.Get(k)
	n := uint64(len(rec.Value) / 8)
	w.Uint(n)
	w.Uint(0) // no insert index
	for i := range n {
		w.Uint(i)
		w.Uint(arrayFloatTag)
		w.Float64(math.Float64frombits(binary.BigEndian.Uint64(rec.Value[1+8*i:])))
	}
	return err
}

func decodeFloats(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	n := r.Uint()
	if r.Uint() != 0 || n == 0 {
		return types.ErrRDBFormat
	}
	for i := range n {
		if r.Uint() != i || r.Uint() != arrayFloatTag {
			return types.ErrRDBFormat
		}
		if err := appendFloat(t, k, r.Float64()); err != nil {
			return err
		}
	}
	return nil
}

func writeFloat(t *engine.Txn, k engine.Key) error { return appendFloat(t, k, 1.5) }

func TestInlineType(t *testing.T) {
	t.Parallel()
	Run(t, floatsCode, map[string]Write{"one float": writeFloat})
}

func TestAfterCopy(t *testing.T) {
	t.Parallel()
	v := newValue(t, floatsCode, writeFloat)
	v.update(func(t *engine.Txn) error {
		return errors.Join(errorOf(types.Copy(t, v.key, v.neighbor)), errorOf(types.Rename(t, v.key, v.otherSlot)))
	}, v.key, v.otherSlot)
	if copied, renamed := v.record(v.neighbor).Value[0], v.record(v.otherSlot).Value[0]; copied != 1 || renamed != 0 {
		t.Errorf("AfterCopy ran %d times for Copy and %d times for Rename", copied, renamed)
	}
}

// TestBuiltInKind checks that a kind that is built into Redis has no tags, raises the RDB version,
// and is not written for Valkey, which does not define that kind.
func TestBuiltInKind(t *testing.T) {
	t.Parallel()
	v := newValue(t, floatsCode, writeFloat)
	payload, err := v.dump(math.MaxInt64)
	v.must(err)
	if want := "\x1c\x01\x00\x00\x02\x00\x00\x00\x00\x00\x00\xf8\x3f\x0e\x00"; string(payload[:len(payload)-8]) != want {
		t.Errorf("got the payload %x, want %x and a checksum", payload, want)
	}
	if stats, err := rdb.WriteFile(t.Context(), io.Discard, v.Store); err != nil || stats.Version != arrayVersion {
		t.Errorf("wrote a file of version %d, %v", stats.Version, err)
	}
	if _, err := rdb.WriteFileAs(t.Context(), io.Discard, v.Store, rdb.FormatValkey); !errors.Is(err, rdb.ErrUnsupported) {
		t.Errorf("a file for Valkey: got %v, want ErrUnsupported", err)
	}
}
