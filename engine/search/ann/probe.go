package ann

import (
	"math"

	"github.com/cairndb/cairn/engine/search/vector"
)

// These values aim at a recall of 0.95 for 10 neighbors. They are tuned on Fashion-MNIST, on text
// vectors made from a dictionary, and on synthetic data with little structure.
const (
	// A search for 10 neighbors scans at least probeFactor * sqrt(n) partitions, where n is the
	// total number of partitions.
	probeFactor = 3.6
	// The search continues until it has scanned hitFactor times as many partitions as when it last
	// found a neighbor, up to maxExtension times the minimum.
	hitFactor    = 6
	maxExtension = 8
	// knnDeviations and rangeDeviations are the margins of error allowed for the estimates of
	// codes, in standard deviations.
	knnDeviations   = 2.0
	rangeDeviations = 2.5
	// missesPerNeighbor limits rescoring where codes are too coarse to exclude many candidates.
	// Rescoring ends after this many copies for each neighbor have turned out to be too far.
	missesPerNeighbor = 30

	// Partitions are scanned in batches of minBatch to maxBatch. Copies are prefetched in batches
	// of rescoreBatch.
	minBatch     = 4
	maxBatch     = 512
	rescoreBatch = 24

	defaultEF      = 10
	defaultEpsilon = 0.01
)

// prober scans the codes of the most promising partitions, and rescores the best by their copies.
type prober struct {
	*search
	scanner   *vector.Scanner
	segments  []probedSegment
	codes     *candidates
	rescored  map[ref]struct{}
	maxMisses int  // in one round of rescoring
	abandoned bool // a round has reached maxMisses
	// Copies take eight times the space of codes, so they may be cold while the codes are cached.
	scanning, rescoring prefetcher

	previews []preview // of the current batch

	scanned int // partitions
	passed  int // an estimate of the allowed vectors in them
	lastHit int // the value of scanned when a code last looked like a neighbor
}

type probedSegment struct {
	part      int
	reader    *Reader
	dense     bool // nearly all vectors are allowed
	unscanned heap // partitions by the distance of their centroids
}

// target is a partition to be scanned.
type target struct {
	seg       *probedSegment
	partition int
}

func (s *probedSegment) pop() target { return target{s, int(s.unscanned.pop().ref)} }

// probe adds candidates from the given parts to s.copies. It reports whether it considered all of
// their vectors.
func (s *search) probe(parts []int, k int) (exhaustive bool, err error) {
	deviations := knnDeviations
	if s.Range {
		deviations = rangeDeviations
	}
	effort := s.effort()
	deviations += min(math.Log2(effort)/2, 2)
	p := &prober{
		search: s, scanner: vector.NewScanner(s.query, deviations), rescored: map[ref]struct{}{},
		codes:     newCandidates(k, s.copies.limit),
		maxMisses: int(min(missesPerNeighbor*float64(max(k, 10))*effort, math.MaxInt32)),
	}
	for _, part := range parts {
		if err := p.addSegment(part); err != nil {
			return false, err
		}
	}
	if err := p.scanNearest(k, effort); err != nil {
		return false, err
	}
	if err := p.rescore(); err != nil {
		return false, err
	}
	return p.next() == nil && !p.abandoned && min(p.codes.limit, p.codes.omitted) == infinity, nil
}

// effort returns the factor, at least 1, by which the request's options extend the search. Clients
// pass small values that suit a graph index, so no value shortens the search.
func (s *search) effort() float64 {
	ratio := float64(s.EF) / defaultEF
	if s.Range {
		ratio = s.Epsilon / defaultEpsilon
	}
	if ratio > 1 {
		return math.Sqrt(min(ratio, 1e12))
	}
	return 1
}

// addSegment ranks the partitions of a part, or scans them all if it is not clustered.
func (p *prober) addSegment(part int) error {
	r := p.parts[part].Source.(*Reader)
	seg := probedSegment{part: part, reader: r, dense: p.parts[part].size() > r.n/4*3}
	if r.n <= maxUnclustered {
		for i := range r.centroids.partitions() {
			if _, err := p.scan(target{&seg, i}); err != nil {
				return err
			}
		}
	} else {
		// A long vector can have a large inner product even if its centroid does not.
		var credit float64
		if p.config.Metric == vector.IP {
			credit = vector.Norm(p.Vector) / 4
		}
		seg.unscanned = make(heap, r.centroids.partitions())
		for i := range seg.unscanned {
			distance := p.query.Estimate(r.centroids.centroid(i))
			seg.unscanned[i] = scored{distance - credit*r.centroids.excess(i), ref(i)}
		}
		seg.unscanned.init()
	}
	p.segments = append(p.segments, seg)
	return p.ctx.Err()
}

