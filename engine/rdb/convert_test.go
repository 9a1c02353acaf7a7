package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const farFuture = 4102444800000

// idleStream has one entry, a stored length of 2, and a consumer that was last active before it was
// last seen. Its pending entry 4-1 is no longer in the stream.
var idleStream = "\x15\x01" + blob(streamIDText(5, 1)) + blob(listpackOfTexts("1", "0", "1", "f", "0", "2", "0", "0", "v", "4")) +
	"\x02\x05\x01\x05\x01\x04\x01\x02\x01\x01g\x05\x01\x02" +
	"\x01" + streamIDText(4, 1) + little(8, 1000) + "\x03" +
	"\x01\x01c" + little(8, 2000) + little(8, 1500) + "\x01" + streamIDText(4, 1)

func activeTime(t *testing.T, payload []byte) (at int64) {
	t.Helper()
	v, err := Load(payload, maxLen)
	if err != nil {
		t.Fatal(err)
	}
	var tail streamTail
	if err := v.eachOfStream(tail.visitor("k")); err != nil || tail.state.length != 1 {
		t.Fatalf("length %d, %v", tail.state.length, err)
	}
	return tail.groups[0].consumers[0].active
}

// dumpOf stores a value and returns Cairn's own payload for it.
func dumpOf(t *testing.T, body string, version uint16) []byte {
	t.Helper()
	p := newScratchStore(t)
	v, err := Load(appendFooter([]byte(body), 0, version), maxLen)
	if err == nil {
		err = p.store(&v)
	}
	if err != nil {
		t.Fatal(err)
	}
	dumped, err := p.dump(maxLen)
	if err != nil {
		t.Fatal(err)
	}
	return dumped
}

func TestDumpKeepsActiveTime(t *testing.T) {
	t.Parallel()
	dumped := dumpOf(t, idleStream, sharedVersion)
	if at := activeTime(t, dumped); at != 1500 || dumped[0] != kindStream2 {
		t.Errorf("got encoding %d and active time %d, want kindStream2 and 1500", dumped[0], at)
	}
}

func startServer(t *testing.T, program, dir string) *wire.Conn {
	t.Helper()
	conn, err := testnode.Start(t, testnode.RedisOptions(program, dir, "--appendonly", "no")).Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func reply(t *testing.T, c *wire.Conn, command string) string {
	t.Helper()
	v, err := c.Must(strings.Fields(command)...)
	if err != nil {
		t.Fatal(err)
	}
	return v.String()
}

// TestConvert stores payloads on servers that do not support their version or encoding.
func TestConvert(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]func(testing.TB) string{
		"redis7": func(t testing.TB) string { return testnode.Peer(t, "redis-server") },
		"redis8": testnode.Redis8, "valkey": testnode.Valkey,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startServer(t, program(t), t.TempDir())
			hello, err := c.Must("HELLO", "2")
			if err != nil {
				t.Fatal(err)
			}
			version := ServerVersion(hello.Field("server").Text, hello.Field("version").Text)
			run := func(args []string) error { _, err := c.Must(args...); return err }
			payload := func(body string, version uint16) string { return string(appendFooter([]byte(body), 0, version)) }
			stream := strings.Replace(idleStream, "\x02\x05\x01\x05\x01", "\x01\x05\x01\x05\x01", 1)
			for _, k := range []struct {
				payload, command, want string
				fieldExpiry            bool
			}{
				{payload("\x00\x01v", valkeyFirst), "GET k", `$"v"`, false},
				{payload("\x14"+blob(listpackOfTexts("a")), redisVersion), "SMEMBERS k", `*[$"a"]`, false},
				{string(dumpOf(t, idleStream, sharedVersion)), "XLEN k", ":1", false},
				{payload("\x1a"+stream[1:]+"\x40\x64\x40\x64\x00\x00\x00", redisVersion), "XPENDING k g", `*[:1 $"4-1" $"4-1" *[*[$"c" $"1"]]]`, false},
				{payload("\x18"+little(8, farFuture)+"\x02\x01\x01a\x01x\x00\x01b\x01y", fieldExpiryVersion), "HPEXPIRETIME k FIELDS 2 a b", "*[:4102444800000 :-1]", true},
				{payload("\x16\x01\x01a\x01x"+little(8, farFuture), valkeyFirst), "HPEXPIRETIME k FIELDS 1 a", "*[:4102444800000]", true},
			} {
				err := Convert("k", k.payload, farFuture, version, run)
				if k.fieldExpiry && version < fieldExpiryVersion {
					if !wire.IsReply(err, "ERR unknown command") {
						t.Errorf("%s: field expiry was dropped silently: %v", k.command, err)
					}
					continue
				}
				if err != nil {
					t.Fatalf("%s: %v", k.command, err)
				}
				if got := reply(t, c, k.command) + reply(t, c, "PEXPIRETIME k"); got != k.want+":4102444800000" {
					t.Errorf("%s: got %s, want %s", k.command, got, k.want)
				}
			}
		})
	}
}

