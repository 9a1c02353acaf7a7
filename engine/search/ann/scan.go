package ann

import (
	"math"

	"github.com/cairndb/cairn/engine/search/vector"
)

const (
	// previewTask is the number of consecutive partitions that one goroutine previews.
	previewTask = 8
	// maxPreviewHits bounds the memory of a preview. A partition with more hits is scanned again.
	maxPreviewHits = 64
)

// preview is the result of scanning a partition's cached codes in advance, with a distance limit
// that may since have become tighter. Applying it has the same effect as a scan.
type preview struct {
	valid  bool
	hits   []codeHit
	passed int
}

type codeHit struct {
	doc              uint32
	estimate, margin float64
}

// scanAll scans partitions in order. The result does not depend on which of them are cached.
func (p *prober) scanAll(targets []target) error {
	if n := len(targets) - len(p.previews); n > 0 {
		p.previews = append(p.previews, make([]preview, n)...)
	}
	previews := p.previews[:len(targets)]
	inParallel((len(targets)+previewTask-1)/previewTask, func(task int) {
		for i := task * previewTask; i < min((task+1)*previewTask, len(targets)); i++ {
			p.preview(targets[i], &previews[i])
		}
	})
	warm := func(i int) { targets[i].seg.reader.warmCodes(targets[i].partition) }
	return p.scanning.inBatches(len(targets), prefetchBatch, warm, func(i int) (bool, error) {
		p.scanned++
		if v := &previews[i]; v.valid {
			for _, hit := range v.hits {
				p.addCode(targets[i].seg, hit)
			}
			p.passed += v.passed
			return true, p.afterScan()
		}
		passed, err := p.scan(targets[i])
		p.passed += passed
		return true, err
	})
}

// preview scans a partition's cached codes into v. It does not modify p.
func (p *prober) preview(t target, v *preview) {
	v.valid, v.hits = false, v.hits[:0]
	r, limit := t.seg.reader, p.scanLimit()
	codes := r.cachedCodes(t.partition)
	if codes == nil || !r.centroids.complete() || p.codes.limit == infinity {
		return
	}
	v.valid = true
	v.passed = p.scanCodes(t, codes, r.centroids.vectors(t.partition), func(hit codeHit) float64 {
		if v.valid = len(v.hits) < maxPreviewHits; !v.valid {
			return math.Inf(-1)
		}
		v.hits = append(v.hits, hit)
		return limit
	})
}

// scan scans a partition, and returns an estimate of the number of allowed vectors in it.
func (p *prober) scan(t target) (passed int, err error) {
	err = t.seg.reader.readCodes(p.cursor(t.seg.part), t.partition, func(codes []byte, n int) {
		passed += p.scanCodes(t, codes, n, func(hit codeHit) float64 {
			p.addCode(t.seg, hit)
			return p.scanLimit()
		})
	})
	if err != nil {
		return 0, err
	}
	return passed, p.afterScan()
}

// scanLimit returns the distance beyond which a code cannot become a candidate.
func (p *prober) scanLimit() float64 { return float64(math.Nextafter32(p.codes.limit, infinity)) }

// scanCodes calls fn for the allowed codes within the limit, which fn may tighten. It returns an
// estimate of the number of allowed codes.
func (p *prober) scanCodes(t target, codes []byte, n int, fn func(codeHit) (limit float64)) (passed int) {
	allowed, limit := p.parts[t.seg.part].Allowed, p.scanLimit()
	centroid := t.seg.reader.centroids.centroid(t.partition)
	p.scanner.Scan(centroid, codes, n, limit, func(doc uint32, estimate, margin float64) float64 {
		if allowed.Contains(doc) && !p.isResolved(makeRef(t.seg.part, doc)) {
			limit = fn(codeHit{doc, estimate, margin})
		}
		return limit
	})
	// Even in a mostly live segment, the documents near the query may all be dead.
	stride := 8
	if t.seg.dense {
		stride = 64
	}
	for i := 0; i < n; i += stride {
		if allowed.Contains(vector.CodeID(p.config.Dim, codes, i)) {
			passed += min(stride, n-i)
		}
	}
	return passed
}

func (p *prober) addCode(seg *probedSegment, hit codeHit) {
	id, hi := makeRef(seg.part, hit.doc), hit.estimate+hit.margin/2
	if p.isResolved(id) {
		return
	}
	if float32(hi) < p.codes.limit || p.Range && float32(hit.estimate) <= p.Radius {
		p.lastHit = p.scanned
	}
	p.codes.add(id, hit.estimate-hit.margin, hi)
}

// afterScan keeps the list of candidates short.
func (p *prober) afterScan() error {
	if len(p.codes.list) >= maxCandidates+16*p.K {
		return p.rescore()
	}
	return p.ctx.Err()
}
