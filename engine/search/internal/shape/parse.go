package shape

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/peterstace/simplefeatures/geom"
)

// The limits of a shape. Validating and comparing polygons can take quadratic time.
const (
	MaxBytes      = 1 << 20 // of its text
	MaxVertices   = 10_000  // in all rings, as they are written
	MaxRings      = 256
	MaxCoordinate = 1e18 // in the Flat system

	// MaxEdgePairs limits the pairs of edges whose bounding boxes overlap, which validation compares.
	// An ordinary outline has about one for each edge.
	MaxEdgePairs = 1_000_000
)

// ErrLimit matches the errors about a shape that exceeds a limit on its size, but may be valid.
var ErrLimit = errors.New("the shape exceeds the limit")

// SmallBytes is a length of text below which a valid shape cannot exceed a limit on its size.
const SmallBytes = 2048

// edgePairsError is the form of ErrLimit for MaxEdgePairs.
type edgePairsError struct{}

func (edgePairsError) Unwrap() error { return ErrLimit }

func (edgePairsError) Error() string {
	return fmt.Sprintf("more than %d pairs of edges have overlapping bounding boxes", MaxEdgePairs)
}

// Parse parses and validates a POINT or POLYGON in well-known text (WKT). As in Redis, a ring may
// have either orientation, repeat a vertex, and omit its closing vertex.
func Parse(system System, wkt string) (*Shape, error) {
	sequences, isPoint, err := parseText(wkt)
	if err != nil {
		return nil, err
	}
	if len(sequences) > MaxRings {
		return nil, fmt.Errorf("%w of %d rings", ErrLimit, MaxRings)
	}
	s := &Shape{system: system}
	for _, sequence := range sequences {
		ring, err := system.ring(sequence)
		if err != nil {
			return nil, err
		}
		if len(ring) < 3 && !isPoint {
			return nil, errors.New("invalid geometry: a ring has too few points")
		}
		s.rings = append(s.rings, ring)
	}
	if isPoint {
		s.bounds = boxOf(s.rings[0][0], s.rings[0][0])
		return s, nil
	}
	p := newPolygon(system, s.rings)
	if err := p.validate(); err != nil {
		return nil, fmt.Errorf("invalid geometry: %w", err)
	}
	if s.bounds = p.area.bounds; system == Spherical {
		s.bounds = p.sphericalBounds()
	}
	return s, nil
}

// parseText returns at least one sequence of coordinates.
func parseText(wkt string) (sequences []geom.Sequence, isPoint bool, err error) {
	// These checks bound the memory and the recursion of the parser.
	wkt = strings.TrimSpace(wkt)
	start := strings.ToUpper(wkt[:min(len(wkt), len("POLYGON"))])
	switch {
	case start != "POLYGON" && !strings.HasPrefix(start, "POINT"):
		return nil, false, errors.New("unknown geometry type; expected POINT or POLYGON")
	case len(wkt) > MaxBytes:
		return nil, false, fmt.Errorf("%w of %d bytes", ErrLimit, MaxBytes)
	case strings.Count(wkt, ",") >= MaxVertices:
		return nil, false, fmt.Errorf("%w of %d vertices", ErrLimit, MaxVertices)
	}
	g, err := geom.UnmarshalWKT(wkt, geom.NoValidate{})
	switch {
	case err != nil:
		return nil, false, fmt.Errorf("%.200s", err.Error()) // it can quote a long token
	case g.IsEmpty():
		return nil, false, errors.New("invalid geometry: the shape is empty")
	case g.CoordinatesType() != geom.DimXY:
		return nil, false, errors.New("invalid geometry: Z and M coordinates are not supported")
	case g.IsPoint():
		return []geom.Sequence{g.DumpCoordinates()}, true, nil
	}
	return g.MustAsPolygon().Coordinates(), false, nil
}

// ring returns the normalized vertices of a sequence, without repetitions.
func (s System) ring(sequence geom.Sequence) ([]geom.XY, error) {
	ring := make([]geom.XY, sequence.Length())
	for i := range ring {
		var err error
		if ring[i], err = s.normalize(sequence.GetXY(i)); err != nil {
			return nil, err
		}
	}
	ring = slices.Compact(ring)
	if last := len(ring) - 1; last > 0 && ring[last] == ring[0] {
		ring = ring[:last]
	}
	return ring, nil
}

// normalize gives equal coordinates to equal points.
func (s System) normalize(p geom.XY) (geom.XY, error) {
	x, y := math.Abs(p.X), math.Abs(p.Y)
	switch {
	case s == Flat && x <= MaxCoordinate && y <= MaxCoordinate:
	case s == Flat:
		return p, fmt.Errorf("invalid coordinates %g %g: the limit is %g", p.X, p.Y, MaxCoordinate)
	case !(x <= 360 && y <= 90):
		return p, fmt.Errorf("invalid coordinates %g %g: a SPHERICAL field needs a longitude and a latitude", p.X, p.Y)
	case y == 90:
		p.X = 0
	case p.X >= 180:
		p.X -= 360
	case p.X < -180:
		p.X += 360
	}
	return p, nil
}

func (p *polygon) validate() error {
	if !(p.plane.minHeight >= hemisphereMargin) {
		return errors.New("the polygon does not fit in a hemisphere")
	}
	if p.area.exceedsEdgePairs() {
		return edgePairsError{}
	}
	g := p.area.geometry()
	if err := g.Validate(); err != nil {
		if p.system == Flat {
			return err
		}
		reason, _, _ := strings.Cut(err.Error(), " (at or near") // a projected location is of no use
		return errors.New(reason)
	}
	// Validate tests only the first vertex of a hole, which may be on the exterior ring.
	if len(p.area.rings) > 1 {
		shell := newArea(p.area.rings[:1], p.plane.tolerance)
		for _, hole := range p.area.rings[1:] {
			if shell.locate(hole[1]) == outside {
				return errors.New("polygon interior ring outside of exterior ring")
			}
		}
	}
	// Rounding turns a ring whose vertices are on one great circle into a sliver.
	if p.system == Spherical && g.Area() <= p.plane.tolerance*g.Boundary().Length() {
		return errors.New("the polygon has no area")
	}
	return nil
}

func (a *area) exceedsEdgePairs() bool {
	n := len(a.edges)
	return n*(n-1)/2 > MaxEdgePairs && a.edgePairs() > MaxEdgePairs
}

// edgePairs counts the pairs of edges whose bounding boxes overlap, until they exceed MaxEdgePairs.
func (a *area) edgePairs() int {
	a.index()
	found := -len(a.edges) // each edge finds itself, and each pair is found twice
	_ = slices.ContainsFunc(a.edges, func(e edge) bool {
		return a.anyEdge(e.box(), func(*edge) bool {
			found++
			return found/2 > MaxEdgePairs
		})
	})
	return found / 2
}
