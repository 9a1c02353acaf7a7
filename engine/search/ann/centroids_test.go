package ann

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

func TestUnloadedCentroids(t *testing.T) {
	t.Parallel()
	rng, kv := newRand(t), &sortedKV{}
	const partitions, rowSize = 200, 816 // rows straddle three chunks
	var table []byte
	for range partitions * rowSize {
		table = append(table, byte(rng.Uint32()))
	}
	for value := range slices.Chunk(table, chunkBytes) {
		kv.keys, kv.values = append(kv.keys, appendKey(nil, centroidsPrefix, uint32(len(kv.keys)))), append(kv.values, value)
	}
	rows := centroidRows{kv: kv, count: partitions, rowSize: rowSize}
	for _, i := range rng.Perm(partitions) {
		if !bytes.Equal(rows.row(i), table[i*rowSize:][:rowSize]) {
			t.Fatalf("partition %d differs; error %v", i, rows.err)
		}
	}
	if held := cap(rows.window); held > 2*windowBytes {
		t.Errorf("the reader holds %d bytes", held)
	}
	kv.values[1] = kv.values[1][1:]
	for i := range partitions {
		rows.row(i)
	}
	if _, err := (&Reader{centroids: rows, frameList: []frame{{}}}).partition(0); !errors.Is(err, ErrCorrupt) {
		t.Errorf("with a truncated chunk: got error %v", err)
	}
}
