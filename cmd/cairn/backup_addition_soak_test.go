//go:build soak

package main

import (
	"os"
	"path/filepath"
	"regexp"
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
	cairn(t, exitOK, "cluster", "add", first.Addr(), added.Addr(), "--yes")
	if want := regexp.MustCompile("recovery will have a gap.*not a directory"); !want.MatchString(added.Log()) {
		t.Errorf("the new primary has not logged %q:\n%s", want, added.Log())
	}
}
