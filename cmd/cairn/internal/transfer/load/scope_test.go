package load

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// foreignKeys are outside the namespace {app}, although one of them shares its slot.
const foreignKeys = "k x{app}k {app2}k"

// namespaceTarget starts a node with the data of other applications, which must survive the test.
func namespaceTarget(t *testing.T) *testnode.Node {
	n := testnode.StartCairn(t)
	for key := range strings.FieldsSeq(foreignKeys) {
		run(t, n, "SET "+key+" v")
	}
	run(t, n, "FUNCTION LOAD "+library)
	t.Cleanup(func() {
		expect(t, n, "MGET "+foreignKeys, `*[$"v" $"v" $"v"]`)
		expect(t, n, "FCALL price 0", ":7")
	})
	return n
}

func namespaceMigration(t *testing.T, source, target *testnode.Node) *testMigration {
	m := migration(t, source.Addr(), target)
	m.Scope.Namespace = "{app}"
	return m
}

func TestFollowIntoNamespace(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t, "--enable-debug-command", "yes"), namespaceTarget(t)
	run(t, source, "SET k 1", "SET flushed 1", "FUNCTION LOAD "+library)
	m := namespaceMigration(t, source, target)
	m.Replace = false
	s := m.live(t)
	// A new history repeats the copy. The foreign keys must not make it look like a loss of data.
	run(t, source, "DEL k", "DEBUG CHANGE-REPL-ID", "CLIENT KILL TYPE replica")
	m.awaitLog(t, "new snapshot")
	awaitLive(t, s)
	run(t, source, "FLUSHALL", "SET k 2", "FLUSHDB", "FUNCTION FLUSH", "FUNCTION LOAD "+strings.NewReplacer("shop", "b", "price", "f").Replace(library),
		"MSET w1 2 w2 1 {app}k 3", "RPUSH l 1 2", "SORT l BY w* GET # GET w* STORE sorted", "RENAME l k", "COPY k c DB 2",
		"XGROUP CREATE s g $ MKSTREAM", "EVAL redis.call('set',ARGV[1],1) 0 scripted", "SELECT 3", "SET k 1", "FLUSHDB")
	if err := s.Cutover(); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "MGET {app}{app}k {app}scripted {app}flushed", run(t, source, "MGET {app}k scripted flushed").String())
	_, err := m.Follow(t.Context())
	wantError(t, err, "must have no keys in the load's scope")

	run(t, target, "SELECT 5", "SET {app}stale 1")
	m.Replace = true
	s = m.live(t)
	expect(t, target, "SELECT 5; DBSIZE", ":0")
	run(t, source, "SWAPDB 0 1", "FUNCTION LOAD "+strings.Replace(library, "7", "8", 1))
	wantError(t, s.Cutover(), "2 commands failed")
	m.awaitLog(t, "cannot be confined")
	m.awaitLog(t, "'shop' already exists with other code")
}

func TestFollowClusterIntoNamespace(t *testing.T) {
	testnode.Parallel(t)
	sources := []*testnode.Node{startRedis(t, "--cluster-enabled", "yes"), startRedis(t, "--cluster-enabled", "yes")}
	if err := testnode.FormCluster(sources, time.Minute); err != nil {
		t.Fatal(err)
	}
	target := namespaceTarget(t)
	run(t, sources[0], "SET bar 1")
	s := namespaceMigration(t, sources[0], target).live(t)
	run(t, sources[1], "SET foo 1", "FLUSHALL")
	if err := s.Cutover(); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "KEYS {app}*", `*[$"{app}bar"]`)
}

