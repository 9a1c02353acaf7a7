package heal

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/internal/timescale"
	"github.com/cairndb/cairn/replication/throttle"
)

const (
	// schedulePeriod is how often an idle scrubber checks whether a pass is due, and recheckPeriod
	// how often it checks whether known differences may have been repaired.
	schedulePeriod = time.Minute
	recheckPeriod  = time.Second
	// incompleteInterval limits the time until a stopped or failed pass is repeated.
	incompleteInterval = 24 * time.Hour
	// reopenPoll is how often a pass checks whether a closed store has been replaced.
	reopenPoll = 100 * time.Millisecond
	// slotsPerStep is the number of slots that are compared between two saved positions.
	slotsPerStep = 1024
	// unthrottledFiles is the number of files that an unthrottled pass reads at once. Direct I/O has
	// no readahead, so one reader cannot keep a disk busy.
	unthrottledFiles = 4
)

// DefaultBandwidth makes StartScrub use scrub-max-bandwidth.
const DefaultBandwidth = -1

// A pass verifies all files of the node, and then compares its replicas with it.
type pass struct {
	comparer
	phase Phase // guarded by h.mu
}

// scheduledPass returns an unattended pass, which outlasts the restart of a replica.
func (h *Healer) scheduledPass() *pass {
	return &pass{comparer{h: h, rate: h.o.Config.ScrubMaxBandwidth, retries: 30, retryDelay: 10 * time.Second}, PhaseFiles}
}

// StartScrub starts a pass that reads bandwidth bytes per second, where 0 is unlimited. A running
// pass starts again, because the caller wants to know the current state of every file.
func (h *Healer) StartScrub(bandwidth int64) {
	p := &pass{h.promptComparer(), PhaseFiles}
	if bandwidth != DefaultBandwidth {
		p.rate = func() int64 { return bandwidth }
	}
	h.update(func(*record) { h.begin(p) })
	wake.Notify(h.wakeScrubber)
}

// begin makes p the current pass. The caller holds h.mu.
func (h *Healer) begin(p *pass) {
	h.interrupt()
	r := &h.record
	h.pass, h.scrubbed = p, Progress{}
	r.Position, r.Found, r.Uncompared, r.Error = &position{}, nil, Slots{}, ""
}

// StopScrub ends the running pass, if there is one.
func (h *Healer) StopScrub() {
	h.update(func(r *record) {
		if h.interrupt(); h.pass != nil {
			h.pass, r.Position, r.Ended, r.Error = nil, nil, time.Now(), "stopped by an operator"
		}
	})
}

// due reports whether a scheduled pass should start.
func (r *record) due(interval time.Duration) bool {
	return interval > 0 && !recent(cmp.Or(r.Completed, r.Created), interval) && !recent(r.Ended, min(interval, timescale.Period(incompleteInterval)))
}

func (h *Healer) runScrubber(ctx context.Context) {
	rechecker := rechecker{h: h}
	for period := time.Duration(0); sleep(ctx, period, h.wakeScrubber); {
		work, cancel := context.WithCancel(ctx)
		h.mu.Lock()
		if h.pass == nil && h.record.due(h.o.Config.ScrubInterval()) {
			h.begin(h.scheduledPass())
		}
		h.interrupt = cancel
		p, different := h.pass, h.record.Differences.slots()
		h.mu.Unlock()

		switch period = recheckPeriod; {
		case p != nil:
			p.run(work)
		case !different.empty():
			rechecker.run(work, different)
		default:
			period = timescale.Period(schedulePeriod)
		}
		cancel()
	}
}

// note calls fn with h.mu held, unless the pass has been stopped or replaced.
func (p *pass) note(fn func(r *record)) {
	p.h.locked(func() {
		if p.h.pass == p {
			fn(&p.h.record)
		}
	})
}

func (p *pass) advance(bytes int64) {
	p.note(func(*record) {
		p.h.scrubbed.Done = min(p.h.scrubbed.Done+bytes, p.h.scrubbed.Total)
		p.h.counters.ScrubbedBytes += bytes
	})
}

// run continues the pass at its position. If the node shuts down, the position remains.
func (p *pass) run(ctx context.Context) {
	h, began := p.h, time.Now()
	notice.Log(h.o.Logger, "scrub: started")
	p.expected = h.replicas()
	h.rewriteSmallFiles()
	for errors.Is(p.verifyFiles(ctx, h.o.Store()), engine.ErrClosed) && wake.Sleep(ctx, reopenPoll) == nil {
		p.note(func(r *record) { r.Position.File = "" }) // the new store numbers its files differently
	}
	if p.compareReplicas(ctx); ctx.Err() != nil {
		return
	}
	p.note(func(r *record) {
		if r.Ended = time.Now(); !r.Position.Skipped {
			r.Completed = r.Ended
		}
		h.pass, r.Position, h.scrubbed.Done = nil, nil, h.scrubbed.Total
	})
	wake.Notify(h.wakeSaver)
	st := h.Status()
	notice.Log(h.o.Logger, "scrub: ended", "bytes", st.Done, "took", time.Since(began).Round(time.Millisecond),
		"corrupt_files", len(st.FoundFiles), "different_slots", st.Different.Len(), "uncompared_slots", st.Uncompared)
}

