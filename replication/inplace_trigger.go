package replication

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// fullDiskGrace gives compactions time to free space before a replica considers a resync.
const fullDiskGrace = 5 * time.Second

// shortage records whether a link's last connection has failed for lack of disk space.
type shortage struct {
	// forCopy is set after a full sync. forLog is set after a stream, once the log has been stuck
	// at one offset for fullDiskGrace.
	forCopy, forLog bool
	// onPrimary is set if the primary had no room for a checkpoint.
	onPrimary bool
	stuckAt   engine.Offset
	since     time.Time
}

func isNoSpace(err error) bool {
	return errors.Is(err, errNoSpace) || errors.Is(err, engine.ErrDiskFull) || errors.Is(err, wal.ErrNoSpace) ||
		errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// note records the end of a connection, after which the log ends at end.
func (s *shortage) note(mode mode, end engine.Offset, err error) {
	if !isNoSpace(err) {
		*s = shortage{onPrimary: primaryCannotCheckpoint(err)}
		return
	}
	if end != s.stuckAt || s.since.IsZero() {
		s.stuckAt, s.since = end, time.Now()
	}
	s.onPrimary = false
	s.forCopy, s.forLog = mode == modeFull, mode == modePartial && time.Since(s.since) >= fullDiskGrace
}

// requestSync completes the link's handshake with the kind of sync that it needs.
func (c *linkConn) requestSync(h *hello) (err error) {
	l := c.l
	h.full = l.full
	h.ranges = l.short.forCopy || l.short.forLog && c.store.Health().Unwritable != nil && !l.m.differs()
	// A replica does not give up its data for a primary that cannot write.
	h.ranges = h.ranges || l.short.onPrimary && !hasData(c.store)
	if c.resync, err = loadResyncState(c.store); c.resync != nil {
		h.full, h.ranges, h.end, h.terms = true, true, c.resync.Reach, c.resync.Terms
	}
	return err
}

func (m *Manager) differs() bool { return m.o.Differs != nil && m.o.Differs() }

// resyncShortOfSpace carries out modeRanges on the link.
func (c *linkConn) resyncShortOfSpace(ctx context.Context, common fork) (err error) {
	source, stop := c.newRangeSource(ctx, new(progress), func() {})
	defer stop()
	r := inPlace{l: c.l, source: source, state: c.resync}
	if r.state != nil && common.at < r.state.Reach {
		r.state.restart()
	}
	c.l.full = false // if the store does not fit, the log may by the next attempt
	if err := r.measure(ctx); err != nil {
		return err
	}
	if r.state == nil && c.l.short.forLog && r.primary.files < r.free() {
		c.l.m.notice("replication: the disk has no room for the log, but for the primary's store; requesting a full sync")
		c.l.full = true
		return errRetry
	}
	if err := r.run(ctx, func() error { return nil }); err != nil {
		return err
	}
	return errRetry
}
