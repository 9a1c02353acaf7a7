package btree

import (
	"encoding/binary"
	"testing"
)

func TestEveryEntryHasOneTicket(t *testing.T) {
	t.Parallel()
	for _, size := range []uint32{0, 1, leafEntries, 1000, 80_000} {
		for _, stride := range []uint32{1, 2654435761} { // sequential and scattered inserts
			var tree Tree
			key := func(i uint32) []byte { return binary.BigEndian.AppendUint32(nil, i*stride) }
			check := func() {
				t.Helper()
				seen, hits := map[string]bool{}, 0
				for ticket := range tree.Tickets() {
					if k, found := tree.KeyOfTicket(ticket); found {
						seen[string(k)] = true
						hits++
					}
				}
				if hits != tree.Len() || len(seen) != hits {
					t.Errorf("size %d, stride %d: got %d tickets for %d keys, want %d", size, stride, hits, len(seen), tree.Len())
				}
			}
			for i := range size {
				tree.Put(key(i), nil, 0, 0)
			}
			check()
			for i := range size * 9 / 10 {
				tree.Delete(key(i))
			}
			check()
		}
	}
}
