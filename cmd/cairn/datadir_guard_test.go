package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestDataDirReplaced moves the data directory of a running node and starts another node at the old
// path. Neither may write into the other's directory or lose data.
func TestDataDirReplaced(t *testing.T) {
	testnode.Parallel(t)
	path, aside := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "aside")
	start := func(dir string) *testnode.Node {
		return testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir))
	}
	old := start(path)
	if v, err := old.Do("SET", "of", "old"); err != nil || v.IsError() {
		t.Fatal(v, err)
	}
	// The old node would otherwise stop as soon as it finds its directory missing.
	if err := errors.Join(old.Pause(), os.Rename(path, aside)); err != nil {
		t.Fatal(err)
	}
	replacement := start(path)
	if err := old.Resume(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := old.Wait(ctx); err == nil || !strings.Contains(old.Log(), "was replaced by another directory") {
		t.Errorf("node whose data directory was moved exited with %v: %s", err, old.LogTail(1000))
	}
	if v, err := replacement.Do("SET", "of", "new"); err != nil || v.IsError() {
		t.Fatal(v, err)
	}
	if err := replacement.Stop(time.Minute); err != nil {
		t.Error(err)
	}
	for dir, want := range map[string]string{path: "new", aside: "old"} {
		n := start(dir)
		poll.Until(t, "the node is ready", func() bool { v, err := n.Do("PING"); return err == nil && !v.IsError() })
		if v, err := n.Do("GET", "of"); err != nil || v.Text != want {
			t.Errorf("%s has %v, %v", dir, v, err)
		}
	}
}
