package load

import (
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestRejectedItemsFailTheLoad(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	for input, want := range map[string]string{
		"TS.CREATE a\nTS.MADD a 1 1 missing 1 1 a 1 2 a 2 2":      `not a TSDB key, for item 2; 2 of 4 items failed ("missing")`,
		"TS.CREATE b\nMULTI\nTS.MADD b 1 x\nEXEC":                 `invalid value ("b")`,
		"BF.RESERVE c 0.001 2 NONSCALING\nBF.MADD c 1 2 3":        "is full, for item 3",
		"CF.RESERVE d 4 EXPANSION 0\nCF.INSERT d ITEMS 1 1 1 1 1": "Filter is full",
	} {
		wantError(t, loadFile(t, target, "commands.txt", input), want)
	}
	expect(t, target, "TS.RANGE a - +", "*[*[:1 +1] *[:2 +2]]")
}

func TestCrossSlotSamples(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	const input = "TS.CREATE a\nTS.CREATE b\nTS.MADD a 1 1 b 1 2 a 2 3\nts.madd b 2 -inf a 3 5\n"
	if err := loadFile(t, nodes[0], "commands.txt", input); err != nil {
		t.Fatal(err)
	}
	wantError(t, loadFile(t, nodes[0], "commands.txt", "TS.MADD a 4 6 b 1 7"), `BLOCK mode ("b")`)
	// The slots of b and a are 3300 and 15495.
	expect(t, nodes[0], "TS.RANGE b - +", "*[*[:1 +2] *[:2 +-inf]]")
	expect(t, nodes[1], "TS.RANGE a - +", "*[*[:1 +1] *[:2 +3] *[:3 +5] *[:4 +6]]")
}

func TestInvalidSeriesSettingsKeepTheOldKey(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	load := func(settings string) error {
		return loadFile(t, target, "keys.jsonl", `{"key":"s","type":"TSDB-TYPE","value":[[1,2]],"series":{`+settings+"}}\n")
	}
	if err := load(`"chunk_encoding":" Compressed ","duplicate_policy":"LAST "`); err != nil {
		t.Fatal(err)
	}
	for _, settings := range []string{`"chunk_encoding":"compressed."`, `"duplicate_policy":"newest"`, `"chunk_size":50`} {
		wantError(t, load(settings), "line 1")
		expect(t, target, "TS.GET s", "*[:1 +2]")
	}
}
