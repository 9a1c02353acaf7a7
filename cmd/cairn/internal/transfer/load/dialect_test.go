package load

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// logOf returns an append-only file whose preamble has only one auxiliary field.
func logOf(field, version string, commands ...string) string {
	b := fmt.Appendf(nil, "REDIS0011\xfa%c%s%c%s\xff%s", len(field), field, len(version), version, make([]byte, 8))
	for _, line := range commands {
		args := strings.Fields(line)
		b = fmt.Appendf(b, "*%d\r\n", len(args))
		for _, a := range args {
			b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(a), a)
		}
	}
	return string(b)
}

func TestLogIsReplayedInItsDialect(t *testing.T) {
	testnode.Parallel(t)
	native, emulated := testnode.StartCluster(t, 1)[0], testnode.StartCairn(t, "--rename-command", "CAIRN.REPLAY", "")
	for _, c := range []struct{ field, source, target, remaining string }{
		{"redis-ver", "8.8.0", "7.2.4", ":0"},
		{"redis-ver", "7.4.2", "8.8.0", ":1"},
		{"valkey-ver", "9.1.0", "8.8.0", ":1"},
		{"redis-ver", "?", "8.8.0", ":0"},
		{"redis-ver", "?", "7.2.4", ":1"},
	} {
		for _, target := range []*testnode.Node{native, emulated} {
			run(t, target, "CONFIG SET redis-version "+c.target)
			err := loadFile(t, target, "log.aof", logOf(c.field, c.source,
				`JSON.SET a $ {"x":1}`, "PEXPIREAT a 4102444800000", "json.del a $.x",
				"MULTI", "DEL b", "JSON.SET b $ [1]", "JSON.FORGET b [0]", "EXEC",
				"JSON.SET c $ {}", "JSON.MSET c $.n 1 c $.no.x 1 d $ []", "JSON.DEL d $"))
			if err != nil {
				t.Fatalf("%+v: %v", c, err)
			}
			expect(t, target, "PERSIST a", c.remaining)
			expect(t, target, "EXISTS b", c.remaining)
			expect(t, target, "JSON.GET c n", `$"1"`)
			expect(t, target, "EXISTS d", ":0")
		}
	}
	overlapping := logOf("redis-ver", "7.4.2", "JSON.SET c $ {}", "JSON.MSET c $.a {} d $ 1 c $.a.b 1")
	wantError(t, loadFile(t, emulated, "log.aof", overlapping), "may overlap")
	if err := loadFile(t, native, "log.aof", overlapping); err != nil {
		t.Fatal(err)
	}
	expect(t, native, "JSON.GET c a", `$"{}"`)
}

// TestStreamIsReplayedInItsDialect uses a SORT that Redis 8.8 rejects.
func TestStreamIsReplayedInItsDialect(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t, "--redis-version", "8.8.0")
	s := migration(t, source.Addr(), target).live(t)
	run(t, source, "EVAL redis.call('RPUSH','l','',1) 0", "SORT l STORE sorted")
	if err := s.Cutover(); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "LLEN sorted", ":2")
}
