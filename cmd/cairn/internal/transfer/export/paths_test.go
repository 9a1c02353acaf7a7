package export

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// moreState adds the types and the state that everyType lacks.
const moreState = `VADD k:vectors VALUES 2 1 2 a SETATTR "{\"n\":1}"
VADD k:vectors VALUES 2 3 1 b
CMS.INITBYDIM k:cms 100 2
CMS.INCRBY k:cms a 7
TOPK.RESERVE k:topk 3
TOPK.ADD k:topk a b a
TDIGEST.CREATE k:digest
TDIGEST.ADD k:digest 1 2 30
FT.SUGADD k:suggest lamp 2 PAYLOAD p
XADD k:limits 1-1 f 1
XCFGSET k:limits IDMP-DURATION 5000
XGROUP CREATE k:orders g $ MKSTREAM
XCFGSET k:orders IDMP-DURATION 86400 IDMP-MAXSIZE 2
XADD k:orders IDMP shop z * f 1
XADD k:orders IDMP shop a * f 2
XADD k:orders IDMP shop a * f 2
XADD k:orders IDMPAUTO robot * f 3
XREADGROUP GROUP g alice COUNT 1 STREAMS k:orders >
FT.CREATE index PREFIX 1 k:hash SCHEMA g TAG
FT.ALIASADD alias index
FT.SYNUPDATE index group lamp light
FT.DICTADD words cairn
FUNCTION LOAD "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
`

func do(t *testing.T, n *testnode.Node, args ...string) wire.Value {
	t.Helper()
	v, err := n.Do(args...)
	if check(t, err); v.IsError() {
		t.Fatalf("%q: %v", args, v)
	}
	return v
}

func download(t *testing.T, n *testnode.Node) (path string, err error) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "dump.rdb")
	if out, err := exec.Command(testnode.Peer(t, "redis-cli"), "-p", strconv.Itoa(n.Port), "--rdb", path).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return path, nil
}

