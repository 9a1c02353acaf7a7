package compare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

// quick shortens the rechecks for data that does not change.
const quick = 50 * time.Millisecond

func server(n *testnode.Node) Server { return Server{n.Addr(), wire.Endpoint{}.Dial} }

// exec runs commands, which are separated by semicolons, on one connection.
func exec(t testing.TB, n *testnode.Node, script string) {
	t.Helper()
	var commands []command
	for line := range strings.SplitSeq(script, ";") {
		if args := strings.Fields(line); len(args) > 0 {
			commands = append(commands, args)
		}
	}
	send(t, n, commands...)
}

func send(t testing.TB, n *testnode.Node, commands ...command) {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	requests := make([]*request, len(commands))
	for i, args := range commands {
		requests[i] = &request{args: args}
	}
	if err := (&conn{Conn: &remote.Conn{Conn: c}, unknown: map[string]wire.Value{}}).pipeline(requests); err != nil {
		t.Fatal(err)
	}
	for _, r := range requests {
		if r.reply.IsError() {
			t.Fatalf("%.100q: %s", strings.Join(r.args, " "), r.reply.Text)
		}
	}
}

func mustRun(t testing.TB, source, target Server, opts Options) Result {
	t.Helper()
	result, err := Run(t.Context(), source, target, opts)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// wantKeys checks the reported differences, each given as "kind key".
func wantKeys(t testing.TB, result Result, want ...string) {
	t.Helper()
	var got []string
	for _, d := range result.Differences {
		got = append(got, string(d.Kind)+" "+d.Key+d.Library)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) || result.Equal() != (len(want) == 0) {
		t.Errorf("%s\ngot  %q\nwant %q", result, result.Differences, want)
	}
}

// series formats each number below n.
func series(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// keyCase is a test key whose content differs between the two sides in one way, or not at all. In
// the scripts, @ stands for the key.
type keyCase struct {
	name                 string
	both, source, target string
	kind                 Kind   // "" if the key is equal
	detail               string // a part of Difference.Detail
	needs                string // a command that not every server has
}

const (
	farExpiry       = "4102444800000" // 2100-01-01
	farExpiryPlus2s = "4102444802000"
	stream          = "XADD @ 1-1 a b; XADD @ 2-1 c d; XADD @ 3-1 e f;"
	grouped         = stream + "XGROUP CREATE @ g 0; XREADGROUP GROUP g c COUNT 2 STREAMS @ >;"
)

var (
	longList   = "RPUSH @" + series(" e%d", 2100)
	longSet    = "SADD @" + series(" m%d", 2100)
	longHash   = "HSET @" + series(" f%[1]d v%[1]d", 2100)
	longZset   = "ZADD @" + series(" %[1]d.1 m%[1]d", 2100)
	longStream = series("XADD @ %d-1 f v;", 1100) + "XGROUP CREATE @ g 0; XREADGROUP GROUP g c STREAMS @ >;"
	longString = "SETRANGE @ 1100000 end"
)

var keyCases = []keyCase{
	{name: "equal-string", both: "SET @ v PXAT " + farExpiry},
	{name: "equal-long-string", both: longString},
	{name: "equal-long-list", both: longList},
	{name: "equal-long-set", both: longSet},
	{name: "equal-long-hash", both: longHash},
	{name: "equal-long-zset", both: longZset},
	{name: "equal-long-stream", both: longStream},
	{name: "equal-scores", both: "ZADD @ 0.1 a -inf b inf c 1e300 d"},
	{name: "equal-order", source: "HSET @ a 1 b 2", target: "HSET @ b 2 a 1"},
	{name: "equal-hll-encoding", both: "PFADD @" + series(" %d", 300), source: "PFDEBUG TODENSE @"},
	{name: "equal-hll-cache", both: "PFADD @ a b c", target: "PFCOUNT @"},
	{name: "equal-within-tolerance", source: "SET @ v PXAT " + farExpiry, target: "SET @ v PXAT 4102444800900"},
	{name: "equal-field-ttl", both: "HSET @ a 1; HPEXPIREAT @ " + farExpiry + " FIELDS 1 a", needs: "HPEXPIREAT"},

	{name: "missing", source: "SET @ v", kind: Missing},
	{name: "missing-hash", source: "HSET @ a 1", kind: Missing},
	{name: "missing-empty-stream", source: "XGROUP CREATE @ g 0 MKSTREAM", kind: Missing},
	{name: "extra", target: "RPUSH @ v", kind: Extra},
	{name: "extra-set", target: "SADD @ v", kind: Extra},
	{name: "database", source: "SELECT 3; SET @ v", kind: Missing},
	{name: "extra-database", target: "SELECT 9; SET @ v", kind: Extra},
	{name: "type", source: "SADD @ a", target: "RPUSH @ a", kind: Type},
	{name: "ttl-lost", both: "SET @ v", source: "PEXPIREAT @ " + farExpiry, kind: TTL, detail: "target none"},
	{name: "ttl-added", both: "HSET @ a 1", target: "PEXPIREAT @ " + farExpiry, kind: TTL, detail: "source none"},
	{name: "ttl-moved", source: "SET @ v PXAT " + farExpiry, target: "SET @ v PXAT " + farExpiryPlus2s, kind: TTL},

	{name: "string", source: "SET @ a", target: "SET @ b", kind: Value, detail: `source "a", target "b"`},
	{name: "string-prefix", source: "SET @ a", target: "SET @ ab", kind: Value},
	{name: "string-end", both: longString, target: "SETRANGE @ 1100002 x", kind: Value, detail: "byte 1100002"},
	{name: "string-page", source: "SETBIT @ 4194303 0", target: "SETBIT @ 4194304 0", kind: Value},
	{name: "hll", both: "PFADD @ a b", target: "PFADD @ c; PFDEBUG TODENSE @", kind: Value, detail: "register"},
	{name: "hll-cache", both: "PFADD @ a; PFCOUNT @", target: "SETRANGE @ 8 x", kind: Value, detail: "cached"},
	{name: "hll-invalid", source: "SET @ HYLLaaaaaaaaaaaaaaaa", target: "SET @ HYLLaaaaaaaaaaaaaaab", kind: Value},
	{name: "list-order", source: "RPUSH @ a b", target: "RPUSH @ b a", kind: Value},
	{name: "list-length", both: "RPUSH @ a", target: "RPUSH @ a", kind: Value, detail: "length"},
	{name: "list-end", both: longList, target: "LSET @ -1 x", kind: Value, detail: "element 2099"},
	{name: "set", source: "SADD @ a b", target: "SADD @ a c", kind: Value},
	{name: "set-lacks", both: longSet, target: "SREM @ m77", kind: Value, detail: `"m77" only in the source`},
	{name: "set-gains", both: longSet, target: "SADD @ x", kind: Value, detail: `"x" only in the target`},
	{name: "hash", source: "HSET @ a 1", target: "HSET @ a 2", kind: Value},
	{name: "hash-value", both: longHash, target: "HSET @ f1500 x", kind: Value, detail: `"f1500"`},
	{name: "hash-lacks", both: longHash, target: "HDEL @ f9", kind: Value, detail: "only in the source"},
	{name: "hash-gains", both: longHash, target: "HSET @ x y", kind: Value, detail: "only in the target"},
	{name: "field-ttl-added", both: longHash, target: "HPEXPIREAT @ " + farExpiry + " FIELDS 1 f5", kind: TTL},
	{name: "field-ttl-lost", both: "HSET @ a 1 b 2", source: "HPEXPIREAT @ " + farExpiry + " FIELDS 1 b", kind: TTL, needs: "HPEXPIREAT"},
	{name: "member-ttl-added", both: "SADD @ a b", target: "SPEXPIREAT @ " + farExpiry + " MEMBERS 1 b", kind: TTL},
	{name: "zset-member", source: "ZADD @ 1 a", target: "ZADD @ 1 b", kind: Value},
	{name: "zset-score", source: "ZADD @ 0.1 a", target: "ZADD @ 0.10000000000000002 a", kind: Value},
	{name: "zset-end", both: longZset, target: "ZADD @ 9999 m2099", kind: Value, detail: "score"},

	{name: "stream-length", both: stream, target: "XADD @ 4-1 a b", kind: Value},
	{name: "stream-value", source: "XADD @ 1-1 a b", target: "XADD @ 1-1 a c", kind: Value, detail: `field "a"`},
	{name: "stream-fields", source: "XADD @ 1-1 a b", target: "XADD @ 1-1 a b c d", kind: Value},
	{name: "stream-id", source: "XADD @ 1-1 a b; XADD @ 2-1 a b", target: "XADD @ 1-2 a b; XADD @ 2-1 a b", kind: Value},
	{name: "stream-end", both: longStream, source: "XADD @ 2000-1 a b", target: "XADD @ 2000-1 a c", kind: Value},
	{name: "stream-last-id", both: stream, target: "XSETID @ 9-9", kind: Value, detail: "last-generated-id"},
	{name: "stream-added", both: stream, target: "XSETID @ 3-1 ENTRIESADDED 7", kind: Value, detail: "entries-added"},
	{name: "stream-deleted", both: stream, target: "XSETID @ 3-1 MAXDELETEDID 0-5", kind: Value, detail: "max-deleted"},
	{name: "group-lost", both: stream, source: "XGROUP CREATE @ g 0", kind: Value, detail: "only in the source"},
	{name: "group-added", both: stream, target: "XGROUP CREATE @ g 0", kind: Value, detail: "only in the target"},
	{name: "group-position", both: grouped, target: "XGROUP SETID @ g 0", kind: Value, detail: "last-delivered-id"},
	{name: "pending-count", both: grouped, target: "XACK @ g 1-1", kind: Value, detail: "pending"},
	{name: "pending-id", both: grouped, source: "XACK @ g 2-1", target: "XACK @ g 1-1", kind: Value, detail: "ID"},
	{name: "pending-owner", both: longStream + "XGROUP CREATECONSUMER @ g d", target: "XCLAIM @ g d 0 1099-1 JUSTID", kind: Value, detail: "1099-1: consumer"},
	{name: "unreplicated-count", both: grouped, target: "XCLAIM @ g c 0 1-1", kind: Value, detail: "delivery count"},
	{name: "unreplicated-consumer", both: grouped, source: "XGROUP CREATECONSUMER @ g d", kind: Value, detail: `consumer "d"`},
}

func startPeer(t testing.TB, binary string, args ...string) *testnode.Node {
	t.Helper()
	return testnode.Start(t, testnode.RedisOptions(binary, filepath.Join(t.TempDir(), "peer"), args...))
}

// isLong reports whether the key's value has several pages.
func (p keyCase) isLong() bool { return len(p.both) > 10_000 || p.both == longString }

func TestDetectsDifferences(t *testing.T) {
	testnode.Parallel(t)
	for name, start := range map[string]func(testing.TB) *testnode.Node{
		"cairn":  func(t testing.TB) *testnode.Node { return testnode.StartCairn(t) },
		"redis7": func(t testing.TB) *testnode.Node { return testnode.StartRedis(t) },
		"redis8": func(t testing.TB) *testnode.Node { return startPeer(t, testnode.Redis8(t)) },
		"valkey": func(t testing.TB) *testnode.Node { return startPeer(t, testnode.Valkey(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			source, target := start(t), testnode.StartCairn(t)
			selected := slices.DeleteFunc(slices.Clone(keyCases), func(p keyCase) bool { return p.needs != "" && name == "redis7" })
			if name != "redis8" && !soak.Enabled {
				// The equal values are enough to test paging on this source. Finding a difference
				// in a page does not depend on the source.
				selected = slices.DeleteFunc(selected, func(p keyCase) bool { return p.isLong() && p.kind != "" })
			}
			var strict, lenient []string
			for _, p := range selected {
				exec(t, source, strings.ReplaceAll(p.both+";"+p.source, "@", p.name))
				exec(t, target, strings.ReplaceAll(p.both+";"+p.target, "@", p.name))
				if p.kind == "" {
					continue
				}
				strict = append(strict, string(p.kind)+" "+p.name)
				if p.kind != Extra && !strings.HasPrefix(p.name, "unreplicated") {
					lenient = append(lenient, string(p.kind)+" "+p.name)
				}
			}
			opts := Options{Settle: quick, TTLTolerance: time.Second}
			result := mustRun(t, server(source), server(target), opts)
			wantKeys(t, result, strict...)
			for _, d := range result.Differences {
				i := slices.IndexFunc(selected, func(p keyCase) bool { return p.name == d.Key })
				if !strings.Contains(d.Detail, selected[i].detail) {
					t.Errorf("%s: want %q in the detail", d, selected[i].detail)
				}
			}
			opts.IgnoreExtra, opts.IgnoreUnreplicated = true, true
			wantKeys(t, mustRun(t, server(source), server(target), opts), lenient...)
		})
	}
}

func TestSelection(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t, "--databases", "2")
	exec(t, source, "MSET"+series(" a:%d v", 1500)+"; SET b:1 v; SET c:1 v; SELECT 5; SET d:1 v")
	exec(t, target, "MSET"+series(" a:%d v", 1500)+"; SET b:2 v")
	for _, test := range []struct {
		opts     Options
		min, max int64
		want     []string
	}{
		{Options{}, 1504, 1504, []string{"missing b:1", "extra b:2", "missing c:1", "missing d:1"}},
		{Options{Sample: 5000}, 1504, 1504, []string{"missing b:1", "extra b:2", "missing c:1", "missing d:1"}},
		{Options{Scope: remote.Scope{Match: []string{"a:*"}}}, 1500, 1500, nil},
		{Options{Scope: remote.Scope{Match: []string{"b:*", "c:*"}}}, 3, 3, []string{"missing b:1", "extra b:2", "missing c:1"}},
		{Options{Scope: remote.Scope{Match: []string{"a:*"}}, Sample: 100}, 90, 100, nil},
	} {
		test.opts.Settle = quick
		result := mustRun(t, server(source), server(target), test.opts)
		wantKeys(t, result, test.want...)
		if result.Keys < test.min || result.Keys > test.max || result.Sampled != (test.opts.Sample == 100) {
			t.Errorf("%+v: %s", test.opts, result)
		}
	}

	// A sample includes every database, however small.
	result := mustRun(t, server(source), server(target), Options{Sample: 50, Settle: quick})
	if !slices.ContainsFunc(result.Differences, func(d Difference) bool { return d.DB == 5 }) ||
		!result.Sampled || result.Keys < 10 || result.Keys > 55 {
		t.Errorf("%s: %q", result, result.Differences)
	}
}

// TestExpiredElements checks that expired elements are treated as absent, although they count in
// the length until they are deleted.
func TestExpiredElements(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t, "--enable-debug-command", "yes"), testnode.StartCairn(t)
	exec(t, source, `DEBUG SET-ACTIVE-EXPIRE 0; SET key v PX 1; HSET all a 1; HPEXPIRE all 1 FIELDS 1 a;
		SADD some a b; SPEXPIRE some 1 MEMBERS 1 b; HSET same-length a 1 b 2; HPEXPIRE same-length 1 FIELDS 1 b`)
	exec(t, target, "SADD some a; HSET same-length a 1 c 3")
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), "value same-length")
}

