package load

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// populate adds far more keys than a sample would cover.
const populate = "EVAL for\ti=1,5000\tdo\tredis.call('SET','k'..i,i)\tend 0"

func cutover(t *testing.T, s testSession) {
	t.Helper()
	if err := s.Cutover(); err != nil {
		t.Fatal(err)
	}
}

// TestMigrationRecopiesDifferences uses writes that Redis replicates wrongly or not at all, and
// writes to the target, all after the comparison of all keys.
func TestMigrationRecopiesDifferences(t *testing.T) {
	testnode.Parallel(t)
	source, target := startPeer(t, testnode.Redis8(t)), testnode.StartCairn(t)
	run(t, source, populate, "EVAL for\ti=1,1000\tdo\tredis.call('XADD','events',i..'-1','n',1)\tend 0",
		"XGROUP CREATE events g 0", "XREADGROUP GROUP g a STREAMS events >",
		"EVAL for\ti=2,1000\tdo\tredis.call('XACK','events','g',i..'-1')\tend 0",
		"SELECT 2", "SET k1 two PXAT 4102444800000", "XADD jobs 1-1 f v", "XGROUP CREATE jobs g 0", "XREADGROUP GROUP g a STREAMS jobs >")
	s := migration(t, source.Addr(), target).live(t)
	run(t, source, "XTRIM events MINID ~ 545 ACKED", "SELECT 2", "XREADGROUP GROUP g a STREAMS jobs 0", "XAUTOCLAIM jobs g idle 9000000 0")
	run(t, target, "SET k7 other", "DEL k8", "SELECT 2", "PERSIST k1")
	cutover(t, s)
	for _, read := range []string{"XRANGE events - +", "MGET k7 k8", "SELECT 2; PEXPIRETIME k1"} {
		expect(t, target, read, run(t, source, strings.Split(read, "; ")...).String())
	}
	if got := run(t, target, "SELECT 2", "XPENDING jobs g - + 1").Elems[0].Elems[3].Int(); got != 2 {
		t.Errorf("got %d deliveries, want 2", got)
	}
	if got := len(run(t, target, "SELECT 2", "XINFO CONSUMERS jobs g").Elems); got != 2 {
		t.Errorf("got %d consumers, want 2", got)
	}
}

// TestLiveRecopyAppliesEachWriteOnce repairs a key before the cutover, and then writes to it.
func TestLiveRecopyAppliesEachWriteOnce(t *testing.T) {
	testnode.Parallel(t)
	sources := []*testnode.Node{startRedis(t, "--cluster-enabled", "yes"), startRedis(t, "--cluster-enabled", "yes")}
	if err := testnode.FormCluster(sources, time.Minute); err != nil {
		t.Fatal(err)
	}
	target := testnode.StartCairn(t)
	run(t, sources[0], "SET bar 1")
	run(t, sources[1], "SET foo 1")
	m := migration(t, sources[0].Addr(), target)
	m.Scope.Namespace = "{app}"
	s := m.live(t)
	run(t, target, "MSET {app}foo 50 {app}bar 50 own 1")
	poll.Until(t, "the keys are repaired", func() bool { return run(t, target, "MGET {app}foo {app}bar").String() == `*[$"1" $"1"]` })
	repairs := strings.Count(m.log(), "again")
	run(t, sources[1], "INCR foo", "INCR foo")
	cutover(t, s)
	expect(t, target, "MGET {app}foo {app}bar own", `*[$"3" $"1" $"1"]`)
	if got := strings.Count(m.log(), "again,"); got > repairs {
		t.Errorf("got %d repairs, want %d", got, repairs)
	}
}

func TestCutoverComparesOnlyChangedKeys(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, populate)
	s := migration(t, source.Addr(), target).live(t)
	run(t, source, "CONFIG RESETSTAT", "INCR k1", "SET new 1")
	cutover(t, s)
	info, err := source.Info("commandstats")
	var calls int
	if _, scanErr := fmt.Sscanf(info["cmdstat_type"], "calls=%d", &calls); err != nil || scanErr != nil || calls < 2 || calls > 50 {
		t.Errorf("got %q and %v, want a few calls of TYPE", info["cmdstat_type"], err)
	}
}

