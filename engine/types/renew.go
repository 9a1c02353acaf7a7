package types

// rather reports whether it is best, when n elements of a collection are removed, to write the
// others anew under a fresh id, because this is done in parts, whereas a transaction holds all
// deletions until its end.
func rather(n, of int64) bool { return n >= ManyElements && 2*n >= of-n }

// names are those of elements to be removed.
type names map[string]struct{}

func newNames(list [][]byte) names {
	n := make(names, len(list))
	for _, name := range list {
		n[string(name)] = struct{}{}
	}
	return n
}

func (n names) has(name []byte) bool {
	_, has := n[string(name)]
	return has
}
