package engine

// Of collections that are too large for trees in memory (subtrees.go), the record table keeps
// copies of the sub-keys that were looked up lately. They are clean, and take part in nothing that
// is counted for a slot. Those of dead ids and of deleted ranges may stay until they give way:
// nobody asks for the former, and for the latter see DeleteSubRange.

// maxSubEntry bounds the entries that are made for sub-keys, so that the chunks of long strings
// don't drive out everything else.
const maxSubEntry = 4 << 10

// changeSub forgets what the table knows of a sub-key that is written or deleted: the trees know
// better, and Pebble will. Under the slot's write lock.
func (t *recordTable) changeSub(hash uint64, key []byte) {
	sh := t.shard(hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if pos, e := sh.find(hash, key); e != nil {
		e.setValLen(entryDead)
		sh.forget(pos)
	}
}
