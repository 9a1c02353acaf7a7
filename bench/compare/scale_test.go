package main

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	runIfProbe()
	m.Run()
}

func TestHistogram(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 1))
	var halves [2]histogram
	var all []time.Duration
	for i := range 10_000 {
		d := time.Duration(rng.Int64N(1 << rng.IntN(42)))
		halves[i%2].add(d)
		all = append(all, d)
	}
	h := &halves[0]
	h.merge(&halves[1])
	slices.Sort(all)
	for _, q := range []float64{0, 0.1, 0.2, 0.5, 0.99, 0.999, 1} {
		want := all[min(int(q*float64(len(all))), len(all)-1)]
		if got := h.quantile(q); got < want || got > want+want/100 {
			t.Errorf("quantile %v is %v, want %v", q, got, want)
		}
	}
}

func TestCommandStream(t *testing.T) {
	t.Parallel()
	const records = 3000 // several buffers
	stream := bufio.NewReader(&commandStream{end: records, expireAt: "17"})
	for i := range records {
		want := setRequest(i, 0).args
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

func skipWithoutUsage(t *testing.T) {
	if _, err := testnode.ProcessUsage(os.Getpid()); err != nil {
		t.Skip(err)
	}
}

// TestScale runs every step. A second run must reuse the kept data, and fail if that data is wrong.
func TestScale(t *testing.T) {
	t.Parallel()
	skipWithoutUsage(t)
	binary := testnode.Binary(t)
	o := options{keep: t.TempDir(), sizes: "2000", rowTime: 10 * time.Millisecond, mixedTime: 50 * time.Millisecond}
	var out strings.Builder
	if err := scale(t.Context(), o, binary, &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, row := range []string{"`cairn check`", "`GET`: disk reads", "hot `GET` during a backup", "overwrite", "mixed load: p99.9",
		"first `GET` after a clean stop", "`FLUSHALL`", "moving 1,000 slots", "full sync", "restore", "half the keys expire"} {
		if !strings.Contains(out.String(), "\n| "+row) {
			t.Errorf("the table has no row %s:\n%s", row, &out)
		}
	}
	if err := os.Rename(filepath.Join(o.keep, "scale-2000"), filepath.Join(o.keep, "scale-4000")); err != nil {
		t.Fatal(err)
	}
	o.sizes, o.tests = "4000", "sync"
	if err := scale(t.Context(), o, binary, io.Discard); err == nil || !strings.Contains(err.Error(), "wrong reply") {
		t.Errorf("with half of the keys missing: %v", err)
	}
}

func TestCompression(t *testing.T) {
	t.Parallel()
	skipWithoutUsage(t)
	var index strings.Builder
	for i := range 500 {
		fmt.Fprintf(&index, "Package: lib%d\nDescription: %s\n\n", i, strings.Repeat("library ", 40))
	}
	o := options{dir: t.TempDir(), tests: "none,good", clients: 2, rowTime: 10 * time.Millisecond}
	o.packages = filepath.Join(o.dir, "Packages")
	if err := os.WriteFile(o.packages, []byte(index.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := compression(t.Context(), o, testnode.Binary(t), &out); err != nil {
		t.Fatal(err)
	}
	bytesPerKey := func(setting string) (n int) {
		_, row, _ := strings.Cut(out.String(), "| `"+setting+"` | ")
		_, _ = fmt.Sscan(row, &n)
		return n
	}
	if none, good := bytesPerKey("none"), bytesPerKey("good"); none < 320 || good == 0 || good > none/2 {
		t.Errorf("implausible sizes:\n%s", &out)
	}
}
