package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication/throttle"
)

// A primary and its replica hash the same state of a slot without stopping the stream. While the
// primary holds the slot's lock for its snapshot, it queues a mark with the snapshot's offset. The
// session sends queued marks after it reads a part of the log, and before it sends that part. A
// mark therefore arrives before any later record that affects its slot. The replica takes its
// snapshot when it reaches the offset, or immediately if it has passed it.
//
// Marks are grouped into rounds. A new round cancels the remainder of the previous one.

const (
	// maxRoundSlots limits the marks of a round, and so the open snapshots.
	maxRoundSlots = 512
	// digestAttempts is the number of times that a slot is tried.
	digestAttempts = 6
)

// digestMark requests the digest of a slot at an offset.
type digestMark struct {
	slot uint16
	at   engine.Offset
}

// digestRequest is the payload of frameMarks.
type digestRequest struct {
	round   uint64
	rate    int64
	attempt byte
	marks   []digestMark
}

func (r *digestRequest) encode() []byte {
	b := append(binary.LittleEndian.AppendUint64(u64(r.round), uint64(r.rate)), r.attempt)
	for _, m := range r.marks {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint16(b, m.slot), m.at)
	}
	return b
}

func parseDigestRequest(f *frame) (digestRequest, error) {
	p := f.parse()
	r := digestRequest{round: p.u64(), rate: int64(p.u64()), attempt: p.u8()}
	for p.ok && len(p.b) > 0 {
		m := digestMark{p.u16(), p.u64()}
		if m.slot >= keys.Slots || len(r.marks) == maxRoundSlots {
			return r, errFrame
		}
		r.marks = append(r.marks, m)
	}
	if !p.ok {
		return r, errFrame
	}
	return r, nil
}

// digestStatus is the outcome of hashing a slot.
type digestStatus byte

const (
	digestOK digestStatus = iota
	digestBusy
	digestFailed
)

// digestResult is an element of frameDigests.
type digestResult struct {
	slot   uint16
	status digestStatus
	value  string // the digest, or the reason why there is none
}

func newDigestResult(slot uint16, sum [16]byte, err error) digestResult {
	switch {
	case err == nil:
		return digestResult{slot, digestOK, string(sum[:])}
	case errors.Is(err, engine.ErrSlotBusy):
		return digestResult{slot, digestBusy, err.Error()}
	}
	return digestResult{slot, digestFailed, err.Error()}
}

func (r digestResult) appendTo(b []byte) []byte {
	n := min(len(r.value), math.MaxUint8)
	b = append(binary.LittleEndian.AppendUint16(b, r.slot), byte(r.status), byte(n))
	return append(b, r.value[:n]...)
}

func parseDigestResults(f *frame) (round uint64, results []digestResult, err error) {
	p := f.parse()
	round = p.u64()
	for p.ok && len(p.b) > 0 {
		r := digestResult{p.u16(), digestStatus(p.u8()), string(p.take(int(p.u8())))}
		if r.slot >= keys.Slots || r.status > digestFailed || len(results) == maxRoundSlots {
			return 0, nil, errFrame
		}
		results = append(results, r)
	}
	if !p.ok {
		return 0, nil, errFrame
	}
	return round, results, nil
}

func parseVerdict(f *frame) (round uint64, equal, different []uint16, err error) {
	p := f.parse()
	if round = p.u64(); len(p.b) != 2*engine.SlotSetBytes {
		return 0, nil, nil, errFrame
	}
	return round, engine.DecodeSlotSet(p.b[:engine.SlotSetBytes]), engine.DecodeSlotSet(p.b[engine.SlotSetBytes:]), nil
}

// newDigestBatch returns the limits for a round. Each attempt may copy more unsaved writes, so that
// a hot slot is compared too. In the last two, only the record cache's size limits them.
func newDigestBatch(attempt byte, lockTimeout time.Duration) *engine.DigestBatch {
	b := &engine.DigestBatch{LockTimeout: lockTimeout, MaxUnsaved: math.MaxInt64}
	if attempt < digestAttempts-2 {
		b.MaxUnsaved = 1 << (20 + attempt)
	}
	return b
}

// digestStepsPerSecond is how often a throttled comparison wakes up. On a busy machine, frequent
// wakeups cost clients more than the hashing does.
const digestStepsPerSecond = 10

// newDigestPacer returns a pace function for engine.SlotDigest.Sum. It sleeps in equal steps and
// calls step around each, so that even a large value delays neither frames nor a change of rate.
func newDigestPacer(rate func() int64, step func()) func(context.Context, int) error {
	t, owed := throttle.New(rate), int64(0)
	return func(ctx context.Context, bytes int) error {
		for owed += int64(bytes); ; {
			step()
			r := rate()
			if r <= 0 {
				owed = 0
			}
			n := max(r/digestStepsPerSecond, 1)
			if owed < n {
				return context.Cause(ctx)
			}
			if err := t.Wait(ctx, int(n)); err != nil {
				return err
			}
			owed -= n
		}
	}
}

// untilClosing returns a context that is also cancelled when the store starts to close.
func untilClosing(ctx context.Context, store *engine.Store) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-store.Closing():
			cancel(ErrClosed)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}