func TestScanIntoNamespace(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), namespaceTarget(t)
	run(t, source, "TS.CREATE k", "TS.CREATE sums", "TS.ADD k 1 100", "TS.CREATERULE k sums AGGREGATION sum 10", "TS.ADD k 2 5", "EXPIRE k 9000",
		`JSON.SET doc $ {"a":1}`, "BF.ADD bloom a", "FT.SUGADD words a 1", "HSET hash a 1", "SET  empty")
	for i := range 3 * scanBatch {
		run(t, target, fmt.Sprintf("MSET {app}%d v other%[1]d v", i))
	}
	m := namespaceMigration(t, source, target)
	if err := m.scan(t); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "DBSIZE", fmt.Sprint(":", 3*scanBatch+10))
	expect(t, target, "TS.ADD {app}k 20 1; TS.GET {app}sums", run(t, source, "TS.ADD k 20 1", "TS.GET sums").String())

	// A rule to an unprefixed key does not equal the source's rule.
	run(t, source, "TS.CREATE a", "TS.CREATE b", "TS.CREATERULE a b AGGREGATION sum 10")
	run(t, target, "TS.CREATE {app}a", "TS.CREATE b", "TS.CREATERULE {app}a b AGGREGATION sum 10", "SET {app}extra 1")
	for _, sample := range []int{0, 20} {
		result, err := compare.Run(t.Context(), compare.Server{Addr: source.Addr(), Dial: wire.DialContext},
			compare.Server{Addr: target.Addr(), Dial: wire.DialContext}, compare.Options{Scope: m.Scope, Sample: sample, Settle: time.Millisecond})
		if err != nil || result.Different != 3 {
			t.Errorf("with a sample of %d: got %v, %v; want differences in a, b and extra", sample, result.Differences, err)
		}
	}

	run(t, source, "FT.CREATE idx TEMPORARY 1000 SCHEMA a TEXT")
	wantError(t, m.scan(t), "nothing was deleted")
	expect(t, target, "EXISTS {app}extra", ":1")
	m.Scope.Namespace = "{empty}"
	wantError(t, m.scan(t), "idx")
	m.awaitLog(t, errScopeSearch.Error())
	expect(t, target, "FT._LIST", "*[]")
}

func TestNamespaceOutlivesFailingCopy(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t, "--rdbcompression", "no"), namespaceTarget(t)
	run(t, target, "SET {app}old 1", "CONFIG SET proto-max-bulk-len 1mb")
	fails := func(want string) {
		t.Helper()
		m := namespaceMigration(t, source, target)
		run(t, source, "ACL SETUSER default +scan +dump")
		wantError(t, m.scan(t), want)
		run(t, source, "ACL SETUSER default -scan -dump")
		m.accept(loss.NoVerify)
		s, err := m.Follow(t.Context())
		if wantError(t, err, want); err == nil {
			_ = s.close(nil)
		}
		expect(t, target, "KEYS {app}*", `*[$"{app}old"]`)
	}
	run(t, source, "SET a 1", "SETRANGE long 2000000 x")
	fails("proto-max-bulk-len")
	run(t, source, "DEL long", "FUNCTION LOAD "+strings.Replace(library, "7", "8", 1))
	fails("other code")
	run(t, source, "FUNCTION FLUSH")
	run(t, target, "ACL SETUSER default -restore -cairn.load")
	fails("NOPERM")
}

func TestUnknownModuleFailsReplaceCheck(t *testing.T) {
	c := &replaceCheck{l: &Loader{maxBulkLen: 100}, allowed: map[string]bool{"RESTORE": true}}
	c.l.restore.l = c.l
	wantError(t, c.record(restoreCommand("k", "\x07\x81modulety", 0)), "not supported")
}

func TestInNamespace(t *testing.T) {
	testnode.Parallel(t)
	l := &Loader{Scope: remote.Scope{Namespace: "@"}}
	for _, want := range []string{
		"bitop and @a @b", "ZUNIONSTORE @a 2 @b @c WEIGHTS 1 2", "TS.MADD @a 1 1 @b 1 1", "TS.CREATERULE @a @b AGGREGATION sum 1",
		"CMS.MERGE @a 1 @b", "TDIGEST.MERGE @a 1 @b", "JSON.MSET @a $ 1 @b $ 1", "GEORADIUS @a 0 0 1 m STORE @b", "MSETEX 2 @a 1 @b 2",
		"sort @by store @store ALPHA by nosort get @*->f", "CAIRN.LOADCHUNK @a type field",
	} {
		if got, err := l.confine(strings.Fields(strings.ReplaceAll(want, "@", ""))); strings.Join(got, " ") != want {
			t.Errorf("got %q, %v; want %s", got, err, want)
		}
	}
	for _, args := range splitCommands("evalsha s 1 k; FCALL f 1 k; SWAPDB 0 1; NOSUCH k; FT.DROPINDEX i DD; CAIRN.LOAD a 1 b 2; CAIRN.REPLACE k 0 0 2 DEL k") {
		if got, err := l.confine(args); err == nil {
			t.Errorf("%q became %q", args, got)
		}
	}
}
