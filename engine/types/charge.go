package types

import "github.com/cairndb/cairn/engine"

// ElementOverhead is the approximate memory, in bytes, that holding a copy of an element in a slice
// or a map takes in addition to the element itself.
const ElementOverhead = 96

// chargeElements charges for copies of n elements of the collection whose record is rec.
func chargeElements(t *engine.Txn, rec *engine.Record, n int64) error {
	size := int64(rec.Spread()/max(rec.Count, 1)) + ElementOverhead
	return t.Charge(int(min(n, int64(rec.Count)) * size))
}
