package vector

import (
	"encoding/binary"
	"math"
	"slices"
)

// A 1-bit code holds the signs b of a vector's difference r from a centroid c. With the factor
// f = |r|² / <b,r>, the product f<b,y> is an unbiased estimate of <r,y> for any y. Its standard
// deviation is about 0.6 f |y|. See Gao and Long, "RaBitQ" (SIGMOD 2024).
//
// The error is smallest if y is the part of the query q that c does not explain. For L2 that is
// y = q - c, and for the other metrics y = q - ac with a = <q,c> / |c|². Then
//
//	L2:          |q-c|²    + f (g - 2<b,q>),  with g = |r|²/f + 2<b,c>
//	IP, Cosine:  1 - <q,c> - f (ag + <b,q>),  with g = <r,c>/f - <b,c>
//
// Only <b,q> depends on both code and query, so one set of lookup tables serves all centroids.
// Codes are stored in groups of 32, the last one padded. f and g are in units of |c|.
//
//	32 ids uint32 | 32 f float32 | 32 g float32 | for each byte of a code: that byte of all 32
const (
	groupFactors = 4 * lanes
	groupOffsets = 8 * lanes
	groupHeader  = 12 * lanes

	codeDeviation = 0.6
	copyDeviation = 0.008 // the typical error of a Copy, in radians
)

func groupSize(padded int) int { return groupHeader + padded/8*lanes }

// CodesSize returns the size in bytes of n codes of dimension dim.
func CodesSize(dim, n int) int { return (n + lanes - 1) / lanes * groupSize(Padded(dim)) }

// CodeID returns the id of code i.
func CodeID(dim int, codes []byte, i int) uint32 {
	return binary.LittleEndian.Uint32(codes[i/lanes*groupSize(Padded(dim))+i%lanes*4:])
}

func codeUnit(centroid Copy) float64 {
	if centroid.length() == 0 {
		return 1
	}
	return centroid.length()
}

// AppendCodes appends the 1-bit codes of points, relative to centroid, to dst. It stores ids[i]
// with the code of points[i].
func AppendCodes(dst []byte, m Metric, centroid Copy, points []Copy, ids []uint32) []byte {
	padded, unit := len(centroid.elements()), codeUnit(centroid)
	center := make([]float64, padded)
	centroid.addTo(center, centroid.length()/unit)

	start, size := len(dst), CodesSize(padded, len(points))
	dst = slices.Grow(dst, size)[:start+size]
	clear(dst[start:])
	for i, p := range points {
		group, lane := dst[start+i/lanes*groupSize(padded):], i%lanes
		var rr, rc, br, bc float64
		elements, scale := p.elements(), p.lengthIn(m)/unit*p.scale()
		for column := range padded / 8 {
			var signs byte
			for j, e := range (*[8]byte)(elements[8*column:]) {
				c := center[8*column+j]
				r := scale*signed[e] - c
				negative := math.Float64bits(r) >> 63
				signs |= byte(negative^1) << j
				rr += r * r
				rc += r * c
				br += math.Abs(r)
				bc += math.Float64frombits(math.Float64bits(c) ^ negative<<63)
			}
			group[groupHeader+column*lanes+lane] = signs
		}
		binary.LittleEndian.PutUint32(group[4*lane:], ids[i])
		if rr == 0 {
			continue
		}
		f, g := rr/br, br+2*bc
		if m != L2 {
			g = rc/f - bc
		}
		putFloat32(group[groupFactors+4*lane:], f)
		putFloat32(group[groupOffsets+4*lane:], g)
	}
	return dst
}

// Scanner estimates the distances from a query to 1-bit codes. It is safe for concurrent use.
type Scanner struct {
	query      *Query
	deviations float64
	tables     []byte
	// <b,q> is bias + step times the sum of the table entries, with the standard deviation noise.
	bias, step, noise float64
}

// NewScanner returns a Scanner whose margins of error are the given number of standard deviations.
func NewScanner(q *Query, deviations float64) *Scanner {
	nibbles := len(q.elements) / 4
	s := &Scanner{query: q, deviations: deviations, tables: make([]byte, 16*nibbles)}
	// An entry is the sum of the elements whose bits are set, less the smallest such sum.
	var widest, total int32
	for four := range slices.Chunk(q.elements, 4) {
		var width int32
		for _, e := range four {
			width += max(int32(e), -int32(e))
		}
		widest, total = max(widest, width), total+width
	}
	if widest == 0 {
		return s
	}
	factor := maxTableEntry / float64(widest)
	for i := range nibbles {
		var sums [16]int32
		for _, e := range q.elements[4*i : 4*i+4] {
			sums[0] -= min(int32(e), 0)
		}
		for bit, e := range q.elements[4*i : 4*i+4] {
			for j := range 1 << bit {
				sums[1<<bit+j] = sums[j] + int32(e)
			}
		}
		for j, sum := range sums {
			s.tables[16*i+j] = byte(float64(sum)*factor + 0.5)
		}
	}
	unit := q.length * q.scale
	s.bias, s.step = -unit*float64(total), 2*unit/factor
	s.noise = s.step * math.Sqrt(float64(nibbles)/12)
	return s
}

