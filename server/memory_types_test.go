package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// numbered returns n copies of a format that has one verb for an integer.
func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// wantCharged checks that a request exceeds a budget of 4 MiB, and succeeds without a budget. The
// request, its writes and its reply must be small, so that only working memory can exceed it.
func wantCharged(t *testing.T, request string, prepare ...string) {
	t.Helper()
	c := start(t, setup{}).dial()
	for _, line := range append(prepare, "CONFIG SET maxmemory-clients 4mb") {
		if v := sendAll(t, c, line)(); v.IsError() {
			t.Fatalf("%.40s: %s", line, v)
		}
	}
	if v := sendAll(t, c, request)(); v.Code() != "OOM" {
		t.Errorf("%.40s: got %.80s, want OOM", request, v)
	}
	expect(t, c, "CONFIG SET maxmemory-clients 0", "+OK")
	if v := sendAll(t, c, request)(); v.IsError() {
		t.Errorf("%.40s without a budget: %s", request, v)
	}
}

func TestSketchMemoryIsCharged(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	items := numbered(" %d", 100)
	wantCharged(t, "CMS.QUERY k"+items, "CMS.INITBYDIM k 1000000 1000")
	wantCharged(t, "TOPK.COUNT k"+items, "TOPK.RESERVE k 1 1000000 1000 0.9")
	wantCharged(t, "BF.MEXISTS k"+items, "BF.RESERVE k 1e-200 1000000", "BF.MADD k"+items)
	wantCharged(t, "DUMP k", "TOPK.RESERVE k 1000000")
	digest := []string{"TDIGEST.CREATE k COMPRESSION 100000", "TDIGEST.ADD k" + strings.Repeat(" 1", 120_000)}
	wantCharged(t, "TDIGEST.QUANTILE k 0.5", digest...)
	wantCharged(t, "TDIGEST.MERGE sum 1 k COMPRESSION 10", digest...)
}

func TestJSONMemoryIsCharged(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	array := "JSON.SET k $ [" + strings.Repeat("0,", 50_000) + "0]"
	wantCharged(t, "JSON.CLEAR k $[*]", array)
	wantCharged(t, "JSON.DEL k $[::2]", array)
	wantCharged(t, `JSON.SET missing $ "`+strings.Repeat("x", 2<<20)+`" XX`)
}
