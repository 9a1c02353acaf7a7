//go:build soak

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestAddingAShardWithoutBackupStorage(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	args := []string{"--backup-url", "file://" + dir, "--backup-recipients", "none"}
	first := createCluster(t, 1, 0, args...)[0]
	awaitBackup(t, first, "before")
	added := testnode.StartClusterNodes(t, 1, args...)[0]
	// The archiver may recreate the directory between the two steps.
	for os.WriteFile(dir, nil, 0o600) != nil {
		if err := os.Rename(dir, filepath.Join(t.TempDir(), "away")); err != nil {
			t.Fatal(err)
		}
	}
	out := cairn(t, exitFailure, "cluster", "add", first.Addr(), added.Addr(), "--yes")
	mentions(t, out, "takes no slots until it is backed up", "not a directory")
}
