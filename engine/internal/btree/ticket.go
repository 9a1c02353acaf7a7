package btree

// A ticket is a position that an entry could have: a branch, a leaf in it, and an index in that
// leaf. Every entry has exactly one, so the entry of a uniformly random ticket is uniformly random,
// and finding it compares no keys.

// Tickets returns the number of tickets, which is at least Len.
func (t *Tree) Tickets() int64 {
	switch {
	case t.Len() == 0:
		return 0
	case t.only != nil:
		return int64(t.count)
	case len(t.branches) == 1:
		return int64(len(t.branches[0].leaves)) * leafEntries
	}
	return int64(len(t.branches)) * branchLeaves * leafEntries
}

// KeyOfTicket returns the key that has a ticket below Tickets, if there is one. The key is valid
// until the next write.
func (t *Tree) KeyOfTicket(ticket int64) (key []byte, found bool) {
	at, i, pos := int(ticket/leafEntries/branchLeaves), int(ticket/leafEntries%branchLeaves), int(ticket%leafEntries)
	if t.only == nil && i >= len(t.branches[at].leaves) {
		return nil, false
	}
	if l := t.leafAt(at, i); pos < int(l.n) {
		return l.key(pos), true
	}
	return nil, false
}
