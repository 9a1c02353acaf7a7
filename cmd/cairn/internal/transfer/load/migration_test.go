package load

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const library = "#!lua\tname=shop\nredis.register_function('price',function()\treturn\t7\tend)"

// cutoverAfterDelay checks that a cutover waits for writes that a gate delays.
func cutoverAfterDelay(t *testing.T, m *testMigration, g *gate, write func()) {
	t.Helper()
	s := m.live(t)
	g.closed.Lock()
	write()
	done := make(chan error, 1)
	go func() { done <- s.Cutover() }()
	m.awaitLog(t, "cutover:")
	select {
	case err := <-done:
		t.Errorf("the cutover ended without the last writes: %v", err)
		done <- nil
	case <-time.After(300 * time.Millisecond):
	}
	g.closed.Unlock()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// TestCutoverWithReplicationUser uses a user that may neither run INFO nor read keys, so only the
// handshake and import mode protect the result.
func TestCutoverWithReplicationUser(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, "ACL SETUSER replica on >pw +psync +replconf +ping")
	g := newGate(t, source)
	run(t, target, "SET old v")
	m := migration(t, "replica:pw@"+g.Addr().String(), target)
	_, err := m.Follow(t.Context())
	wantError(t, err, "--no-verify")
	expect(t, target, "GET old", `$"v"`)

	m.accept(loss.NoVerify)
	cutoverAfterDelay(t, m, g, func() {
		run(t, source, "MULTI", "SET session v PX 100", "EXPIRE session 9000", "EXEC",
			"XADD s MAXLEN ~ 0 LIMIT 100 1-1 f v", "XADD s 2-1 f v", "XTRIM s MAXLEN ~ 5 LIMIT 100")
	})
	expect(t, target, "GET session", `$"v"`)
	expect(t, target, "XLEN s", ":1")
	m.awaitLog(t, "the copy is not compared")
}

func TestCutoverFromReplica(t *testing.T) {
	testnode.Parallel(t)
	primary, target := startRedis(t), testnode.StartCairn(t)
	g := newGate(t, primary)
	replica := startRedis(t, "--replicaof", fmt.Sprint("127.0.0.1 ", g.Addr().(*net.TCPAddr).Port))
	poll.Until(t, "the replica is linked", func() bool {
		return run(t, primary, "SET k zero", "SELECT 3", "SET k old", "WAIT 1 200").Int() == 1
	})
	cutoverAfterDelay(t, migration(t, replica.Addr(), target), g, func() { run(t, primary, "SELECT 3", "SET k new") })
	expect(t, target, "GET k", `$"zero"`)
	expect(t, target, "SELECT 3; GET k", `$"new"`)
}

func TestCutoverFails(t *testing.T) {
	testnode.Parallel(t)
	for name, c := range map[string]struct {
		injectFault func(t *testing.T, m *testMigration, s testSession, source, target *testnode.Node)
		want        string
	}{
		"lost source": {func(_ *testing.T, _ *testMigration, s testSession, source, _ *testnode.Node) {
			s.timeout = 200 * time.Millisecond
			source.Kill()
		}, "may lack the last writes"},
		"failed command": {func(t *testing.T, m *testMigration, s testSession, source, target *testnode.Node) {
			run(t, target, "SET list v")
			run(t, source, "RPUSH list a")
			m.awaitLog(t, "RPUSH: WRONGTYPE")
			if text, _ := s.State(); !strings.Contains(text, "1 failed") {
				t.Errorf("the state is %q", text)
			}
		}, "1 commands failed"},
		"foreign key": {func(t *testing.T, _ *testMigration, _ testSession, _, target *testnode.Node) {
			run(t, target, "SET other v")
		}, "does not match"},
		"missing database": {func(t *testing.T, _ *testMigration, _ testSession, source, _ *testnode.Node) {
			run(t, source, "SELECT 40", "SET k v")
		}, "needs at least 41"},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			source, target := startRedis(t, "--databases", "64"), startRedis(t)
			run(t, source, "SET k v")
			m := migration(t, source.Addr(), target)
			s := m.live(t)
			c.injectFault(t, m, s, source, target)
			wantError(t, s.Cutover(), c.want)
		})
	}
}

