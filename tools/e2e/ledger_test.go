package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// ledger writes each key only once. Unlike with writers, no later write can hide a lost one.
type ledger struct {
	t    *testing.T
	db   *redis.ClusterClient
	stop func()

	mu    sync.Mutex
	acked []string
}

func startLedger(t *testing.T, nodes []*testnode.Node) *ledger {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr())
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	l := &ledger{t: t, db: redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}), stop: func() { cancel(); wg.Wait() }}
	t.Cleanup(func() {
		l.stop()
		_ = l.db.Close()
	})
	for writer := range 4 {
		wg.Go(func() { l.write(ctx, writer) })
	}
	return l
}

func (l *ledger) write(ctx context.Context, writer int) {
	ticker := time.NewTicker(writePause)
	defer ticker.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		<-ticker.C
		if key := fmt.Sprintf("ledger:%d:%d", writer, n); l.db.Set(ctx, key, "x", 0).Err() == nil {
			l.mu.Lock()
			l.acked = append(l.acked, key)
			l.mu.Unlock()
		}
	}
}

func (l *ledger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// awaitWrites waits until further writes have been acknowledged.
func (l *ledger) awaitWrites() {
	l.t.Helper()
	want := l.count() + 100
	poll.Within(l.t, "writes are acknowledged", time.Minute, func() bool { return l.count() >= want })
}

// check stops the writes, and verifies that every acknowledged key exists.
func (l *ledger) check() {
	l.t.Helper()
	l.stop()
	ctx := l.t.Context()
	var lost []string
	for batch := range slices.Chunk(l.acked, 500) {
		var replies []redis.Cmder
		poll.Succeeds(l.t, time.Minute, func() (err error) {
			replies, err = l.db.Pipelined(ctx, func(p redis.Pipeliner) error {
				for _, key := range batch {
					p.Exists(ctx, key)
				}
				return nil
			})
			return err
		})
		for i, reply := range replies {
			if reply.(*redis.IntCmd).Val() == 0 {
				lost = append(lost, batch[i])
			}
		}
	}
	if len(lost) > 0 {
		l.t.Errorf("lost %d of %d acknowledged writes, such as %s", len(lost), len(l.acked), lost[0])
	}
	l.t.Logf("%d acknowledged writes", len(l.acked))
}
