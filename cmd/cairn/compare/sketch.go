package compare

import (
	"maps"
	"slices"
	"strconv"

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

// compareCountMin compares the estimates for a fixed set of items. No command but DUMP returns the
// counters.
func (p *probe) compareCountMin([2]int64) *finding {
	query := command{"CMS.QUERY", p.key}
	for i := range pageElements {
		query = append(query, strconv.Itoa(i))
	}
	p.resize(0, pageElements)
	_, f := p.sameReply("estimates", query)
	return f
}

// compareTopK compares the list. Items with the same count have no fixed order.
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
	return nil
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
