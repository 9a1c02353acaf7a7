package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// testMirror runs mirrors one after another, each from the last saved state. Unlike a migration,
// nothing repairs its mistakes.
type testMirror struct {
	t              *testing.T
	source, target *testnode.Node
	mirror         *Mirror
	stop           func() error

	mu    sync.Mutex
	state string
}

func startMirror(t *testing.T, source, target *testnode.Node) *testMirror {
	m := &testMirror{t: t, source: source, target: target}
	m.start()
	t.Cleanup(func() { _ = m.stop() })
	return m
}

func (m *testMirror) start() {
	mirror := &Mirror{Source: wire.Endpoint{Addr: m.source.Addr()}, Target: wire.Endpoint{Addr: m.target.Addr()}, From: m.state, Log: m.t.Logf}
	mirror.Save = func(_ context.Context, p MirrorProgress) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.state = p.State
		return nil
	}
	ctx, cancel := context.WithCancel(m.t.Context())
	done := make(chan error)
	go func() { done <- mirror.Run(ctx) }()
	m.mirror, m.stop = mirror, sync.OnceValue(func() error {
		cancel()
		return <-done
	})
}

func (m *testMirror) await() error {
	ctx, cancel := context.WithTimeout(m.t.Context(), 3*time.Minute)
	defer cancel()
	return m.mirror.Await(ctx, time.Now())
}

func (m *testMirror) expectEqual() {
	m.t.Helper()
	if err := m.await(); err != nil {
		m.t.Fatal(err)
	}
	side := func(n *testnode.Node) compare.Server { return compare.Server{Addr: n.Addr(), Dial: wire.DialContext} }
	result, err := compare.Run(m.t.Context(), side(m.source), side(m.target), compare.Options{Settle: time.Millisecond})
	if !result.Equal() {
		m.t.Fatalf("%v: %v, %v", result, result.Differences, err)
	}
}

// pipeline sends n commands, which are split at spaces, and ignores their errors.
func pipeline(t *testing.T, node *testnode.Node, n int, command func(i int) string) {
	conn, err := node.Dial()
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Close()
	for i := 0; i < n && err == nil; {
		var batch [][]string
		for ; i < n && len(batch) < 100; i++ {
			batch = append(batch, strings.Split(command(i), " "))
		}
		_, err = conn.Pipeline(batch...)
	}
	if err != nil {
		t.Error(err)
	}
}

// fillLarge creates a value of each type that is large enough to get updates.
func fillLarge(t *testing.T, n *testnode.Node, elements int) {
	forms := []string{"HSET hash %d %s", "SADD set %d%.0s", "ZADD zset %d %[1]d%.0[2]s", "RPUSH list %d%s", "APPEND string %d%s", "XADD stream 1%d-1 f %s"}
	pipeline(t, n, elements*len(forms), func(i int) string {
		return fmt.Sprintf(forms[i%len(forms)], 100_000+i/len(forms), strings.Repeat("v", 100))
	})
	run(t, n, "XGROUP CREATE stream group 0")
}

// randomEdit returns a command for the keys of fillLarge.
func randomEdit(random *rand.Rand, elements int) string {
	forms := []string{
		"HSET hash # @", "HDEL hash #", "HPEXPIREAT hash 4000000000@ FIELDS 1 #", "HPERSIST hash FIELDS 1 #", "SADD set #", "SREM set #",
		"ZADD zset @.5 #", "ZREM zset #", "ZADD zset -inf #", "SETRANGE string # @", "APPEND string @",
		"LPUSH list @ #", "RPUSH list @ #", "LPOP list 2", "RPOP list 2", "LSET list @ #", "LMOVE list list LEFT RIGHT",
		"XADD stream * f @", "XADD stream * f #", "XDEL stream 1#-1", "XREADGROUP GROUP group c@ COUNT 2 STREAMS stream >", "XACK stream group 1#-1",
		"XAUTOCLAIM stream group c@ 0 1#-1 COUNT 1", "XGROUP DELCONSUMER stream group c@", "SET small:@ #", "DEL small:@",
	}
	rare := []string{
		"PEXPIREAT ? 4000000000@", "PERSIST ?", "COPY ? copy REPLACE", "LINSERT list BEFORE @ x", "LTRIM list 5 -5", "XTRIM stream MINID 1100@-1",
		"XGROUP CREATE stream g@ $", "XGROUP SETID stream group 1#-1", "SETBIT string #0 0", "XSETID stream 4000000000@",
	}
	if random.IntN(100) == 0 {
		forms = rare
	}
	return strings.NewReplacer("#", fmt.Sprint(100_000+random.IntN(elements)), "@", fmt.Sprint(100+random.IntN(900)),
		"?", []string{"hash", "set", "zset", "list", "string", "stream"}[random.IntN(6)]).Replace(forms[random.IntN(len(forms))])
}

// TestMirrorFollowsEdits has values on both sides of the size that a reply of the feed includes.
// Its backlogs exceed a batch, so that updates describe values ahead of their elements.
func TestMirrorFollowsEdits(t *testing.T) {
	for name, c := range map[string]struct {
		elements int
		target   func(*testing.T) *testnode.Node
	}{
		"cairn": {12_000, func(t *testing.T) *testnode.Node { return testnode.StartCairn(t) }},
		"redis": {1000, func(t *testing.T) *testnode.Node { return startPeer(t, testnode.Redis8(t)) }},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			target, source := c.target(t), testnode.StartCairn(t, "--appendfsync", "no")
			random := rand.New(rand.NewPCG(seeds.Next(t), 0))
			edit := func(int) string { return randomEdit(random, c.elements) }
			fillLarge(t, source, c.elements)
			m := startMirror(t, source, target)
			for round := range soak.Size(1, 10) {
				pipeline(t, source, 3000, edit)
				m.expectEqual()
				pipeline(t, source, 500, edit)
				_ = m.stop()
				pipeline(t, source, 24_000, func(i int) string {
					if i%8 > 0 {
						return fmt.Sprintf("SET filler:%d %d", i, round)
					}
					return edit(i)
				})
				m.start()
			}
			m.expectEqual()
		})
	}
}

