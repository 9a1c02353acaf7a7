package load

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

var queueScope = remote.Scope{Match: []string{"q:*"}, Renames: []remote.Rename{{From: "q:", To: "{q}:"}}}

func TestFollowSelectedKeys(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), namespaceTarget(t)
	run(t, source, "MSET q:flushed 1 other 1", "HSET q:job parent q:flow", "FUNCTION LOAD "+library)
	m := migration(t, source.Addr(), target)
	m.Replace, m.Scope = false, queueScope
	s := m.live(t)
	m.awaitLog(t, `"q:job" contains "q:flow"`)

	rival := migration(t, source.Addr(), target)
	rival.Scope = remote.Scope{Renames: []remote.Rename{{To: "{q}:more:"}}}
	_, err := rival.Follow(t.Context())
	wantError(t, err, "another load")

	run(t, source, "FLUSHALL", "MSET q:a 1 b 2 q:c 3 w1 2 w2 1", "RENAME b q:b", "RENAME q:c c", "SADD s 1 2", "SUNIONSTORE q:s s", "SADD q:s 3",
		"SUNIONSTORE t q:s", "RPUSH q:l 1 2", "SORT q:l BY w* STORE q:sorted", "DEL q:a w1", "COPY c q:copy DB 1")
	// The other keys' application need not stop.
	done := make(chan error)
	go func() { done <- s.Cutover() }()
	for waiting := true; waiting; {
		select {
		case err = <-done:
			waiting = false
		case <-time.After(50 * time.Millisecond):
			run(t, source, "INCR other", "SET gone 1", "DEL gone")
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	expect(t, target, "DBSIZE", ":7")
	expect(t, target, "LRANGE {q}:sorted 0 -1", `*[$"2" $"1"]`)
	expect(t, target, "SELECT 1; GET {q}:copy", `$"3"`)
}

func TestLoadSelectedCommands(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	l.Scope = queueScope
	_, failed, err := l.Load(func(yield func([]string) error) (err error) {
		for _, args := range splitCommands("MSET a 1 q:b 2; SET c 3; SUNIONSTORE d q:e; RENAME c q:c") {
			if err == nil {
				err = yield(args)
			}
		}
		return err
	}, func(int64) {})
	if err != nil || failed != 1 {
		t.Errorf("got %d failures %q, %v; want only RENAME", failed, l.Samples(), err)
	}
	expect(t, target, "KEYS *", `*[$"{q}:b"]`)
}

func TestRenameRefusesToMergeKeys(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, "MSET q:a renamed {q}:a unchanged")
	m := migration(t, source.Addr(), target)
	m.Scope.Renames = queueScope.Renames
	wantError(t, m.live(t).Cutover(), "ambiguous")
	expect(t, target, "GET {q}:a", `$"renamed"`)
}

func TestFollowSeveralSources(t *testing.T) {
	testnode.Parallel(t)
	first, second, target := startRedis(t), startRedis(t), testnode.StartCairn(t)
	run(t, first, "SET a 1")
	run(t, second, "SET flushed 1")
	run(t, target, "SET replaced 1")
	m := migration(t, first.Addr(), target)
	m.others = []wire.Endpoint{{Addr: second.Addr()}}
	s := m.live(t)
	run(t, second, "FLUSHALL", "SET b 2")
	cutover(t, s)
	expect(t, target, "DBSIZE", ":2")
	expect(t, target, "MGET a b", `*[$"1" $"2"]`)

	s = m.live(t)
	run(t, second, "SET a 1") // even with the same value
	poll.Until(t, "the session fails", func() bool { return s.ctx.Err() != nil })
	wantError(t, s.Cutover(), `two sources have the same key: "a"`)
}
