package server

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

func expectPrefixes(t *testing.T, c *wire.Conn, steps [][2]string) {
	t.Helper()
	for _, step := range steps {
		args := strings.Fields(step[0])
		for i := range args {
			args[i] = strings.ReplaceAll(strings.ReplaceAll(args[i], "~", " "), ";", "\n")
		}
		if v, err := c.Do(args...); err != nil || !strings.HasPrefix(v.String(), step[1]) {
			t.Fatalf("%s: got %s (%v), want %s", step[0], v, err, step[1])
		}
	}
}

func awaitInfo(t *testing.T, c *wire.Conn, line string) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !strings.Contains(do(t, c, "INFO everything"), line+`\r`); {
		if time.Now().After(deadline) {
			t.Fatalf("INFO lacks %s", line)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestMaxDiskRejectsWrites(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{store: func(o *engine.Options) { o.FS = disk{o.FS, 1 << 39} }})
	c, other, oom := srv.dial(), srv.dial(), "-"+resp.ErrOOM
	expectPrefixes(t, c, [][2]string{{"MSET a 1 b 2 c 3 d 4 e 5", "+OK"}, {"MULTI", "+OK"}, {"SET f 6", "+QUEUED"}})
	expect(t, other, "CONFIG SET maxdisk 1", "+OK")
	expectPrefixes(t, c, [][2]string{
		{"EXEC", "-EXECABORT Transaction discarded because of: OOM"},
		{"SET f 6", oom},
		{"GET a", `$"1"`},
		{"DEL a", ":1"},
		{"PERSIST b", ":0"},
		{"MULTI", "+OK"}, {"SET f 6", oom}, {"EXEC", "-EXECABORT"},
		{"MULTI", "+OK"}, {"DEL b", "+QUEUED"}, {"EXEC", "*[:1]"},
		{"EVAL return~redis.call('get','c') 0", `$"3"`},
		{"EVAL return~redis.call('set','f',6) 0", oom},
		// A script that has already written is not rejected at a later write.
		{"EVAL redis.call('del','c');return~redis.call('set','f',6) 0", "+OK"},
		{"EVAL #!lua;return~1 0", oom},
		{"EVAL #!lua~flags=no-writes;return~1 0", ":1"},
		{"EVAL #!lua~flags=allow-oom;return~redis.call('set','f',7) 0", "+OK"},
		{"CONFIG SET maxmemory-policy volatile-lru", "+OK"},
		{"SET g 7 EX 100", oom}, // no key has a TTL
		{"FLUSHDB", "+OK"},
		{"SET g 7", "+OK"},
		{"CONFIG SET maxdisk 101%", "-ERR"},
		{"CONFIG SET maxdisk 2tb", "+OK"},
		{"CONFIG GET maxdisk", `*[$"maxdisk" $"2199023255552"]`},
		{"CONFIG SET maxdisk 50%", "+OK"},
	})
	awaitInfo(t, c, "maxdisk:549755813850")
}

func TestEvictionNotifiesClients(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0", "--notify-keyspace-events", "Ee"}})
	if log := srv.log.String(); !strings.Contains(log, "no effect without maxdisk") {
		t.Errorf("no warning in %s", log)
	}
	c, subscriber, tracker := srv.dial(), srv.dial(), srv.dial()
	do(t, subscriber, "SUBSCRIBE __keyevent@3__:evicted")
	expectPrefixes(t, c, [][2]string{
		{"SELECT 3", "+OK"}, {"SET k 1", "+OK"}, {"OBJECT FREQ k", "-ERR An LFU"},
		{"CONFIG SET maxdisk 1mb", "+OK"}, {"OBJECT FREQ k", ":5"},
		{"GET k", "$"}, {"INCR k", ":2"}, {"OBJECT FREQ k", ":7"},
		{"EXISTS k", ":1"}, {"TTL k", ":-1"}, {"TYPE k", "+string"}, {"OBJECT FREQ k", ":7"},
		{"CLIENT NO-TOUCH ON", "+OK"}, {"GET k", "$"}, {"OBJECT FREQ k", ":7"},
		{"TOUCH k", ":1"}, {"OBJECT FREQ k", ":8"},
		{"WATCH k", "+OK"},
	})
	expectPrefixes(t, tracker, [][2]string{{"HELLO 3", ""}, {"CLIENT TRACKING ON", "+OK"}, {"SELECT 3", "+OK"}, {"GET k", "$"}})
	expect(t, c, "CONFIG SET maxdisk 1", "+OK")
	expectMessage(t, subscriber, "k")
	if v, err := tracker.Receive(); err != nil || !strings.Contains(v.String(), `$"invalidate" *[$"k"]`) {
		t.Errorf("the tracking client received %v, %v", v, err)
	}
	expectPrefixes(t, c, [][2]string{{"MULTI", "+OK"}, {"GET k", "+QUEUED"}, {"EXEC", "*null"}})
	awaitInfo(t, c, "evicted_keys:1")
}

// TestImportedKeyIsNotTruncated checks that an import fails rather than loses the first part of a
// value, and that the key may be evicted once the import has ended.
func TestImportedKeyIsNotTruncated(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--maxdisk", "1", "--maxmemory-policy", "allkeys-lru"}})
	source, c := srv.dial(), srv.dial()
	expect(t, source, "CLIENT IMPORT-SOURCE ON", "+OK")
	expect(t, source, "RPUSH list a b", ":2")
	expect(t, source, "RPUSH list c", "-"+resp.ErrOOM)
	expect(t, c, "LLEN list", ":2")
	expect(t, source, "CLIENT IMPORT-SOURCE OFF", "+OK")
	awaitInfo(t, c, "evicted_keys:1")
}

func TestOnlyPrimariesEvict(t *testing.T) {
	t.Parallel()
	primary := replicated(t, setup{})
	replica := replicated(t, setup{})
	follow(t, replica, primary)
	p, r := primary.dial(), replica.dial()
	expect(t, r, "CONFIG SET maxdisk 1 maxmemory-policy allkeys-random", "+OK")
	expect(t, p, "MSET a 1 b 2 c 3 d 4", "+OK")
	caughtUp(t, replica, primary)
	expect(t, r, "DBSIZE", ":4")

	expect(t, p, "CONFIG SET maxdisk 60 maxmemory-policy allkeys-lru", "+OK") // two keys
	awaitInfo(t, p, "evicted_keys:2")
	caughtUp(t, replica, primary)
	expect(t, r, "DBSIZE", ":2")

	expect(t, r, "REPLICAOF NO ONE", "+OK")
	awaitInfo(t, r, "evicted_keys:2")
	expect(t, r, "DBSIZE", ":0")
}
