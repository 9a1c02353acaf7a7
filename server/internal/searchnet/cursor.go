package searchnet

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/index"
)

const (
	// MaxCursors limits the cursors of a node. Each holds segments, and a link to every shard.
	MaxCursors = 128
	// MaxCursorIdle is the default and the maximum of Cursor.MaxIdle.
	MaxCursorIdle = 300 * time.Second
)

//nolint:staticcheck // the text is Redis's reply
var errCursorIndexDropped = errors.New("The index was dropped while the cursor was idle")

// Cursor is a result that a client reads in parts.
type Cursor struct {
	Stream  *Stream
	Count   int // the default number of rows in a part
	MaxIdle time.Duration

	db    int
	user  string
	busy  bool // being read; guarded by cursorTable.mu, as is expiry
	timer *time.Timer
	// expiry distinguishes the current timer from one that fired just before a read.
	expiry uint64
	// ended is set once the index has been dropped and Stream closed. The cursor then remains only
	// so that its next read can report the reason.
	ended bool
	// revoked makes the current read the last one. Guarded by cursorTable.mu.
	revoked bool
}

func (cur *Cursor) isOpen() bool { return !cur.ended }

// close closes the stream of a cursor that has been removed from the table. No client is left to
// receive an error.
func (cur *Cursor) close() {
	if !cur.ended {
		_ = cur.Stream.Close()
	}
}

type cursorTable struct {
	mu     sync.Mutex
	open   map[uint64]*Cursor
	closed bool

	sweepDue atomic.Bool // a call of endDroppedCursors has been scheduled
}

// OpenCursor registers a cursor for the caller's user, and returns its ID. It takes ownership of
// cur.Stream, even if it fails.
func (s *Service) OpenCursor(c Caller, cur *Cursor) (id uint64, err error) {
	cur.db, cur.user = c.DB, c.User
	if cur.MaxIdle <= 0 || cur.MaxIdle > MaxCursorIdle {
		cur.MaxIdle = MaxCursorIdle
	}
	if !cur.Stream.reserve() {
		_ = cur.Stream.Close() // report the limit error instead
		return 0, errNestedTooLarge
	}
	t := &s.cursors
	if t.count((*Cursor).isOpen) >= MaxCursors {
		s.endDroppedCursors()
	}
	t.mu.Lock()
	if t.closed || t.countLocked((*Cursor).isOpen) >= MaxCursors {
		t.mu.Unlock()
		_ = cur.Stream.Close() // report the limit error instead
		return 0, errTooManyCursors
	}
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = map[uint64]*Cursor{}
	}
	for id == 0 || t.open[id] != nil {
		id = s.newCursorID()
	}
	t.open[id] = cur
	t.startTimer(id, cur)
	return id, nil
}

// newCursorID returns a random ID that is exact in JavaScript and Lua. Some cluster clients route
// FT.CURSOR as if the ID were a key, so the ID is chosen to hash to a slot of this node's shard, if
// the shard has any.
func (s *Service) newCursorID() uint64 {
	local := &s.currentLayout().local
	anySlot := isEmpty(local)
	var text [20]byte
	for {
		id := rand.Uint64N(1 << 53)
		if anySlot || local.Has(keys.Slot(strconv.AppendUint(text[:0], id, 10))) {
			return id
		}
	}
}

// startTimer marks a cursor as idle. The caller must hold mu.
func (t *cursorTable) startTimer(id uint64, cur *Cursor) {
	cur.busy = false
	cur.expiry++
	expiry := cur.expiry
	cur.timer = time.AfterFunc(cur.MaxIdle, func() {
		t.mu.Lock()
		expired := t.open[id] == cur && !cur.busy && cur.expiry == expiry
		if expired {
			delete(t.open, id)
		}
		t.mu.Unlock()
		if expired {
			cur.close()
		}
	})
}

// take reserves an idle cursor of the caller, who must pass it to finish.
func (t *cursorTable) take(c Caller, id uint64) (*Cursor, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	cur := t.open[id]
	if cur == nil || cur.busy || cur.user != c.User || cur.db != c.DB {
		return nil, ErrNoCursor
	}
	cur.busy = true
	cur.timer.Stop()
	return cur, nil
}

