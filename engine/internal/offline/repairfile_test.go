package offline

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

func TestStagedSlotsSurvivePowerLoss(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	w, err := NewRepairWriter("/", fs, 7, []uint16{1})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Close(), fsutil.SyncDir(fs, "/")); err != nil {
		t.Fatal(err)
	}
	r, err := openRepair(fs.CrashClone(vfs.CrashCloneCfg{}), w.name)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.close(); err != nil || r.from != 7 {
		t.Errorf("got the offset %d and %v", r.from, err)
	}
}
