package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// fetchFile fetches an RDB file from a node with redis-cli.
func fetchFile(t *testing.T, n *testnode.Node) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "out.rdb")
	out, err := exec.Command(testnode.Peer(t, "redis-cli"), "-p", fmt.Sprint(n.Port), "--rdb", path).CombinedOutput()
	if err != nil {
		t.Fatalf("redis-cli --rdb: %v\n%s", err, out)
	}
	return path
}

// startOn starts a Redis that loads a file.
func startOn(t *testing.T, file string) *testnode.Node {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	o := testnode.RedisOptions(testnode.Peer(t, "redis-server"), t.TempDir(), "--appendonly", "no", "--save", "", "--enable-debug-command", "yes")
	if err := os.WriteFile(filepath.Join(o.Dir, "dump.rdb"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := testnode.New(o)
	if err == nil {
		testnode.Register(t, n)
		err = n.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestRedisLoadsExport checks that Redis loads the file from redis-cli --rdb and gives the same
// replies for every type, including streamed collections.
func TestRedisLoadsExport(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartCairn(t, "--enable-debug-command", "yes")
	node := dial(t, source)
	pipeline(t, node, samples())
	mustReply(t, node, "SELECT", "0")
	long := strings.Repeat("v", 100)
	var commands [][]string
	for i := range 3000 {
		n := fmt.Sprint(i)
		commands = append(commands, []string{"SADD", "many", long + n}, []string{"RPUSH", "queue", long}, []string{"HSET", "fields", "g" + n, long},
			[]string{"ZADD", "board", "-" + n, long + n}, []string{"XADD", "log", "4000-" + n, "f", long, "h", n})
	}
	commands = append(commands, []string{"XGROUP", "CREATE", "log", "g", "0"}, []string{"XREADGROUP", "GROUP", "g", "c", "COUNT", "4000", "STREAMS", "log", ">"},
		[]string{"SETRANGE", "long", "300000", "the end"})
	pipeline(t, node, commands)
	poll.Until(t, "a key expires", func() bool { return mustReply(t, node, "EXISTS", "gone").Int() == 0 })
	redis := dial(t, startOn(t, fetchFile(t, source)))
	for _, db := range []string{"3", "0"} {
		mustReply(t, redis, "SELECT", db)
		mustReply(t, node, "SELECT", db)
		sameKeys(t, node, redis)
	}
	for _, command := range [][]string{{"XPENDING", "log", "g"}, {"XPENDING", "log", "g", "-", "+", "5"}, {"XINFO", "STREAM", "log"}} {
		want, got := mustReply(t, node, command...), mustReply(t, redis, command...)
		if command[0] == "XPENDING" && len(command) > 3 {
			want, got = withoutIdle(want), withoutIdle(got)
		}
		if command[0] == "XINFO" {
			want, got = want.Elems[len(want.Elems)-1], got.Elems[len(got.Elems)-1]
		}
		if !got.Equal(want) {
			t.Errorf("%q: %v, want %v", command, got, want)
		}
	}
}

// withoutIdle removes the idle times from pending entries.
func withoutIdle(v wire.Value) wire.Value {
	for i := range v.Elems {
		v.Elems[i].Elems = append(v.Elems[i].Elems[:2:2], v.Elems[i].Elems[3:]...)
	}
	return v
}

// TestExportIsConsistent checks that a file exported during writes contains each transaction
// entirely or not at all, and that if it contains a write, it also contains all writes acknowledged
// before that write was sent.
func TestExportIsConsistent(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "redis-cli")
	source := testnode.StartCairn(t)
	node := dial(t, source)
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(time.Millisecond)
		defer ticker.Stop()
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			case <-ticker.C:
			}
			n := fmt.Sprint(i)
			for _, c := range [][]string{{"SET", "first", n}, {"SET", "second", n}, {"MULTI"}, {"INCR", "a"}, {"INCR", "b"}, {"RPUSH", "c", n}, {"EXEC"}} {
				if _, err := node.Must(c...); err != nil {
					t.Error(err)
					return
				}
			}
		}
	}()
	var files []string
	for range 3 {
		files = append(files, fetchFile(t, source))
	}
	close(stop)
	<-done
	for _, file := range files {
		redis := dial(t, startOn(t, file))
		v := mustReply(t, redis, "MGET", "a", "b", "first", "second").Elems
		if n := mustReply(t, redis, "LLEN", "c"); v[0].Text != v[1].Text || n.Int() != v[0].Int() {
			t.Errorf("a transaction was torn: %v, %v elements", v, n)
		}
		if lead := v[2].Int() - v[3].Int(); lead < 0 || lead > 1 {
			t.Errorf("export has the second write but not the first: %v", v)
		}
	}
}