// finish makes a cursor idle again, or closes it.
func (t *cursorTable) finish(id uint64, cur *Cursor, keep bool) {
	t.mu.Lock()
	if keep = keep && !cur.revoked; keep {
		t.startTimer(id, cur)
	} else {
		delete(t.open, id)
	}
	t.mu.Unlock()
	if !keep {
		cur.close()
	}
}

// ReadCursor calls read with exclusive access to a cursor and a fresh timeout. It closes the cursor
// unless read reports more rows.
func (s *Service) ReadCursor(ctx context.Context, c Caller, id uint64, read func(context.Context, *Cursor) (more bool, err error)) error {
	cur, err := s.cursors.take(c, id)
	if err != nil {
		return err
	}
	stream := cur.Stream
	if cur.ended || s.isDropped(c.DB, stream) {
		s.cursors.finish(id, cur, false)
		return errCursorIndexDropped
	}
	// Reading more rows from the shards would wait for the lock that this transaction holds.
	if c.Txn != nil && !stream.inMemory {
		s.cursors.finish(id, cur, true)
		return errNestedCursor
	}
	more := false
	defer func() {
		if s.cursors.finish(id, cur, more && err == nil); s.isDropped(c.DB, stream) {
			s.endDroppedCursors() // it skips a cursor that is being read
		}
	}()
	switch _, err := s.resolve(c.DB, stream.index); {
	case errors.Is(err, index.ErrNoIndex):
		return errCursorIndexDropped
	case err != nil:
		return err
	case !c.Permit(stream.prefixes, false):
		return ErrNoPermission
	}
	stream.renew()
	more, err = read(ctx, cur)
	return err
}

// DeleteCursor closes a cursor.
func (s *Service) DeleteCursor(c Caller, id uint64) error {
	cur, err := s.cursors.take(c, id)
	if err == nil {
		s.cursors.finish(id, cur, false)
	}
	return err
}

// isDropped reports whether the index of a stream has been dropped, even if its name has been
// reused.
func (s *Service) isDropped(db int, st *Stream) bool {
	return st.incarnation != 0 && st.attachment == s.current.Load() &&
		st.attachment.indexes.Incarnation(db, st.index) != st.incarnation
}

// endDroppedCursorsLater is index.Options.OnDrop.
func (s *Service) endDroppedCursorsLater() {
	if s.cursors.sweepDue.CompareAndSwap(false, true) {
		s.spawn(func() {
			s.cursors.sweepDue.Store(false)
			s.endDroppedCursors()
		})
	}
}

// endDroppedCursors releases the segments and links of the idle cursors of dropped indexes.
func (s *Service) endDroppedCursors() {
	t := &s.cursors
	var streams []*Stream
	t.mu.Lock()
	for id, cur := range t.open {
		if cur.busy || cur.ended || !s.isDropped(cur.db, cur.Stream) {
			continue
		}
		cur.ended, streams = true, append(streams, cur.Stream)
		if len(t.open) > 2*MaxCursors {
			cur.timer.Stop()
			delete(t.open, id)
		}
		cur.Stream = &Stream{} // frees the rows
	}
	t.mu.Unlock()
	for _, st := range streams {
		_ = st.Close() // the next read reports that the index was dropped
	}
}

func (t *cursorTable) count(match func(*Cursor) bool) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.countLocked(match)
}

func (t *cursorTable) countLocked(match func(*Cursor) bool) (n int) {
	for _, cur := range t.open {
		if match(cur) {
			n++
		}
	}
	return n
}

// EndCursors closes the existing cursors, which hold rows, spill files and index segments.
func (s *Service) EndCursors() { s.cursors.closeAll() }

func (t *cursorTable) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.closeAll()
}

// closeAll closes the idle cursors. A busy cursor is closed by its reader.
func (t *cursorTable) closeAll() {
	t.mu.Lock()
	var idle []*Cursor
	for id, cur := range t.open {
		if cur.revoked = true; !cur.busy {
			cur.timer.Stop()
			delete(t.open, id)
			idle = append(idle, cur)
		}
	}
	t.mu.Unlock()
	for _, cur := range idle {
		cur.close()
	}
}
