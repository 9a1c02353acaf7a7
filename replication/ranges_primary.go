package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/throttle"
)

// rangeOp is an operation that a replica requests in modeRanges. See the package comment.
type rangeOp byte

const (
	opSizes rangeOp = iota + 1
	opVerify
	opHold
	opCopy
	opLog
)

type rangeRequest struct {
	op       rangeOp
	from, to uint64
}

var errUnhealthy = errors.New("this node cannot be the only complete copy")

var errOtherResync = errors.New("another replica is resyncing in place, and must finish first")

// markInPlace records that the replica gives up its copy. With alone, it fails if another one does.
func (s *session) markInPlace(alone bool) bool {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	for _, sessions := range []map[*session]context.CancelFunc{s.m.sessions, s.m.copies} {
		for other := range sessions {
			if alone && other.inPlace && other.hello.nodeID != s.hello.nodeID {
				return false
			}
		}
	}
	s.inPlace = true
	return true
}

func (s *session) handleRangeRequest(f *frame) error {
	p := f.parse()
	q := rangeRequest{rangeOp(p.u8()), p.u64(), p.u64()}
	if p.ok {
		select {
		case s.requests <- q:
			return nil
		default:
		}
	}
	return errFrame
}

// serveRanges answers one request at a time, until the replica disconnects.
func (s *session) serveRanges(ctx context.Context) error {
	for {
		s.awaitsReplica.Store(true)
		select {
		case <-ctx.Done():
			return nil
		case q := <-s.requests:
			s.awaitsReplica.Store(false)
			if err := s.serveRangeRequest(ctx, q); err != nil {
				return err
			}
		}
	}
}

func (s *session) serveRangeRequest(ctx context.Context, q rangeRequest) (err error) {
	switch {
	case q.op == opSizes:
		return s.sendSizes()
	case q.op == opLog && q.to <= s.store.Log().Written():
		return s.sendLogRange(ctx, throttle.New(func() int64 { return 0 }), q.from, q.to) // it must catch up
	case q.op == opVerify:
		err = s.verifyStore(ctx)
	case q.op == opHold:
		err = s.holdForRanges(q.from)
	case q.op == opCopy && q.from <= q.to && q.to <= engine.StoreWide:
		t := throttle.New(func() int64 { return s.m.settings.Load().SyncRate })
		err = s.sendAsFile(ctx, t, func(w io.Writer) error {
			return s.store.CopyRange(ctx, engine.SlotRange{First: uint16(q.from), Last: uint16(q.to)}, w)
		})
	default:
		err = errFrame
	}
	if err != nil {
		return err
	}
	return s.sendPosition()
}

func (s *session) sendSizes() error {
	f, err := s.store.Footprint()
	if err != nil {
		return err
	}
	payload := u64(uint64(f.Files + f.Unflushed))
	for _, size := range f.Slots {
		payload = binary.LittleEndian.AppendUint64(payload, uint64(size))
	}
	return s.w.write(frameSizes, 0, payload)
}

// verifyStore reads all files, because a latent fault would otherwise come to light when the
// replica has given up part of its copy.
func (s *session) verifyStore(ctx context.Context) error {
	if up, _ := s.m.Link(); s.store.Following() && !up {
		return fmt.Errorf("%w: it is neither a serving primary nor a connected replica", errUnhealthy)
	}
	if !s.markInPlace(true) {
		return errOtherResync
	}
	err := errors.Join(s.store.Health().Unwritable, s.store.ConfirmCorruption(ctx))
	if err == nil {
		err = scrubStore(ctx, s.store, "", nil)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUnhealthy, err)
	}
	return nil
}

// holdForRanges holds the log from an offset or, if that is 0 or unavailable, from an offset that
// all later copies include.
func (s *session) holdForRanges(from engine.Offset) error {
	s.markInPlace(false)
	s.sentAll = true // the replica may install its store after any request
	s.syncLag.Store(math.MaxUint64)
	if c := s.store.Log().Corruption(); from > 0 && from >= s.store.RepairEnd() && (c == nil || c.Offset < from) && s.holdLog(from) == nil {
		return nil
	}
	return s.holdLog(s.store.Published())
}

// sendPosition sends the end of the log, which covers all copies so far. It syncs the log, so a
// primary that restarts without that offset has lost data.
func (s *session) sendPosition() error {
	log, held := s.store.Log(), engine.Offset(0)
	end, link := log.Tail()
	if err := errors.Join(log.Sync(), s.hello.checkReads(s.store)); err != nil {
		return err
	}
	if s.hold != nil {
		held = s.hold.Offset()
	}
	return s.w.write(framePosition, 0, u64(held), u64(end), u32(link), []byte(formatTerms(log.Terms())))
}