// TestUnreportedTargetChanges has changes of the target that name no keys.
func TestUnreportedTargetChanges(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), startRedis(t)
	run(t, source, "SET k v", "FUNCTION LOAD "+library)
	s := migration(t, source.Addr(), target).live(t)
	run(t, target, "FLUSHALL")
	cutover(t, s)
	expect(t, target, "GET k", `$"v"`)

	s = migration(t, source.Addr(), target).live(t)
	run(t, source, "SWAPDB 0 1", "SET other v", "SWAPDB 0 1")
	cutover(t, s)
	expect(t, target, "SELECT 1; KEYS *", `*[$"other"]`)

	run(t, target, "ACL SETUSER default -client|tracking")
	s = migration(t, source.Addr(), target).live(t)
	run(t, target, "SET k other")
	cutover(t, s)
	expect(t, target, "GET k", `$"v"`)

	s = migration(t, source.Addr(), target).live(t)
	run(t, target, "FUNCTION FLUSH")
	wantError(t, s.Cutover(), "does not match")
}

// keepWriting returns an address of n at which each new connection first runs a command, until stop
// is called. A cutover connects for each drain, so each finds a write, whatever the timing.
func keepWriting(t *testing.T, n *testnode.Node, command ...string) (addr string, stop func()) {
	g := newGate(t, n)
	var mu sync.Mutex
	stopped := false
	g.onAccept.Store(new(func() {
		mu.Lock()
		defer mu.Unlock()
		if !stopped {
			_, _ = n.Do(command...)
		}
	}))
	stop = func() {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
	}
	t.Cleanup(stop)
	return g.Addr().String(), stop
}

// cutoverWithoutGrace runs a cutover whose time for stopping the clients has already passed.
func cutoverWithoutGrace(s testSession) error {
	s.writingSince = time.Now().Add(-s.timeout)
	return s.Cutover()
}

func TestCutoverWhileSourceIsWritten(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	addr, stop := keepWriting(t, source, "INCR", "counter")
	s := migration(t, addr, target).live(t)
	wantError(t, cutoverWithoutGrace(s), "still receiving writes, and the target lacks those after the cutover; pass --partial")

	m := migration(t, addr, target)
	m.accept(loss.Partial)
	cutover(t, m.live(t))
	m.awaitLog(t, "accepted with --partial")

	m = migration(t, addr, target)
	s = m.live(t)
	done := make(chan error, 1)
	go func() { done <- s.Cutover() }()
	m.awaitLog(t, "for its clients to stop")
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	expect(t, target, "GET counter", run(t, source, "GET counter").String())
}

func TestCutoverCopiesUnreplicatedWrites(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, "MSET changed 1 deleted 1")
	s := migration(t, source.Addr(), target).live(t)
	run(t, source, "EVAL redis.set_repl(redis.REPL_NONE);redis.call('MSET','changed',2,'added',2);redis.call('DEL','deleted') 0")
	cutover(t, s)
	expect(t, target, "MGET changed added deleted", `*[$"2" $"2" $null]`)
}

func TestCutoverFindsUnreplicatedWritesWithoutTracking(t *testing.T) {
	testnode.Parallel(t)
	for _, denied := range []string{"-client|tracking", "-client|tracking -info"} {
		source, target := startRedis(t), testnode.StartCairn(t)
		run(t, source, "SET changed 1", "ACL SETUSER copier on >pw ~* &* +@all "+denied)
		s := migration(t, "copier:pw@"+source.Addr(), target).live(t)
		run(t, source, "EVAL redis.set_repl(redis.REPL_NONE);redis.call('MSET','changed',2,'added',2) 0")
		cutover(t, s)
		expect(t, target, "MGET changed added", `*[$"2" $"2"]`)

		// A key that only the target has may be another client's, so it is not deleted.
		run(t, target, "FLUSHALL")
		s = migration(t, "copier:pw@"+source.Addr(), target).live(t)
		run(t, source, "EVAL redis.set_repl(redis.REPL_NONE);redis.call('DEL','added') 0")
		wantError(t, s.Cutover(), "does not match the source in 1 key")
	}
}

