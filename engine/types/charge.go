package types

import "github.com/cairndb/cairn/engine"

// ElementOverhead is the approximate memory, in bytes, that a copy of an element needs in a slice
// or a map, in addition to the element's own bytes.
const ElementOverhead = 96

// chargeElements charges the transaction for the memory of copies of n elements of the collection
// whose record is rec.
func chargeElements(t *engine.Txn, rec *engine.Record, n int64) error {
	size := int64(rec.Spread()/max(rec.Count, 1)) + ElementOverhead
	return t.Charge(int(min(n, int64(rec.Count)) * size))
}
