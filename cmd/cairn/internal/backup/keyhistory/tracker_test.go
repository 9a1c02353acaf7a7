package keyhistory

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// A deletion that follows the write of an equal value is a rename, unless the record is sorted.
func TestSortedRecordHasNoRenames(t *testing.T) {
	t.Parallel()
	var sorted [][]byte
	for i := range 30 {
		sorted = append(sorted, keys.AppendMeta(nil, 1, 0, fmt.Append(nil, i)))
	}
	slices.SortFunc(sorted, bytes.Compare)
	deleted, h := sorted[1], keys.Header{Type: keys.TypeString}
	for n, wantRename := range map[int]bool{2: true, len(sorted): false} {
		var b pebble.Batch
		var err error
		for _, key := range sorted[:n] {
			if bytes.Equal(key, deleted) {
				err = errors.Join(err, b.Delete(key, nil))
			} else {
				err = errors.Join(err, b.Set(key, append(h.Append(nil), 'v'), nil))
			}
		}
		p, _ := keys.Parse(deleted)
		before := newVersion(h, []byte("v"))
		tr := tracker{name: p.Name, slot: p.Slot, versions: map[uint8]*version{0: before}}
		var e effects
		r := wal.Record{Kind: wal.KindBatch, Payload: append([]byte{byte(n)}, b.Repr()[batchrepr.HeaderLen:]...)}
		if err = errors.Join(err, tr.applyOps(&r, before, &e)); err != nil || !e.deleted || (e.movedTo != nil) != wantRename {
			t.Errorf("%d operations: got %+v, %v", n, e, err)
		}
	}
}
