package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// tcpProxy forwards connections until they are cut.
type tcpProxy struct {
	net.Listener
	to string

	mu    sync.Mutex
	conns []net.Conn
}

func newProxy(t *testing.T, to string) *tcpProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &tcpProxy{Listener: l, to: to}
	t.Cleanup(func() { _ = l.Close(); p.cut() })
	go func() {
		for {
			a, err := l.Accept()
			if err != nil {
				return
			}
			b, err := net.Dial("tcp", to)
			if err != nil {
				_ = a.Close()
				continue
			}
			p.mu.Lock()
			p.conns = append(p.conns, a, b)
			p.mu.Unlock()
			for _, link := range [][2]net.Conn{{a, b}, {b, a}} {
				go func() {
					_, _ = io.Copy(link[0], link[1])
					_ = link[0].Close()
				}()
			}
		}
	}()
	return p
}

func (p *tcpProxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns = nil
}

// followProcess is a running "cairn load --follow".
type followProcess struct {
	cmd *exec.Cmd
	log string
}

func startFollowing(t *testing.T, args ...string) *followProcess {
	t.Helper()
	return startFollowingWith(t, "", args...)
}

// startFollowingWith trusts the given CA, if any.
func startFollowingWith(t *testing.T, ca string, args ...string) *followProcess {
	t.Helper()
	f := &followProcess{cmd: exec.Command(testnode.Binary(t), append([]string{"load"}, args...)...), log: filepath.Join(t.TempDir(), "out")}
	out, err := os.Create(f.log)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	f.cmd.Stdout, f.cmd.Stderr = out, out
	testnode.DieWithParent(f.cmd)
	if ca != "" {
		f.cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+ca)
	}
	if err := f.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = f.cmd.Process.Signal(syscall.SIGKILL)
		_ = f.cmd.Wait()
		if t.Failed() {
			t.Logf("output of load --follow:\n%s", f.output(t))
		}
	})
	return f
}

func (f *followProcess) output(t *testing.T) string {
	out, err := os.ReadFile(f.log)
	if err != nil {
		t.Error(err)
	}
	return string(out)
}

func (f *followProcess) waitFor(t *testing.T, text string) {
	t.Helper()
	poll.Succeeds(t, 60*time.Second, func() error {
		if out := f.output(t); !strings.Contains(out, text) {
			return fmt.Errorf("no %q in:\n%s", text, out)
		}
		return nil
	})
}

// stop ends it as Ctrl-C does.
func (f *followProcess) stop(t *testing.T) {
	t.Helper()
	if err := f.cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := f.cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, f.output(t))
	}
}

// randomWriter changes random keys of all types until it is stopped, and reconnects if its server
// fails.
type randomWriter struct {
	mu   sync.Mutex
	addr string
	stop chan struct{}
	done sync.WaitGroup

	rounds atomic.Int64 // completed rounds of twenty commands
}

// advance waits until a few hundred more commands have completed.
func (w *randomWriter) advance(t *testing.T) {
	t.Helper()
	until := w.rounds.Load() + soak.Size[int64](30, 200)
	poll.Until(t, "the writers make progress", func() bool { return w.rounds.Load() >= until })
}