func TestFunctions(t *testing.T) {
	testnode.Parallel(t)
	load := func(name, result string) command {
		return command{"FUNCTION", "LOAD", fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return %s end)", name, result)}
	}
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	send(t, source, load("same", "1"), load("changed", "1"), load("lost", "1"))
	send(t, target, load("same", "1"), load("changed", "2"), load("added", "1"))
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), "value changed", "missing lost", "extra added")
	wantKeys(t, mustRun(t, server(source), server(target), Options{Scope: remote.Scope{Match: []string{"*"}}}))
}

func TestUnknownTypeIsUnverified(t *testing.T) {
	testnode.Parallel(t)
	if f := new(probe).compareValue("graphdata"); f == nil || f.kind != Unverified {
		t.Errorf("got %+v", f)
	}
}

// TestVectorSets also checks that Cairn reads the payloads of Redis, in each representation.
func TestVectorSets(t *testing.T) {
	testnode.Parallel(t)
	source, target := startPeer(t, testnode.Redis8(t)), testnode.StartCairn(t)
	for key, form := range map[string]string{
		"q8": "%s SETATTR {}", "f32": "%s NOQUANT M 5", "bin": "%s BIN", "reduced": "REDUCE 2 %s",
	} {
		add := func(n *testnode.Node, i int) {
			exec(t, n, "VADD "+key+" "+fmt.Sprintf(form, fmt.Sprintf("VALUES 5 %d -0.3 %d 2.5 1e-3 e%[1]d", i, 7-i)))
		}
		for i := range 40 {
			add(source, i)
		}
		payload, err := source.Do("DUMP", key)
		if err != nil {
			t.Fatal(err)
		}
		send(t, target, command{"RESTORE", key, "0", payload.Text})
		add(source, 40)
		add(target, 40)
	}
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}))
	exec(t, target, "VSETATTR q8 e9 []; VADD bin VALUES 5 1 1 1 1 1 e3 BIN; VREM f32 e1")
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), "value q8", "value bin", "value f32")
}

