package types

import (
	"math"
)

// A geospatial index is a sorted set in which each member's score is a 52-bit geohash: the
// interleaved bits of latitude (even) and longitude (odd). This file performs the same computations
// as Redis (geohash.c, geohash_helper.c, geo.c), in the same order, so that replies match to the
// last digit. Explicit conversions prevent the compiler from emitting fused multiply-adds.
const (
	geoSteps = 26 // bits per coordinate
	// MaxLon and MaxLat are the largest accepted coordinates (EPSG:3857).
	MaxLon = 180
	MaxLat = 85.05112878

	earthRadius = 6372797.560856 // metres
	mercatorMax = 20037726.37
	degree      = float64(math.Pi) / 180
)

// Location is a point on the earth's surface, in degrees.
type Location struct{ Lon, Lat float64 }

// Valid reports whether the location is within the supported range.
func (p Location) Valid() bool {
	return p.Lon >= -MaxLon && p.Lon <= MaxLon && p.Lat >= -MaxLat && p.Lat <= MaxLat
}

// Score encodes the location as a sorted set score.
func (p Location) Score() float64 { return float64(encodeLocation(p, MaxLat, geoSteps).aligned()) }

// LocationOf decodes a sorted set score as a location.
func LocationOf(score float64) Location {
	area := geoBox{hash: truncate(score), step: geoSteps}.area()
	return Location{
		Lon: min(max((area.min.Lon+area.max.Lon)/2, -MaxLon), MaxLon),
		Lat: min(max((area.min.Lat+area.max.Lat)/2, -MaxLat), MaxLat),
	}
}

// truncate emulates C's conversion from double to uint64_t, including the x86-64 behaviour for
// out-of-range values.
func truncate(f float64) uint64 {
	const half = 1 << 63
	signed := func(f float64) uint64 {
		if f >= half || f < -half || f != f {
			return half
		}
		return uint64(int64(f))
	}
	if f < half {
		return signed(f)
	}
	return signed(f-half) ^ half
}

// Geohash returns the standard 11-character geohash of the location. The last character is always
// 0, because only 52 bits are available.
func (p Location) Geohash() string {
	const alphabet = "0123456789bcdefghjkmnpqrstuvwxyz"
	h := encodeLocation(p, 90, geoSteps).hash
	var text [11]byte
	for i := range text {
		text[i] = alphabet[0]
		if i < 10 {
			text[i] = alphabet[h>>(52-5*(i+1))&31]
		}
	}
	return string(text[:])
}

// Distance returns the great-circle distance between a and b in metres, using the haversine
// formula.
func Distance(a, b Location) float64 {
	v := sin((float64(b.Lon*degree) - float64(a.Lon*degree)) / 2)
	if v == 0 {
		return latDistance(a.Lat, b.Lat)
	}
	lat1, lat2 := float64(a.Lat*degree), float64(b.Lat*degree)
	u := sin((lat2 - lat1) / 2)
	h := float64(u*u) + float64(float64(float64(cos(lat1)*cos(lat2))*v)*v)
	return 2 * earthRadius * asin(math.Sqrt(h))
}

// roughDistance is a faster Distance with a relative error of a few parts per billion.
func roughDistance(a, b Location) float64 {
	lat1, lat2 := a.Lat*degree, b.Lat*degree
	u, v := math.Sin((lat2-lat1)/2), math.Sin((b.Lon-a.Lon)*degree/2)
	return 2 * earthRadius * math.Asin(min(math.Sqrt(u*u+math.Cos(lat1)*math.Cos(lat2)*v*v), 1))
}

func latDistance(a, b float64) float64 {
	return earthRadius * math.Abs(float64(b*degree)-float64(a*degree))
}

// geoBox is a geohash cell with step bits per coordinate. A step of 0 means no cell.
type geoBox struct {
	hash uint64
	step uint
}

// encodeLocation returns the box that contains p, for latitudes in [-maxLat, maxLat].
func encodeLocation(p Location, maxLat float64, step uint) geoBox {
	scale := float64(uint64(1) << step)
	lat := (p.Lat + maxLat) / (maxLat + maxLat) * scale
	lon := (p.Lon + MaxLon) / (MaxLon + MaxLon) * scale
	return geoBox{hash: interleave(uint32(lat)) | interleave(uint32(lon))<<1, step: step}
}

