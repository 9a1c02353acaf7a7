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

// startMerges starts the merges that are due, if the disk has space. One small and one large merge
// can run at a time, each in its own lane.
func (f *follower) startMerges() {
	if f.merging[0] || f.readOnly || f.flushErr != nil || time.Now().Before(f.mergeAfter) {
		return
	}
	for ix := range f.mergeable {
		delete(f.mergeable, ix)
		for _, plan := range planMerges(ix.parts, f.m.maxMergeDocs(), func(p *part) bool { return p.merging }) {
			if !f.startMerge(ix, plan) {
				f.postponed[ix] = struct{}{}
			}
		}
		if f.merging[0] {
			return
		}
	}
}

func (f *follower) startMerge(ix *index, inputs []*part) bool {
	bytes, lane := int64(0), 0
	for _, p := range inputs {
		bytes += p.liveBytes()
	}
	if bytes > largeMerge {
		lane = 1
	}
	if free, reserve := f.store.DiskSpace(); f.merging[lane] || free < reserve+2*uint64(bytes) {
		return false
	}
	for _, p := range inputs {
		p.merging = true
	}
	f.lock()
	j, db := &merge{rewrite: f.newRewrite(ix, inputs), lane: lane}, f.db
	f.unlock()
	f.merging[lane] = true
	f.jobs.Go(func() {
		defer func() { f.merged <- j }()
		defer guard.Recover(&j.err)
		slice := timeslice.New(&notLagging)
		j.built, j.err = db.Build(j.id, ix.schema, j.inputs.parts, f.m.share(buildShare), func() error {
			slice.Step()
			if free, reserve := f.store.DiskSpace(); free < reserve {
				return errors.New("the disk is nearly full")
			}
			return context.Cause(f.mergeCtx)
		})
	})
	return true
}

// finishMerge records a merged segment for the next flush to commit.
func (f *follower) finishMerge(j *merge) error {
	f.merging[j.lane] = false
	if j.err != nil {
		f.postponed[j.ix] = struct{}{}
	}
	f.resumeMerges()
	if j.err == nil {
		f.uncommitted = append(f.uncommitted, j.rewrite)
		f.lock()
		defer f.unlock()
		f.m.counters.merges++
		return nil
	}
	f.abandon(j.rewrite)
	if err := segmentError(j.err); errors.Is(err, errUnusable) {
		return err
	}
	if f.mergeCtx.Err() == nil {
		f.m.o.Logger.Warn("search: failed to merge segments; retrying", "index", j.ix.name.name, "err", j.err)
	}
	f.mergeAfter = time.Now().Add(mergeRetry)
	return nil
}

// resumeMerges reconsiders the merges that could not be started.
func (f *follower) resumeMerges() {
	for ix := range f.postponed {
		if !ix.closed {
			f.mergeable[ix] = struct{}{}
		}
	}
	clear(f.postponed)
}
