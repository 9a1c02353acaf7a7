package load

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/testnode"
)

// replayLive applies commands as a replication stream, and returns the reported problems.
func replayLive(t *testing.T, target *testnode.Node, commands ...[]string) string {
	t.Helper()
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	a := &applier{l: l, live: true}
	for i := 0; i < len(commands) && err == nil; i++ {
		err = a.apply(commands[i])
	}
	if err := l.Close(err); err != nil {
		t.Fatal(err)
	}
	return strings.Join(l.Samples(), "\n")
}

func splitCommands(script string) (commands [][]string) {
	for line := range strings.SplitSeq(script, ";") {
		commands = append(commands, strings.Fields(line))
	}
	return commands
}

func TestLoggedRejections(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t, "--bf-initial-size", "1", "--bf-expansion-factor", "0", "--cf-max-expansions", "2")
	const (
		bloom, fillBloom   = "BF.RESERVE k 0.001 1 NONSCALING;", "BF.MADD k 1 2 3"
		cuckoo, fillCuckoo = "CF.RESERVE k 4 EXPANSION 0;", "CF.INSERT k ITEMS 1 1 1 1 1 1 1 1 1"
	)
	for _, test := range []struct{ script, problem string }{
		{script: bloom + fillBloom + "; bf.add k 4; BF.INSERT k ITEMS 5"},
		{script: "BF.INSERT k CAPACITY 1 NONSCALING ITEMS 1 2"},
		{script: bloom + "RENAME k a; COPY a k DB 1; SWAPDB 1 2; SELECT 2; MOVE k 3; SELECT 3;" + fillBloom},
		{script: cuckoo + fillCuckoo},
		{script: "CMS.INITBYDIM k 2 2; CMS.INCRBY k a 4294967295 a 1"},
		{script: "TOPK.RESERVE k 2; TOPK.INCRBY k a 1 b 100001"},
		// The target's configuration causes these rejections.
		{fillBloom, "is full"},
		{bloom + "DEL k;" + fillBloom, "is full"},
		{"CF.RESERVE k 4;" + fillCuckoo, "is full"},
		// Redis does not log these.
		{cuckoo + fillCuckoo + "; CF.ADD k 1", "is full"},
		{bloom + "SET k v;" + fillBloom, "WRONGTYPE"},
		{"CMS.INCRBY k a 1", "does not exist"},
	} {
		got := replayLive(t, target, splitCommands("DEL k;"+test.script)...)
		if !strings.Contains(got, test.problem) || test.problem == "" && got != "" {
			t.Errorf("%s: got %q, want %q", test.script, got, test.problem)
		}
	}
	for reserve, fill := range map[string]string{bloom: fillBloom, cuckoo: fillCuckoo} {
		payload := run(t, target, "DEL k", strings.TrimSuffix(reserve, ";"), "DUMP k").Text
		header := run(t, target, fill[:3]+"SCANDUMP k 0").Elems[1].Text
		for _, define := range [][]string{restoreCommand("k", payload, 0), {fill[:3] + "LOADCHUNK", "k", "1", header}} {
			if got := replayLive(t, target, []string{"DEL", "k"}, define, strings.Fields(fill)); got != "" {
				t.Errorf("after %s: %s", define[0], got)
			}
		}
	}
}

func TestLoggedRetentionAfterLabels(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	for script, want := range map[string]int64{
		"TS.ADD k 1 1 LABELS a b retention 30":        30,
		"TS.CREATE k; ts.alter k labels Retention 30": 30,
		"TS.CREATE k RETENTION 5 LABELS retention 30": 5,
		"TS.CREATE k LABELS retention long":           0,
	} {
		problems := replayLive(t, target, splitCommands("DEL k;"+script)...)
		if got := run(t, target, "TS.INFO k").Field("retentionTime").Int(); got != want || problems != "" {
			t.Errorf("%s: got %d and the problems %q, want %d", script, got, problems, want)
		}
	}
}

