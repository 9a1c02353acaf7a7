package topk

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// Access is an operation on items.
type Access uint8

// The operations that Probe supports.
const (
	Querying Access = iota // Sketch.Contains
	Counting               // Sketch.Count
	Adding                 // Sketch.Add
)

const (
	maxProbedItems = 32
	maxProbedBytes = 1 << 10 // of one item
	// maxProbedK is the largest k for which Probe fetches the entire heap.
	maxProbedK = 256
)

// Probe calls cold with each sub-key that an operation on the items would read from disk. It must
// be called again when those sub-keys are in memory. rec is the record of k. Probe reports false if
// rec is not a sketch, or if the reads are too many or cannot be predicted.
func Probe(t *engine.Txn, k engine.Key, rec *engine.Record, access Access, items [][]byte, cold func(sub []byte)) bool {
	if rec.Type != Code || len(items) > maxProbedItems {
		return false
	}
	s := new(Sketch)
	if state, err := s.array.Probe(t, k, rec, cold); err != nil || s.setState(state) != nil {
		return false
	}
	// The item that an addition expels depends on the random results of earlier ones.
	if access == Adding && (len(items) > 1 || s.params.K > maxProbedK || s.longest > maxProbedBytes) {
		return false
	}
	need := func(sub []byte) {
		if !t.SubReady(k.Slot, rec.ID, sub) {
			cold(sub)
		}
	}
	for _, item := range items {
		if len(item) > maxProbedBytes {
			return false
		}
		need(hashKey(item))
	}
	if access == Querying {
		return true
	}
	if root := s.entry(0); access == Adding {
		if root.number != 0 {
			need(itemKey(root.number))
		}
		for _, layer := range [...]int{heapLayer, positionLayer} {
			for offset := uint64(0); offset < s.array.Size(layer); offset += paged.PageSize {
				s.array.Byte(layer, offset)
			}
		}
	}
	return s.params.grid().Probe(&s.array, items) && s.array.Err() == nil
}