// interleave inserts a zero bit before each bit of x.
func interleave(x uint32) uint64 {
	v := uint64(x)
	v = (v | v<<16) & 0x0000FFFF0000FFFF
	v = (v | v<<8) & 0x00FF00FF00FF00FF
	v = (v | v<<4) & 0x0F0F0F0F0F0F0F0F
	v = (v | v<<2) & 0x3333333333333333
	return (v | v<<1) & latBits
}

// deinterleave is the inverse of interleave. It ignores the odd bits.
func deinterleave(v uint64) uint32 {
	v &= latBits
	v = (v | v>>1) & 0x3333333333333333
	v = (v | v>>2) & 0x0F0F0F0F0F0F0F0F
	v = (v | v>>4) & 0x00FF00FF00FF00FF
	v = (v | v>>8) & 0x0000FFFF0000FFFF
	return uint32(v | v>>16)
}

const (
	latBits = 0x5555555555555555
	lonBits = 0xAAAAAAAAAAAAAAAA
)

// aligned returns the lowest score in the box.
func (b geoBox) aligned() uint64 { return b.hash << (2*geoSteps - 2*b.step) }

// scores returns the box's score range, [low, high).
func (b geoBox) scores() (low, high float64) {
	next := geoBox{b.hash + 1, b.step}
	return float64(b.aligned()), float64(next.aligned())
}

type geoArea struct{ min, max Location }

func (b geoBox) area() geoArea {
	lat, lon := deinterleave(b.hash), deinterleave(b.hash>>1)
	scale := float64(uint64(1) << b.step)
	at := func(i uint32, limit float64) float64 { return -limit + float64(float64(i)/scale*(limit+limit)) }
	return geoArea{min: Location{at(lon, MaxLon), at(lat, MaxLat)}, max: Location{at(lon+1, MaxLon), at(lat+1, MaxLat)}}
}

// east returns the box d steps to the east, where d is -1, 0 or 1. It wraps around at the edge of
// the map.
func (b geoBox) east(d int) geoBox { return geoBox{b.move(lonBits, latBits, d), b.step} }

// north is like east, but moves north.
func (b geoBox) north(d int) geoBox { return geoBox{b.move(latBits, lonBits, d), b.step} }

// move adds d to the coordinate selected by the mask own.
func (b geoBox) move(own, other uint64, d int) uint64 {
	unused := 64 - 2*b.step
	moved := b.hash & own
	switch d {
	case 1:
		moved += other>>unused + 1
	case -1:
		moved |= other >> unused
		moved -= other>>unused + 1
	}
	return moved&(own>>unused) | b.hash&other
}

// GeoShape is a search area: a circle, a polygon, or a box whose sides are measured along the
// earth's surface.
type GeoShape struct {
	Center        Location
	Box           bool
	Radius        float64 // for a circle
	Width, Height float64 // for a box
	Unit          float64 // metres per unit of Radius, Width and Height
	Polygon       *Polygon
}

// Distance reports whether p is inside the shape and, if so, returns its distance from the center
// in metres.
func (s *GeoShape) Distance(p Location) (metres float64, ok bool) {
	if s.Polygon != nil {
		if !s.Polygon.contains(p) {
			return 0, false
		}
		return Distance(s.Center, p), true
	}
	if s.Box {
		if latDistance(p.Lat, s.Center.Lat) > s.Height*s.Unit/2 {
			return 0, false
		}
		if Distance(p, Location{s.Center.Lon, p.Lat}) > s.Width*s.Unit/2 {
			return 0, false
		}
		return Distance(s.Center, p), true
	}
	radius := s.Radius * s.Unit
	if roughDistance(s.Center, p) > radius+radius/1e6+1 {
		return 0, false
	}
	metres = Distance(s.Center, p)
	return metres, metres <= radius
}

