package restore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
)

func TestFlushNeedsABackupOfEverySlot(t *testing.T) {
	t.Parallel()
	listing := &repo.Listing{Cuts: []*repo.Cut{{Title: "partial", Lines: []repo.CutLine{{Line: "a", Slots: "0-99"}}}}}
	j := &intoJob{Job: &Job{req: Request{At: "partial"}, listing: listing}}
	slots := slotmap.SetOf([]slotmap.Range{{First: 100, Last: 101}})
	if err := j.checkCoverage([]shardFlush{{slots: slots}}, slots); err == nil || !strings.Contains(err.Error(), "does not cover slots 100-101") {
		t.Errorf("got %v", err)
	}
}

func TestDestinationMustBeEmpty(t *testing.T) {
	t.Parallel()
	j := &Job{dir: t.TempDir()}
	if err := os.Mkdir(filepath.Join(j.dir, "log"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, _, err := j.begin(); !errors.Is(err, backup.ErrNotEmpty) {
		t.Errorf("got %v, want %v", err, backup.ErrNotEmpty)
	}
}
