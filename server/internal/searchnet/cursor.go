package searchnet

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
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
}

type cursorTable struct {
	mu     sync.Mutex
	open   map[uint64]*Cursor
	closed bool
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
	t.mu.Lock()
	if t.closed || len(t.open) >= MaxCursors {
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
			_ = cur.Stream.Close() // no client is left to report it to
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
	if keep = keep && !t.closed; keep {
		t.startTimer(id, cur)
	} else {
		delete(t.open, id)
	}
	t.mu.Unlock()
	if !keep {
		_ = cur.Stream.Close() // the client has all that it asked for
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
	// Reading more rows from the shards would wait for the lock that this transaction holds.
	if c.Txn != nil && !stream.inMemory {
		s.cursors.finish(id, cur, true)
		return errNestedCursor
	}
	more := false
	defer func() { s.cursors.finish(id, cur, more && err == nil) }()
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

func (t *cursorTable) count(match func(*Cursor) bool) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, cur := range t.open {
		if match(cur) {
			n++
		}
	}
	return n
}

// close closes the idle cursors. A busy cursor is closed by its reader.
func (t *cursorTable) close() {
	t.mu.Lock()
	t.closed = true
	var idle []*Cursor
	for id, cur := range t.open {
		if !cur.busy {
			cur.timer.Stop()
			delete(t.open, id)
			idle = append(idle, cur)
		}
	}
	t.mu.Unlock()
	for _, cur := range idle {
		_ = cur.Stream.Close() // the node is stopping
	}
}
