package paged

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/typetest"
)

// testCode is a type whose value is an array without further state.
const testCode keys.Type = 254

func withArray(t *engine.Txn, k engine.Key, fn func(a *Array) error) error {
	var a Array
	if _, _, err := a.Open(t, k, testCode); err != nil {
		return err
	}
	return fn(&a)
}

func init() {
	types.Register(types.Descriptor{
		Code: testCode, Name: "paged",
		Verify: func(rec engine.Record) (engine.Verifier, error) {
			var a Array
			_, err := a.Parse(&rec)
			return a.Verifier(nil), err
		},
		Digest: func(d *types.Digest, t *engine.Txn, k engine.Key) error {
			return withArray(t, k, func(a *Array) error { return a.Digest(d) })
		},
		RDB: types.RDBCodec{
			Module: "ex-paged0",
			Encode: func(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
				return withArray(t, k, func(a *Array) (err error) {
					w.Uint(uint64(a.Layers()))
					for layer := 0; layer < a.Layers() && err == nil; layer++ {
						err = a.EncodeLayer(w, layer)
					}
					return err
				})
			},
			Decode: func(r types.RDBReader, t *engine.Txn, k engine.Key) error {
				return withArray(t, k, func(a *Array) (err error) {
					for n := r.Uint(); n > 0 && err == nil; n-- {
						err = a.DecodeLayer(r, 0, MaxBytes)
					}
					return cmp.Or(err, a.Save(nil))
				})
			},
		},
	})
}

// addLayers appends layers with random writes, and compares each with a plain slice.
func addLayers(writes int, sizes ...int) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		return withArray(t, k, func(a *Array) error {
			rng := rand.New(rand.NewPCG(1, 2))
			first, model := a.Layers(), [][]byte(nil)
			for i, size := range sizes {
				if err := a.AddLayer(uint64(size)); err != nil {
					return err
				}
				model = append(model, make([]byte, size))
				for n := range writes {
					offset := rng.IntN(size)
					p := bytes.Repeat([]byte{byte(n % 3)}, min(size-offset, rng.IntN(4*PageSize)))
					if copy(model[i][offset:], p); n%2 == 0 {
						a.Write(first+i, uint64(offset), p)
					} else if err := a.WriteRange(first+i, uint64(offset), p); err != nil {
						return err
					}
				}
			}
			for i, want := range model {
				offset := rng.IntN(len(want))
				cached, scanned := make([]byte, len(want)), make([]byte, len(want)-offset)
				a.Preload([]PageID{PageOf(first+i, uint64(offset)), PageOf(first+i, 0)})
				a.Read(first+i, 0, cached)
				if err := a.ReadRange(first+i, uint64(offset), scanned); err != nil {
					return err
				}
				if !bytes.Equal(cached, want) || !bytes.Equal(scanned, want[offset:]) {
					return fmt.Errorf("layer %d differs from the model", i)
				}
			}
			return a.Save(nil)
		})
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, testCode, map[string]typetest.Write{
		"inline":  addLayers(5, 7, 300),
		"spilled": addLayers(30, 1000, 5001),
		"sparse":  addLayers(6, streamBytes+12345),
	})
}

// unreadable is a reader whose next field is a string of this size, which must not be read.
type unreadable struct {
	types.RDBReader
	size uint64
}

func (r unreadable) Stream() (uint64, io.Reader) { return r.size, iotest.ErrReader(io.ErrNoProgress) }
func (r unreadable) Err() error                  { return nil }

func TestDecodeLayerChecksTheSizeFirst(t *testing.T) {
	t.Parallel()
	for _, size := range []uint64{7, 17} {
		if err := new(Array).DecodeLayer(unreadable{size: size}, 8, 16); !errors.Is(err, types.ErrRDBFormat) {
			t.Errorf("size %d: got %v, want ErrRDBFormat", size, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	typetest.Fuzz(f, map[string]typetest.Write{"inline": addLayers(5, 7, 300), "sparse": addLayers(2, 9000)})
}

func TestLayout(t *testing.T) {
	t.Parallel()
	for size, want := range map[uint64]string{
		3:    "020203000100000273\n",
		5000: "0202882773\n0000000000000000: 0001...\n0001000000000027: 0000000000000002...\n",
	} {
		got := typetest.Layout(t, func(t *engine.Txn, k engine.Key) error {
			return withArray(t, k, func(a *Array) error {
				err := cmp.Or(a.AddLayer(2), a.AddLayer(size))
				a.SetByte(0, 1, 1)
				a.SetByte(1, size-1, 2)
				return cmp.Or(err, a.Save([]byte("s")))
			})
		})
		if got != want {
			t.Errorf("a layer of %d bytes is stored as %q, want %q", size, got, want)
		}
	}
}
