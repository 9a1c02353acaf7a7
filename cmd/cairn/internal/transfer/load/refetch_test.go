package load

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// binaryJSON is the start of a value of the module type ReJSON-RL in encoding 5, and its fields.
const binaryJSON, binaryFields = "\x07", "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x05\x05\x03abc\x00"

// startJSONSource starts a server that has only the documents, in encoding 5, and a string "text".
func startJSONSource(t *testing.T, documents map[string]string, textPayload string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	bulk := func(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }
	reply := func(name, key string) string {
		switch text, found := documents[key]; {
		case name == "PEXPIRETIME" && key == "expiring":
			return ":4102444800000\r\n"
		case name == "PEXPIRETIME":
			return ":-1\r\n"
		case name == "DUMP" && key == "text":
			return bulk(textPayload)
		case name != "DUMP" && name != "JSON.GET":
			return "+OK\r\n"
		case !found:
			return "$-1\r\n"
		case name == "DUMP":
			return bulk(binaryJSON + binaryFields)
		case key == "secret":
			return "-NOPERM no\r\n"
		default:
			return bulk(text)
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				in := &commandReader{in: bufio.NewReader(conn), sawRESP: true}
				for args, err := in.next(); err == nil; args, err = in.next() {
					_, _ = fmt.Fprint(conn, reply(args[0], args[len(args)-1]))
				}
			}()
		}
	}()
	return l.Addr().String()
}

func TestBinaryJSON(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	file := "REDIS0012" + binaryJSON + "\x03doc" + binaryFields + "\x00\x01k\x01v\xff" + strings.Repeat("\x00", 8)
	wantError(t, loadFile(t, target, "dump.rdb", file), `JSON documents in encoding 5 (copy them from the running server with --follow): 1 ("doc")`)
	expect(t, target, "GET k", `$"v"`)

	// The source has already executed all of the stream.
	addr := startJSONSource(t, map[string]string{"counter": `{"n":2}`, "renamed": "[1]", "expiring": "null", "secret": "1"}, run(t, target, "DUMP k").Text)
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	a := &applier{l: l, live: true, refetcher: newRefetcher(wire.Endpoint{}, func() string { return addr })}
	defer a.refetcher.close()
	for _, command := range []string{
		refetchRecord + " counter", refetchRecord + " old", refetchRecord + " text", refetchRecord + " secret",
		"JSON.NUMINCRBY counter .n 1", "RENAME old renamed", "JSON.ARRAPPEND renamed $ 1", "SET text v",
		"RESTORE expiring 0 " + binaryJSON + binaryFields, "INCR plain",
	} {
		if err := a.apply(strings.Split(command, " ")); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(nil); err != nil {
		t.Fatal(err)
	}
	if problems := l.Samples(); len(problems) != 1 || !strings.Contains(problems[0], `"secret"`) {
		t.Errorf("got the problems %q", problems)
	}
	for command, want := range map[string]string{
		"JSON.GET counter .n": `$"2"`, "JSON.GET renamed": `$"[1]"`, "EXISTS old": ":0", "GET text": `$"v"`, "GET plain": `$"1"`,
		"PEXPIRETIME expiring": ":4102444800000",
	} {
		expect(t, target, command, want)
	}
}
