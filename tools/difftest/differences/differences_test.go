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
	for _, c := range []struct {
		request          string
		theirs, ours     wire.Value
		r7, r8, ofValkey Verdict
	}{
		{"BITCOUNT k 0", fail("ERR syntax error"), one, Intended, Intended, Unlisted},
		{"BITCOUNT k 0 1", fail("ERR syntax error"), one, Unlisted, Unlisted, Unlisted},
		{"HSETEX k NX FIELDS 1 f v", fail("ERR unknown argument: NX"), one, Unlisted, Diverged, Unlisted},
		{"MSETEX x k v", fail("ERR a"), fail("ERR b"), Unlisted, Unlisted, Intended},
		{"EVAL s 0", fail("WRONGTYPE a"), fail("ERR a"), Unlisted, Unlisted, Unlisted},
	} {
		for o, want := range map[oracle.Oracle]Verdict{oracle.Redis7: c.r7, oracle.Redis8: c.r8, oracle.Valkey: c.ofValkey} {
			if got := Judge(o, Exchange{strings.Fields(c.request), c.theirs, c.ours}); got != want {
				t.Errorf("%s against %v: verdict %d, want %d", c.request, o, got, want)
			}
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
