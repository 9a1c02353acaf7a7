package export

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// A cut is a snapshot on each shard, all of one instant. Each primary prepares a checkpoint, and
// then advances it to its current state on MARK; see keycmd/snapshot.go. The marks are one instant
// if either condition holds:
//
//   - paused: CAIRN.CUT has held back the writes of all shards from before the first mark until
//     after the last, as for a named backup.
//   - idle: a second round of marks equals the first, so no shard changed between the rounds. This
//     needs no administrative permission.

const (
	cutTries = 12
	cutPause = 250 * time.Millisecond
	// snapshotTimeout bounds the wait for a reply, which can follow a flush of the node's
	// memtables.
	snapshotTimeout = 5 * time.Minute
)

// noSnapshotError means that the source cannot provide a snapshot to this user.
type noSnapshotError struct{ cause string }

func (e noSnapshotError) Error() string { return e.cause }

// asNoSnapshot converts a node's failure to take a snapshot, because a scan needs no writable disk.
func asNoSnapshot(err error) error {
	if wire.IsReply(err, "MISCONF") || wire.IsReply(err, "ERR ") {
		return noSnapshotError{err.Error()}
	}
	return err
}

// errSlotsMoving is a reply, so that it counts as transient.
var errSlotsMoving = wire.ReplyError("TRYAGAIN slots are changing owners")

// cutShard is a primary that takes part in a cut.
type cutShard struct {
	addr       string
	conn       *remote.Conn // has sent CAIRN.KEYS SNAPSHOT
	control    *remote.Conn // for CAIRN.CUT; nil until it is needed
	restricted bool

	mark  wire.Value
	slots slotmap.Set // the slots for which its keys count: those that it owns or receives
}

func (s *cutShard) id() string { return s.mark.Elems[1].Text }

type cut struct {
	dial      remote.Dialer
	request   []string
	slot      int // the only slot that has matching keys, or -1
	shards    []*cutShard
	mayPause  bool
	migrating slotmap.Set
}

func (c *cut) covers(slot int) bool { return c.slot < 0 || c.slot == slot }

func (c *cut) close() {
	for _, s := range c.shards {
		for _, conn := range []*remote.Conn{s.conn, s.control} {
			if conn != nil {
				_ = conn.Close()
			}
		}
	}
	c.shards = nil
}

