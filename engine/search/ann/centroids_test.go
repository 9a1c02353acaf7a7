package ann

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

func TestUnloadedCentroids(t *testing.T) {
	t.Parallel()
	c, rng := Config{Dim: 768}, newRand(t)
	table, kv := c.centroidTable(), &sortedKV{}
	const partitions = 200 // rows straddle three chunks
	for range partitions * table.rowSize {
		table.data = append(table.data, byte(rng.Uint32()))
	}
	for value := range slices.Chunk(table.data, chunkBytes) {
		kv.keys, kv.values = append(kv.keys, appendKey(nil, centroidsPrefix, uint32(len(kv.keys)))), append(kv.values, value)
	}
	r := &Reader{config: c, kv: kv, centroids: centroidRows{kv: kv, count: partitions, window: c.centroidTable()}}
	for _, i := range rng.Perm(partitions) {
		if !bytes.Equal(r.centroids.centroid(i), table.centroid(i)) || r.centroids.vectors(i) != table.vectors(i) {
			t.Fatalf("partition %d differs; error %v", i, r.centroids.err)
		}
	}
	if held := cap(r.centroids.window.data); held > 2*windowBytes {
		t.Errorf("the reader holds %d bytes", held)
	}
	kv.values[1] = kv.values[1][1:]
	for i := range partitions {
		r.centroids.centroid(i)
	}
	if err := r.readCodes(r.kv.Cursor(), 0, nil); !errors.Is(err, ErrCorrupt) {
		t.Errorf("with a truncated chunk: got error %v", err)
	}
}