func TestRulesBetweenSlots(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCluster(t, 1)[0]
	const (
		source = `{"key":"@a","type":"TSDB-TYPE","value":[[1,2]],"series":{"rules":[{"destination":"@b","aggregator":"sum","bucket":10}]}}` + "\n"
		dest   = `{"key":"@b","type":"TSDB-TYPE","value":[],"series":{"source":"@a"}}` + "\n"
	)
	load := func(prefix, lines string) error {
		return loadFile(t, target, "keys.jsonl", strings.ReplaceAll(lines, "@", prefix))
	}
	wantError(t, load("1", source+dest), `rule from "1a" to "1b"`)
	wantError(t, load("2", dest+source), `rule from "2a" to "2b"`)
	if err := load("3", source); err != nil {
		t.Errorf("a link to a missing series: %v", err)
	}
	wantError(t, load("3", dest), `rule from "3a" to "3b"`)
	if err := load("{t}", source+dest); err != nil {
		t.Errorf("a rule within one slot: %v", err)
	}
	wantError(t, loadFile(t, target, "log.aof", "RENAME {t}b other"), `rule from "{t}a" to "other"`)
}

// TestScanResumesRules copies from a source whose payloads lack the rules, as those of Redis do.
func TestScanResumesRules(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	var dests []string
	addRules := func(key, when string, aggregators ...string) {
		for _, a := range aggregators {
			dest := key + when + a
			run(t, source, "TS.CREATE "+dest, fmt.Sprintf("TS.CREATERULE %s %s AGGREGATION %s 100 3", key, dest, a))
			dests = append(dests, dest)
		}
	}
	all := strings.Fields("sum count min max range avg first last std.p var.s twa countall")
	run(t, source, "TS.CREATE raw", "TS.CREATE short RETENTION 5")
	addRules("raw", ":early:", all...)
	run(t, source, "TS.MADD raw 50 4 raw 110 64 raw 120 -8")
	addRules("raw", ":midway:", all...)
	run(t, source, "TS.MADD raw 130 2 raw 140 16")
	addRules("raw", ":late:", all...)
	addRules("short", ":", "sum", "count", "min", "max", "first", "last", "countall")
	run(t, source, "TS.MADD short 110 64 short 120 -8 short 138 1 short 140 2")

	payloads := map[string]string{}
	for _, key := range slices.Concat(dests, []string{"raw"}) {
		payloads[key] = run(t, source, "COPY "+key+" copy REPLACE", "DUMP copy").Text
	}
	payloads["short"] = run(t, source, "DEL copy", "TS.ADD copy 138 1 RETENTION 5", "TS.ADD copy 140 2", "DUMP copy").Text
	run(t, source, "DEL copy")
	proxy := faultproxy.Start(t, source.Addr())
	proxy.Rewrite(func(args []string, reply *wire.Value) {
		if args[0] == "DUMP" && payloads[args[1]] != "" {
			reply.Text = payloads[args[1]]
		}
	})
	if err := migration(t, proxy.Addr, target).scan(t); err != nil {
		t.Fatal(err)
	}
	// A live migration rereads series with DUMP too.
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	reader := newRereader(wire.Endpoint{}, func() string { return proxy.Addr })
	defer reader.pool.Close()
	reader.mark(0, "short")
	if err := l.Close(reader.refresh(&applier{l: l, live: true})); err != nil || l.failed.Load() != 0 {
		t.Fatal(err, l.Samples())
	}
	for _, n := range []*testnode.Node{source, target} {
		run(t, n, "TS.MADD raw 150 3 raw 250 1 short 150 3 short 250 1")
	}
	for _, dest := range dests {
		read := "TS.RANGE " + dest + " - +"
		expect(t, target, read, run(t, source, read).String())
	}

	// An average does not reveal the number of samples that have expired.
	run(t, source, "FLUSHALL", "TS.CREATE short RETENTION 5")
	addRules("short", ":", "avg")
	run(t, source, "TS.MADD short 110 64 short 138 1 short 140 2")
	m := migration(t, proxy.Addr, target)
	wantError(t, m.scan(t), "the copy differs")
	m.awaitLog(t, `open bucket of the compaction rule from "short" to "short:avg"`)
}

func TestExistingIndexesAndAliases(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	run(t, target, "FT.CREATE own SCHEMA t TEXT", "FT.ALIASADD alias own")
	wantError(t, loadFile(t, target, "indexes.txt", "FT.CREATE own SCHEMA u TEXT\nFT.SYNUPDATE own g a b\nFT.ALIASADD other own\n"+
		"FT.CREATE new SCHEMA t TEXT\nFT.ALIASADD alias new\n"), `Alias already exists ("alias")`)
	expect(t, target, "FT.SYNDUMP own", "*[]")
	expect(t, target, "FT.ALIASLIST own", `*[$"alias"]`)
	const want = `note: moved the target's alias "alias" from the search index "own" to "new"`
	if got := replayLive(t, target, splitCommands("FT._ALIASADDIFNX alias new; FT.ALIASUPDATE alias own")...); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
