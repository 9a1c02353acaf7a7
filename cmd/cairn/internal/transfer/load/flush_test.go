package load

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// loadLog loads commands in RESP as an append-only file, or as a pipe.
func loadLog(t *testing.T, target *testnode.Node, script string, pipe bool, accepted loss.Option) error {
	t.Helper()
	var content bytes.Buffer
	for _, args := range splitCommands(script) {
		content.WriteString("*" + strconv.Itoa(len(args)) + "\r\n")
		for _, arg := range args {
			content.WriteString("$" + strconv.Itoa(len(arg)) + "\r\n" + arg + "\r\n")
		}
	}
	left := &LeftOut{Loss: loss.NewPolicy(func(string) {}, map[loss.Option]bool{accepted: true})}
	path := filepath.Join(t.TempDir(), "appendonly.aof")
	if err := os.WriteFile(path, content.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	if pipe {
		return loadInput(t, target, openPipe("pipe", &content, left), left)
	}
	records, err := OpenFile(path, left)
	if err != nil {
		t.Fatal(err)
	}
	return loadInput(t, target, records, left)
}

func loadInput(t *testing.T, target *testnode.Node, records Records, left *LeftOut) error {
	t.Helper()
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	l.Input = left
	_, failed, err := l.Load(records, func(int64) {})
	if failed > 0 {
		t.Errorf("got the failures %q", l.Samples())
	}
	return err
}

func TestFlushSparesOtherKeys(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	slot := strconv.Itoa(slotOf("own"))
	for _, c := range []struct {
		script, want string // the values in database 0
		refused      bool
		pipe         bool
		accepted     loss.Option
	}{
		{script: "SET trial 1; SET own 2; FLUSHALL; SET user 1", want: "own=1 user=1"},
		{script: "SET a 1; SELECT 1; SET b 1; flushdb ASYNC; SELECT 0; SET c 1", want: "a=1 c=1 own=1"},
		{script: "SET a 1; MULTI; FLUSHDB; SET b 1; EXEC; MULTI; FLUSHALL; DISCARD; INCR b", want: "b=2 own=1"},
		{script: "FLUSHALL; APPEND own 2; SUNIONSTORE u absent", want: "own=2"},
		{script: "SET {own}a 1; SET b 1; TRIMSLOTS RANGES 1 " + slot + " " + slot, want: "b=1 own=1"},
		{script: "SET a 1; SWAPDB 0 1; MOVE a 2; FLUSHDB; FLUSHALL; SET b 1", want: "b=1 own=1"},
		{script: "SELECT 1; SET a 1; SWAPDB 1 2; SELECT 2; MOVE a 0; FLUSHDB", want: "a=1 own=1"},
		{script: "SET a 1; SWAPDB 0 1", want: "own=1", refused: true},
		{script: "SET a 1; MOVE a 1; FLUSHDB", want: "own=1", refused: true},
		{script: "FLUSHALL; SET a 1", want: "own=1", pipe: true, refused: true},
		{script: "SELECT 1; SET a 1; FLUSHDB; SELECT 0; SET b 1", want: "b=1 own=1", pipe: true},
		{script: "FLUSHALL; SET a 1", want: "a=1", accepted: loss.Replace},
	} {
		run(t, target, "FLUSHALL", "SET own 1")
		if err := loadLog(t, target, c.script, c.pipe, c.accepted); c.refused {
			wantError(t, err, "--replace")
		} else if err != nil {
			t.Errorf("%s: %v", c.script, err)
		}
		var got []string
		for _, key := range slices.Sorted(slices.Values(run(t, target, "KEYS *").Strings())) {
			got = append(got, key+"="+run(t, target, "GET "+key).Text)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.script, got, c.want)
		}
		expect(t, target, "SELECT 1; DBSIZE", ":0")
	}
}

func TestFlushSparesOtherFunctionsAndIndexes(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	other := strings.NewReplacer("shop", "other", "price", "f").Replace(library)
	run(t, target, "FUNCTION LOAD "+library, "FT.CREATE own SCHEMA t TEXT")
	check := func() {
		t.Helper()
		if got := libraryNames(run(t, target, "FUNCTION LIST")); !slices.Equal(got, []string{"shop"}) {
			t.Errorf("got the libraries %q", got)
		}
		expect(t, target, "FT._LIST", `*[$"own"]`)
		expect(t, target, "DBSIZE", ":0")
	}
	err := loadInput(t, target, func(yield func([]string) error) error {
		if err := yield([]string{"FUNCTION", "LOAD", other}); err != nil {
			return err
		}
		return yield([]string{"FUNCTION", "FLUSH"})
	}, new(LeftOut))
	if err == nil {
		err = loadLog(t, target, "FT.CREATE trial SCHEMA t TEXT; FLUSHALL", false, "")
	}
	if err != nil {
		t.Fatal(err)
	}
	check()

	run(t, source, "SET k v", "FUNCTION LOAD "+other)
	m := migration(t, source.Addr(), target)
	m.Replace = false
	s := m.live(t)
	run(t, source, "FLUSHALL", "FUNCTION FLUSH")
	cutover(t, s)
	check()
}

