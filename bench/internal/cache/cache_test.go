package cache

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestExactLRU(t *testing.T) {
	t.Parallel()
	w := workload{zipf: checked.NewZipfian(100, zipfExponent), windows: 1}
	if none, some, all := w.exactLRU(0), w.exactLRU(20), w.exactLRU(100); none != 0 || some < 45 || some > 70 || all != 100 {
		t.Errorf("hit rates with none, a fifth and all of the keys: %.1f, %.1f, %.1f", none, some, all)
	}
}

// TestRun runs every kind of test at a size that is too small for most performance targets to
// apply.
func TestRun(t *testing.T) {
	testnode.Parallel(t)
	o := harness.Options{
		Dir: t.TempDir(), Tests: "lru,disk,throughput", Rivals: []harness.Rival{{Name: "Redis", Program: testnode.Peer(t, "redis-server")}},
		MaxDisk: 4 << 20, RecordSize: 4096, Clients: 2, Rounds: 1, RowTime: 20 * time.Millisecond, WriteTime: 20 * time.Millisecond,
		Args: []string{"--memtable-size", "1mb", "--log-segment-size", "1mb"},
	}
	var out strings.Builder
	if err := Run(t.Context(), o, testnode.Binary(t), &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, row := range []string{
		"`allkeys-lru` \\| [1-9]\\d\\.\\d % \\| [1-9]\\d\\.\\d %", `without the log \| [1-9]`, `failed writes \| 0 of [1-9]\d* \| 0 \| met`, `eviction \| [1-9]\d* / [1-9]`,
	} {
		if !regexp.MustCompile(row).MatchString(out.String()) {
			t.Errorf("no row matches %s:\n%s", row, &out)
		}
	}
}
