package types

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// buffered has an operation for each handle that buffers changes. Each adds element i, and returns
// the handle unsaved.
var buffered = map[string]func(t *engine.Txn, k engine.Key, i int) (engine.Handle, error){
	"hash": func(t *engine.Txn, k engine.Key, i int) (engine.Handle, error) {
		h, err := OpenHash(t, k)
		if err == nil {
			_, err = h.Set(longName(i), longName(i), false)
		}
		return &h, err
	},
	"set": func(t *engine.Txn, k engine.Key, i int) (engine.Handle, error) {
		s, err := OpenSet(t, k)
		if err == nil {
			_, err = s.Insert([][]byte{longName(i)})
		}
		return &s, err
	},
	"timed set": func(t *engine.Txn, k engine.Key, i int) (engine.Handle, error) {
		s, err := OpenSet(t, k)
		if err == nil {
			_, err = s.Add([][]byte{longName(i)})
		}
		if err == nil {
			_, err = s.SetExpiry(longName(i), 5_000_000, Always)
		}
		return &s, err
	},
	"sorted set": func(t *engine.Txn, k engine.Key, i int) (engine.Handle, error) {
		z, err := OpenZSet(t, k)
		if err == nil {
			_, err = z.Add(longName(i), float64(i), 0)
		}
		return &z, err
	},
	"stream": func(t *engine.Txn, k engine.Key, i int) (engine.Handle, error) {
		s, err := OpenStream(t, k)
		if err == nil && !s.Exists() {
			err = s.Create(0)
		}
		if err != nil {
			return nil, err
		}
		id := StreamID{Ms: uint64(i + 1)}
		g, err := s.CreateGroup(longName(i), id, 0)
		if err != nil {
			return nil, err
		}
		c, _, consumerErr := g.CreateConsumer([]byte("c"))
		m, _, tableErr := s.OpenIdempotency()
		if err := errors.Join(consumerErr, tableErr); err != nil {
			return nil, err
		}
		return s, errors.Join(s.Add(id, [][]byte{{'f'}, longName(i)}), g.AddPending(c, id, 1, 1), m.Add(NewIdempotencyKey(nil, longName(i)), id, 1))
	},
}

// longName is long enough for a few elements to spread a collection.
func longName(i int) []byte { return bytes.Repeat(fmt.Append(nil, i, " "), 200) }

// TestChangesAreSavedWithoutSave compares the stored data with that of a caller that calls Save.
// One transaction changes more keys than it keeps dirty handles for, and each of them repeatedly.
func TestChangesAreSavedWithoutSave(t *testing.T) {
	t.Parallel()
	for name, add := range buffered {
		var stored [2]string
		for saves := range stored {
			s := openClocked(t, newClock())
			var all []engine.Key
			for i := range 40 {
				all = append(all, s.Key(fmt.Sprint("k", i)))
			}
			err := s.Update(func(tx *engine.Txn) error {
				for i := range 8 * len(all) {
					h, err := add(tx, all[i/2%len(all)], i)
					if err == nil && saves == 1 {
						err = h.Save()
					}
					if err != nil {
						return err
					}
				}
				_, err := tx.Delete(all[len(all)-1])
				return err
			}, all...)
			if err == nil {
				err = s.View(func(tx *engine.Txn) error {
					for _, k := range all {
						stored[saves] += dumpKey(t, tx, k)
					}
					return nil
				}, all...)
			}
			if err != nil {
				t.Fatal(name, err)
			}
			checkStore(t, s)
		}
		if stored[0] != stored[1] {
			t.Errorf("%s: got %.500s, want %.500s", name, stored[0], stored[1])
		}
	}
}
