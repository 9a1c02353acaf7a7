package tables

// mirror keeps an item for each file of a list, from one version to the next.
//
// It finds the changes by comparing addresses, which takes nanoseconds per file and touches no
// metadata. Pebble's events would be no substitute: they omit excisions, and the blob files that a
// compaction drops.
type mirror[F, T any] struct {
	// items is in the order of the list. It is replaced rather than modified, so layouts share it.
	items      []T
	byID       map[fileID]T
	ids, spare []fileID // ids is parallel to items
}

// update calls create for the files that are new, and returns the items of those that are gone. The
// remaining files must be in the same order as before.
func (m *mirror[F, T]) update(files fileList[F], create func(F) T) (removed []T) {
	if m.byID == nil {
		m.byID = map[fileID]T{}
	}
	var items []T // nil until the first difference
	ids := m.spare[:0]
	from, next := 0, 0 // the old files in [from, next) remain, and have yet to be copied
	copyRemaining := func() {
		if items == nil {
			items = make([]T, 0, files.count)
		}
		items, ids = append(items, m.items[from:next]...), append(ids, m.ids[from:next]...)
		from = next
	}
	removeUntil := func(id fileID) {
		for copyRemaining(); next < len(m.ids) && m.ids[next] != id; next++ {
			removed = append(removed, m.items[next])
			delete(m.byID, m.ids[next])
		}
		from = next
	}
	for id, describe := range files.all {
		if next < len(m.ids) && m.ids[next] == id {
			next++
		} else if _, known := m.byID[id]; known {
			removeUntil(id)
			next++
		} else {
			copyRemaining()
			item := create(describe())
			m.byID[id], items, ids = item, append(items, item), append(ids, id)
		}
	}
	if items != nil || next < len(m.ids) {
		removeUntil(nil)
		clear(m.ids)
		m.items, m.ids, m.spare = items, ids, m.ids
	}
	return removed
}
