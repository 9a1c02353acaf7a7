package load

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// renewals is a log whose first expiries have long passed. Its snapshot has an expired key and a
// hash with an expired field.
const renewals = "REDIS0012\xfa\x08aof-base\xc0\x01" +
	"\xfc\xe8\x03\x00\x00\x00\x00\x00\x00\x00\x04base\x01v" +
	"\x18\x04hash\xe8\x03\x00\x00\x00\x00\x00\x00\x01\x01\x01f\x01v" +
	"\xff\x00\x00\x00\x00\x00\x00\x00\x00" + `#
HPERSIST hash FIELDS 1 f
MSET n 5
EXPIRE n 0
INCR n
HSET hash n 5
HEXPIRE hash 0 FIELDS 1 n
HINCRBY hash n 1
PERSIST base
SET session v PXAT 1000
PEXPIREAT session 4102444800000
HSET cart a 1
PEXPIREAT cart 1000
HSET cart b 2
PERSIST cart
INCR rate
PEXPIREAT rate 1000
INCR rate
HSET fields kept 1 gone 2
HPEXPIREAT fields 1000 FIELDS 2 kept gone
HPERSIST fields FIELDS 1 kept
`

func TestReplayKeepsRenewedKeys(t *testing.T) {
	testnode.Parallel(t)
	for name, start := range map[string]func(*testing.T) *testnode.Node{
		"cairn":  func(t *testing.T) *testnode.Node { return testnode.StartCairn(t) },
		"valkey": func(t *testing.T) *testnode.Node { return startPeer(t, testnode.Valkey(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			target := start(t)
			if err := loadFile(t, target, "log", renewals); err != nil {
				t.Fatal(err)
			}
			expect(t, target, "MGET base session rate n", `*[$"v" $"v" $null $"1"]`)
			expect(t, target, "HMGET hash f n", `*[$"v" $"1"]`)
			expect(t, target, "HMGET cart a b", `*[$"1" $"2"]`)
			expect(t, target, "HGETALL fields", `*[$"kept" $"1"]`)
			expect(t, target, "CONFIG GET import-mode", `*[$"import-mode" $"no"]`)
			poll.Until(t, "expiry resumes", func() bool { return run(t, target, "DBSIZE").Int() == 6 })
		})
	}
}

func TestReplayWithoutImportMode(t *testing.T) {
	testnode.Parallel(t)
	target := startRedis(t)
	for log, safe := range map[string]bool{
		"SET a v PXAT 1000\nPERSIST a":                       false,
		"SET a v PXAT 1000\nSET b v\nAPPEND b w\nDEL a":      true,
		"SET a v PXAT 4102444800000\nAPPEND a w\nPERSIST a":  true,
		"SADD s m\nEXPIREAT s 1\nSUNIONSTORE union s absent": false,
	} {
		if err := loadFile(t, target, "log", log); safe && err != nil || !safe && !errors.Is(err, errUnproven) {
			t.Errorf("%q: %v", log, err)
		}
	}
}

// TestReplayIntoCluster checks that cross-slot commands also see expired keys.
func TestReplayIntoCluster(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCluster(t, 1)[0]
	log := "SET a 1 PXAT 1000\nHSET h f 1\nHPEXPIREAT h 1000 FIELDS 1 f\nRENAME a b\nRENAME h g\nPERSIST b\nHPERSIST g FIELDS 1 f\nCOPY absent b DB 0 REPLACE"
	if err := loadFile(t, target, "log", log); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "GET b", `$"1"`)
	expect(t, target, "HGET g f", `$"1"`)
}

func TestLostImportConnectionFailsTheLoad(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	err := loadRecords(t, target, func(yield func([]string) error) error {
		// No lane is connected yet, so this kills only the guard connection.
		run(t, target, "CLIENT KILL TYPE normal")
		return yield([]string{"SET", "k", "v"})
	})
	wantError(t, err, "lost the import connection")
}

func TestExpiryOf(t *testing.T) {
	testnode.Parallel(t)
	for command, want := range map[string]int64{
		"SET k v": 0, "SET k v NX pxat 7": 7, "EXPIREAT k 7": 7000, "HPEXPIREAT k 7 FIELDS 1 f": 7,
		"PEXPIREAT k -3": 1, "HSETEX k FIELDS 1 f v EXAT 7": 7000, "MSETEX 1 k v PXAT 7": 7, "RESTORE k 7 payload ABSTTL": 7,
		"EXPIREAT k 9223372036854775807": 0,
	} {
		args := strings.Fields(command)
		if got := expiryOf(args[0], args); got != want {
			t.Errorf("%s: got %d, want %d", command, got, want)
		}
	}
	if now := time.Now().UnixMilli(); expiryOf("SETEX", []string{"SETEX", "k", "100", "v"}) < now+100_000 {
		t.Error("a TTL does not count from now")
	}
}

// TestFileFailures checks that any data lost from a file causes an error that names the cause.
func TestFileFailures(t *testing.T) {
	testnode.Parallel(t)
	const end, index = "\xff\x00\x00\x00\x00\x00\x00\x00\x00", "\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x17\x02\x01"
	target := testnode.StartCairn(t)
	for content, want := range map[string]string{
		"REDIS0010" + index + "\x02\x01\x05\x03idx\x00" + end:        `search index "idx" is left out: unknown format`,
		strings.Replace(renewals, "\xfa\x08aof-base\xc0\x01", "", 1): "expired keys that later commands may renew",
		"MULTI\nSET a 1\n":                      "cut off before its EXEC",
		"SET first 1\nSELECT 40\nSET first 2\n": "the target has 16 databases (databases), and needs at least 41",
		"SET first 1\nSELECT x\nSET first 2\n":  "invalid database index",
	} {
		wantError(t, loadFile(t, target, "file", content), want)
	}
	expect(t, target, "GET first", `$"1"`)
	for range 2 { // as the files of two shards
		if err := loadFile(t, target, "shard.aof", "FUNCTION LOAD "+strconv.Quote(library)); err != nil {
			t.Error(err)
		}
	}
	if err := loadFile(t, target, "no-index.rdb", "REDIS0010"+index+"\x02\x00\x00"+end); err != nil {
		t.Errorf("loading a file with empty module data failed: %v", err)
	}
	wantError(t, loadFile(t, testnode.StartCairn(t, "--cluster-enabled", "yes"), "file", "SET a 1"), "the cluster is down")
}

func TestCommandOfMillionsOfArguments(t *testing.T) {
	testnode.Parallel(t)
	const n = 1<<20 + 1
	records, err := openRecords("log", strings.NewReader(fmt.Sprintf("*%d\r\n", n)+strings.Repeat("$1\r\nx\r\n", n)), new(LeftOut))
	got := 0
	if err == nil {
		err = records(func(args []string) error { got = len(args); return nil })
	}
	if err != nil || got != n {
		t.Errorf("%d arguments, %v", got, err)
	}
}
