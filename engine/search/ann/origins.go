package ann

import (
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/search/vector"
)

const (
	// A vector becomes an origin if it is the last of minCrowd vectors that are near one of the
	// recentVectors most recent ones. "Near" is crowdRatio times nearer than zero or any origin.
	recentVectors = 64
	minCrowd      = 3
	crowdRatio    = 8
	// A vector uses an origin that is at least useRatio times nearer than zero.
	useRatio = 4
)

// maxOrigins limits the origins of a segment, because each of them costs every query a rotation.
func (c Config) maxOrigins() int { return min(max(128<<10/(4*c.Dim), 4), 255) }

// HasOrigins reports whether s has an origin, which is a copy of a vector that may be deleted.
func HasOrigins(s Source) bool { return len(s.frames()) > 1 }

// Origins watches the vectors that are added to a field, and places origins where they crowd. Most
// embeddings never get one. It must be used by one goroutine at a time. Its zero value is empty.
type Origins struct {
	list   []*origin
	recent []recentVector
	clock  int // the number of vectors seen
}

type origin struct {
	vector []float32
	sketch vector.Sketch
	used   int // the clock at the last use
}

type recentVector struct {
	sketch vector.Sketch
	crowd  int // the number of later vectors that were near
}

// choose returns the origin for a vector, or nil. Any choice gives correct distances, so it relies
// on sketches alone.
func (o *Origins) choose(c Config, v []float32, sketch *vector.Sketch) *origin {
	var nearest *origin
	fromZero := sketch.Distance(&vector.Sketch{}, math.Inf(1))
	distance := fromZero / (useRatio * useRatio)
	for _, other := range o.list {
		if d := sketch.Distance(&other.sketch, distance); d < distance {
			nearest, distance = other, d
		}
	}
	if nearest == nil {
		distance = fromZero
	}
	if o.clock++; o.joinsCrowd(sketch, distance/(crowdRatio*crowdRatio)) {
		nearest = &origin{vector: vector.NewOrigin(c.Metric, v), sketch: *sketch}
		if len(o.list) == c.maxOrigins() {
			oldest := slices.MinFunc(o.list, func(a, b *origin) int { return cmp.Compare(a.used, b.used) })
			o.list = slices.DeleteFunc(o.list, func(x *origin) bool { return x == oldest })
		}
		o.list = append(o.list, nearest)
	}
	if nearest != nil {
		nearest.used = o.clock
	}
	return nearest
}

// joinsCrowd remembers a vector, and reports whether it completes a crowd.
func (o *Origins) joinsCrowd(sketch *vector.Sketch, limit float64) (complete bool) {
	for i := range o.recent {
		if r := &o.recent[i]; sketch.Distance(&r.sketch, limit) < limit {
			r.crowd++
			complete = complete || r.crowd >= minCrowd
		}
	}
	if len(o.recent) < recentVectors {
		o.recent = append(o.recent, recentVector{sketch: *sketch})
	} else {
		o.recent[o.clock%recentVectors] = recentVector{sketch: *sketch}
	}
	return complete
}
