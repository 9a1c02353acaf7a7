package scale

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	RunIfProbe()
	m.Run()
}

func TestCommandStream(t *testing.T) {
	t.Parallel()
	const records = 3000 // several buffers
	stream := bufio.NewReader(&commandStream{end: records, expireAt: "17"})
	for i := range records {
		want := checked.Set(i, 0).Args
		if i%2 == 1 {
			want = append(want, "PXAT", "17")
		}
		if got, err := wire.ReadValue(stream); err != nil || !slices.Equal(got.Strings(), want) {
			t.Fatalf("got %v, %v; want %q", got, err, want)
		}
	}
	if _, err := stream.ReadByte(); err != io.EOF {
		t.Errorf("after the last command: %v", err)
	}
}

func BenchmarkCommandStream(b *testing.B) {
	if _, err := io.Copy(io.Discard, &commandStream{end: b.N}); err != nil {
		b.Fatal(err)
	}
}

func TestScaleTable(t *testing.T) {
	t.Parallel()
	table := &scaleTable{sizes: []int{500_000, 2_000_000}, out: io.Discard}
	small, large := &scaleRun{table: table, records: 500_000}, &scaleRun{table: table, records: 2_000_000}
	small.report("both", "%.0f (%s)", 2, "note")
	small.report("one", "%.1f", 1)
	large.report("both", "%.0f", 3)
	want := "| | 0.5 million keys | 2 million keys | ratio |\n|---|---|---|---|\n| both | 2 (note) | 3 | 1.50 |\n| one | 1.0 |  | |\n"
	if got := table.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// TestScale runs every step. A second run must reuse the kept data, and fail if that data is wrong.
func TestScale(t *testing.T) {
	testnode.Parallel(t)
	testnode.NeedUsage(t)
	binary := testnode.Binary(t)
	o := harness.Options{Keep: t.TempDir(), Sizes: "2000", RowTime: 10 * time.Millisecond, MixedTime: 50 * time.Millisecond}
	var out strings.Builder
	if err := Run(t.Context(), o, binary, &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, row := range []string{"`cairn check`", "`GET`: disk reads", "hot `GET` during a backup", "overwrite", "mixed load: p99.9",
		"pipelined overwrites: peak compaction debt",
		"first `GET` after a clean stop", "`FLUSHALL`", "moving 1,000 slots", "full sync", "restore", "half the keys expire"} {
		if !strings.Contains(out.String(), "\n| "+row) {
			t.Errorf("the table has no row %s:\n%s", row, &out)
		}
	}
	if err := os.Rename(filepath.Join(o.Keep, "scale-2000"), filepath.Join(o.Keep, "scale-4000")); err != nil {
		t.Fatal(err)
	}
	o.Sizes, o.Tests = "4000", "sync"
	if err := Run(t.Context(), o, binary, io.Discard); err == nil || !strings.Contains(err.Error(), "wrong reply") {
		t.Errorf("with half of the keys missing: %v", err)
	}
}