func TestMirrorSendsOnlyEdits(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	fillLarge(t, source, 2000)
	m := startMirror(t, source, target)
	m.expectEqual()
	run(t, target, "CONFIG RESETSTAT")
	run(t, source, "HSET hash a 1", "HDEL hash 100000", "SADD set a", "ZADD zset 1 a", "LPUSH list a", "RPOP list", "LSET list 7 b", "APPEND string a",
		"XADD stream MAXLEN 1990 * a 1", "XREADGROUP GROUP group c COUNT 1 STREAMS stream >", "EXPIRE hash 9000")
	m.expectEqual()
	if stats := run(t, target, "INFO commandstats").Text; strings.Contains(stats, "restore") || strings.Contains(stats, "replace") {
		t.Errorf("a value was copied again:\n%s", stats)
	}
}

// TestMirrorRepairsMissingValues deletes keys on the target, as Redis does if a renewal is late.
func TestMirrorRepairsMissingValues(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	fillLarge(t, source, 1000)
	m := startMirror(t, source, target)
	m.expectEqual()
	run(t, target, "DEL hash set list string stream", "SET zset other")
	run(t, source, "EXPIRE hash 9000", "SADD set a", "ZADD zset 1 a", "RPUSH list a", "APPEND string a", "XADD stream * a 1")
	m.expectEqual()
}

// TestMirrorRepairsPartOfValue resumes after a run that had recreated a key with an update.
func TestMirrorRepairsPartOfValue(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	fillLarge(t, source, 1000)
	m := startMirror(t, source, target)
	m.expectEqual()
	_ = m.stop()
	run(t, source, "HSET hash a 1")
	run(t, target, "DEL hash", "HSET hash a 1")
	m.start()
	m.expectEqual()
}

func TestMirrorChecksSourceAfterRestartOfTarget(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), startRedis(t)
	run(t, source, "SET kept 1")
	m := startMirror(t, source, target)
	m.expectEqual()
	_ = m.stop()
	run(t, target, "SAVE")
	if err := target.Restart(true); err != nil {
		t.Fatal(err)
	}
	m.source = testnode.StartCairn(t)
	m.start()
	wantError(t, m.await(), "another cluster or server")
	expect(t, target, "EXISTS kept", ":1")
}

func TestMirrorDeletesKeysAfterResync(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), startRedis(t)
	run(t, target, "SET stranger 1")
	pipeline(t, source, 3*maxAbsent, func(i int) string { return fmt.Sprintf("SET %d v", i) })
	run(t, source, "SELECT 1", "SET kept 1")
	m := startMirror(t, source, target)
	m.expectEqual()
	run(t, source, "FLUSHDB", "SET 7 again", "SWAPDB 0 1")
	m.expectEqual()

	// A Redis that restarts has lost acknowledged writes.
	target.Kill()
	if err := target.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the keys are back", func() bool { return run(t, target, "EXISTS kept").Int() == 1 })
	m.expectEqual()
}

func TestMirrorStopsAtRejectedWrite(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), startRedis(t)
	m := startMirror(t, source, target)
	m.expectEqual()
	run(t, source, "JSON.SET document $ 1")
	wantError(t, m.await(), "document")
	_ = m.stop()
	m.start() // no saved state may have passed the write
	wantError(t, m.await(), "document")
	_ = m.stop()
	run(t, source, "DEL document")
	m.start()
	m.expectEqual()
}

func TestStaleKeyInvalidatesEarlierCheckpoints(t *testing.T) {
	var q staleQueue
	q.add(q.now(), 0, "known before the checkpoint")
	sent := q.now()
	keys, first := q.take(0)
	if len(keys) != 1 || q.invalidates(first) {
		t.Errorf("the checkpoint has %v, and is invalid: %t", keys, q.invalidates(first))
	}
	q.add(sent, 0, "known only from a reply")
	if _, second := q.take(0); !q.invalidates(first) || q.invalidates(second) {
		t.Errorf("the checkpoints are invalid: %t and %t; want only the first", q.invalidates(first), q.invalidates(second))
	}
}

func TestSweepWaitsForRoom(t *testing.T) {
	var q staleQueue
	if err := q.addAbsent(t.Context(), 0, []string{"a", "b", "c"}); err != nil {
		t.Fatal(err)
	}
	q.setSwept(true)
	for _, want := range []int{2, 1} {
		if keys, poll := q.take(2); len(keys) != want || poll.swept != (want == 1) {
			t.Errorf("got %v and %+v, want %d keys", keys, poll, want)
		}
	}
}

func TestMirrorCopiesStreamState(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	fillLarge(t, source, 100)
	m := startMirror(t, source, target)
	m.expectEqual()
	run(t, source, "XREADGROUP GROUP group c COUNT 2 STREAMS stream >", "XNACK stream group FAIL IDS 1 1100001-1")
	m.expectEqual()
	first := run(t, source, "XADD stream IDMP producer 1 * a 1").String()
	m.expectEqual()
	expect(t, target, "XADD stream IDMP producer 1 * a 1", first)
}