// TestEveryPathCarriesAllState copies every type through each way to move data.
func TestEveryPathCarriesAllState(t *testing.T) {
	testnode.Parallel(t)
	backups := "file://" + t.TempDir()
	source := testnode.StartCairn(t, "--backup-url", backups, "--backup-recipients", "none", "--enable-debug-command", "yes", "--rdb-export-format", "cairn")
	mustCairn(t, everyType+moreState, "load", source.Addr())
	mustCairn(t, "", "backup", "now", source.Addr(), "--name", "all")
	names := do(t, source, "KEYS", "*").Strings()

	loadExport := func(args ...string) func(*testing.T, *testnode.Node) {
		return func(t *testing.T, to *testnode.Node) {
			script := filepath.Join(t.TempDir(), "definitions.txt")
			records := mustCairn(t, "", append([]string{"export", source.Addr(), "--indexes", script}, args...)...)
			mustCairn(t, "", "load", to.Addr(), script)
			mustCairn(t, records, "load", to.Addr())
		}
	}
	for name, path := range map[string]struct {
		copy        func(t *testing.T, to *testnode.Node)
		definitions bool // the path copies an entire database, not selected keys
	}{
		"DUMP": {copy: func(t *testing.T, to *testnode.Node) {
			for _, key := range names {
				at := max(do(t, source, "PEXPIRETIME", key).Int(), 0)
				do(t, to, "RESTORE", key, itoa(at), do(t, source, "DUMP", key).Text, "ABSTTL")
			}
		}},
		"MIGRATE": {copy: func(t *testing.T, to *testnode.Node) {
			do(t, source, append([]string{"MIGRATE", to.Host(), strconv.Itoa(to.Port), "", "0", "60000", "COPY", "KEYS"}, names...)...)
			for _, key := range []string{"k:text", "k:hash"} { // MIGRATE sends the remaining time
				do(t, to, "PEXPIREAT", key, do(t, source, "PEXPIRETIME", key).Text, "XX")
			}
		}},
		"JSON Lines":    {loadExport(), true},
		"CSV":           {loadExport("--format", "csv"), true},
		"--no-snapshot": {loadExport("--no-snapshot"), true},
		"export --at":   {loadExport("--at", "all"), true},
		"redis-cli --rdb": {func(t *testing.T, to *testnode.Node) {
			file, err := download(t, source)
			check(t, err)
			mustCairn(t, "", "load", to.Addr(), file)
		}, true},
		"restore --rdb": {func(t *testing.T, to *testnode.Node) {
			file := filepath.Join(t.TempDir(), "dump.rdb")
			mustCairn(t, "", "restore", backups, "--at", "all", "--rdb", file, "--rdb-format", "cairn")
			mustCairn(t, "", "load", to.Addr(), file)
		}, true},
		"restore --into": {func(t *testing.T, to *testnode.Node) {
			mustCairn(t, "", "restore", backups, "--at", "all", "--into", to.Addr(), "--replace")
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			target := testnode.StartCairn(t, "--enable-debug-command", "yes")
			path.copy(t, target)
			all := append([]string{"DBSIZE", "XINFO STREAM k:orders FULL", "XINFO STREAM k:limits FULL", "VGETATTR k:vectors a"}, queries...)
			for _, key := range names {
				all = append(all, "DEBUG DIGEST-VALUE "+key)
			}
			if path.definitions {
				all = append(all, "FT.ALIASLIST index", "FT.SYNDUMP index", "FT.DICTDUMP words", "FCALL one 0")
			}
			for _, query := range all {
				args := strings.Split(query, " ")
				if got, want := do(t, target, args...), do(t, source, args...); !got.Equal(want) {
					t.Errorf("%q: got %.500s, want %.500s", query, got, want)
				}
			}
			// The new ID displaces the producer's oldest one.
			for _, step := range []struct {
				add    string
				length int64
			}{{"IDMP shop z * f 1", 3}, {"IDMPAUTO robot * f 3", 3}, {"IDMP shop new * f 4", 4}, {"IDMP shop a * f 2", 4}, {"IDMP shop z * f 1", 5}} {
				do(t, target, strings.Fields("XADD k:orders "+step.add)...)
				if got := do(t, target, "XLEN", "k:orders").Int(); got != step.length {
					t.Errorf("after XADD %s: got %d entries, want %d", step.add, got, step.length)
				}
			}
		})
	}

	t.Run("a file for Redis", func(t *testing.T) {
		do(t, source, "CONFIG", "SET", "rdb-export-format", "redis")
		_, downloadErr := download(t, source)
		file := filepath.Join(t.TempDir(), "dump.rdb")
		_, restoreErr := cairn(t, "", "restore", backups, "--at", "all", "--rdb", file)
		do(t, source, "FT.DROPINDEX", "index")
		do(t, source, "FT.DICTDEL", "words", "cairn")
		mustCairn(t, "", "backup", "now", source.Addr(), "--name", "keys")
		_, keysErr := cairn(t, "", "restore", backups, "--at", "keys", "--rdb", file)
		for err, causes := range map[error][]string{
			downloadErr: {"rdb-export-partial", "k:vectors", "k:orders"},
			restoreErr:  {"--partial", `indexes "index"`, `dictionary "words"`},
			keysErr:     {"--partial", "k:vectors", "k:orders"},
		} {
			for _, want := range causes {
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("got error %v, want %s", err, want)
				}
			}
		}
		if _, err := os.Stat(file); err == nil {
			t.Error("the restore wrote an incomplete file")
		}
		mustCairn(t, "", "restore", backups, "--at", "all", "--rdb", file, "--partial")
		do(t, source, "CONFIG", "SET", "rdb-export-partial", "yes")
		file, err := download(t, source)
		check(t, err)
		target := testnode.StartCairn(t)
		mustCairn(t, "", "load", target.Addr(), file)
		if got := do(t, target, "DBSIZE").Int(); got != int64(len(names)-1) {
			t.Errorf("got %d keys, want all %d but the vector set", got, len(names))
		}
	})
}

// TestMigrateStreamsToRedis checks that a stream moves unless Redis would lose a part of its state.
func TestMigrateStreamsToRedis(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.Start(t, testnode.RedisOptions(testnode.Redis8(t), t.TempDir()))
	migrate := func() (wire.Value, error) {
		return source.Do("MIGRATE", target.Host(), strconv.Itoa(target.Port), "orders", "0", "60000")
	}
	do(t, source, "XADD", "orders", "IDMP", "shop", "1", "*", "f", "1")
	if v, err := migrate(); err != nil || !strings.Contains(v.Text, "XCFGSET") || do(t, source, "XLEN", "orders").Int() != 1 {
		t.Fatalf("got %v, %v, want an error that names the remedy", v, err)
	}
	do(t, source, "XCFGSET", "orders", "IDMP-DURATION", "500")
	if v, err := migrate(); err != nil || v.Text != "OK" {
		t.Fatal(v, err)
	}
	if got := do(t, target, "XINFO", "STREAM", "orders").Field("idmp-duration").Int(); got != 500 {
		t.Errorf("got the duration %d, want 500", got)
	}
}