// each calls fn for all shards concurrently.
func (c *cut) each(fn func(*cutShard) error) error {
	var group errgroup.Group
	for _, s := range c.shards {
		group.Go(func() error {
			if err := fn(s); err != nil {
				return fmt.Errorf("%s: %w", s.addr, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// take takes a cut of the node or cluster at seed. It can be repeated after an error.
func (c *cut) take(ctx context.Context, seed string) error {
	c.close()
	err := remote.With(ctx, c.dial, seed, func(conn *wire.Conn) error {
		topology, err := conn.Topology(seed)
		for _, s := range topology.Shards {
			if c.slot < 0 || s.Has(c.slot) {
				c.shards = append(c.shards, &cutShard{addr: s.Primary})
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	for try := range cutTries {
		if err := wake.Sleep(ctx, time.Duration(try)*25*time.Millisecond); err != nil {
			return err
		}
		if err := c.each(func(s *cutShard) error { return c.prepare(ctx, s) }); err != nil {
			return err
		}
		if err = c.markInstant(ctx); err == nil {
			err = c.assignSlots()
		}
		canMarkAgain := wire.IsReply(err, "TRYAGAIN") && !wire.IsReply(err, "TRYAGAIN Snapshot expired")
		if !errors.As(err, new(noSnapshotError)) && !canMarkAgain {
			break
		}
	}
	return err
}

func (c *cut) prepare(ctx context.Context, s *cutShard) (err error) {
	if s.conn != nil {
		return nil
	}
	if s.conn, err = remote.Open(ctx, c.dial, s.addr); err != nil {
		return err
	}
	s.conn.Timeout = snapshotTimeout
	v, err := s.conn.Do(c.request...)
	switch err = errors.Join(err, v.Err()); {
	case wire.IsReply(err, "ERR unknown"):
		return noSnapshotError{"the node is too old to export a snapshot"}
	case wire.IsReply(err, "NOPERM"): // a scan reports any other missing permission
		return noSnapshotError{v.Text}
	}
	s.restricted = v.Int() == 1
	return err
}

// markInstant marks all shards at one instant.
func (c *cut) markInstant(ctx context.Context) error {
	if len(c.shards) == 1 {
		_, err := c.markAll()
		return err
	}
	if c.mayPause {
		if paused, err := c.markPaused(ctx); paused || err != nil {
			return err
		}
	}
	if _, err := c.markAll(); err != nil {
		return err
	}
	switch idle, err := c.markAll(); {
	case idle || err != nil:
		return err
	case c.mayPause:
		return noSnapshotError{"the writes of all shards could not be paused at once"}
	}
	return noSnapshotError{"a snapshot of a busy cluster needs the permissions +cairn.cut|begin +cairn.cut|end"}
}

// markAll marks all shards, and reports whether none has changed since its previous mark.
func (c *cut) markAll() (idle bool, err error) {
	var previous []wire.Value
	for _, s := range c.shards {
		previous = append(previous, s.mark)
	}
	err = c.each(func(s *cutShard) (err error) {
		if err = errors.Join(s.conn.SendRaw("MARK\r\n"), s.conn.Flush()); err == nil {
			s.mark, err = s.conn.Receive()
		}
		if err = errors.Join(err, s.mark.Err()); err == nil && len(s.mark.Elems) != 4 {
			err = errReply
		}
		return err
	})
	return slices.EqualFunc(c.shards, previous, func(s *cutShard, v wire.Value) bool { return s.mark.Equal(v) }), err
}

// markPaused marks all shards, and reports whether their writes were paused throughout.
func (c *cut) markPaused(ctx context.Context) (paused bool, err error) {
	err = c.each(func(s *cutShard) (err error) {
		if s.control == nil {
			s.control, err = remote.Open(ctx, c.dial, s.addr)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	begun := c.each(func(s *cutShard) error {
		_, err := s.control.Must("CAIRN.CUT", "BEGIN", strconv.FormatInt(cutPause.Milliseconds(), 10))
		return err
	})
	if begun == nil {
		_, err = c.markAll()
	}
	ended := c.each(func(s *cutShard) error {
		v, err := s.control.Must("CAIRN.CUT", "END")
		if err == nil && v.Int() != 1 {
			err = errors.New("the pause has expired")
		}
		return err
	})
	c.mayPause = !wire.IsReply(begun, "NOPERM") && !wire.IsReply(ended, "NOPERM")
	return begun == nil && ended == nil, err
}

// assignSlots fails unless each covered slot has exactly one owner, and the target of its
// key-by-key migration is in the cut. It adds a missing target, which may own no slots, for the
// next try.
func (c *cut) assignSlots() error {
	for _, s := range c.shards {
		s.slots = slotmap.Set{}
		for _, text := range s.mark.Elems[2].Strings() {
			r, ok := slotmap.ParseRange(text)
			if !ok {
				return errReply
			}
			s.slots.AddRange(r)
		}
	}
	for slot := range uint16(slotmap.Slots) {
		owners := 0
		for _, s := range c.shards {
			if s.slots.Has(slot) {
				owners++
			}
		}
		if owners != 1 && c.covers(int(slot)) {
			return errSlotsMoving
		}
	}
	c.migrating = slotmap.Set{}
	for _, s := range c.shards {
		for _, move := range s.mark.Elems[3].Elems {
			if len(move.Elems) != 3 {
				return errReply
			}
			slot := uint16(move.Elems[0].Int()) % slotmap.Slots
			if !c.covers(int(slot)) {
				continue
			}
			target := slices.IndexFunc(c.shards, func(t *cutShard) bool { return t.id() == move.Elems[1].Text })
			if target < 0 {
				c.shards = append(c.shards, &cutShard{addr: wire.NodeAddr(move.Elems[2].Text, s.addr)})
				return errSlotsMoving
			}
			c.migrating.Add(slot)
			c.shards[target].slots.Add(slot)
		}
	}
	return nil
}
