package lsm

import (
	"errors"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/keys"
)

// TestLookupAfterChanges looks files up by the extents that they had before they were moved,
// excised or replaced.
func TestLookupAfterChanges(t *testing.T) {
	t.Parallel()
	d := &DB{o: testOptions(vfs.NewMem()), comparer: comparer}
	d.fs = storefs.New(d.o.FS, storefs.Options{Failure: d.o.Failure, Dir: d.o.Dir})
	po := d.pebbleOptions()
	po.DisableAutomaticCompactions = true
	db, err := d.fs.OpenPebble(po)
	must(t, err)
	defer db.Close()
	fill := func(from, to uint16) error {
		for slot := from; slot < to; slot++ {
			must(t, db.Set(keys.AppendMeta(nil, slot, 0, nil), make([]byte, 100), pebble.NoSync))
		}
		return db.Flush()
	}
	compact := func() error { return db.Compact(t.Context(), []byte{0}, []byte{1}, false) }
	must(t, errors.Join(fill(0, 10), fill(10, 20), fill(30, 31)))
	stale := NewFiles(db, d.fs, d.o.Dir)
	seen, err := stale.List()
	must(t, err)
	for step, change := range []func() error{
		compact,
		func() error {
			return db.Excise(t.Context(), pebble.KeyRange{Start: keys.AppendSlot(nil, 3), End: keys.AppendSlot(nil, 5)})
		},
		func() error { return fill(8, 25) },
		compact,
	} {
		must(t, change())
		fresh := NewFiles(db, d.fs, d.o.Dir)
		current, err := fresh.List()
		must(t, err)
		sizes := map[string]int64{}
		for _, f := range current {
			sizes[f.Name] = f.Size
		}
		seen = append(seen, current...)
		for _, f := range seen {
			got, live, err := stale.Lookup(f.Name)
			must(t, err)
			want, _, err := fresh.Lookup(f.Name)
			must(t, err)
			if live != (sizes[f.Name] > 0) || got.Size != sizes[f.Name] || !reflect.DeepEqual(got, want) || live && isDataFile(f.Name) && got.Keys == nil {
				t.Errorf("step %d, %s: got %+v, live: %t; want %+v", step, f.Name, got, live, want)
			}
		}
	}
}