func TestFollowSourceCluster(t *testing.T) {
	testnode.Parallel(t)
	sources := []*testnode.Node{startRedis(t, "--cluster-enabled", "yes"), startRedis(t, "--cluster-enabled", "yes")}
	if err := testnode.FormCluster(sources, time.Minute); err != nil {
		t.Fatal(err)
	}
	target := testnode.StartCairn(t)
	run(t, sources[0], "ACL SETUSER blind on >pw +psync +replconf +ping", "SET bar 1")
	_, err := migration(t, "blind:pw@"+sources[0].Addr(), target).Follow(t.Context())
	wantError(t, err, "+cluster|slots")

	s := migration(t, sources[0].Addr(), target).live(t)
	for _, n := range sources {
		run(t, n, "FUNCTION LOAD "+library, "FUNCTION DELETE shop", "FUNCTION LOAD "+library)
	}
	run(t, sources[1], "SET foo 1", "FLUSHALL", "SET foo 2")
	if err := s.Cutover(); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "MGET bar foo", `*[$"1" $"2"]`)
	expect(t, target, "FCALL price 0", ":7")

	s = migration(t, sources[0].Addr(), target).live(t)
	run(t, sources[0], "CLUSTER SETSLOT 0 MIGRATING "+run(t, sources[1], "CLUSTER MYID").Text)
	wantError(t, s.Cutover(), "slots have moved")
}

func TestFollowValkeyWithFieldExpiry(t *testing.T) {
	testnode.Parallel(t)
	source, target := startPeer(t, testnode.Valkey(t)), testnode.StartCairn(t)
	run(t, source, "HSET h f 1", "HPEXPIREAT h 4102444800000 FIELDS 1 f")
	if err := migration(t, source.Addr(), target).live(t).Cutover(); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "HPEXPIRETIME h FIELDS 1 f", "*[:4102444800000]")
}

// TestBrokenSnapshots checks that the source is not made to fork indefinitely.
func TestBrokenSnapshots(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t, "--rdb-key-save-delay", "900000", "--rdbcompression", "no"), startRedis(t)
	for i := range 8 { // large, so that the source sends each key at once and notices a closed link
		run(t, source, fmt.Sprintf("SETRANGE %d 100000 x", i))
	}
	s, err := migration(t, source.Addr(), target).Follow(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the session fails", func() bool {
		run(t, source, "CLIENT KILL TYPE replica")
		return s.ctx.Err() != nil
	})
	wantError(t, s.Cutover(), "3 times in a row")
}

func TestScan(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t, "--databases", "64"), testnode.StartCairn(t)
	run(t, source, "ACL SETUSER reader on >pw ~* +@all -info", "FUNCTION LOAD "+library, "SET a 1 PXAT 4102444800000", "SELECT 9", "SET b 2")
	run(t, target, "SET stale 1")
	m := migration(t, "reader:pw@"+source.Addr(), target)
	m.Replace = false
	wantError(t, m.scan(t), "already has keys")
	m.Replace = true
	if err := m.scan(t); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "KEYS *", `*[$"a"]`)
	expect(t, target, "PEXPIRETIME a", ":4102444800000")
	expect(t, target, "SELECT 9; GET b", `$"2"`)
	expect(t, target, "FCALL price 0", ":7")

	run(t, source, "ACL SETUSER reader -function")
	wantError(t, m.scan(t), "--no-verify")
	m.accept(loss.NoVerify)
	wantError(t, m.scan(t), "left out")

	run(t, source, "SELECT 40", "SET c 3")
	_, err := migration(t, source.Addr(), target).Follow(t.Context())
	wantError(t, err, "the source has keys in database 40")
	expect(t, target, "EXISTS a", ":1")
}