// startRandomWriter starts clients that write to a server; if dbs is set, to several databases.
func startRandomWriter(t *testing.T, addr string, dbs bool) *randomWriter {
	w := &randomWriter{addr: addr, stop: make(chan struct{})}
	t.Cleanup(w.end)
	for i := range 3 {
		r := rand.New(rand.NewPCG(seeds.Next(t), uint64(i)))
		w.done.Go(func() {
			for {
				select {
				case <-w.stop:
					return
				default:
				}
				w.mu.Lock()
				addr := w.addr
				w.mu.Unlock()
				if conn, err := wire.Dial(addr); err == nil {
					w.write(conn, r, dbs)
					_ = conn.Close()
				} else {
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	return w
}

func (w *randomWriter) end() {
	select {
	case <-w.stop:
	default:
		close(w.stop)
	}
	w.done.Wait()
}

func (w *randomWriter) move(addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.addr = addr
}

func (w *randomWriter) write(conn *wire.Conn, r *rand.Rand, dbs bool) {
	ticker := time.NewTicker(2 * writeInterval)
	defer ticker.Stop()
	for range ticker.C {
		for range 20 {
			key := func(kind string) string { return fmt.Sprintf("%s:%d", kind, r.IntN(soak.Size(40, 200))) }
			n := fmt.Sprint(r.IntN(1000))
			commands := [][]string{
				{"INCR", key("counter")}, {"APPEND", key("text"), n}, {"SET", key("text"), n, "PX", "3600000"}, {"SETEX", key("brief"), "1", n},
				{"RPUSH", key("list"), n, "x"}, {"LPOP", key("list")}, {"RPOPLPUSH", key("list"), key("list")}, {"LTRIM", key("list"), "0", "50"},
				{"SADD", key("set"), n, "a" + n}, {"SPOP", key("set")}, {"SUNIONSTORE", key("union"), key("set"), key("set")}, {"SMOVE", key("set"), key("set"), n},
				{"HINCRBY", key("hash"), n, "3"}, {"HDEL", key("hash"), n}, {"ZINCRBY", key("zset"), "1.5", n}, {"ZPOPMIN", key("zset")},
				{"XADD", key("stream"), "*", "f", n}, {"XTRIM", key("stream"), "MAXLEN", "20"}, {"DEL", key("set"), key("list"), key("union")}, {"RENAME", key("text"), key("text")},
				{"EVAL", "redis.call('INCR', KEYS[1]) return redis.call('RPUSH', KEYS[2], ARGV[1])", "2", key("counter"), key("list"), n},
				{"MULTI"}, {"EXEC"}, {"MSET", key("text"), n, key("text"), n}, {"PEXPIRE", key("hash"), "3600000"}, {"PERSIST", key("hash")},
			}
			if dbs {
				commands = append(commands, []string{"SELECT", fmt.Sprint(r.IntN(3))}, []string{"SELECT", "0"})
			}
			if conn.Send(commands[r.IntN(len(commands))]...) != nil {
				return
			}
		}
		if conn.Flush() != nil {
			return
		}
		for range 20 {
			if _, err := conn.Receive(); err != nil {
				return
			}
		}
		w.rounds.Add(1)
		select {
		case <-w.stop:
			_, _ = conn.Do("EXEC")
			return
		default:
		}
	}
}

func quickSync(args ...string) []string {
	return append([]string{"--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes", "--appendonly", "no", "--repl-backlog-size", "50mb"}, args...)
}

// TestFollow migrates from a Redis under continuous writes, through dropped connections and a
// failover, and then compares the data.
func TestFollow(t *testing.T) {
	testnode.Parallel(t)
	first := testnode.StartRedis(t, quickSync()...)
	second := testnode.StartRedis(t, quickSync("--replicaof", "127.0.0.1 "+fmt.Sprint(first.Port))...)
	pipeline(t, dial(t, first), samples())
	writers := startRandomWriter(t, first.Addr(), true)
	link := newProxy(t, first.Addr())
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	do(t, target.Port, "SET", "old", "v")
	if out := cairn(t, exitFailure, "load", "--follow", "redis://"+first.Addr(), "--addr", target.Addr()); !strings.Contains(out, "already has keys") {
		t.Errorf("unexpected output for a non-empty target:\n%s", out)
	}
	f := startFollowing(t, "--follow", "redis://"+link.Addr().String(), "--addr", target.Addr(), "--replace")
	f.waitFor(t, "live, lag")
	for range 5 {
		writers.advance(t)
		link.cut()
	}
	poll.Until(t, "the replica is connected", func() bool {
		return strings.Contains(mustReply(t, dial(t, second), "INFO", "replication").Text, "master_link_status:up")
	})
	_ = link.Close()
	first.Kill()
	link.cut()
	mustReply(t, dial(t, second), "REPLICAOF", "NO", "ONE")
	writers.move(second.Addr())
	writers.advance(t)
	writers.end()
	compareAfterCatchUp(t, f, second, target)
	if n := strings.Count(f.output(t), "is sending a new snapshot"); n > 2 {
		t.Errorf("too many full copies:\n%s", f.output(t))
	}
	f.stop(t)
}

// TestFollowWhenTargetFails checks that a killed target gets a full copy, because it is unknown
// which commands it had executed.
func TestFollowWhenTargetFails(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartRedis(t, quickSync()...)
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	writers := startRandomWriter(t, source.Addr(), true)
	f := startFollowing(t, "--follow", "redis://"+source.Addr(), "--addr", target.Addr())
	f.waitFor(t, "live, lag")
	if err := target.Restart(true); err != nil {
		t.Fatal(err)
	}
	f.waitFor(t, "the copy restarts")
	writers.advance(t)
	writers.end()
	compareAfterCatchUp(t, f, source, target)
	f.stop(t)
}

// compareAfterCatchUp waits until the target has caught up with the source, and compares them.
func compareAfterCatchUp(t *testing.T, f *followProcess, source, target *testnode.Node) {
	t.Helper()
	redis, node := dial(t, source), dial(t, target)
	// The first value may arrive in a snapshot, whose keys are in any order. The second one is then
	// in the stream, which is ordered after all other writes.
	for _, value := range []string{"first", "second"} {
		mustReply(t, redis, "SET", "the end", value)
		poll.Succeeds(t, 60*time.Second, func() error {
			if v := mustReply(t, node, "GET", "the end"); v.Text != value {
				return fmt.Errorf("the last command has not arrived; output of load:\n%s", f.output(t))
			}
			return nil
		})
	}
	for _, db := range []string{"2", "1", "0"} {
		mustReply(t, redis, "SELECT", db)
		mustReply(t, node, "SELECT", db)
		poll.Until(t, "short-lived keys have expired", func() bool {
			return len(mustReply(t, redis, "KEYS", "brief:*").Elems) == 0 && len(mustReply(t, node, "KEYS", "*").Elems) == int(mustReply(t, node, "DBSIZE").Int())
		})
		sameKeys(t, redis, node)
	}
}

// fromAny returns the reply of the node that owns the key's slot.
func fromAny(t *testing.T, conns []*wire.Conn, args ...string) wire.Value {
	t.Helper()
	for _, conn := range conns {
		if v, err := conn.Do(args...); err != nil {
			t.Fatal(err)
		} else if !v.IsError() {
			return v
		}
	}
	t.Fatalf("no node accepts %q", args)
	return wire.Value{}
}

// sameInClusters waits until two sets of nodes have the same keys. The arrival of the last write
// does not imply that: other nodes may lag, and a snapshot has its keys in any order.
func sameInClusters(t *testing.T, sources, targets []*wire.Conn) {
	t.Helper()
	poll.Succeeds(t, waitTimeout, func() error {
		keys, copied := 0, 0
		for _, source := range sources {
			for _, key := range mustReply(t, source, "KEYS", "*").Strings() {
				keys++
				target := targets[slices.IndexFunc(targets, func(c *wire.Conn) bool {
					v, err := c.Do("EXISTS", key)
					return err == nil && !v.IsError()
				})]
				// DEBUG is not redirected, so both commands go directly to the owners.
				for _, command := range [][]string{{"DEBUG", "DIGEST-VALUE", key}, {"PEXPIRETIME", key}} {
					if want, got := mustReply(t, source, command...), mustReply(t, target, command...); !got.Equal(want) {
						return fmt.Errorf("%.50q: %v, want %v", command, got, want)
					}
				}
			}
		}
		for _, target := range targets {
			copied += len(mustReply(t, target, "KEYS", "*").Elems)
		}
		if keys != copied || keys == 0 {
			return fmt.Errorf("got %d keys, want %d", copied, keys)
		}
		return nil
	})
}

func dialAll(t *testing.T, nodes []*testnode.Node) []*wire.Conn {
	conns := make([]*wire.Conn, len(nodes))
	for i, n := range nodes {
		conns[i] = dial(t, n)
	}
	return conns
}

// TestFollowIntoCluster checks that multi-key commands have the same effect in a cluster as in the
// standalone source.
func TestFollowIntoCluster(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartRedis(t, quickSync()...)
	targets := testnode.StartCluster(t, 3, "--enable-debug-command", "yes")
	writers := startRandomWriter(t, source.Addr(), false)
	f := startFollowing(t, "--follow", "redis://"+source.Addr(), "--addr", targets[0].Addr())
	f.waitFor(t, "live, lag")
	writers.advance(t)
	writers.end()
	redis, nodes := dial(t, source), dialAll(t, targets)
	mustReply(t, redis, "SET", "the end", "v")
	poll.Succeeds(t, 60*time.Second, func() error {
		if v := fromAny(t, nodes, "GET", "the end"); v.Text != "v" || len(mustReply(t, redis, "KEYS", "brief:*").Elems) > 0 {
			return fmt.Errorf("the last command has not arrived; output of load:\n%s", f.output(t))
		}
		return nil
	})
	sameInClusters(t, []*wire.Conn{redis}, nodes)
	f.stop(t)
}

// startRedisCluster starts a Redis cluster of n primaries.
func startRedisCluster(t *testing.T, n int) []*testnode.Node {
	t.Helper()
	nodes := make([]*testnode.Node, n)
	for i := range nodes {
		nodes[i] = testnode.StartRedis(t, quickSync("--cluster-enabled", "yes")...)
	}
	if err := testnode.FormCluster(nodes, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// TestFollowCluster migrates from every primary of a cluster, each of which can resync
// independently.
func TestFollowCluster(t *testing.T) {
	testnode.Parallel(t)
	sources := startRedisCluster(t, 3)
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	var writers []*randomWriter
	for _, n := range sources {
		writers = append(writers, startRandomWriter(t, n.Addr(), false))
	}
	f := startFollowing(t, "--follow", "redis://"+sources[0].Addr(), "--addr", target.Addr())
	f.waitFor(t, "live, lag")
	conns := dialAll(t, sources)
	mustReply(t, conns[1], "FLUSHALL") // affects only this node's slots
	mustReply(t, conns[2], "DEBUG", "CHANGE-REPL-ID")
	mustReply(t, conns[2], "CLIENT", "KILL", "TYPE", "replica") // forces a full sync
	for _, w := range writers {
		w.advance(t)
	}
	for _, w := range writers {
		w.end()
	}
	node := dial(t, target)
	for i := range 3 {
		fromAny(t, conns, "SET", fmt.Sprint("end", i), "v") // of three nodes
	}
	poll.Succeeds(t, 60*time.Second, func() error {
		shortLived := 0
		for _, conn := range append(conns, node) {
			shortLived += len(mustReply(t, conn, "KEYS", "brief:*").Elems)
		}
		if v := mustReply(t, node, "EXISTS", "end0", "end1", "end2"); v.Int() != 3 || shortLived > 0 || !strings.Contains(f.output(t), "live, lag") {
			return fmt.Errorf("the last commands have not arrived; output of load:\n%s", f.output(t))
		}
		return nil
	})
	sameInClusters(t, conns, []*wire.Conn{node})

	for _, conn := range conns {
		mustReply(t, conn, "CLUSTER", "SETSLOT", "16383", "NODE", mustReply(t, conns[0], "CLUSTER", "MYID").Text)
	}
	f.waitFor(t, "slots have moved between the source's primaries")
}

// TestFollowOverTLS uses TLS and an ACL user, as managed services require.
func TestFollowOverTLS(t *testing.T) {
	testnode.Parallel(t)
	ca := testnode.NewAuthority(t)
	cert, key := ca.Issue(t, "localhost")
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	source := testnode.StartRedis(t, quickSync("--tls-port", fmt.Sprint(port), "--tls-cert-file", cert, "--tls-key-file", key,
		"--tls-ca-cert-file", ca.File, "--tls-auth-clients", "no")...)
	pipeline(t, dial(t, source), [][]string{{"ACL", "SETUSER", "mover", "on", ">se/cret", "~*", "+@all"}, {"SET", "k", "v"}})
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	url := fmt.Sprintf("rediss://mover:se%%2Fcret@localhost:%d", port)
	if out := cairn(t, exitFailure, "load", "--follow", url, "--addr", target.Addr()); !strings.Contains(out, "certificate") {
		t.Errorf("unexpected output for an unknown CA:\n%s", out)
	}
	f := startFollowingWith(t, ca.File, "--follow", url, "--addr", target.Addr())
	f.waitFor(t, "live, lag")
	if v := mustReply(t, dial(t, target), "GET", "k"); v.Text != "v" {
		t.Error(v)
	}
	f.stop(t)
}

// TestLoadScan copies a source that rejects replication, and checks the advice that --follow gives
// for it.
func TestLoadScan(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartRedis(t, quickSync()...)
	mustReply(t, dial(t, source), "ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@all", "-psync")
	pipeline(t, dial(t, source), samples())
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	url := "redis://mover:secret@" + source.Addr()
	if out := cairn(t, exitFailure, "load", "--follow", url, "--addr", target.Addr()); !strings.Contains(out, "--scan") || strings.Contains(out, "secret") {
		t.Errorf("unexpected output of --follow:\n%s", out)
	}
	cairn(t, exitOK, "load", "--follow", url, "--scan", "--addr", target.Addr())
	redis, node := dial(t, source), dial(t, target)
	for _, db := range []string{"3", "0"} {
		mustReply(t, redis, "SELECT", db)
		mustReply(t, node, "SELECT", db)
		for _, key := range mustReply(t, redis, "KEYS", "*").Strings() {
			if want, got := mustReply(t, redis, "DEBUG", "DIGEST-VALUE", key), mustReply(t, node, "DEBUG", "DIGEST-VALUE", key); !got.Equal(want) {
				t.Errorf("%.50q: %v, want %v", key, got, want)
			}
		}
	}
}

// TestFollowChecksSourceFirst checks that nothing is deleted if the source is unreachable, rejects
// the password or is the target itself.
func TestFollowChecksSourceFirst(t *testing.T) {
	testnode.Parallel(t)
	target, locked := testnode.StartCairn(t), testnode.StartCairn(t, "--requirepass", "secret")
	if v, err := target.Do("SET", "key", "value"); err != nil || v.IsError() {
		t.Fatal(v, err)
	}
	for source, want := range map[string]string{
		"redis://127.0.0.1:1":             "refused",
		"redis://" + locked.Addr():        "requires a password",
		"redis://:wrong@" + locked.Addr(): "WRONGPASS",
		"redis://" + target.Addr():        "the source itself",
	} {
		code, _, stderr := runCommand("load", "--follow", source, "--addr", target.Addr(), "--replace")
		if code != exitFailure || !strings.Contains(stderr, want) {
			t.Errorf("%s: %d: %s", source, code, stderr)
		}
	}
	if v, err := target.Do("GET", "key"); err != nil || v.Text != "value" {
		t.Error("the target lost its key", v, err)
	}
}
