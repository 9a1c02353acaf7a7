package load

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/engine/wake"
)

// staleQueue collects the keys that a mirror needs to receive again. It is safe for concurrent use.
//
// The feed takes the keys before each checkpoint, whose cursor then remembers them. The reply that
// shows a key to be stale can arrive after the next checkpoints, which must then not be saved.
type staleQueue struct {
	mu    sync.Mutex
	keys  map[changes.Key]struct{}
	polls int64
	// invalid is the last poll whose checkpoint may lack a key that it needs.
	invalid int64
	swept   bool // a sweep has added its last key
}

// stalePoll describes a call of take.
type stalePoll struct {
	number int64
	swept  bool
}

// add adds a key that has been stale since a poll.
func (q *staleQueue) add(since int64, db int, name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if since < q.polls {
		q.invalid = q.polls
	}
	if q.keys == nil {
		q.keys = map[changes.Key]struct{}{}
	}
	q.keys[changes.Key{DB: db, Name: strings.Clone(name)}] = struct{}{}
}

// now returns the number of the latest poll.
func (q *staleQueue) now() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.polls
}

func (q *staleQueue) take() (keys []changes.Key, poll stalePoll) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for k := range q.keys {
		keys = append(keys, k)
	}
	q.keys = nil
	q.polls++
	return keys, stalePoll{q.polls, q.swept}
}

// invalidates reports whether the checkpoint after a poll must not be saved.
func (q *staleQueue) invalidates(poll stalePoll) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return poll.number <= q.invalid
}

func (q *staleQueue) setSwept(swept bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.swept = swept
}

// maxStale is the number of keys at which awaitRoom waits.
const maxStale = 1000

func (q *staleQueue) awaitRoom(ctx context.Context) error {
	for {
		q.mu.Lock()
		full := len(q.keys) >= maxStale
		q.mu.Unlock()
		if !full {
			return nil
		}
		if wake.Sleep(ctx, time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
}