// bounds returns the shape's bounding box, in degrees.
func (s *GeoShape) bounds() geoArea {
	if s.Polygon != nil {
		return s.Polygon.area
	}
	height, width := s.Unit*s.Radius, s.Unit*s.Radius
	if s.Box {
		height, width = s.Unit*(s.Height/2), s.Unit*(s.Width/2)
	}
	lat := height / earthRadius / degree
	nearest := s.Center.Lat + lat // the latitude nearest to a pole
	if s.Center.Lat < 0 {
		nearest = s.Center.Lat - lat
	}
	lon := width / earthRadius / cos(float64(nearest*degree)) / degree
	return geoArea{min: Location{s.Center.Lon - lon, s.Center.Lat - lat}, max: Location{s.Center.Lon + lon, s.Center.Lat + lat}}
}

// boundingRadius returns the maximum distance of the shape from its center, in metres.
func (s *GeoShape) boundingRadius() float64 {
	if s.Polygon != nil {
		return s.Polygon.boundingRadius(s.Center)
	}
	if !s.Box {
		return s.Radius * s.Unit
	}
	w, h := s.Width/2, s.Height/2
	return math.Sqrt(float64(w*w)+float64(h*h)) * s.Unit
}

// estimateStep returns the geohash precision for a search of the given radius at latitude lat.
func estimateStep(radius, lat float64) uint {
	if radius == 0 {
		return geoSteps
	}
	step := 1
	for ; radius < mercatorMax; radius *= 2 {
		step++
	}
	step -= 2
	if lat > 66 || lat < -66 {
		step--
		if lat > 80 || lat < -80 {
			step--
		}
	}
	return uint(min(max(step, 1), geoSteps))
}

// Ranges returns the score ranges of the boxes that cover the shape, in the order in which Redis
// searches them. A location may be in two ranges if the boxes are so large that they wrap around
// the map.
func (s *GeoShape) Ranges() []ScoreRange {
	bounds := s.bounds()
	step := estimateStep(s.boundingRadius(), s.Center.Lat)
	at := s.Center
	if s.Polygon != nil { // the center may be on or beyond the edge of the map
		const inside = 1 - 1e-12
		at = Location{min(at.Lon, MaxLon*inside), min(max(at.Lat, -MaxLat), MaxLat*inside)}
	}
	center := encodeLocation(at, MaxLat, step)
	for step > 1 && !center.covers(bounds) {
		step--
		center = encodeLocation(at, MaxLat, step)
		if s.Polygon == nil {
			break // Redis reduces the step only once
		}
	}
	var ranges []ScoreRange
	last := geoBox{}
	for i, b := range center.around(bounds) {
		if b.step == 0 || b == last {
			continue
		}
		low, high := b.scores()
		ranges = append(ranges, ScoreRange{Min: low, Max: high, MaxEx: true})
		if i > 0 { // Redis does not check for duplicates of the first box
			last = b
		}
	}
	return ranges
}

// covers reports whether the box and its neighbours contain bounds.
func (b geoBox) covers(bounds geoArea) bool {
	less := b.north(1).area().max.Lat < bounds.max.Lat || b.north(-1).area().min.Lat > bounds.min.Lat ||
		b.east(1).area().max.Lon < bounds.max.Lon || b.east(-1).area().min.Lon > bounds.min.Lon
	return !less // also true if a bound is NaN
}

// around returns the box and its eight neighbours. The neighbours on any side where the box already
// extends past bounds are zeroed.
func (b geoBox) around(bounds geoArea) [9]geoBox {
	area := b.area()
	small := b.step >= 2
	noNorth, noSouth := small && area.max.Lat > bounds.max.Lat, small && area.min.Lat < bounds.min.Lat
	noEast, noWest := small && area.max.Lon > bounds.max.Lon, small && area.min.Lon < bounds.min.Lon
	boxes := [9]geoBox{
		b, b.north(1), b.north(-1), b.east(1), b.east(-1),
		b.east(1).north(1), b.east(-1).north(1), b.east(1).north(-1), b.east(-1).north(-1),
	}
	for i, out := range [9]bool{
		false, noNorth, noSouth, noEast, noWest, noNorth || noEast, noNorth || noWest, noSouth || noEast, noSouth || noWest,
	} {
		if out {
			boxes[i] = geoBox{}
		}
	}
	return boxes
}
