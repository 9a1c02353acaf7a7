package compare

import (
	"crypto/sha256"
	"io"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	_ "github.com/cairndb/cairn/engine/types/countmin" // registers the type for rdb.OpenBare
	_ "github.com/cairndb/cairn/engine/types/topk"     // likewise
	"github.com/cairndb/cairn/server/wire"
)

// sameReply sends a command to both sides, and returns its reply if they agree.
func (p *probe) sameReply(subject string, read command) (wire.Value, *finding) {
	replies, f := p.both(read)
	if f != nil {
		return wire.Value{}, f
	}
	a, b := replies[src][0], replies[dst][0]
	if !a.Equal(b) {
		f = differ(Value, subject, excerpt(a.String()), excerpt(b.String()))
	}
	return a, f
}

// compareCounters compares the array of a sketch, which no command but DUMP returns. It is the
// first string among the fields of the payload.
func (p *probe) compareCounters() *finding {
	p.weight = roundBytes
	replies, f := p.both(command{"DUMP", p.key})
	if f != nil {
		return f
	}
	var sums [2][]byte
	for side, r := range replies {
		if sums[side] = hashFirstString(r[0].Text); sums[side] == nil {
			return &finding{Unverified, roles[side] + ": unexpected reply to DUMP"}
		}
	}
	if !slices.Equal(sums[src], sums[dst]) {
		return &finding{Value, "the counters differ"}
	}
	return nil
}

func hashFirstString(payload string) []byte {
	if module, _ := rdb.ModuleOf(payload); module == "" {
		return nil
	}
	v, _, err := rdb.OpenBare([]byte(payload), maxElementBytes)
	if err != nil {
		return nil
	}
	for fields := v.Fields(); fields.Err() == nil; {
		switch fields.Peek() {
		case types.RDBInteger:
			fields.Uint()
		case types.RDBFloat64:
			fields.Float64()
		default:
			hash := sha256.New()
			_, content := fields.Stream()
			if _, err := io.Copy(hash, content); err == nil && fields.Err() == nil {
				return hash.Sum(nil)
			}
			return nil
		}
	}
	return nil
}

func (p *probe) compareCountMin([2]int64) *finding { return p.compareCounters() }

// compareTopK compares the list and the buckets. Items with the same count have no fixed order.
func (p *probe) compareTopK([2]int64) *finding {
	replies, f := p.both(command{"TOPK.LIST", p.key, "WITHCOUNT"})
	if f != nil {
		return f
	}
	counts := map[string][2]int64{}
	for side, r := range replies {
		for list := r[0].Elems; len(list) >= 2; list = list[2:] {
			both := counts[list[0].Text]
			both[side] = list[1].Int()
			counts[list[0].Text] = both
		}
	}
	for _, item := range slices.Sorted(maps.Keys(counts)) {
		if both := counts[item]; both[src] != both[dst] {
			return differ(Value, "count of "+excerpt(item), both[src], both[dst])
		}
	}
	return p.compareCounters()
}

// compareDigest compares the exact properties of a t-digest. Its centroids, and therefore its other
// quantiles, depend on when a server has merged them.
func (p *probe) compareDigest([2]int64) *finding {
	replies, f := p.both(command{"TDIGEST.MIN", p.key}, command{"TDIGEST.MAX", p.key})
	if f != nil {
		return f
	}
	for i, subject := range []string{"minimum", "maximum"} {
		if a, b := replies[src][i].Text, replies[dst][i].Text; !sameScore(a, b) {
			return differ(Value, subject, escape(a), escape(b))
		}
	}
	return nil
}