func TestUnreplayableLogIsRefused(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	for _, command := range []string{
		"TS.INCRBY ts 1", "TOPK.RESERVE top 1; TOPK.ADD top a", "XTRIM s MINID = 5-1 ACKED", "XADD s DELREF MINID = 1 7-1 f v",
		"GEOSEARCHSTORE d g FROMLONLAT 0 0 BYRADIUS 1 m STOREDIST", "SORT l BY w* ALPHA STORE d", "ZRANGESTORE d z 0 1 BYSCORE LIMIT -1 1",
	} {
		run(t, target, "FLUSHALL")
		wantError(t, loadLog(t, target, "SET first 1;"+command, false, ""), "--partial")
		expect(t, target, "DBSIZE", ":0")
		if err := loadLog(t, target, "SET first 1;"+command, false, loss.Partial); err != nil {
			t.Errorf("%s: %v", command, err)
		}
	}
	wantError(t, loadLog(t, target, "SELECT 0; TS.INCRBY ts 1", true, ""), "--partial")
	for script, pipe := range map[string]bool{
		"TS.ADD now * 1": true, // a client wrote this
		"XTRIM s MINID 5 ACKED; XADD s MAXLEN = 5 DELREF 8-1 ACKED v; TS.INCRBY at 1 TIMESTAMP 5": false,
	} {
		if err := loadLog(t, target, script, pipe, ""); err != nil {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestFlushWithScripts(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	const script = "EVAL redis.call('set','a',1) 0; FLUSHALL; SET b 1"
	if err := loadLog(t, target, script, false, ""); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "KEYS *", `*[$"b"]`)
	wantError(t, loadLog(t, target, "FLUSHDB; EVAL redis.call('incr','b') 0", false, ""), "--replace")
	expect(t, target, "GET b", `$"1"`)
	run(t, target, "DEL b", "FT.CREATE own SCHEMA t TEXT")
	wantError(t, loadLog(t, target, script, false, ""), "--replace")
	expect(t, target, "FT._LIST", `*[$"own"]`)
}

func TestPipedFlushSparesIndexes(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	if err := loadLog(t, target, "FT.CREATE trial SCHEMA t TEXT; FLUSHALL; FT.CREATE own SCHEMA t TEXT", true, ""); err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{"FLUSHALL", "FLUSHDB"} {
		wantError(t, loadLog(t, target, script, true, ""), "search indexes that the target already has; pass --replace")
	}
	if err := loadLog(t, target, "SELECT 1; FLUSHDB", true, ""); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "FT._LIST", `*[$"own"]`)
	if err := loadLog(t, target, "FLUSHALL", true, loss.Replace); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "FT._LIST", `*[]`)
}

func TestFlushClearsDestinations(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	run(t, target, "SET copy own", "SELECT 1", "MSET k old copy old")
	if err := loadLog(t, target, "FLUSHALL; SET k new; COPY k copy DB 1; MOVE k 1", false, ""); err != nil {
		t.Fatal(err)
	}
	expect(t, target, "SELECT 1; MGET k copy", `*[$"new" $"new"]`)
	expect(t, target, "MGET k copy", `*[$null $"own"]`)
}

func TestSeedFileLoadsTwice(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	path := filepath.Join(t.TempDir(), "seed.txt")
	for _, field := range []string{"a", "a", "b"} {
		seed := "FLUSHALL\nFUNCTION FLUSH\nFT.CREATE i SCHEMA " + field + " TEXT\nFT.ALIASADD alias i\nHSET h b word\n" +
			"FUNCTION LOAD " + strconv.Quote(library) + "\n"
		if err := os.WriteFile(path, []byte(seed), 0o600); err != nil {
			t.Fatal(err)
		}
		left := new(LeftOut)
		records, err := OpenFile(path, left)
		if err == nil {
			err = loadInput(t, target, records, left)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	poll.Until(t, "the last definition applies", func() bool {
		v, _ := target.Do("FT.SEARCH", "alias", "@b:word", "NOCONTENT")
		return v.String() == `*[:1 $"h"]`
	})
}

func TestLiveFlushDropsCopiedIndexes(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, target, "FT.CREATE own SCHEMA t TEXT")
	m := migration(t, source.Addr(), target)
	m.Replace = false
	s := m.live(t)
	run(t, target, "FT.CREATE copied SCHEMA t TEXT") // this source has no search module
	run(t, source, "SET k v", "FLUSHALL")
	cutover(t, s)
	expect(t, target, "FT._LIST", `*[$"own"]`)
}
