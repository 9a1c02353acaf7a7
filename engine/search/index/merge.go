package index

import (
	"context"
	"errors"
	"math/bits"
	"time"

	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/search/guard"
)

const (
	// mergeFactor is the number of segments of one tier that triggers a merge. Segments are grouped
	// into tiers by their live document count, in powers of 8.
	mergeFactor   = 8
	maxMergeDocs  = 4 << 20
	maxMergeBytes = 8 << 30
	// mergeBytesPerDoc is the memory that a merge needs for each document, with some headroom.
	mergeBytesPerDoc = 10
	// A segment is rewritten once 1/deadShare of its documents are dead.
	deadShare = 5
	// A merge of more than largeMerge bytes runs concurrently with the small merges, so that
	// segments do not pile up meanwhile.
	largeMerge = 256 << 20
	mergeRetry = 10 * time.Second
)

// merger merges disk segments in the background. The flusher commits the results.
type merger struct {
	*workspace
	mergeable   map[*index]struct{}
	postponed   map[*index]struct{} // awaiting a free lane or disk space
	running     [2]bool             // for small and for large merges
	done        chan *merge
	uncommitted []*rewrite // finished merges
	retryAfter  time.Time
	err         error // of the last merge that has failed
	ctx         context.Context
	stop        context.CancelFunc
}

// merge holds the state of one merge.
type merge struct {
	*rewrite
	lane int
	err  error
}

func (m *Manager) maxMergeDocs() uint64 {
	return uint64(min(max(3*m.share(buildShare)/2/mergeBytesPerDoc, 1<<16), maxMergeDocs))
}

// liveBytes estimates the size of a disk segment without its dead documents.
func (p *part) liveBytes() int64 {
	return int64(float64(p.disk.Bytes()) * float64(p.live.GetCardinality()) / float64(p.disk.Docs()))
}

// planMerges returns the sets of segments that should be merged, smallest first. It calls skip to
// exclude segments.
func planMerges(parts []*part, maxDocs uint64, skip func(*part) bool) (plans [][]*part) {
	var tiers [12][]*part
	var sparse [][]*part
	for _, p := range parts {
		if p.memory == nil && !skip(p) {
			tier := (bits.Len64(p.live.GetCardinality()) + 2) / 3
			tiers[tier] = append(tiers[tier], p)
		}
	}
	for _, tier := range tiers {
		var plan []*part
		docs, bytes := uint64(0), int64(0)
		for _, p := range tier {
			n, size := p.live.GetCardinality(), p.liveBytes()
			// Segments above half of the maximum size are not merged with others.
			if len(plan) < 4*mergeFactor && n <= maxDocs/2 && size <= maxMergeBytes/2 && docs+n <= maxDocs && bytes+size <= maxMergeBytes {
				plan, docs, bytes = append(plan, p), docs+n, bytes+size
			} else if p.isSparse() {
				sparse = append(sparse, []*part{p})
			}
		}
		if len(plan) >= mergeFactor || len(plan) > 1 && len(tier) >= mergeFactor {
			plans = append(plans, plan)
			continue
		}
		for _, p := range plan {
			if p.isSparse() {
				sparse = append(sparse, []*part{p})
			}
		}
	}
	return append(plans, sparse...)
}

func (p *part) isSparse() bool {
	docs := uint64(p.disk.Docs())
	return deadShare*(docs-p.live.GetCardinality()) >= docs
}

// startDue starts the merges that are due, if the disk has space. One small and one large merge
// can run at a time, each in its own lane.
func (mg *merger) startDue() {
	if mg.running[0] || mg.readOnly || time.Now().Before(mg.retryAfter) {
		return
	}
	for ix := range mg.mergeable {
		delete(mg.mergeable, ix)
		for _, plan := range planMerges(ix.parts, mg.m.maxMergeDocs(), func(p *part) bool { return p.merging || mg.purge.forbidsMerge(p) }) {
			if !mg.start(ix, plan) {
				mg.postponed[ix] = struct{}{}
			}
		}
		if mg.running[0] {
			return
		}
	}
}

func (mg *merger) start(ix *index, inputs []*part) bool {
	bytes, lane := int64(0), 0
	for _, p := range inputs {
		bytes += p.liveBytes()
	}
	if bytes > largeMerge {
		lane = 1
	}
	if free, reserve := mg.store.DiskSpace(); mg.running[lane] || free < reserve+2*uint64(bytes) {
		return false
	}
	for _, p := range inputs {
		p.merging = true
	}
	mg.lock()
	j, db := &merge{rewrite: mg.newRewrite(ix, inputs), lane: lane}, mg.db
	mg.unlock()
	mg.running[lane] = true
	mg.jobs.Go(func() {
		defer func() { mg.done <- j }()
		defer guard.Recover(&j.err)
		slice := timeslice.Start()
		j.built, j.err = db.Build(j.id, ix.schema, j.inputs.parts, mg.m.share(buildShare), func() error {
			slice.Step()
			if free, reserve := mg.store.DiskSpace(); free < reserve {
				return errors.New("the disk is nearly full")
			}
			return context.Cause(mg.ctx)
		})
	})
	return true
}

// finish records a merged segment for the next flush to commit.
func (mg *merger) finish(j *merge) error {
	mg.running[j.lane] = false
	if j.err != nil {
		mg.postponed[j.ix] = struct{}{}
	}
	mg.resume()
	if j.err == nil {
		mg.uncommitted = append(mg.uncommitted, j.rewrite)
		mg.lock()
		defer mg.unlock()
		mg.m.counters.merges++
		return nil
	}
	mg.abandon(j.rewrite)
	if err := segmentError(j.err); errors.Is(err, errUnusable) {
		return err
	}
	if mg.ctx.Err() == nil {
		mg.m.o.Logger.Warn("search: failed to merge segments; retrying", "index", j.ix.name.name, "err", j.err)
	}
	mg.retryAfter, mg.err = time.Now().Add(mergeRetry), j.err
	return nil
}

// resume reconsiders the merges that could not be started.
func (mg *merger) resume() {
	for ix := range mg.postponed {
		if !ix.closed {
			mg.mergeable[ix] = struct{}{}
		}
	}
	clear(mg.postponed)
}