// TestLongStreamKeepsDeletedPending checks that the commands for a stream that is read in parts
// start with a skeleton that has the pending entries and the consumers' times.
func TestLongStreamKeepsDeletedPending(t *testing.T) {
	t.Parallel()
	second := blob(streamIDText(5, 1))
	first := blob(streamIDText(3, 1)) + blob(listpackOfTexts("1", "0", "1", "f", "0", "2", "0", "0", "u", "4"))
	_, rest, _ := strings.Cut(idleStream, second)
	f, err := OpenFile(strings.NewReader(fileOf("REDIS0011", "\x15\x01k\x02"+first+second+rest)), maxLen)
	if err != nil {
		t.Fatal(err)
	}
	f.maxPayload = 16
	if e, err := f.Next(); err != nil || e.Part != PartLong {
		t.Fatal(e.Part, err)
	}
	var got []string
	err = f.Commands(func(args []string) error {
		if args[0] == "RESTORE" {
			v, err := Load([]byte(args[3]), maxLen)
			if err != nil {
				return err
			}
			args[3], _ = render(&v)
		}
		got = append(got, strings.Join(args, " "))
		return nil
	})
	want := "DEL k|RESTORE k 0 length 0 last 0-0 deleted 0-0 added 2\ngroup \"g\" 5-1 read 2\nconsumer \"c\" seen 2000\npending 4-1 1000 3 REPLACE|" +
		"XADD k 3-1 f u|XADD k 5-1 f v|XSETID k 5-1 ENTRIESADDED 2 MAXDELETEDID 4-1"
	if err != nil || strings.Join(got, "|") != want {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := f.Next(); !errors.Is(err, io.EOF) {
		t.Error(err)
	}
}

func TestFileForValkey(t *testing.T) {
	t.Parallel()
	program, dir := testnode.Valkey(t), t.TempDir()
	s := newScratchStore(t).s
	change(t, s, "h", func(txn *engine.Txn, k engine.Key) error {
		h, err := types.OpenHash(txn, k)
		if err != nil {
			return err
		}
		_, err = h.SetAll([][]byte{[]byte("a"), []byte("1"), []byte("b"), []byte("2")})
		_, expiryErr := h.SetExpiry([]byte("a"), farFuture, types.Always)
		return errors.Join(err, expiryErr, h.Save())
	})
	change(t, s, "s", func(txn *engine.Txn, k engine.Key) error {
		v, err := Load(appendFooter([]byte(idleStream), 0, sharedVersion), maxLen)
		return errors.Join(err, Store(txn, k, &v, 0))
	})
	var file bytes.Buffer
	if w, err := WriteFileAs(t.Context(), &file, s, FormatValkey); err != nil || w.Readers() != "Valkey 9.0" {
		t.Fatal(w, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startServer(t, program, dir)
	poll.Until(t, "the file is loaded", func() bool { _, err := c.Must("DBSIZE"); return err == nil })
	if got := reply(t, c, "HPEXPIRETIME h FIELDS 2 a b"); got != fmt.Sprintf("*[:%d :-1]", farFuture) {
		t.Error(got)
	}
	if got := reply(t, c, "XINFO STREAM s FULL"); !strings.Contains(got, `$"active-time" :1500`) {
		t.Error(got)
	}
}

func TestFileHeaderFields(t *testing.T) {
	t.Parallel()
	f, err := OpenFile(strings.NewReader(fileOf("REDIS0011", "\xfa\x0erepl-stream-db\xc0\x03", "\xfa\x08aof-base\xc0\x01",
		"\xf7"+moduleID+"\x02\x02\x02\x00\x00", "\xf7"+moduleID+"\x02\x02\x02\x01\x00")), maxLen)
	if err != nil {
		t.Fatal(err)
	}
	for _, empty := range []bool{true, false} {
		if e, err := f.Next(); err != nil || e.Part != PartModuleData || e.Empty != empty {
			t.Errorf("%+v, %v", e, err)
		}
	}
	if f.StreamDB != 3 || !f.AOFBase {
		t.Errorf("stream database %d, AOF base %v", f.StreamDB, f.AOFBase)
	}
}
