package vectorset

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"

	"github.com/cairndb/cairn/engine"
)

const (
	// smallSample is the maximum size of a set that is sampled uniformly, by reading all of its
	// names.
	smallSample = 128
	// maxSkip is the maximum number of names that are skipped after a random seek, so that the gap
	// before a name has little effect on its chance of being selected.
	maxSkip = 32
)

// Sample calls fn for n random names, until fn returns false. If distinct is set, no name repeats,
// and there are at most Len calls. The name is valid during the call.
func (s *Set) Sample(n int64, distinct bool, fn func(name []byte) bool) error {
	switch {
	case !s.Exists() || n == 0:
		return nil
	case s.Len() <= smallSample:
		return s.sampleSmall(n, distinct, fn)
	case distinct:
		return s.consecutive(min(n, s.Len()), fn)
	}
	// Sample short runs of consecutive names, so that names can repeat. The run length grows with n
	// to bound the number of seeks.
	run, more := min(1+n/1024, smallSample), true
	for ; n > 0 && more; n -= run {
		if err := s.consecutive(min(n, run), func(name []byte) bool { more = fn(name); return more }); err != nil {
			return err
		}
	}
	return nil
}

func (s *Set) sampleSmall(n int64, distinct bool, fn func(name []byte) bool) error {
	var names [][]byte
	err := s.Names(nil, nil, func(name []byte) bool {
		names = append(names, bytes.Clone(name))
		return true
	})
	for ; err == nil && n > 0 && len(names) > 0; n-- {
		i := rand.IntN(len(names))
		if !fn(names[i]) {
			break
		}
		if distinct {
			names[i], names = names[0], names[1:]
		}
	}
	return err
}

// consecutive calls fn for n names in the order of their hashes, from a random position.
func (s *Set) consecutive(n int64, fn func(name []byte) bool) error {
	r := engine.SubRange{
		From: binary.BigEndian.AppendUint32([]byte{samplePrefix}, rand.Uint32()), To: []byte{samplePrefix + 1}, KeysOnly: true,
	}
	skip := rand.IntN(maxSkip)
	for range 3 { // the skipped names may cause a second wrap-around
		err := s.txn.WalkSub(s.key.Slot, s.header.ID, r, false, func(sub, _ []byte) bool {
			if skip--; skip >= 0 || len(sub) < samplePathLen {
				return true
			}
			if n--; !fn(sub[samplePathLen:]) {
				n = 0
			}
			return n > 0
		})
		if err != nil || n == 0 {
			return err
		}
		r.From = []byte{samplePrefix}
	}
	return errCorrupt
}
