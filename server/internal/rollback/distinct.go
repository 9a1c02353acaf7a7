package rollback

import (
	"hash/maphash"
	"maps"
	"math"

	"github.com/cairndb/cairn/engine"
)

// maxDistinct is the number of key hashes that are held in memory, in about 20 MiB.
const maxDistinct = 800_000

// visitor receives a key, whose name is valid only during the call.
type visitor func(engine.Key) error

// distinct calls fn once for each key of a repeatable sequence, and remembers at most limit keys.
// When it reaches the limit, it leaves half of the hash range to another pass. It starts no such
// pass once stop returns true, and reports whether it has visited all keys.
func distinct(each func(visitor) error, limit int, stop func() bool, fn visitor) (all bool, err error) {
	type pass struct {
		first, last uint64 // range of hashes
		done        int64  // fn has received the keys up to this position of the sequence
	}
	seed, seen := maphash.MakeSeed(), map[uint64]struct{}{}
	passes := []pass{{last: math.MaxUint64}}
	for len(passes) > 0 && err == nil && !stop() {
		p, position := passes[0], int64(0)
		passes = passes[1:]
		clear(seen)
		err = each(func(k engine.Key) error {
			position++
			h := maphash.Bytes(seed, k.Name) + uint64(k.DB)
			if h < p.first || h > p.last {
				return nil
			}
			if _, repeated := seen[h]; repeated {
				return nil
			}
			for seen[h] = struct{}{}; len(seen) > limit; {
				middle := p.first + (p.last-p.first)/2
				passes = append(passes, pass{middle + 1, p.last, max(p.done, position)})
				p.last = middle
				maps.DeleteFunc(seen, func(h uint64, _ struct{}) bool { return h > middle })
			}
			if position <= p.done {
				return nil
			}
			return fn(k)
		})
	}
	return len(passes) == 0, err
}
