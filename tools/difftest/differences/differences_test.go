package differences

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// TestJudge checks that a difference is accepted only for the oracles that it is listed for.
func TestJudge(t *testing.T) {
	t.Parallel()
	fail := func(text string) wire.Value { return wire.Value{Kind: '-', Text: text} }
	one := wire.Value{Kind: ':', Text: "1"}
	none, some := wire.Value{Kind: '*'}, wire.Value{Kind: '*', Elems: []wire.Value{one}}
	bulk := func(text string) wire.Value { return wire.Value{Kind: '$', Text: text} }
	array := func(elems ...wire.Value) wire.Value { return wire.Value{Kind: '*', Elems: elems} }
	popped := func(score string) wire.Value { return array(bulk("m"), bulk(score)) }
	stream := func(key string, entries ...wire.Value) wire.Value { return array(bulk(key), array(entries...)) }
	otherDB := fail("ERR Copying to another database is not allowed in cluster mode")
	for _, c := range []struct {
		request          string
		theirs, ours     wire.Value
		r7, r8, ofValkey Verdict
	}{
		{"BITCOUNT k 0", fail("ERR syntax error"), one, Intended, Intended, Unlisted},
		{"BITCOUNT k 0 1", fail("ERR syntax error"), one, Unlisted, Unlisted, Unlisted},
		{"HSETEX k NX FIELDS 1 f v", fail("ERR unknown argument: NX"), one, Unlisted, Diverged, Unlisted},
		{"MSETEX x k v", fail("ERR a"), fail("ERR b"), Unlisted, Unlisted, Intended},
		{"COPY a b DB 2 DB x", fail("ERR value is not an integer or out of range"), otherDB, Diverged, Intended, Intended},
		{"COPY a b DB 2 DB 0", one, otherDB, Diverged, Unlisted, Unlisted},
		{"COPY a b DB 2", one, otherDB, Unlisted, Unlisted, Unlisted},
		{"GEOSEARCH g BYPOLYGON 3 -100 0 100 0 0 50", none, some, Unlisted, Unlisted, Intended},
		{"GEOSEARCH g BYPOLYGON 3 -100 0 100 0 0 50", some, none, Unlisted, Unlisted, Unlisted},
		{"GEOSEARCH g BYPOLYGON 3 -100 0 10 0 0 85", none, some, Unlisted, Unlisted, Unlisted},
		{"ARGREP a - + RE {x}", fail("ERR invalid regular expression: Invalid contents of {}"), none, Unlisted, Intended, Unlisted},
		{"ARGREP a - + RE x{3,1}", fail("ERR invalid regular expression: Invalid contents of {}"), none, Unlisted, Unlisted, Unlisted},
		{"XREAD STREAMS x +", none, array(stream("x", one)), Unlisted, Unlisted, Intended},
		{"XREAD STREAMS x +", none, array(stream("x")), Unlisted, Unlisted, Unlisted},
		{"XREAD STREAMS x +", array(stream("x", one)), none, Unlisted, Unlisted, Unlisted},
		{"XREAD STREAMS x +", array(stream("x", none)), array(stream("x", one)), Unlisted, Unlisted, Unlisted},
		{"XREAD STREAMS x y 0 +", none, array(stream("x", one)), Unlisted, Unlisted, Unlisted},
		{"XREAD STREAMS x y + 0", array(stream("y", one)), array(stream("x", one), stream("y", one)), Unlisted, Unlisted, Intended},
		{"CLIENT LIST ID 9 -1", fail("ERR client-id should be greater than 0"), bulk(""), Unlisted, Unlisted, Intended},
		{"CLIENT KILL ID -1", fail("ERR client-id should be greater than 0"), one, Unlisted, Unlisted, Unlisted},
		{"ZPOPMAX z", popped("-0"), popped("0"), Unlisted, Unlisted, Diverged},
		{"ZPOPMAX z", popped("0"), popped("-0"), Unlisted, Unlisted, Unlisted},
		{"ZUNION 1 z WITHSCORES", popped("-0"), popped("0"), Unlisted, Unlisted, Unlisted},
		{"EVAL s 0", fail("WRONGTYPE a"), fail("ERR a"), Unlisted, Unlisted, Unlisted},
	} {
		for o, want := range map[oracle.Oracle]Verdict{oracle.Redis7: c.r7, oracle.Redis8: c.r8, oracle.Valkey: c.ofValkey} {
			if got := Judge(o, Exchange{strings.Fields(c.request), c.theirs, c.ours}); got != want {
				t.Errorf("%s against %v: verdict %d, want %d", c.request, o, got, want)
			}
		}
	}
}

// TestKeymissOfSort checks that a miss is accepted only if it depends on how ties are broken.
func TestKeymissOfSort(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]bool{
		"SORT l BY k* ALPHA LIMIT 0 2 GET h*->f": true,
		"SORT s BY nosort LIMIT 0 2 GET h*":      true,
		"SORT l BY k* ALPHA LIMIT 0 2 GET h*->":  false,
		"SORT l BY h* ALPHA LIMIT 0 2 GET k*":    false,
		"SORT l BY k* ALPHA GET h*":              false,
		"SORT l BY k* LIMIT 0 2 GET h*":          false,
		"SORT l ALPHA LIMIT 0 2 GET h*":          false,
	} {
		if got := explainsEventDifference(oracle.Redis8, Exchange{Args: strings.Fields(request)}, "keymiss", "h1"); got != want {
			t.Errorf("%s: accepted is %v", request, got)
		}
	}
}

func TestTableCells(t *testing.T) {
	t.Parallel()
	for _, s := range Sections {
		for _, d := range s.Entries {
			for _, cell := range []string{d.Name, d.Cairn, d.Note} {
				if cell == "" || len(cell) > 200 || strings.ContainsAny(cell, "|\n") {
					t.Errorf("%s: %q is empty, too long, or breaks the table", d.Name, cell)
				}
			}
		}
	}
}
