package compare

import (
	"math"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
)

// Time series and arrays map integers to values, so both are read in pages of ascending integers.

func (p *probe) compareArray(length [2]int64) *finding {
	if length[src] != length[dst] {
		return differ(Value, "length", length[src], length[dst])
	}
	if _, f := p.sameReply("next index", command{"ARNEXT", p.key}); f != nil {
		return f
	}
	same := func(_, a, b string) bool { return a == b }
	return p.compareIndexed("element", math.MaxUint64-1, same)
}

// compareIndexed compares pairs of an integer from 0 to last and a value.
func (p *probe) compareIndexed(unit string, last uint64, same func(index, a, b string) bool) *finding {
	for n, from := 0, uint64(0); from <= last && p.wantsPage(n); n++ {
		a, b, count, f := p.readBoth(func(count int) command {
			return p.typ.RangeRequest(p.key, from, last, strconv.Itoa(count))
		})
		if f != nil {
			return f
		}
		for i := range max(len(a), len(b)) {
			at, x := pairAt(a, i)
			other, y := pairAt(b, i)
			if at != other {
				return differ(Value, "next "+unit+" from "+strconv.FormatUint(from, 10), escape(at), escape(other))
			}
			if !same(at, x, y) {
				return differ(Value, unit+" "+escape(at), excerpt(x), excerpt(y))
			}
			index, err := strconv.ParseUint(at, 10, 64)
			if err != nil || index < from || index > last {
				return &finding{Unverified, "unexpected " + unit + " " + excerpt(at)}
			}
			from = index + 1
		}
		if len(a) < count {
			break
		}
	}
	return nil
}

func pairAt(page []wire.Value, i int) (index, value string) {
	if i >= len(page) || len(page[i].Elems) != 2 {
		return "none", ""
	}
	return page[i].Elems[0].Text, page[i].Elems[1].Text
}
