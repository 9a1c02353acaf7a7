package export

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cairn runs the program and returns its standard output, and its standard error if it fails.
func cairn(t *testing.T, stdin string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testnode.Binary(t), args...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("cairn %s: %w: %s", args[0], err, &stderr)
	}
	return string(out), err
}

func mustCairn(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	out, err := cairn(t, stdin, args...)
	check(t, err)
	return out
}

const everyType = `SET k:text "=1+1 \"é\"\r\n" PXAT 4102444800123
SET "k:\xff\x00" "\x00\xfe"
SET k:empty ""
SETBIT k:bitmap 10000000 1
PFADD k:hll a b c
RPUSH k:list a "" "\xff" a 12
SADD k:set a b 1 "\xff"
SPEXPIREAT k:set 4102444800001 MEMBERS 1 b
HSET k:hash base64 x f "\xff" g 1
HPEXPIREAT k:hash 4102444800002 FIELDS 1 g
PEXPIREAT k:hash 4102444800003
ZADD k:zset inf a -inf b 0.1 c 5e-324 d 9007199254740993 "\xff"
XADD k:stream 1-1 f 1 f 2
XADD k:stream 2-1 "\xff" x
XADD k:stream 3-1 f 3
XADD k:stream 4-1 f 4
XGROUP CREATE k:stream g 0
XGROUP CREATE k:stream idle $
XREADGROUP GROUP g alice COUNT 3 STREAMS k:stream >
XGROUP CREATECONSUMER k:stream g bob
XNACK k:stream g FAIL IDS 1 3-1
XDEL k:stream 2-1
XGROUP CREATE k:nostream g $ MKSTREAM
XADD k:trimmed MAXLEN 0 5-5 f 1
JSON.SET k:json $ "{\"=\":[1.0,null,\"\x7f\"]}"
TS.CREATE k:{t}series DUPLICATE_POLICY last LABELS "\xff" 1
TS.CREATE k:{t}sums
TS.CREATERULE k:{t}series k:{t}sums AGGREGATION sum 10 1
TS.MADD k:{t}series 1 0.1 k:{t}series 2 0.2 k:{t}series 12 5e-324 k:{t}series 13 1e308
TS.ADD k:{t}series 12 1e308
TS.ADD k:{t}series 12 1e308 ON_DUPLICATE SUM
TS.ADD k:{t}series 11 5e-324
TS.ALTER k:{t}series IGNORE 5 0.5
ARMSET k:array 3 "\xff" 18446744073709551614 1.50
ARSEEK k:array 7
BF.RESERVE k:bloom 0.01 50000
BF.ADD k:bloom a
CF.ADD k:cuckoo a
SET other 1
SELECT 3
SET k:text three
SELECT 0
`

// queries read what everyType has written, independently of the export.
var queries = []string{
	"GET k:text", "PEXPIRETIME k:text", "GET k:\xff\x00", "GET k:empty", "BITPOS k:bitmap 1", "STRLEN k:bitmap",
	"PFCOUNT k:hll", "LRANGE k:list 0 -1", "SCARD k:set", "SPEXPIRETIME k:set MEMBERS 4 a b 1 \xff", "HLEN k:hash",
	"HMGET k:hash base64 f g", "HPEXPIRETIME k:hash FIELDS 2 f g", "PEXPIRETIME k:hash", "ZRANGE k:zset 0 -1 WITHSCORES",
	"XINFO STREAM k:stream FULL", "XINFO STREAM k:nostream FULL", "XINFO STREAM k:trimmed FULL", "HLEN k:wide", "HGET k:wide 2999",
	"JSON.GET k:json", "TS.RANGE k:{t}series - +", "TS.RANGE k:{t}sums - + LATEST", "ARSCAN k:array 0 18446744073709551614",
	"ARNEXT k:array", "DUMP k:{t}series", "DUMP k:bloom", "BF.MEXISTS k:bloom a b", "CF.MEXISTS k:cuckoo a b",
}