// TestFileWithExpiringFields checks that the file's version requires Redis 7.4 or later if hash
// fields expire.
func TestFileWithExpiringFields(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartCairn(t, "--enable-debug-command", "yes")
	node := dial(t, source)
	pipeline(t, node, [][]string{{"HSET", "h", "a", "1", "b", "2", "c", "3"}, {"HPEXPIREAT", "h", "4102444800000", "FIELDS", "1", "b"}, {"SET", "s", "v"}})
	path := fetchFile(t, source)
	if head, err := os.ReadFile(path); err != nil || !strings.HasPrefix(string(head), "REDIS0012") {
		t.Fatalf("%.9q, %v", head, err)
	}
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	cairn(t, exitOK, "load", path, "--addr", target.Addr())
	copied := dial(t, target)
	sameKeys(t, node, copied)
	if at := mustReply(t, copied, "HPEXPIRETIME", "h", "FIELDS", "2", "a", "b").Strings(); at[0] != "-1" || at[1] != "4102444800000" {
		t.Errorf("fields expire at %v", at)
	}
}

// TestClusterBackup checks that redis-cli --cluster backup writes a file per primary.
func TestClusterBackup(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	for i := range 100 {
		for _, n := range nodes {
			if v := do(t, n.Port, "SET", fmt.Sprint(i), "v"); !v.IsError() {
				break
			}
		}
	}
	dir := t.TempDir()
	out, err := exec.Command(testnode.Peer(t, "redis-cli"), "--cluster", "backup", nodes[0].Addr(), dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*.rdb"))
	if len(files) != len(nodes) {
		t.Fatalf("%d files:\n%s", len(files), out)
	}
	keys := int64(0)
	for _, file := range files {
		keys += mustReply(t, dial(t, startOn(t, file)), "DBSIZE").Int()
	}
	if keys != 100 {
		t.Errorf("%d keys", keys)
	}
}

// TestConcurrentSyncs checks that several clients receive their files in turn, that a disconnected
// client blocks no others, and that a Redis replica gets advice.
func TestConcurrentSyncs(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartCairn(t, "--repl-timeout", "2")
	// The file exceeds the socket buffers.
	pipeline(t, dial(t, source), [][]string{{"SET", "big", strings.Repeat("x", soak.Size(16<<20, 100<<20))}})
	slow := dial(t, source) // never reads
	gone := dial(t, source)
	for _, conn := range []*wire.Conn{slow, gone} {
		if err := errors.Join(conn.SendRaw("SYNC\r\n"), conn.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	_ = gone.Close()
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() { fetchFile(t, source) })
	}
	wg.Wait()

	replica := testnode.StartRedis(t, "--replicaof", "127.0.0.1 "+fmt.Sprint(source.Port))
	poll.Until(t, "the replica logs the advice", func() bool {
		return strings.Contains(replica.Log(), "Redis servers cannot replicate from Cairn: copy all keys with redis-cli --rdb FILE")
	})
	poll.Until(t, "the checkpoints are removed", func() bool {
		left, _ := os.ReadDir(filepath.Join(source.Dir, "checkpoints"))
		return len(left) == 0
	})
	if err := source.Stop(time.Minute); err != nil {
		t.Error(err)
	}
}
