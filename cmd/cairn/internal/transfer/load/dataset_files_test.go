package load

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestFileTruncatedBetweenPasses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	d, _ := NewDataset(t.Context(), withKey("#{id}", ""), new(LeftOut))
	defer d.Close()
	err := cmp.Or(os.WriteFile(path, []byte("id\n1\n2\n"), 0o600), d.AddPaths([]string{path}), d.Examine(func(int64) {}), os.Truncate(path, 5))
	if err != nil {
		t.Fatal(err)
	}
	wantError(t, d.Records(func([]string) error { return nil }), "truncated during the load")
}

// Redis shows a key only after its group of staging keys has been renamed.
func TestKeyCountsOnRedis(t *testing.T) {
	testnode.Parallel(t)
	target := startRedis(t)
	run(t, target, "SET 1 old")
	o := withKey("#{id}", "")
	o.Partial = true
	d, _ := NewDataset(t.Context(), o, new(LeftOut))
	defer d.Close()
	d.Add("f", strings.NewReader("id\n1\n2\n2\n2\n"))
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	if err := cmp.Or(l.ReadIndexes(d), d.Examine(func(int64) {}), l.PrepareDataset(d, false)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := l.Load(d.Records, func(int64) {}); err != nil || *d.Counts() != (KeyCounts{New: 1, Replaced: 1}) {
		t.Errorf("got %v, %v", d.Counts(), err)
	}
}