func TestSuggestions(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	exec(t, source, "FT.SUGADD same a 1; FT.SUGADD same b 2; FT.SUGADD score a 1; FT.SUGADD payload a 1; FT.SUGADD string a 1")
	exec(t, target, "FT.SUGADD same b 2; FT.SUGADD same a 1; FT.SUGADD score a 2; FT.SUGADD payload a 1 PAYLOAD p; FT.SUGADD string A 1")
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), "value score", "value payload", "value string")
}

func TestDeniedCommands(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	for _, n := range []*testnode.Node{source, target} {
		exec(t, n, "SET a 1; HSET h f v; SADD s m;"+strings.ReplaceAll(grouped, "@", "x")+"SELECT 2; SET b 1")
	}
	as := func(rules string) Server {
		exec(t, source, "ACL SETUSER u reset on >pw ~* "+rules)
		return Server{source.Addr(), wire.Endpoint{User: "u", Password: "pw"}.Dial}
	}
	for _, rule := range []string{
		"-info -dbsize", "-info -select", "-scan", "-select", "-type", "-exists", "-pexpiretime -pttl", "-hpexpiretime", "-getrange", "-sscan",
		"-xpending", "-function", "resetkeys ~a",
	} {
		result, err := Run(t.Context(), as("+@all "+rule), server(target), Options{})
		if !errors.Is(err, ErrDenied) || result.Equal() {
			t.Errorf("%s: %s, error %v", rule, result, err)
		}
	}

	manual, err := os.ReadFile("../../../docs/guides/compare.md")
	if err != nil {
		t.Fatal(err)
	}
	_, documented, _ := strings.Cut(string(manual), " ~* ")
	documented, _, _ = strings.Cut(documented, "\n")
	exec(t, source, "SELECT 15; SET last v")
	for _, rules := range []string{"+@all -memory", "+@all -info", documented} {
		wantKeys(t, mustRun(t, as(rules), server(target), Options{Settle: quick}), "missing last")
	}
}

