package cold

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestColdData(t *testing.T) {
	t.Parallel()
	const n, draws = 10_000, 100_000
	bytes := 0
	for i := range n {
		value := checked.Value(defaultRecords/2+i, 0)
		if !json.Valid([]byte(value)) || value == checked.Value(defaultRecords/2+i, 1) {
			t.Fatalf("%s is not JSON, or equals the next version", value)
		}
		bytes += len(value)
	}
	if mean := bytes / n; mean < 200 || mean > 220 {
		t.Errorf("values have %d bytes on average", mean)
	}
	// With an exponent of 0.99, the first 100 of 10,000 ranks get 52 % of the draws.
	z, rng, hot := checked.NewZipfian(n, 0.99), rand.New(rand.NewPCG(1, 1)), 0
	for range draws {
		if z.Rank(rng) < 100 {
			hot++
		}
	}
	if share := float64(hot) / draws; share < 0.49 || share > 0.55 {
		t.Errorf("the hottest 1 %% of the records get %.2f of the draws", share)
	}
}

// TestColdRowsCheckReplies runs every row against loaded data. The first row of each set must fail
// before the load, or it would not notice a server that loses data.
func TestColdRowsCheckReplies(t *testing.T) {
	testnode.Parallel(t)
	testnode.NeedUsage(t)
	n := testnode.StartCairn(t)
	for _, maker := range dataSets {
		if _, err := n.Do("FLUSHALL"); err != nil {
			t.Fatal(err)
		}
		set := maker.make(2000, 10*time.Millisecond)
		check := set.rows[0]
		if maker.name == "writes" { // its first rows only write
			check = set.rows[2]
		}
		if _, err := check.Measure(t.Context(), n, 1); err == nil || !strings.Contains(err.Error(), "wrong reply") {
			t.Errorf("%s without data: %v", check.Name, err)
		}
		for i, row := range append([]checked.Row{set.load}, set.rows...) {
			if _, err := row.Measure(t.Context(), n, uint64(i)); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestCompression(t *testing.T) {
	testnode.Parallel(t)
	testnode.NeedUsage(t)
	var index strings.Builder
	for i := range 500 {
		fmt.Fprintf(&index, "Package: lib%d\nDescription: %s\n\n", i, strings.Repeat("library ", 40))
	}
	o := harness.Options{Dir: t.TempDir(), Tests: "none,good", Clients: 2, RowTime: 10 * time.Millisecond}
	o.Packages = filepath.Join(o.Dir, "Packages")
	if err := os.WriteFile(o.Packages, []byte(index.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := Compression(t.Context(), o, testnode.Binary(t), &out); err != nil {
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