// scanNearest scans partitions in order of distance, until it has seen enough of them and enough
// allowed vectors.
func (p *prober) scanNearest(k int, effort float64) error {
	var partitions, roots, vectors, allowed float64
	for _, seg := range p.segments {
		if n := float64(len(seg.unscanned)); n > 0 {
			partitions, roots = partitions+n, roots+math.Sqrt(n)
			vectors, allowed = vectors+float64(seg.reader.n), allowed+float64(p.parts[seg.part].size())
		}
	}
	if partitions == 0 {
		return nil
	}
	// With a filter, finding k allowed vectors requires as deep a search as finding many more than
	// k vectors without a filter.
	depth := max(float64(max(k, 1))*vectors/allowed/10, 1)
	if p.Range {
		depth = 1
	}
	factor := probeFactor * effort * math.Pow(depth, 0.25)
	// Many small segments need more probes than a large one, but fewer than each would alone.
	probes := factor * math.Sqrt(roots*math.Sqrt(partitions))
	enough := max(probes*allowed/partitions/2, 8*float64(k))

	var batch []target
	for p.next() != nil {
		wanted := max(probes, float64(hitFactor*p.lastHit))
		if !p.Range {
			wanted = min(wanted, maxExtension*probes)
		}
		if float64(p.scanned) >= wanted && float64(p.passed) >= enough {
			break
		}
		// Batches start small, because each one applies the limit that the previous ones found.
		size := min(max(int(wanted)-p.scanned, minBatch), maxBatch, max(8*p.scanned, 4*minBatch))
		for seg := p.next(); seg != nil && len(batch) < size; seg = p.next() {
			batch = append(batch, seg.pop())
		}
		if err := p.scanAll(batch); err != nil {
			return err
		}
		batch = batch[:0]
	}
	// The centroids of a small segment are coarser than those of a large one, and may rank after
	// all of the large one's. Each segment therefore gets a minimum share of the probes.
	for i := range p.segments {
		seg := &p.segments[i]
		n := seg.reader.centroids.partitions()
		share := probes / 2 * math.Sqrt(float64(n)) / roots
		for len(seg.unscanned) > 0 && float64(n-len(seg.unscanned)) < share {
			batch = append(batch, seg.pop())
		}
	}
	return p.scanAll(batch)
}

// next returns the segment that has the nearest unscanned partition, or nil.
func (p *prober) next() *probedSegment {
	var best *probedSegment
	for i := range p.segments {
		seg := &p.segments[i]
		if len(seg.unscanned) > 0 && (best == nil || seg.unscanned[0].score < best.unscanned[0].score) {
			best = seg
		}
	}
	return best
}

// rescore reads the copies of the candidates, until the others are unlikely to change the result.
func (p *prober) rescore() error {
	var part, misses int
	var hit bool
	readers := map[int]*blockReader{}
	doc := make([]uint32, 1)
	list := p.codes.take()
	source := func(part int) *Reader { return p.parts[part].Source.(*Reader) }
	warm := func(i int) {
		if c := list[i]; float32(c.lo) <= p.copies.limit {
			source(c.ref.part()).warmCopies(c.ref.doc())
		}
	}
	return p.rescoring.inBatches(len(list), rescoreBatch, warm, func(i int) (bool, error) {
		c := list[i]
		if float32(c.lo) > p.copies.limit {
			return false, nil
		}
		if misses == p.maxMisses {
			p.abandoned = true
			return false, nil
		}
		if _, ok := p.rescored[c.ref]; ok {
			return true, nil
		}
		p.rescored[c.ref] = struct{}{}
		part, doc[0], hit = c.ref.part(), c.ref.doc(), false
		if readers[part] == nil {
			readers[part] = source(part).newBlockReader(p.cursor(part), func(r record) { hit = p.addCopy(part, r) || hit })
		}
		if err := readers[part].read(doc); err != nil {
			return false, err
		}
		if !hit && !p.Range {
			misses++
		}
		return true, p.step()
	})
}
