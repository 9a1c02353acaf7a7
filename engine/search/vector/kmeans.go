package vector

import (
	"math"
	"math/rand/v2"
	"slices"
)

const (
	// Training runs sampleRounds of Lloyd's algorithm on samplePerCluster points for each cluster,
	// and then fullRounds on all points.
	samplePerCluster = 64
	sampleRounds     = 7
	fullRounds       = 2

	// maxAveraged limits the points that are averaged. The mean of more points is estimated from
	// this many evenly spaced ones.
	maxAveraged = 2048

	// pauseWork is the number of multiplications between calls of pause: about 100 µs.
	pauseWork = 1 << 22
	// assignBatch is the number of points that stay in the L1 cache while they are compared with
	// all centroids.
	assignBatch = 16
)

// Clusters is the result of k-means.
type Clusters struct {
	metric    Metric
	centroids []Query
}

// Train divides points into k clusters, 1 <= k <= len(points), of which some may be empty. It
// clusters by angle for Cosine, and otherwise by Euclidean distance. It reorders points. It calls
// pause between short steps, and returns its error.
func Train(m Metric, points []Copy, k int, rng *rand.Rand, pause func() error) (*Clusters, error) {
	if m == IP {
		m = L2
	}
	sample := points[:min(len(points), k*samplePerCluster)]
	for i := range sample {
		j := i + rng.IntN(len(points)-i)
		points[i], points[j] = points[j], points[i]
	}
	c := &Clusters{metric: m, centroids: make([]Query, k)}
	mean := newMean(points[0])
	for i := range c.centroids {
		c.centroids[i].metric = m
		c.move(i, mean, sample[i:i+1])
	}
	for round := range sampleRounds + fullRounds {
		if round == sampleRounds {
			sample = points
		}
		clusters, err := c.Split(sample, pause)
		if err != nil {
			return nil, err
		}
		if round < sampleRounds-1 {
			rebalance(clusters, len(sample)/k, rng)
		}
		for i, members := range clusters {
			if len(members) > 0 {
				c.move(i, mean, members)
			}
			if err := pause(); err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

// rebalance replaces each cluster that is far below the average size by a random half of the
// largest one. The next rounds pull the two halves apart. In many dimensions, a centroid that
// starts at a single point often attracts no other.
func rebalance(clusters [][]Copy, average int, rng *rand.Rand) {
	for i := range clusters {
		if len(clusters[i]) >= average/3 {
			continue
		}
		largest := 0
		for j := range clusters {
			if len(clusters[j]) > len(clusters[largest]) {
				largest = j
			}
		}
		members := clusters[largest]
		rng.Shuffle(len(members), func(a, b int) { members[a], members[b] = members[b], members[a] })
		clusters[i], clusters[largest] = members[:len(members)/2], members[len(members)/2:]
	}
}

func (c *Clusters) move(i int, mean *mean, members []Copy) {
	length := mean.compute(c.metric, members, math.Inf(1))
	c.centroids[i].set(mean.unit, length)
}

// Nearest returns the number of the cluster that p belongs to.
func (c *Clusters) Nearest(p Copy) int {
	var label [1]int32
	c.assign([]Copy{p}, label[:])
	return int(label[0])
}

// assign labels up to assignBatch points.
func (c *Clusters) assign(points []Copy, labels []int32) {
	var best, factors [assignBatch]float64
	for j, p := range points {
		best[j], factors[j] = math.Inf(-1), p.scale()*p.lengthIn(c.metric)
	}
	for i := range c.centroids {
		// The nearest centroid has the largest <p,c> - |c|²/2.
		q := &c.centroids[i]
		scale, half := q.scale*q.length, q.length*q.length/2
		if c.metric == Cosine {
			half = 0 // otherwise a zero centroid would attract every point beyond 60 degrees
		}
		for j, p := range points {
			if score := float64(dot(q.elements, p.elements()))*scale*factors[j] - half; score > best[j] {
				best[j], labels[j] = score, int32(i)
			}
		}
	}
}

// Split sorts points by cluster, and returns the part of points that belongs to each.
func (c *Clusters) Split(points []Copy, pause func() error) ([][]Copy, error) {
	labels, work := make([]int32, len(points)), 0
	for i := 0; i < len(points); i += assignBatch {
		batch := points[i:min(i+assignBatch, len(points))]
		c.assign(batch, labels[i:])
		if work += len(batch) * len(batch[0]) * len(c.centroids); work >= pauseWork {
			if err := pause(); err != nil {
				return nil, err
			}
			work = 0
		}
	}
	sizes := make([]int, len(c.centroids))
	for _, label := range labels {
		sizes[label]++
	}
	unsorted, clusters := slices.Clone(points), make([][]Copy, len(sizes))
	for i, size := range sizes {
		clusters[i], points = points[:0:size], points[size:]
	}
	for i, label := range labels {
		clusters[label] = append(clusters[label], unsorted[i])
	}
	return clusters, nil
}

// AppendCentroid appends the centroid for the 1-bit codes of points, as a Copy, to dst. It is their
// mean, except that very long vectors are shortened: a single long vector would otherwise make all
// codes inaccurate. It also returns by how much the longest point exceeds the median length.
func AppendCentroid(dst []byte, m Metric, points []Copy) (_ []byte, excess float64) {
	lengths := make([]float64, len(points))
	for i, p := range points {
		lengths[i] = p.lengthIn(m)
	}
	slices.Sort(lengths)
	mean, median := newMean(points[0]), lengths[(len(lengths)-1)/2]
	return appendCopy(dst, mean.unit, mean.compute(m, points, 4*median)), lengths[len(lengths)-1] - median
}

// mean holds the buffers for averaging copies.
type mean struct {
	sum  []float64
	unit []float32
}

func newMean(like Copy) *mean {
	n := len(like.elements())
	return &mean{sum: make([]float64, n), unit: make([]float32, n)}
}

// compute sets a.unit to the direction of the mean of points, each shortened to maxLength, and
// returns the mean's length.
func (a *mean) compute(m Metric, points []Copy, maxLength float64) float64 {
	clear(a.sum)
	n := min(len(points), maxAveraged)
	for i := range n {
		p := points[i*len(points)/n]
		p.addTo(a.sum, min(p.lengthIn(m), maxLength))
	}
	return normalize(a.unit, a.sum) / float64(n)
}

// normalize sets unit to the direction of v, and returns the length of v.
func normalize(unit []float32, v []float64) float64 {
	var squares float64
	for _, x := range v {
		squares += x * x
	}
	if squares == 0 {
		clear(unit)
		return 0
	}
	length := math.Sqrt(squares)
	for i, x := range v {
		unit[i] = float32(x / length)
	}
	return length
}