func TestSameServer(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	withoutHello := testnode.StartRedis(t, "--rename-command", "HELLO", "OTHER")
	for _, n := range []*testnode.Node{n, withoutHello} {
		exec(t, n, "ACL SETUSER reader on >pw ~* +@all -info")
		for _, user := range []wire.Endpoint{{}, {User: "reader", Password: "pw"}} {
			alias := Server{"alias:1", func(ctx context.Context, _ string) (*wire.Conn, error) { return user.Dial(ctx, n.Addr()) }}
			if result, err := Run(t.Context(), server(n), alias, Options{}); err == nil || !strings.Contains(err.Error(), "same server") {
				t.Errorf("user %q: %s, error %v", user.User, result, err)
			}
		}
	}
	reader := wire.Endpoint{User: "reader", Password: "pw"}
	wantKeys(t, mustRun(t, Server{n.Addr(), reader.Dial}, Server{withoutHello.Addr(), reader.Dial}, Options{}))
}

func TestDifferenceFormats(t *testing.T) {
	testnode.Parallel(t)
	for _, test := range []struct {
		d          Difference
		text, json string
	}{
		{Difference{Kind: Missing, Key: "", Detail: "d"}, `missing    db 0 "": d`, `{"kind":"missing","db":0,"key":"","detail":"d"}`},
		{Difference{Kind: TTL, DB: 2, Key: "é\n\x1b[2J\"\\", Detail: "d"}, `ttl        db 2 "\xc3\xa9\x0a\x1b[2J\"\\": d`,
			`{"kind":"ttl","db":2,"key":"é\n\u001b[2J\"\\","detail":"d"}`},
		{Difference{Kind: Value, Key: "\xff", Detail: "d"}, `value      db 0 "\xff": d`, `{"kind":"value","db":0,"key_base64":"/w==","detail":"d"}`},
		{Difference{Kind: Extra, Library: "l", Detail: "d"}, `extra      library "l": d`, `{"kind":"extra","library":"l","detail":"d"}`},
	} {
		if encoded, err := test.d.MarshalJSON(); err != nil || string(encoded) != test.json || test.d.String() != test.text {
			t.Errorf("got %s and %s (%v), want %s and %s", test.d, encoded, err, test.text, test.json)
		}
	}
}
