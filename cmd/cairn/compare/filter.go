package compare

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
)

// Iterators of SCANDUMP.
const headerIterator, firstIterator, lastIterator = "0", "1", "0"

// compareBloom also compares the parameters that BF.INFO omits, because equal bits mean the same
// only with equal hash functions.
func (p *probe) compareBloom([2]int64) *finding {
	replies, f := p.both(command{p.typ.Chunks, p.key, headerIterator})
	if f != nil {
		return f
	}
	var parameters [2]string
	for side, r := range replies {
		if len(r[0].Elems) == 2 {
			parameters[side] = bloomParameters([]byte(r[0].Elems[1].Text))
		}
	}
	if a, b := parameters[src], parameters[dst]; a != b && a != "" && b != "" {
		return differ(Value, "first sub-filter", a, b)
	}
	return p.compareChunks(false)
}

// bloomParameters describes the first sub-filter in a header, from which the others are derived. It
// returns "" unless the header has the layout that package bloom documents.
func bloomParameters(header []byte) string {
	const fixedLen, layerLen, errorRateAt, hashesAt = 20, 53, 24, 40
	if len(header) < fixedLen+layerLen || (len(header)-fixedLen)%layerLen != 0 {
		return ""
	}
	le, layer := binary.LittleEndian, header[fixedLen:]
	return fmt.Sprintf("error rate %v with %d hashes", math.Float64frombits(le.Uint64(layer[errorRateAt:])), le.Uint32(layer[hashesAt:]))
}

// compareCuckoo allows for Redis, which returns no chunks for a filter without items.
func (p *probe) compareCuckoo([2]int64) *finding { return p.compareChunks(true) }

// compareChunks compares the data of a filter, which each side divides into chunks in its own way.
// If omitsEmpty is set, a side that returns no chunks has only zero bytes.
func (p *probe) compareChunks(omitsEmpty bool) *finding {
	cursors, data := [2]string{firstIterator, firstIterator}, [2]string{}
	var empty [2]bool
	p.weight = pageBytes
	for n, offset := 0, int64(0); p.wantsPage(n); n++ {
		var reads [2][]command
		for side, cursor := range cursors {
			if data[side] == "" && cursor != lastIterator {
				reads[side] = []command{{p.typ.Chunks, p.key, cursor}}
			}
		}
		if reads[src] == nil && reads[dst] == nil {
			if data[src] != data[dst] {
				return differ(Value, "filter from byte "+itoa(offset), excerpt(data[src]), excerpt(data[dst]))
			}
			break
		}
		replies, f := p.ask(reads)
		if f != nil {
			return f
		}
		for side, r := range replies {
			if len(r) == 0 {
				continue
			}
			if len(r[0].Elems) != 2 || r[0].Elems[0].Text == cursors[side] {
				return &finding{Unverified, roles[side] + ": unexpected reply to " + p.typ.Chunks}
			}
			cursors[side], data[side] = r[0].Elems[0].Text, r[0].Elems[1].Text
			empty[side] = omitsEmpty && n == 0 && cursors[side] == lastIterator
		}
		for side := range data {
			if empty[side] {
				data[side] = strings.Repeat("\x00", len(data[1-side]))
			}
		}
		common := min(len(data[src]), len(data[dst]))
		for i := range common {
			if data[src][i] != data[dst][i] {
				return differ(Value, "filter byte "+itoa(offset+int64(i)), data[src][i], data[dst][i])
			}
		}
		data, offset = [2]string{data[src][common:], data[dst][common:]}, offset+int64(common)
	}
	return nil
}