func openClient(t *testing.T, n *testnode.Node) *keytool.Client {
	t.Helper()
	c, err := keytool.Open(t.Context(), wire.Endpoint{Addr: n.Addr()})
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func ask(t *testing.T, c *keytool.Client, db int, query string) string {
	t.Helper()
	args := strings.Split(query, " ")
	key := args[slices.IndexFunc(args, func(a string) bool { return strings.Contains(a, ":") || a == "other" })]
	v, err := c.Do(t.Context(), db, key, args...)
	check(t, err)
	return v.String()
}

func TestExportAndLoad(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartCairn(t, "--backup-url", "file://"+t.TempDir(), "--backup-recipients", "none", "--backup-log-interval", "1")
	targets := testnode.StartCluster(t, 2, "--cluster-databases", "4")
	wide := []string{"HSET k:wide"}
	for i := range 3000 {
		wide = append(wide, strconv.Itoa(i), "value")
	}
	mustCairn(t, everyType+strings.Join(wide, " "), "load", source.Addr())
	from, to := openClient(t, source), openClient(t, targets[0])

	loadAndCompare := func(t *testing.T, text string) {
		t.Helper()
		mustCairn(t, "FLUSHALL\nSET k:list old\nHSET k:hash old 1\nSET k:stream old EX 100\n", "load", targets[0].Addr(), "--replace")
		if out := mustCairn(t, text, "load", "redis://"+targets[1].Addr()); !strings.HasPrefix(out, "20 keys loaded") {
			t.Errorf("load printed %q", out)
		}
		for _, query := range queries {
			if got, want := ask(t, to, 0, query), ask(t, from, 0, query); got != want {
				t.Errorf("%q: got %s, want %s", query, got, want)
			}
		}
		if got := ask(t, to, 3, "GET k:text") + ask(t, to, 0, "EXISTS other") + ask(t, to, 0, "TTL k:stream"); got != `$"three":0:-1` {
			t.Errorf("got %s", got)
		}
	}
	lines := mustCairn(t, "", "export", source.Addr(), "--match", "k:*")
	t.Run("JSON Lines", func(t *testing.T) { loadAndCompare(t, lines) })
	t.Run("CSV from the cluster", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keys.csv")
		mustCairn(t, "", "export", targets[0].Addr(), "-o", path)
		table, err := os.ReadFile(path)
		if check(t, err); !bytes.HasPrefix(table, []byte("key,type,value,")) {
			t.Fatalf("the file starts with %.40q", table)
		}
		loadAndCompare(t, string(table))
	})
	t.Run("in pages", func(t *testing.T) { loadAndCompare(t, exportInPages(t, from)) })
	t.Run("from the backup", func(t *testing.T) {
		mustCairn(t, "", "backup", source.Addr(), "--name", "before")
		ask(t, from, 0, "SET k:later 1")
		loadAndCompare(t, mustCairn(t, "", "export", source.Addr(), "--match", "k:*", "--at", "before"))
	})
	t.Run("streams without RESTORE", func(t *testing.T) {
		mustCairn(t, `ACL SETUSER app on >secret ~s:* +@all -@admin -@dangerous
XADD s:full 1-1 f 1
XADD s:full 2-1 f 2
XDEL s:full 2-1
XADD s:empty MAXLEN 0 5-5 f 1
`, "load", source.Addr())
		state := func() string {
			return ask(t, from, 0, "XINFO STREAM s:full FULL") + ask(t, from, 0, "XINFO STREAM s:empty FULL")
		}
		app, want := "redis://app:secret@"+source.Addr(), state()
		streams := mustCairn(t, "", "export", app, "--match", "s:*")
		ask(t, from, 0, "XADD s:full * later 1")
		ask(t, from, 0, "XADD s:empty * later 1")
		mustCairn(t, streams, "load", app)
		if got := state(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
	t.Run("truncated", func(t *testing.T) {
		first, _, _ := strings.Cut(mustCairn(t, "", "export", source.Addr(), "--match", "k:text"), "\n")
		if _, err := cairn(t, first, "load", targets[0].Addr()); err == nil || !strings.Contains(err.Error(), "truncated") {
			t.Errorf("got error %v", err)
		}
		mustCairn(t, first, "load", targets[0].Addr(), "--partial")
	})
}

func TestIncompleteExports(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	mustCairn(t, `MSET a:1 1 b:1 1
RPUSH a:list x y z
XADD a:stream 1-1 f 1
XADD a:stream 2-1 f 1
XADD a:stream 3-1 f 1
ACL SETUSER reader on >pw ~a:* +@all -select
`, "load", node.Addr())
	for args, want := range map[string]string{
		"--db 0":             "may not read 1 key",
		"--match a:*":        "may not select all databases",
		"--match a:* --db 1": "NOPERM",
		"--match a:* --db 0": "<nil>",
	} {
		_, err := cairn(t, "", append([]string{"export", "redis://reader:pw@" + node.Addr()}, strings.Fields(args)...)...)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got error %v, want %s", args, err, want)
		}
	}
	if _, err := cairn(t, "", "export", node.Addr(), "--db", "99"); err == nil {
		t.Error("the export of a database that does not exist succeeded")
	}
	if _, err := cairn(t, "", "export", node.Addr(), "-o", filepath.Join(t.TempDir(), "keys.gz")); err == nil {
		t.Error("uncompressed text was written to a .gz file")
	}

	c := openClient(t, node)
	for _, test := range []struct {
		key, typ, concurrent string
		changed              bool
	}{
		{"a:list", "list", "LLEN a:list", false},
		{"a:list", "list", "LMOVE a:list a:list LEFT RIGHT", true}, // keeps the length
		{"a:stream", "stream", "XADD a:stream * f 1", false},
		{"a:stream", "stream", "XDEL a:stream 3-1", true},
	} {
		r := newLiveReader(c, record.JSONL, false, func(*record.Record) error {
			ask(t, c, 0, test.concurrent)
			return nil
		})
		r.partSize = 1
		v := &liveValue{liveReader: r, key: test.key, size: 1 << 30} // one element in each page
		check(t, v.inPages(t.Context(), record.Record{Key: test.key, Type: test.typ}, pagers[test.typ]))
		if changed := len(r.changed) > 0; changed != test.changed {
			t.Errorf("%s: changed is %t", test.concurrent, changed)
		}
	}

	t.Run("the key lost its TTL after the scan", func(t *testing.T) {
		expireAt := int64(-1)
		r := newLiveReader(c, record.JSONL, false, func(r *record.Record) error {
			expireAt = r.ExpireAt
			return nil
		})
		if check(t, r.key(t.Context(), 0, keytool.Key{Name: "a:stream", Type: "stream", ExpireAt: 1})); expireAt != 0 {
			t.Errorf("the expiry is %d", expireAt)
		}
	})
}

// exportInPages reads every value as if it were too large for DUMP.
func exportInPages(t *testing.T, c *keytool.Client) string {
	t.Helper()
	var out bytes.Buffer
	w := record.NewWriter(&out, record.JSONL)
	r := newLiveReader(c, record.CSV, false, w.Write)
	for _, db := range []int{0, 3} {
		o := keytool.ScanOptions{DB: db, Match: "k:*"}
		_, err := c.Scan(t.Context(), o, func(b keytool.Batch) (err error) {
			for _, k := range b.Keys {
				v := &liveValue{liveReader: r, db: db, key: k.Name, size: k.Bytes}
				head := record.Record{DB: db, Key: k.Name, Type: k.Type, ExpireAt: k.ExpireAt}
				// A large value without elements has been deleted.
				if k.Name == "k:empty" || k.Type == record.TypeJSON {
					err = errors.Join(err, r.key(t.Context(), db, k))
				} else {
					err = errors.Join(err, v.inPages(t.Context(), head, pagers[k.Type]))
				}
			}
			return err
		})
		check(t, err)
	}
	check(t, w.Close())
	return out.String()
}

// TestLargeSeries exports a series that exceeds the limit for one DUMP, and has several pages.
func TestLargeSeries(t *testing.T) {
	testnode.Parallel(t)
	samples := soak.Size(5, 25) * pageElements
	node := testnode.StartCairn(t)
	var in strings.Builder
	// The first samples of the open bucket have expired.
	fmt.Fprintf(&in, "TS.CREATE k:s RETENTION %d LABELS a b\nTS.CREATE k:sums\nTS.CREATERULE k:s k:sums AGGREGATION count %d\nTS.MADD", 3*samples-30, 3*samples)
	for i := range samples {
		fmt.Fprintf(&in, " k:s %d %d.1", 3*i, i)
	}
	mustCairn(t, in.String(), "load", node.Addr())
	c := openClient(t, node)
	state := func() string {
		return ask(t, c, 0, "TS.RANGE k:s - +") + ask(t, c, 0, "TS.RANGE k:sums - + LATEST")
	}
	want := state()

	var out bytes.Buffer
	w := record.NewWriter(&out, record.JSONL)
	r := newLiveReader(c, record.CSV, false, w.Write)
	r.maxDumpSize = 1 << 10
	for _, name := range []string{"k:s", "k:sums"} {
		check(t, r.key(t.Context(), 0, keytool.Key{Name: name, Type: record.TypeSeries, Bytes: 2 * r.maxDumpSize}))
	}
	check(t, w.Close())
	if stats := ask(t, c, 0, "INFO commandstats :"); strings.Contains(stats, "cmdstat_dump") || !strings.Contains(out.String(), `"part":2`) {
		t.Fatalf("the series was not exported in pages and parts: %s", stats)
	}
	mustCairn(t, "FLUSHALL", "load", node.Addr(), "--replace")
	mustCairn(t, out.String(), "load", node.Addr())
	if got := state(); got != want {
		t.Errorf("got %d bytes of replies that differ from the %d before the export", len(got), len(want))
	}
}

func TestWriteFileKeepsTheOldFileOnFailure(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	path := filepath.Join(dir, "keys.jsonl")
	write := func(text string, failure error) error {
		return WriteFile(path, func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return errors.Join(err, failure)
		})
	}
	check(t, write("old", nil))
	if err := write("new", io.ErrClosedPipe); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got error %v", err)
	}
	content, err := os.ReadFile(path)
	check(t, err)
	if files, _ := os.ReadDir(dir); string(content) != "old" || len(files) != 1 {
		t.Errorf("the file has %q, and the directory %v", content, files)
	}
}