// Scan visits those of n codes whose estimated distance, less its margin of error, is at most
// limit. fn returns the limit for the following codes. codes must have the size CodesSize.
func (s *Scanner) Scan(centroid Copy, codes []byte, n int, limit float64,
	fn func(id uint32, estimate, margin float64) (limit float64),
) {
	s.ScanMoved(centroid, 0, codes, n, limit, fn)
}

// ScanMoved is like Scan, for codes of copies that have a drift. See Move.
func (s *Scanner) ScanMoved(centroid Copy, drift float64, codes []byte, n int, limit float64,
	fn func(id uint32, estimate, margin float64) (limit float64),
) {
	t, size := s.terms(centroid, drift), groupSize(len(s.query.elements))
	lowBase, lowBias := t.base-t.baseMargin, t.bias-t.margin
	var sums [lanes]int32
	for ; n > 0; n, codes = n-lanes, codes[size:] {
		s.sum(&sums, codes[groupHeader:size])
		header := (*[groupHeader]byte)(codes)
		for i := range min(n, lanes) {
			f := float64(float32At(header[groupFactors+4*i:][:4]))
			g := float64(float32At(header[groupOffsets+4*i:][:4]))
			if lo := lowBase + f*(t.offset*g+t.step*float64(sums[i])+lowBias); lo <= limit {
				margin := t.baseMargin + f*t.margin
				limit = fn(binary.LittleEndian.Uint32(header[4*i:]), lo+margin, margin)
			}
		}
	}
}

func (s *Scanner) sum(sums *[lanes]int32, codes []byte) {
	*sums = [lanes]int32{}
	var part [lanes]uint16
	for column := 0; column*lanes < len(codes); column += maxColumns {
		end := min((column+maxColumns)*lanes, len(codes))
		sumTables(&part, codes[column*lanes:end], s.tables[column*tableBytes:])
		for i, x := range &part {
			sums[i] += int32(x)
		}
	}
}

// terms gives the distance of a code with the table sum s as base + f (offset g + step s + bias),
// and its margin of error as baseMargin + f margin.
type terms struct{ base, offset, step, bias, baseMargin, margin float64 }

func (s *Scanner) terms(centroid Copy, drift float64) terms {
	q, length, unit := s.query, centroid.length(), codeUnit(centroid)
	cosine := q.cosine(centroid)
	var t terms
	var weight, y, span float64
	if q.metric == L2 {
		t.base, t.offset = q.distance(length, cosine), unit*unit
		weight, y, span = 2, math.Sqrt(max(t.base, 0)), length+drift/copyDeviation
	} else {
		t.base, t.offset = 1-q.length*length*cosine, -q.length*cosine*unit
		weight, y, span = 1, q.length*math.Sqrt(max(1-cosine*cosine, 0)), q.length
	}
	t.step, t.bias = -weight*unit*s.step, -weight*unit*s.bias
	t.margin = s.deviations * weight * unit * math.Hypot(codeDeviation*y, s.noise)
	// The codes are made from copies, whose own error dominates in a very tight partition.
	spread := s.deviations * y / math.Sqrt(float64(len(q.elements)))
	t.baseMargin = weight * (copyDeviation*length + drift) * (spread + copyDeviation*span)
	f := q.factor
	return terms{q.shift + f*t.base, f * t.offset, f * t.step, f * t.bias, f*t.baseMargin + q.rounding, f * t.margin}
}

// CodeRadius estimates the mean distance from their centroid of the vectors that n codes were made
// from.
func CodeRadius(centroid Copy, codes []byte, n int) float64 {
	padded, sum := len(centroid.elements()), 0.0
	for i := range n {
		sum += float64(float32At(codes[i/lanes*groupSize(padded)+groupFactors+i%lanes*4:]))
	}
	// After the rotation, <b,r> is close to |r| sqrt(2/π padded).
	return sum / float64(n) * codeUnit(centroid) * math.Sqrt(2/math.Pi*float64(padded))
}
