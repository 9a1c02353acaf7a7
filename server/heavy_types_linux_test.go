package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// An expensive request for a small filter or array does not block the loop, alone or in a
// transaction.
func TestNoSmallValueBlocksTheLoop(t *testing.T) {
	seeds.SkipSequential(t)
	h := newLoopTimer(t)
	defer h.end()
	items := numbers(1)[:900]
	h.do("ARSET", "array", "0", strings.Repeat("a", 10_000))
	for _, request := range [][]string{
		slices.Concat(strings.Fields("BF.INSERT made CAPACITY 1 EXPANSION 1 ITEMS"), items[:600]),
		slices.Concat(strings.Fields("BF.MEXISTS layers"), items),
		{"ARGREP", "array", "-", "+", "RE", "[ab]{1000}c"},
	} {
		if request[0] == "BF.MEXISTS" {
			h.do("RENAME", "made", "layers")
			if n := h.do("BF.INFO", "layers", "FILTERS").Elems[0].Int(); n < 100 {
				t.Fatalf("the filter has only %d layers", n)
			}
		}
		for _, list := range [][][]string{{request}, {{"MULTI"}, request, {"EXEC"}}} {
			h.checkNonBlocking(request[0], func() {
				h.do("DEL", "made")
				if v := h.pipeline(list); v.IsError() {
					t.Error(v.Text)
				}
			})
		}
	}
}
