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

	// absent has the keys that a sweep has found, which can wait. swept is set after its last one.
	absent []changes.Key
	swept  bool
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

func (q *staleQueue) take(room int) (keys []changes.Key, poll stalePoll) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for k := range q.keys {
		keys = append(keys, k)
	}
	n := min(max(room, 0), len(q.absent))
	keys, q.keys, q.absent = append(keys, q.absent[:n]...), nil, q.absent[n:]
	q.polls++
	return keys, stalePoll{q.polls, q.swept && len(q.absent) == 0}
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

// maxAbsent is the number of keys at which addAbsent waits.
const maxAbsent = 1000

// addAbsent adds the keys of a sweep. They affect no checkpoint, because the mirror's state has the
// sweep's slots until the feed has taken them all.
func (q *staleQueue) addAbsent(ctx context.Context, db int, names []string) error {
	for {
		q.mu.Lock()
		for ; len(names) > 0 && len(q.absent) < maxAbsent; names = names[1:] {
			q.absent = append(q.absent, changes.Key{DB: db, Name: names[0]})
		}
		q.mu.Unlock()
		if len(names) == 0 {
			return nil
		}
		if wake.Sleep(ctx, 5*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
}
