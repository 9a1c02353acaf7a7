package types

import "math"

// Polygon is a closed area whose edges are straight lines on the map between consecutive corners.
// It does not cross the antimeridian.
type Polygon struct {
	corners []Location
	area    geoArea
}

// PolygonShape returns the shape of a polygon. Its center, from which distances are measured, is
// the mean of the corners on the sphere.
func PolygonShape(corners []Location) GeoShape {
	p := &Polygon{corners: corners, area: geoArea{min: corners[0], max: corners[0]}}
	var x, y, z float64
	for _, c := range corners {
		p.area.min = Location{min(p.area.min.Lon, c.Lon), min(p.area.min.Lat, c.Lat)}
		p.area.max = Location{max(p.area.max.Lon, c.Lon), max(p.area.max.Lat, c.Lat)}
		lon, lat := c.Lon*degree, c.Lat*degree
		x += math.Cos(lat) * math.Cos(lon)
		y += math.Cos(lat) * math.Sin(lon)
		z += math.Sin(lat)
	}
	center := Location{math.Atan2(y, x) / degree, math.Atan2(z, math.Hypot(x, y)) / degree}
	return GeoShape{Center: center, Unit: 1, Polygon: p}
}

// contains reports whether at is inside the polygon, that is, whether a ray from it to the east
// crosses an odd number of edges.
func (p *Polygon) contains(at Location) bool {
	if at.Lat < p.area.min.Lat || at.Lat > p.area.max.Lat || at.Lon < p.area.min.Lon || at.Lon > p.area.max.Lon {
		return false
	}
	inside := false
	a := p.corners[len(p.corners)-1]
	for _, b := range p.corners {
		if (a.Lat > at.Lat) != (b.Lat > at.Lat) && at.Lon < a.Lon+(b.Lon-a.Lon)*(at.Lat-a.Lat)/(b.Lat-a.Lat) {
			inside = !inside
		}
		a = b
	}
	return inside
}

// boundingRadius returns the distance in metres between from and the farthest corner of the
// polygon's bounding box.
func (p *Polygon) boundingRadius(from Location) (metres float64) {
	for _, corner := range [...]Location{p.area.min, p.area.max, {p.area.min.Lon, p.area.max.Lat}, {p.area.max.Lon, p.area.min.Lat}} {
		metres = max(metres, Distance(from, corner))
	}
	return metres
}