// TestScanSplitsLargeValues copies values that the target would reject in one request.
func TestScanSplitsLargeValues(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t, "--rdbcompression", "no"), testnode.StartCairn(t, "--proto-max-bulk-len", "5mb")
	run(t, source, "EVAL for\ti=1,60\tdo\tlocal\tv=string.rep('x',1e5)..i\tredis.call('RPUSH','l',v)\tredis.call('HSET','h',i,v)\tend 0",
		"PEXPIREAT l 4102444800000")
	m := migration(t, source.Addr(), target)
	if err := m.scan(t); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "HLEN h", ":60")
	expect(t, target, "PEXPIRETIME l", ":4102444800000")
}

// TestScanNeverDropsExpiry copies keys that expire during the scan, with both commands for expiry.
func TestScanNeverDropsExpiry(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), startRedis(t)
	run(t, source, "ACL SETUSER old on >pw ~* +@all -pexpiretime")
	for _, addr := range []string{source.Addr(), "old:pw@" + source.Addr()} {
		run(t, source, "EVAL for\ti=1,5000\tdo\tredis.call('SET',i,1,'PX',1+i%200)\tend 0")
		if err := migration(t, addr, target).scan(t); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "all keys expire", func() bool { return len(run(t, target, "KEYS *").Elems) == 0 })
	}
}

func TestScanIntoValkey(t *testing.T) {
	testnode.Parallel(t)
	target, source := startPeer(t, testnode.Valkey(t)), testnode.StartCairn(t)
	run(t, source, "HSET h f 1 g 2", "HPEXPIREAT h 4102444800000 FIELDS 1 f", "EXPIRE h 9000", "FUNCTION LOAD "+library,
		"XADD s 1-1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XGROUP CREATECONSUMER s g idle")
	m := migration(t, source.Addr(), target)
	if err := m.scan(t); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "HPEXPIRETIME h FIELDS 2 f g", "*[:4102444800000 :-1]")
}

func TestFollowWithClientCertificate(t *testing.T) {
	testnode.Parallel(t)
	authority := testnode.NewAuthority(t)
	cert, key := authority.Issue(t, "localhost")
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	source := startRedis(t, "--tls-port", fmt.Sprint(port), "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", authority.File)
	run(t, source, "SET k v")
	target := startRedis(t)
	m, url := migration(t, source.Addr(), target), fmt.Sprint("rediss://localhost:", port)
	if m.Source, err = (&wire.Access{CACert: authority.File}).ParseURL(url); err == nil {
		_, err = m.Follow(t.Context())
	}
	wantError(t, err, "--cert")
	if m.Source, err = (&wire.Access{CACert: authority.File, Cert: cert, Key: key}).ParseURL(url); err == nil {
		err = m.live(t).Cutover()
	}
	if err != nil {
		t.Fatal(err)
	}
	expect(t, target, "GET k", `$"v"`)
}

func TestExportFileForValkey(t *testing.T) {
	testnode.Parallel(t)
	valkey, cli, dir := testnode.Valkey(t), testnode.Peer(t, "redis-cli"), t.TempDir()
	source := testnode.StartCairn(t, "--rdb-export-format", "valkey")
	run(t, source, "HSET h f 1 g 2", "HPEXPIREAT h 4102444800000 FIELDS 1 f", "FUNCTION LOAD "+library)
	if out, err := exec.Command(cli, "-p", fmt.Sprint(source.Port), "--rdb", filepath.Join(dir, "dump.rdb")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	target := testnode.Start(t, testnode.RedisOptions(valkey, dir, "--appendonly", "no"))
	expect(t, target, "HPEXPIRETIME h FIELDS 2 f g", "*[:4102444800000 :-1]")
	expect(t, target, "FCALL price 0", ":7")
}
