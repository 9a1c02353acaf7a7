package datadir

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

func TestEditedVersionIsNotReportedAsNewer(t *testing.T) {
	t.Parallel()
	d := Dir{FS: vfs.NewMem(), Path: "/"}
	for _, end := range []string{"", "\r\n", " \n", "\n\n"} {
		if err := fsutil.WriteFile(d.FS, d.Join(VersionFile), []byte(versionPrefix+"version 4"+end)); err != nil {
			t.Fatal(err)
		}
		if _, err := d.ReadVersion(); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "contains no valid version") {
			t.Errorf("line ending %q: got %v", end, err)
		}
	}
}
