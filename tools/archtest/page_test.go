package archtest

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

// TestPackagesPageListsRanks compares the table in docs/internals/packages.md with ranks.
// Rows with "…" cover several packages.
func TestPackagesPageListsRanks(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/internals/packages.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| ([0-9]+) \\| `([a-z0-9/]+)` \\|").FindAllStringSubmatch(string(page), -1) {
		documented[row[2]] = true
		if rank, ok := rankOf(row[2]); !ok || strconv.Itoa(rank) != row[1] {
			t.Errorf("docs/internals/packages.md gives %s rank %s; it is %d", row[2], row[1], rank)
		}
	}
	for name, rank := range ranks {
		if rank < toolRank && !documented[name] {
			t.Errorf("docs/internals/packages.md lacks %s", name)
		}
	}
}
