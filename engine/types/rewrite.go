package types

import "github.com/cairndb/cairn/engine"

// isLargeFraction reports whether writing a collection of total elements under a new ID is cheaper
// than changing n of them in place.
func isLargeFraction(n, total int64) bool { return n >= BulkThreshold && 2*n >= total-n }

// shouldRewrite reports whether to remove n elements from a spread collection by rewriting the
// others under a new ID, instead of making the deletions d. A rewrite needs disk space, whereas the
// deletions need memory.
func shouldRewrite(t *engine.Txn, slot uint16, rec *engine.Record, n int64, d engine.Deletes) bool {
	large, fit := isLargeFraction(n, int64(rec.Count)), t.DeletesFit(d)
	if fit && !large {
		return false
	}
	rest := rec.Bytes / max(rec.Count, 1) * (rec.Count - min(uint64(n), rec.Count))
	if fit {
		return rest == 0 || t.HasDiskSpace(rest)
	}
	return t.ShouldRebuild(slot, rec.ID, rest, d) || large
}

// relocateFor prepares for the deletions d. If they do not fit in memory, it copies the collection
// to a new ID, which it stores in rec. The transaction commits writes under that ID in parts, until
// it writes the record or deletes a range.
func relocateFor(t *engine.Txn, slot uint16, rec *engine.Record, d engine.Deletes) (moved bool, err error) {
	if !t.ShouldRebuild(slot, rec.ID, rec.Bytes, d) {
		return false, nil
	}
	old := rec.ID
	if rec.ID, err = t.NewID(slot); err != nil {
		return false, err
	}
	return true, copySubs(t, slot, old, slot, rec.ID, nil)
}

// deletesOf describes the deletion of n sub-keys of the given length.
func deletesOf(n int64, length int) engine.Deletes {
	return engine.Deletes{Count: int(n), Bytes: int(n) * length}
}

// meanLen returns the mean length of names.
func meanLen(names [][]byte) (n int) {
	for _, name := range names {
		n += len(name)
	}
	return n / max(len(names), 1)
}

// nameSet holds the names of the elements to remove.
type nameSet map[string]struct{}

func newNameSet(list [][]byte) nameSet {
	n := make(nameSet, len(list))
	for _, name := range list {
		n[string(name)] = struct{}{}
	}
	return n
}

func (n nameSet) has(name []byte) bool {
	_, has := n[string(name)]
	return has
}