// rewriteSmallFiles replaces the files that a start needs, but that have no checksum to verify.
func (h *Healer) rewriteSmallFiles() {
	err := h.o.Store().RewriteVersion()
	if h.o.Shard != nil {
		err = errors.Join(err, h.o.Shard.Save())
	}
	if err != nil && !errors.Is(err, engine.ErrClosed) {
		h.o.Logger.Warn("scrub: failed to rewrite the version file or nodes.conf", "err", err)
	}
}

// remaining returns the file after which the pass continues, and the slots that it has yet to
// compare.
func (p *pass) remaining() (after string, slots []uint16) {
	var at position
	p.note(func(r *record) { at = *r.Position })
	if at.Slot < slotmap.Slots {
		slots = p.h.owned(slotRange(at.Slot, slotmap.Slots-1)).list()
	}
	return at.File, slots
}

// verifyFiles verifies the files that exist now. It returns an error only if it is interrupted.
func (p *pass) verifyFiles(ctx context.Context, store Store) error {
	after, slots := p.remaining()
	files, err := store.ScrubFiles(after)
	if err != nil {
		return p.noteFile(ctx, after, err)
	}
	var total int64
	if len(p.expected) > 0 {
		total, _ = store.CopySize(slots)
	}
	for _, f := range files {
		total += f.Size
	}
	p.note(func(*record) { p.h.scrubbed = Progress{Total: total} })

	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := throttle.New(p.rate)
	var results []chan error // of the first files, in order, so that the position skips none
	for ; len(files) > 0; files, results = files[1:], results[1:] {
		for len(results) == 0 || p.rate() == 0 && len(results) < min(len(files), unthrottledFiles) {
			f, result := files[len(results)], make(chan error, 1)
			results = append(results, result)
			readers.Go(func() { result <- p.verifyFile(ctx, store, f, limit) })
		}
		if err := p.noteFile(ctx, files[0].Name, <-results[0]); err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) verifyFile(ctx context.Context, store Store, f engine.ScrubFile, limit *throttle.Throttle) error {
	left := f.Size
	err := store.Scrub(ctx, f.Name, func(ctx context.Context, bytes int) error {
		n := min(int64(bytes), left)
		left -= n
		p.advance(n)
		return waitInSteps(ctx, limit, p.rate, bytes)
	})
	p.note(func(*record) { p.h.scrubbed.Done += left }) // an obsolete file is not read
	return err
}

// waitInSteps waits for at most a second at a time, so that a higher rate takes effect promptly.
func waitInSteps(ctx context.Context, limit *throttle.Throttle, rate func() int64, bytes int) error {
	for left := int64(bytes); left > 0; {
		n := min(left, cmp.Or(rate(), left))
		if err := limit.Wait(ctx, int(n)); err != nil {
			return err
		}
		left -= n
	}
	return nil
}

// noteFile records the result of verifying a file. It returns an error if the pass is interrupted.
func (p *pass) noteFile(ctx context.Context, name string, err error) error {
	if ctx.Err() != nil || errors.Is(err, engine.ErrClosed) {
		return cmp.Or(ctx.Err(), err)
	}
	p.note(func(r *record) {
		switch r.Position.File = name; {
		case err == nil:
		case !errors.Is(err, engine.ErrCorrupt):
			r.Position.Skipped, r.Error = true, err.Error()
		case len(r.Found) < maxFiles && !slices.Contains(r.Found, name):
			r.Found = append(r.Found, name)
			wake.Notify(p.h.wakeMonitor)
		}
	})
	return nil
}

func (p *pass) compareReplicas(ctx context.Context) {
	_, slots := p.remaining()
	if len(p.expected) > 0 {
		p.note(func(*record) { p.phase = PhaseComparing })
	}
	for step := range slices.Chunk(slots, slotsPerStep) {
		uncompared, err := p.compare(ctx, slotsOf(step), p.advance)
		if ctx.Err() != nil {
			return
		}
		p.note(func(r *record) {
			r.Position.Slot, r.Uncompared = step[len(step)-1]+1, r.Uncompared.with(uncompared)
			if errors.Is(err, errDemoted) && !r.Position.Skipped { // earlier errors were likely its symptoms
				r.Error = err.Error()
			} else if err != nil {
				r.Error = cmp.Or(r.Error, err.Error())
			}
		})
	}
}
