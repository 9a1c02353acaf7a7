package engine

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// A scan does not read a separated value whose summary meets its need, or whose name it rejects.

func (f *ScanFilter) need() Need {
	switch {
	case f.NamesOnly:
		return NeedExistence
	case f.TypesOnly:
		return NeedSize
	}
	return NeedValue
}

// skipsValue implements tables.Scanner.SkipValue.
func (w *metaIter) skipsValue(key []byte, s keys.Summary) bool {
	if w.need.skip(w.allLive).Has(s) {
		w.tables.last = s
		return true
	}
	p, _ := keys.Parse(key)
	return w.match != nil && !w.match(p.Name)
}

// skipped returns the summary of the current record if that replaces its value, and otherwise the
// zero Summary. A record that is skipped has not expired.
func (w *metaIter) skipped() keys.Summary {
	if w.need == NeedValue {
		return keys.Summary{}
	}
	if w.it.FromStore() {
		if s := lsm.Summary(w.it.Store); w.need.skip(w.allLive).Has(s) {
			return s
		}
	} else if value, _ := w.it.Value(); len(value) == 0 && w.tables != nil { // only Pebble can fail
		compare := func(o writeset.Op, key []byte) int { return bytes.Compare(o.Key, key) }
		if i, found := slices.BinarySearchFunc(w.tables.ops, w.it.Key(), compare); found {
			return w.tables.summaries[i]
		}
	}
	return keys.Summary{}
}
