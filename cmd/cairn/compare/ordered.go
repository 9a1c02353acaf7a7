package compare

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// Strings, lists and sorted sets have an order, so both sides are read by position.

func (p *probe) compareString(length [2]int64) *finding {
	longest := max(length[src], length[dst])
	p.weight = min(longest, pageBytes)
	for offset := int64(0); offset < longest && p.wantsPage(int(offset/pageBytes)); offset += pageBytes {
		replies, f := p.both(command{"GETRANGE", p.key, itoa(offset), itoa(offset + pageBytes - 1)})
		if f != nil {
			return f
		}
		a, b := replies[src][0].Text, replies[dst][0].Text
		if a == b {
			continue
		}
		if longest <= pageBytes {
			if f, isHLL := compareHyperLogLogs(a, b); isHLL {
				return f
			}
		}
		i := 0
		for i < len(a) && i < len(b) && a[i] == b[i] {
			i++
		}
		if offset == 0 && i < 16 {
			return differ(Value, "string", excerpt(a), excerpt(b))
		}
		return differ(Value, "string from byte "+itoa(offset+int64(i)), excerpt(a[i:]), excerpt(b[i:]))
	}
	if length[src] != length[dst] {
		return differ(Value, "length", length[src], length[dst])
	}
	return nil
}

func (p *probe) compareList(length [2]int64) *finding {
	return p.compareRanges(length, func(index int64, a, b []wire.Value) *finding {
		if a[0].Text != b[0].Text {
			return differ(Value, "element "+itoa(index), excerpt(a[0].Text), excerpt(b[0].Text))
		}
		return nil
	})
}

func (p *probe) compareSortedSet(length [2]int64) *finding {
	return p.compareRanges(length, func(rank int64, a, b []wire.Value) *finding {
		if a[0].Text != b[0].Text {
			return differ(Value, "member at rank "+itoa(rank), excerpt(a[0].Text), excerpt(b[0].Text))
		}
		if !sameScore(a[1].Text, b[1].Text) {
			return differ(Value, "score of "+excerpt(a[0].Text), escape(a[1].Text), escape(b[1].Text))
		}
		return nil
	})
}

// sameScore compares numerically, because servers print the same number with different digits.
func sameScore(a, b string) bool {
	isNaN := func(s string) bool { return strings.EqualFold(strings.TrimPrefix(s, "-"), "nan") }
	if a == b || isNaN(a) && isNaN(b) {
		return true
	}
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return errA == nil && errB == nil && x == y
}

// compareRanges reads both collections by index, and calls compare with each element's columns.
func (p *probe) compareRanges(length [2]int64, compare func(index int64, a, b []wire.Value) *finding) *finding {
	width := len(p.typ.Columns)
	if length[src] != length[dst] {
		return differ(Value, "length", length[src], length[dst])
	}
	for n, start := 0, int64(0); start < length[src] && p.wantsPage(n); n++ {
		var end int64
		a, b, _, f := p.readBoth(func(count int) command {
			end = min(start+int64(count), length[src])
			return p.typ.RangeRequest(p.key, uint64(start), uint64(end-1))
		})
		if f != nil {
			return f
		}
		if want := int(end-start) * width; len(a) != want || len(b) != want {
			return &finding{Unverified, fmt.Sprintf("%s returned fewer elements than the length", p.typ.Range[0])}
		}
		for i := 0; i < len(a); i += width {
			if f := compare(start+int64(i/width), a[i:i+width], b[i:i+width]); f != nil {
				return f
			}
		}
		start = end
	}
	return nil
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
