package console

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/testnode"
)

// expect runs a command and checks its reply.
func (v *testClient) expect(line, want string) {
	v.t.Helper()
	if got := strings.TrimSpace(v.run(line)); got != want {
		v.t.Errorf("%s: got %s, want %s", line, got, want)
	}
}

// rejects checks that a request fails with an error that contains want.
func (v *testClient) rejects(path string, body any, want string) {
	v.t.Helper()
	if got := v.failure(path, body); !strings.Contains(got, want) {
		v.t.Errorf("%s %v: got error %q, want %q", path, body, got, want)
	}
}

// loadForEdit loads an element as the page does, and returns the request that saves it unchanged.
func (v *testClient) loadForEdit(kind, key, name string) editRequest {
	v.t.Helper()
	ref := elementRef{Key: []byte(key), Type: kind, Name: []byte(name)}
	e := mustPost[element](v, "element", ref)
	return editRequest{elementRef: ref, Op: "set", Version: e.Version, Text: e.Text, Escaped: e.Escaped}
}

// TestEdit checks that an edit changes nothing but its element, and never overwrites another
// client's write.
func TestEdit(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true}, node.Addr())
	const expiry = "9999999999999"

	for _, text := range []string{"\x00\xff\"\\", "a\r\nb", "", "\ufeffä", strings.Repeat("long ", 4*stringPageSize)} {
		v.expect("SET s "+human.Quote(text)+" PXAT "+expiry, "OK")
		req := v.loadForEdit("string", "s", "")
		if strings.Contains(req.Text, "\r") {
			t.Errorf("a text field would drop the carriage return of %q", req.Text)
		}
		mustPost[m](v, "edit", req)
		if got, err := node.Do("GET", "s"); err != nil || got.Text != text {
			t.Errorf("saving %.20q unchanged stored %.20q, %v", text, got.Text, err)
		}
		v.expect("PEXPIRETIME s", "(integer) "+expiry)
	}
	req := v.loadForEdit("string", "s", "")
	req.Text, req.Escaped = `"\xZZ"`, true
	v.rejects("edit", req, "double quotes")
	v.run("SETRANGE large 1048576 x")
	v.rejects("element", elementRef{Key: []byte("large"), Type: "string"}, "up to 1")

	for _, line := range []string{"HSET h f 1 g 1", "HPEXPIREAT h " + expiry + " FIELDS 1 f", "RPUSH l a b a", "ZADD z 1 m", "SADD set m n", "XADD x 1-1 f v"} {
		if got := v.run(line); strings.Contains(got, "error") {
			t.Fatalf("%s: %s", line, got)
		}
	}
	for _, c := range []struct{ kind, key, name, concurrent, read string }{
		{"string", "s", "", "SET s 2", "GET s"},
		{"hash", "h", "g", "HSET h g 2", "HGET h g"},
		{"list", "l", "1", "LSET l 1 2", "LINDEX l 1"},
		{"zset", "z", "m", "ZADD z 2 m", "ZSCORE z m"},
	} {
		req := v.loadForEdit(c.kind, c.key, c.name)
		v.run(c.concurrent)
		v.rejects("edit", req, "another client changed")
		v.expect(c.read, `"2"`)
		req = v.loadForEdit(c.kind, c.key, c.name)
		req.Text = "3"
		mustPost[m](v, "edit", req)
		v.expect(c.read, `"3"`)
	}
	mustPost[m](v, "edit", v.loadForEdit("hash", "h", "f"))
	v.expect("HPEXPIRETIME h FIELDS 1 f", "1) (integer) "+expiry)

	for _, c := range []struct{ kind, key, name, read, want string }{
		{"list", "l", "2", "LRANGE l 0 -1", "1) \"a\"\n2) \"3\""},
		{"set", "set", "m", "SMEMBERS set", `1) "n"`},
		{"stream", "x", "1-1", "XLEN x", "(integer) 0"},
	} {
		req := v.loadForEdit(c.kind, c.key, c.name)
		req.Op = "remove"
		mustPost[m](v, "edit", req)
		v.expect(c.read, c.want)
	}
	hash := elementRef{Key: []byte("h"), Type: "hash", Name: []byte("g")}
	v.rejects("edit", editRequest{elementRef: hash, Op: "add", Text: "4"}, "already exists")
	hash.Name = []byte("new")
	mustPost[m](v, "edit", editRequest{elementRef: hash, Op: "add", Text: "4"})
	v.expect("HGET h new", `"4"`)

	v.rejects("edit", editRequest{elementRef: hash, Op: "expire", ExpireAt: -1}, "at least one second")
	mustPost[m](v, "edit", editRequest{elementRef: hash, Op: "expire", Seconds: 1000, ExpireAt: -1})
	v.rejects("edit", editRequest{elementRef: hash, Op: "expire", Seconds: -1, ExpireAt: -1}, "another client changed")
	shown := mustPost[value](v, "value", m{"key": hash.Key})
	mustPost[m](v, "edit", editRequest{elementRef: hash, Op: "expire", Seconds: -1, ExpireAt: shown.ExpireAt})
	v.expect("TTL h", "(integer) -1")
	mustPost[m](v, "edit", editRequest{elementRef: hash, Op: "delete"})
	v.rejects("edit", editRequest{elementRef: hash, Op: "add"}, "no longer exists")
}

