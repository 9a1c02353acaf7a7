package arraycmd

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/array"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// The functions in this file implement Command.Long, Command.Costly and Command.Probe. For
// malformed arguments they may return either result.

// elementsLong reports whether up to n elements are many or large.
func elementsLong(n uint64, rec engine.Record) bool {
	return collection.ElementsLong(0, int64(min(n, rec.Count)), rec)
}

// argumentsLong is Long for commands that access at most one element for each argument.
func argumentsLong(args [][]byte, rec engine.Record) bool {
	return elementsLong(uint64(len(args)-2), rec)
}

// rangeLen returns the number of positions between two bounds, of which "+" is the highest.
func rangeLen(first, last []byte) uint64 {
	if string(first) == "+" || string(last) == "+" {
		return array.All.Len()
	}
	return array.Range{First: min(indexOf(first), array.MaxIndex), Last: min(indexOf(last), array.MaxIndex)}.Len()
}

func rangeLong(args [][]byte, rec engine.Record) bool {
	return elementsLong(rangeLen(args[2], args[3]), rec)
}

func scanLong(args [][]byte, rec engine.Record) bool {
	n := rangeLen(args[2], args[3])
	if len(args) == 6 {
		n = min(n, indexOf(args[5]))
	}
	return elementsLong(n, rec)
}

func deleteRangeLong(args [][]byte, rec engine.Record) bool {
	n := uint64(0)
	for i := 2; i+1 < len(args) && n < rec.Count; i += 2 {
		n += min(rangeLen(args[i], args[i+1]), rec.Count)
	}
	return elementsLong(n, rec)
}

func lastItemsLong(args [][]byte, rec engine.Record) bool {
	return elementsLong(indexOf(args[2]), rec)
}

func manyIndexes(args [][]byte) bool { return len(args) > maxProbed }

func manyPositions(args [][]byte) bool { return rangeLen(args[2], args[3]) > collection.FewElements }

// hasPattern reports whether ARGREP may have a predicate that is slow even for a small array.
func hasPattern(args [][]byte) bool {
	return slices.ContainsFunc(args[4:], func(arg []byte) bool {
		return command.EqualFold(arg, "re") || command.EqualFold(arg, "glob")
	})
}

func infoLong(args [][]byte, _ engine.Record) bool { return len(args) > 2 }

// ringSize returns the size argument of ARRING, or 1 if it is invalid.
func ringSize(args [][]byte) uint64 {
	size, _ := types.ParseInt(args[2])
	return uint64(max(size, 1))
}

func ringLong(args [][]byte, rec engine.Record) bool {
	m, ok := array.MetaOf(&rec)
	return ok && m.NeedsResize(ringSize(args)) || argumentsLong(args, rec)
}

// maxProbed is the maximum number of arguments for which the event loop fetches elements itself.
const maxProbed = 64

// locator returns the index of the element that args[i] accesses. ok is false if the access needs
// more than a lookup.
type locator func(m *array.Meta, args [][]byte, i int) (index uint64, ok bool)

// probe returns Probe for a command that accesses one element for every stride-th argument, starting
// at args[from].
func probe(from, stride int, locate locator) func(*engine.Txn, engine.Key, *engine.Record, [][]byte, func([]byte)) bool {
	return func(t *engine.Txn, k engine.Key, rec *engine.Record, args [][]byte, cold func(sub []byte)) bool {
		m, ok := array.MetaOf(rec)
		ok = ok && len(args) <= maxProbed
		for i := from; ok && i < len(args); i += stride {
			var index uint64
			index, ok = locate(&m, args, i)
			ok = ok && m.Probe(t, k.Slot, rec.ID, index, cold)
		}
		return ok
	}
}

func namedIndex(_ *array.Meta, args [][]byte, i int) (uint64, bool) { return indexOf(args[i]), true }

// deletedIndex is the locator for deletions. It rejects the last element, because deleting that
// element requires a search for its predecessor.
func deletedIndex(m *array.Meta, args [][]byte, i int) (uint64, bool) {
	index := indexOf(args[i])
	return index, index+1 != m.Len()
}

func runIndex(_ *array.Meta, args [][]byte, i int) (uint64, bool) {
	return indexOf(args[2]) + uint64(i-3), true
}

func insertedIndex(m *array.Meta, _ [][]byte, i int) (uint64, bool) {
	return m.Next() + uint64(i-2), true
}

func ringIndex(m *array.Meta, args [][]byte, i int) (uint64, bool) {
	size := ringSize(args)
	return (m.Next()%size + uint64(i-3)) % size, !m.NeedsResize(size)
}
