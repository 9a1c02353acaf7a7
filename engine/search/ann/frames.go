package ann

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/search/vector"
)

// frame is the group of a source's vectors whose copies are relative to one origin.
type frame struct {
	origin  []float32 // nil in frame 0
	vectors int
	radius  float64 // the mean distance of the vectors from the origin
}

func (f *frame) count(c vector.Copy) {
	f.vectors++
	f.radius += (c.Length() - f.radius) / float64(f.vectors)
}

// placement says where the records of an input's frame go.
type placement struct {
	frame int
	move  *vector.Move // nil if the origin stays the same
}

// minFrameShare is the inverse of the share of a segment's vectors that a frame must have. Without
// their origin, the vectors of a smaller frame cost a query few reads of documents.
const minFrameShare = 256

// chooseFrames selects the origins of the new segment from those of the inputs, and sets
// w.placements.
func (w *writer) chooseFrames(vectors int) {
	var candidates, kept []frame
	for _, input := range w.inputs {
		candidates = append(candidates, input.Source.frames()[1:]...)
	}
	largestFirst := func(a, b frame) int { return cmp.Compare(b.vectors, a.vectors) }
	slices.SortStableFunc(candidates, largestFirst)
	for _, f := range candidates {
		// Moving the origin by twice the radius costs about one bit of precision.
		if i, distance := nearestFrame(kept, f.origin); i >= 0 && distance <= 2*f.radius {
			kept[i].vectors += f.vectors
		} else if len(kept) < 2*w.config.maxOrigins() {
			kept = append(kept, f)
		}
	}
	slices.SortStableFunc(kept, largestFirst)
	w.frames = []frame{{}}
	for _, f := range kept[:min(len(kept), w.config.maxOrigins())] {
		if f.vectors > vectors/minFrameShare {
			w.frames = append(w.frames, frame{origin: f.origin})
		}
	}

	z := vector.NewQuantizer(w.config.Dim, w.config.Seed)
	for _, input := range w.inputs {
		placements := []placement{{}}
		for _, f := range input.Source.frames()[1:] {
			to, distance := nearestFrame(w.frames, f.origin)
			p := placement{frame: to}
			if distance > 0 {
				p.move = z.Move(f.origin, w.frames[to].origin)
			}
			placements = append(placements, p)
		}
		w.placements = append(w.placements, placements)
	}
}

// nearestFrame returns the index of the frame with the nearest origin, or -1 if there are none.
func nearestFrame(frames []frame, origin []float32) (nearest int, distance float64) {
	nearest = -1
	for i, f := range frames {
		if d := vector.Separation(origin, f.origin); nearest < 0 || d < distance {
			nearest, distance = i, d
		}
	}
	return nearest, distance
}
