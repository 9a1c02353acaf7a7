package replication

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
)

// replicaLockTimeout is short, because the stream waits while a replica locks a slot.
const replicaLockTimeout = 5 * time.Millisecond

// digester answers the marks on one connection. The stream takes the snapshots, and a worker, which
// starts with the first round, hashes them.
type digester struct {
	store  *engine.Store
	w      *frameWriter
	rate   atomic.Int64
	jobs   chan digestJob
	worker sync.WaitGroup

	// The current round, owned by the stream.
	round    uint64
	ctx      context.Context
	cancel   context.CancelFunc
	batch    *engine.DigestBatch
	received int
	marks    []digestMark // not reached yet
}

type digestJob struct {
	ctx    context.Context
	round  uint64
	slot   uint16
	digest *engine.SlotDigest // nil if err is set
	err    error
}

func (d *digester) handleMarks(ctx context.Context, f *frame) error {
	r, err := parseDigestRequest(f)
	if err != nil {
		return err
	}
	d.rate.Store(r.rate)
	if d.jobs == nil {
		d.jobs = make(chan digestJob, 2*maxRoundSlots) // a cancelled round may still be queued
		d.worker.Go(d.work)
	}
	if d.batch == nil || r.round != d.round {
		d.endRound()
		d.round, d.batch = r.round, newDigestBatch(r.attempt, replicaLockTimeout)
		d.ctx, d.cancel = untilClosing(ctx, d.store)
	}
	if d.received += len(r.marks); d.received > maxRoundSlots {
		return errFrame
	}
	d.marks = append(d.marks, r.marks...)
	d.snapshotReached()
	return nil
}

func (d *digester) handleVerdict(f *frame, onCompared func(equal, different []uint16)) error {
	round, equal, different, err := parseVerdict(f)
	if err != nil {
		return err
	}
	d.endRound()
	if onCompared != nil && len(equal)+len(different) > 0 {
		onCompared(equal, different)
	}
	return d.w.write(frameDigests, 0, u64(round))
}

func (d *digester) endRound() {
	if d.batch != nil {
		d.cancel()
		d.batch, d.marks, d.received = nil, nil, 0
	}
}

// close releases all snapshots. The connection must be closed first, in case the worker is writing.
func (d *digester) close() {
	if d.jobs != nil {
		d.endRound()
		close(d.jobs)
		d.worker.Wait()
	}
}

// apply is Store.ApplyReplicated, but stops at each mark to take a snapshot.
func (d *digester) apply(ctx context.Context, raw []byte) (n, need int, err error) {
	for len(d.marks) > 0 {
		size := d.marks[0].at - d.store.End()
		if size > uint64(len(raw)-n) {
			break
		}
		applied, _, err := d.store.ApplyReplicated(ctx, raw[n:n+int(size)])
		if n += applied; err != nil {
			return n, 0, err
		}
		if applied != int(size) {
			return n, 0, fmt.Errorf("%w: a mark within a record", errFrame)
		}
		d.snapshotReached()
	}
	applied, need, err := d.store.ApplyReplicated(ctx, raw[n:])
	return n + applied, need, err
}

func (d *digester) snapshotReached() {
	for ; len(d.marks) > 0 && d.marks[0].at <= d.store.End(); d.marks = d.marks[1:] {
		if len(d.jobs) == cap(d.jobs) {
			continue // the worker is stuck in a read, and the primary will time out
		}
		job := digestJob{ctx: d.ctx, round: d.round, slot: d.marks[0].slot}
		job.digest, job.err = d.store.BeginDigest(d.batch, job.slot, nil)
		d.jobs <- job
	}
}

// work hashes the snapshots. It sends the results when it runs out of jobs, and at least a frame
// without results every heartbeat until then.
func (d *digester) work() {
	var round uint64
	var results []byte
	sentAt := time.Now()
	send := func() {
		if d.w.write(frameDigests, 0, u64(round), results) != nil {
			_ = d.w.conn.Close()
		}
		results, sentAt = results[:0], time.Now()
	}
	pace := newDigestPacer(d.rate.Load, func() {
		if time.Since(sentAt) >= heartbeat {
			send()
		}
	})
	for job := range d.jobs {
		if job.round != round {
			round, results = job.round, results[:0]
		}
		var sum [16]byte
		if job.err == nil {
			sum, job.err = job.digest.Sum(job.ctx, pace)
		}
		results = newDigestResult(job.slot, sum, job.err).appendTo(results)
		if len(d.jobs) == 0 || time.Since(sentAt) >= heartbeat {
			send()
		}
	}
}