// TestContendedEdit checks that the edits without WATCH still check their conditions.
func TestContendedEdit(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true}, node.Addr())
	conn, err := new(wire.Access).Dial(t.Context(), node.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, line := range []string{"RPUSH list a b a", "HSET hash a 1", "ZADD zset 1 a", "SADD set a"} {
		v.run(line)
	}
	for _, c := range []struct {
		op, kind, name, text string
		want                 error
	}{
		{"remove", "list", "2", "a", errContended},
		{"remove", "list", "1", "b", nil},
		{"remove", "list", "1", "b", errChanged},
		{"add", "list", "", "c", nil},
		{"add", "stream", "a", "2", errKeyGone},
		{"add", "hash", "a", "2", alreadyExists("a")},
		{"set", "hash", "a", "2", errContended},
		{"add", "zset", "a", "2", alreadyExists("a")},
		{"add", "set", "b", "", nil},
		{"remove", "set", "b", "", nil},
		{"remove", "set", "b", "", errRowGone},
	} {
		ref := elementRef{Key: []byte(c.kind), Type: c.kind, Name: []byte(c.name)}
		req := editRequest{elementRef: ref, Op: c.op, Text: c.text, Version: versionOf(c.text)}
		if err := req.applyContended(conn); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	v.expect("LRANGE list 0 -1", "1) \"a\"\n2) \"a\"\n3) \"c\"")
	v.expect("HGET hash a", `"1"`)
	v.expect("ZSCORE zset a", `"1"`)
}

func TestSearchPattern(t *testing.T) {
	testnode.Parallel(t)
	for text, want := range map[string]string{
		"": "", "user": "user*", "a[1]?": `a\[1]\?*`, "*user:*": "*user:*", `"\xff"`: "\xff*", `"a b*"`: "a b*", `"open`: `"open*`, `""`: "",
	} {
		if got := searchPattern(text); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// TestRejectedEdit checks that an edit is applied completely if it reports success, and otherwise
// not at all, whichever of its commands the node rejects.
func TestRejectedEdit(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	proxy := faultproxy.Start(t, node.Addr())
	v := openConsole(t, Options{Open: true}, proxy.Addr)
	run := func(lines ...string) (replies string) {
		for _, line := range lines {
			reply, err := node.Do(strings.Fields(line)...)
			if err != nil || reply.IsError() {
				t.Fatal(line, reply, err)
			}
			replies += reply.String()
		}
		return replies
	}
	for _, c := range []struct{ kind, op, name, create, equivalent string }{
		{"string", "set", "", "SET k 1", "SET k 2 KEEPTTL"},
		{"hash", "set", "f", "HSET k f 1", "HSET k f 2"},
		{"list", "remove", "2", "RPUSH k a b a", "RPOP k"},
		{"zset", "delete", "m", "ZADD k 1 m", "DEL k"},
	} {
		reset := func() { run("DEL k", c.create, "PEXPIREAT k 9999999999999") }
		state := func() string { return run("DUMP k", "PEXPIRETIME k") }
		reset()
		req := v.loadForEdit(c.kind, "k", c.name)
		req.Op, req.Text = c.op, "2"
		run(c.equivalent)
		edited := state()
		for n := 1; ; n++ {
			reset()
			want := state()
			failed := proxy.FailNth(n, faultproxy.Reject, nil, func() {
				if v.send(http.MethodPost, "edit", nil, req, nil) == http.StatusOK {
					want = edited
				}
			})
			if got := state(); got != want || failed == nil && (n == 1 || got != edited) {
				t.Fatalf("%s %s with %q rejected: got %s, want %s", c.op, c.kind, failed, got, want)
			}
			if failed == nil {
				break
			}
		}
	}
}
