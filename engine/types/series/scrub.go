package series

import "github.com/cairndb/cairn/engine"

func scrubber(rec engine.Record) engine.Scrubber {
	if !HasRetention(rec) {
		return nil
	}
	return scrub
}

// scrub deletes the expired samples that appends have left: those that share a chunk or the tail
// with newer ones, and the chunks beyond trimmedChunks.
func scrub(t *engine.Txn, k engine.Key, _ engine.Record, _ []byte) (next []byte, err error) {
	s, err := Open(t, k, nil)
	if err != nil {
		return nil, err
	}
	keep, err := s.neededFrom()
	if err != nil {
		return nil, err
	}
	found := false
	err = s.samples(0, keep-1, false, func(Sample) bool {
		found = true
		return false
	})
	if !found || err != nil {
		return nil, err
	}
	if err := s.purge(); err != nil {
		return nil, err
	}
	return nil, s.Save()
}
