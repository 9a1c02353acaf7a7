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
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestFlushNeedsABackupOfEverySlot(t *testing.T) {
	testnode.Parallel(t)
	to := IntoOptions{Target: wire.Endpoint{Addr: testnode.StartCluster(t, 1)[0].Addr()}}
	listing := &repo.Listing{Cuts: []*repo.Cut{{Title: "partial", Lines: []repo.CutLine{{Line: "a", Slots: "0-99"}}}}}
	j := &intoJob{Job: &Job{req: Request{At: "partial"}, listing: listing}, to: to}
	slots := slotmap.SetOf([]slotmap.Range{{First: 100, Last: 101}})
	err := j.withTarget(t.Context(), func(target liveTarget) error {
		_, err := j.prepareFlush(new(intoPlan), &selection{slots: slots}, target)
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "does not cover slots 100-101") {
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
