package replication

import (
	"bufio"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/throttle"
)

const (
	// maxRepairs is the number of slot repair attempts before falling back to a full sync.
	maxRepairs = 3
	// smallRepair is the size in bytes up to which a repair is always allowed. A larger repair must
	// not exceed the size of the entire store.
	smallRepair = 64 << 20
)

var (
	errTooManyRepairs = errors.New("too many attempts")
	errRepairTooLarge = errors.New("the primary chose a full sync as cheaper")
)

// sendSlots serves a replica that cannot simply truncate its log at the fork. It sends copies of
// the slots, followed by enough of the log from the fork to make them consistent. If that would
// cost too much, it requests a full sync instead.
func (s *session) sendSlots(ctx context.Context, fork engine.Offset, slots []uint16) error {
	log := s.store.Log()
	bytes, all := s.store.CopySize(slots)
	cost := bytes + int64(log.Written()-fork)
	if cost > max(s.m.smallRepair, all) {
		if err := s.w.write(frameDecision, 0, []byte{byte(modeFull)}, u64(0)); err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
	s.m.slotSyncs.Add(1)
	s.m.notice("replication: sending slots for repair", "replica", s.hello.nodeID, "slots", len(slots), "bytes", bytes, "offset", fork)
	s.progress.total.Store(cost)
	t := throttle.New(func() int64 { return s.m.settings.Load().SyncRate })
	err := s.sendAsFile(ctx, t, func(w io.Writer) error {
		_, err := s.store.CopySlots(ctx, slots, w)
		return err
	})
	if err != nil {
		return err
	}
	if _, err := log.Flush(); err != nil { // the copies may include unflushed records
		return err
	}
	link, err := log.LinkAt(fork)
	if err != nil {
		return err
	}
	return s.sendLogTail(ctx, t, wal.Start{Offset: fork, Link: link, Terms: log.Terms()}, log.Written())
}

// sendAsFile sends the output of write as a single file.
func (s *session) sendAsFile(ctx context.Context, t *throttle.Throttle, write func(io.Writer) error) error {
	s.state.Store(int32(stateSendFiles))
	chunks := &chunkWriter{s: s, ctx: ctx, t: t}
	out := bufio.NewWriterSize(chunks, chunkSize)
	if err := write(out); err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	return s.w.write(frameEnd, 0, u32(0), u32(chunks.crc))
}

// chunkWriter sends the bytes written to it as the chunks of a single file.
type chunkWriter struct {
	s   *session
	ctx context.Context
	t   *throttle.Throttle
	at  int64
	crc uint32
}

func (c *chunkWriter) Write(p []byte) (n int, err error) {
	for n < len(p) {
		piece := p[n:min(n+chunkSize, len(p))]
		if err := c.s.w.write(frameChunk, 0, u32(0), u64(uint64(c.at)), piece); err != nil {
			return n, err
		}
		c.crc = crc32.Update(c.crc, castagnoli, piece)
		c.at += int64(len(piece))
		c.s.progress.add(len(piece))
		n += len(piece)
		if err := c.t.Wait(c.ctx, len(piece)); err != nil {
			return n, err
		}
	}
	return n, nil
}

// fetchSlots fetches the slots touched by the local log records after the fork, and the primary's
// log from the fork on.
func (c *linkConn) fetchSlots(ctx context.Context, fork engine.Offset) error {
	slots, err := c.store.Divergent(fork)
	if c.l.repairs++; err == nil && c.l.repairs > maxRepairs {
		err = errTooManyRepairs
	}
	if err != nil {
		return c.l.giveUpRepair(err)
	}
	c.store.PlanTruncation(fork)
	began := time.Now()
	f := c.beginSync(ctx)
	err = f.runSlots(c.l.m.o.Dir, fork, slots)
	c.l.m.fetched.Add(uint64(f.progress.done.Load()))
	if errors.Is(err, errRepairTooLarge) {
		return c.l.giveUpRepair(err)
	}
	if err == nil {
		c.freeSpaceForRepair(fork, 2*uint64(f.progress.done.Load())+f.until-fork)
		c.l.m.notice("replication: fetched slots for repair", "slots", len(slots), "bytes", f.progress.done.Load(), "took", time.Since(began))
	}
	return err
}

// freeSpaceForRepair releases retained log before the fork. The repair runs on the closed store,
// where retained log cannot be distinguished from held log.
func (c *linkConn) freeSpaceForRepair(fork engine.Offset, bytes uint64) {
	if hold, err := c.store.HoldLog(fork, engine.ForReplica, nil); err == nil {
		defer hold.Release()
		c.store.ReleaseRetainedLog(bytes)
	}
}

// giveUpRepair makes the link request a full sync.
func (l *link) giveUpRepair(err error) error {
	l.m.notice("replication: failed to repair slots; requesting a full sync", "err", err)
	l.full = true
	return errRetry
}

// repair replaces the slots with the fetched copies, and the log after the fork with the primary's.
func (c *linkConn) repair(ctx context.Context) error {
	err := c.l.replace(ctx, engine.Repair)
	if errors.Is(err, engine.ErrNoRepair) {
		return c.l.giveUpRepair(err)
	}
	if err != nil {
		return err
	}
	c.l.m.slotRepairs.Add(1)
	c.l.m.notice("replication: repaired slots")
	c.l.markConverged()
	c.l.resetFreshness()
	return errRetry
}

// markConverged records that the log no longer diverges from the primary's.
func (l *link) markConverged() {
	l.ahead, l.repairs = false, 0
	l.accepted.Store(true)
}

// runSlots is the counterpart of run for a slot repair.
func (f *fetch) runSlots(dir string, fork engine.Offset, slots []uint16) error {
	f.lastCompleted = -1
	if err := f.w.write(frameRepair, 0, engine.AppendSlotSet(nil, slots)); err != nil {
		return err
	}
	out, err := engine.NewSlotRepair(dir, f.fs, fork, slots)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, &chunkReader{f: f})
	if err := errors.Join(err, out.Close()); err != nil {
		return err
	}
	fr, err := f.next()
	if err != nil {
		return err
	}
	if fr.kind != frameBegin {
		return errFrame
	}
	if err := f.beginLog(&fr); err != nil {
		return err
	}
	if f.begin.Offset != fork {
		return errFrame
	}
	return f.fetchLog()
}
