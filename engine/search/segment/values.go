package segment

import (
	"cmp"
	"math"
)

// valueEntry is a number or a point of a document, as an integer that sorts like it.
type valueEntry = sortedEntry[uint64]

func compareEntries(a, b valueEntry) int {
	if a.key != b.key {
		return cmp.Compare(a.key, b.key)
	}
	return cmp.Compare(a.doc, b.doc)
}

// orderedNumber maps numbers to integers of the same order. NaN sorts outside the infinities.
func orderedNumber(f float64) uint64 {
	u := math.Float64bits(math.Abs(f))
	if f < 0 {
		return 1<<63 - u
	}
	return 1<<63 + u
}

// valueRange is an inclusive range of values.
type valueRange struct{ lo, hi uint64 }

// numberRange converts numeric bounds to a valueRange, which is empty if a bound is NaN.
func numberRange(lo, hi float64) valueRange {
	if lo <= hi {
		return valueRange{orderedNumber(lo), orderedNumber(hi)}
	}
	return valueRange{1, 0}
}

const (
	// gridBits is the resolution of each coordinate: cells are at most 60 cm wide.
	gridBits = 26
	// minEarthRadius is less than the radius of any model, so that boxes are never too small.
	minEarthRadius = 6_300_000
)

// gridCell returns the cell of a coordinate between -limit and limit.
func gridCell(degrees, limit float64) uint32 {
	x := (degrees + limit) / (2 * limit) * (1 << gridBits)
	if x > 0 {
		return uint32(min(x, 1<<gridBits-1))
	}
	return 0
}

// spread moves bit i to bit 2i.
func spread(v uint32) uint64 {
	x := uint64(v)
	x = (x | x<<16) & 0x0000ffff0000ffff
	x = (x | x<<8) & 0x00ff00ff00ff00ff
	x = (x | x<<4) & 0x0f0f0f0f0f0f0f0f
	x = (x | x<<2) & 0x3333333333333333
	return (x | x<<1) & evenBits
}

const evenBits = 0x5555555555555555

func interleave(x, y uint32) uint64 { return spread(x) | spread(y)<<1 }

// orderedPoint returns a point's position on the Z-order curve.
func orderedPoint(lon, lat float64) uint64 { return interleave(gridCell(lon, 180), gridCell(lat, 90)) }

// box is an inclusive rectangle of grid cells.
type box struct{ west, east, south, north uint32 }

// boxesAround returns boxes that cover a circle: two if it crosses the antimeridian.
func boxesAround(lon, lat, meters float64) []box {
	const degrees = 180 / math.Pi
	angle := (max(meters, 0) + 1) / minEarthRadius
	south, north := lat-angle*degrees, lat+angle*degrees
	between := func(west, east float64) box {
		return box{gridCell(west, 180), gridCell(east, 180), gridCell(south, 90), gridCell(north, 90)}
	}
	if south <= -90 || north >= 90 {
		return []box{between(-180, 180)}
	}
	width := math.Asin(min(1, math.Sin(angle)/math.Cos(lat/degrees))) * degrees
	boxes := []box{between(lon-width, lon+width)}
	if lon-width <= -180 {
		boxes = append(boxes, between(lon-width+360, 180))
	} else if lon+width >= 180 {
		boxes = append(boxes, between(-180, lon+width-360))
	}
	return boxes
}

// filter returns a function that reports whether a result of orderedPoint is in the box.
func (b box) filter() func(value uint64) bool {
	west, east, south, north := spread(b.west), spread(b.east), spread(b.south), spread(b.north)
	return func(value uint64) bool {
		x, y := value&evenBits, value>>1&evenBits
		return west <= x && x <= east && south <= y && y <= north
	}
}

// ranges covers the box with a grid of at most 4 by 4 squares, and returns the range of the Z-order
// curve for each square.
func (b box) ranges() (ranges []valueRange) {
	shift := 0
	for b.east>>shift > b.west>>shift+3 || b.north>>shift > b.south>>shift+3 {
		shift++
	}
	for y := b.south >> shift; y <= b.north>>shift; y++ {
		for x := b.west >> shift; x <= b.east>>shift; x++ {
			lo := interleave(x<<shift, y<<shift)
			ranges = append(ranges, valueRange{lo, lo + 1<<(2*shift) - 1})
		}
	}
	return ranges
}
