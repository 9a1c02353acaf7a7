package vectorset

// Sample calls fn for n random names, until fn returns false. If distinct is set, no name repeats,
// and there are at most Len calls. Unless that visits all names, their order is random too. The
// name is valid during the call.
func (s *Set) Sample(n int64, distinct bool, fn func(name []byte) bool) error {
	switch {
	case !s.Exists() || n == 0:
		return nil
	case distinct && n >= s.Len():
		return s.Names(nil, nil, fn)
	}
	return s.txn.SubSampler(s.key.Slot, s.header.ID, []byte{samplePrefix}, s.Len()).Sample(s.txn, n, distinct, fn)
}