func TestCutoverWhileSourceDeletes(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, populate, "ACL SETUSER blind on >pw ~* +@all -info")
	addr, stop := keepWriting(t, source, "EVAL", "redis.call('DEL', redis.call('RANDOMKEY'))", "0")
	wantError(t, cutoverWithoutGrace(migration(t, addr, target).live(t)), "still receiving writes")
	wantError(t, cutoverWithoutGrace(migration(t, "blind:pw@"+addr, target).live(t)), "+info")
	stop()

	run(t, source, "FLUSHALL", "EVAL for\ti=1,3000\tdo\tredis.call('SET','k'..i,i,'PX',i*20)\tend 0")
	m := migration(t, source.Addr(), target)
	cutover(t, m.live(t))
	if strings.Contains(m.log(), "still receiving writes") {
		t.Error("expiry was counted as a write")
	}
}

func TestCutoverCountsCurrentKeys(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, "MSET a 1 b 2 c 3")
	m := migration(t, source.Addr(), target)
	s := m.live(t)
	run(t, source, populate)
	cutover(t, s)
	if !strings.Contains(m.log(), "compared 5003 keys") {
		t.Error("the log lacks the count of 5003 keys")
	}
}

func TestCutoverRecopiesLibraries(t *testing.T) {
	testnode.Parallel(t)
	sources := []*testnode.Node{startRedis(t, "--cluster-enabled", "yes"), startRedis(t, "--cluster-enabled", "yes")}
	if err := testnode.FormCluster(sources, time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, n := range sources {
		run(t, n, "FUNCTION LOAD "+library)
	}
	target := testnode.StartCairn(t)
	s := migration(t, sources[0].Addr(), target).live(t)
	run(t, sources[0], "FUNCTION DELETE shop")
	cutover(t, s)
	if got := libraryNames(run(t, target, "FUNCTION LIST")); len(got) != 1 {
		t.Errorf("got the libraries %q", got)
	}
}

func TestScanRecopiesDifferences(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, populate)
	proxy := faultproxy.Start(t, source.Addr())
	proxy.Rewrite(func(args []string, _ *wire.Value) {
		if len(args) == 2 && args[0] == "FUNCTION" && args[1] == "DUMP" { // it follows the keys
			_, _ = source.Do("EVAL", "redis.call('SET', 'k1', 'new') redis.call('DEL', 'k2') redis.call('SET', 'added', 1)", "0")
		}
	})
	if err := migration(t, proxy.Addr, target).scan(t); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "MGET k1 k2 added", `*[$"new" $null $"1"]`)

	run(t, source, "FLUSHALL", "SET counter 0")
	proxy.Rewrite(func([]string, *wire.Value) { _, _ = source.Do("INCR", "counter") })
	wantError(t, migration(t, proxy.Addr, target).scan(t), "--partial")
}

func TestMigrationChecksPermissionsFirst(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), startRedis(t)
	run(t, source, "MSET app:1 v other v")
	run(t, target, "SET old v")
	for _, rules := range []string{"~* +@all -scan", "~* +@all -dump", "~* +@all -hscan", "~app:* +@all", "%W~* +@all"} {
		run(t, source, "ACL SETUSER u reset on >pw "+rules)
		m := migration(t, "u:pw@"+source.Addr(), target)
		wantError(t, m.scan(t), "--no-verify")
		_, err := m.Follow(t.Context())
		wantError(t, err, "--no-verify")
		expect(t, target, "KEYS *", `*[$"old"]`)
	}
	run(t, source, "DEL other", "ACL SETUSER u reset on >pw ~app:* +@read +select +function|list +psync +replconf +ping")
	cutover(t, migration(t, "u:pw@"+source.Addr(), target).live(t))
	expect(t, target, "KEYS *", `*[$"app:1"]`)
}

func TestKeyQueueSpills(t *testing.T) {
	t.Parallel()
	const names = 3000
	padding := strings.Repeat("\xff", 3*maxQueueBytes/names)
	var q keyQueue
	for i := range names {
		q.add(padding+strconv.Itoa(i), keyState{Mismatches: i})
		if q.now.bytes > maxQueueBytes {
			t.Fatalf("got %d bytes in memory", q.now.bytes)
		}
	}
	seen := map[int]bool{}
	for set, err := range q.take() {
		if err != nil {
			t.Fatal(err)
		}
		for name, state := range set {
			seen[state.Mismatches] = seen[state.Mismatches] || name == padding+strconv.Itoa(state.Mismatches)
		}
	}
	for i := range names {
		if !seen[i] {
			t.Fatalf("name %d is lost", i)
		}
	}
}
