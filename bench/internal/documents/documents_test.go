package documents

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestOrders(t *testing.T) {
	t.Parallel()
	text, n := orders(1024)
	var doc struct{ Orders []any }
	if err := json.Unmarshal([]byte(text), &doc); err != nil || len(doc.Orders) != n || len(text) < 960 || len(text) > 1100 {
		t.Errorf("%d orders in %d bytes: %v\n%s", n, len(text), err, text)
	}
}

// TestEveryRow runs all tests at a tiny scale. Any error reply fails them.
func TestEveryRow(t *testing.T) {
	testnode.Parallel(t)
	testnode.NeedUsage(t)
	testnode.Peer(t, "redis-benchmark")
	o := harness.Options{Dir: t.TempDir(), Rounds: 1, Requests: 320, Clients: 1, ValueSize: 8, Keys: 100, Records: 20_000, RowTime: time.Second}
	var out strings.Builder
	if err := Run(t.Context(), o, testnode.Binary(t), &out); err != nil {
		t.Fatal(err)
	}
	if rows := strings.Count(out.String(), "\n") - 2; rows != 12 {
		t.Errorf("%d rows:\n%s", rows, out.String())
	}
}
