package lsm

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/storeerr"
)

func TestCorruptOptionsFileIsNamed(t *testing.T) {
	const name = "OPTIONS-000003"
	for _, text := range []string{"_Level \"3\"]\n", "[Options]\n  comparer=other\n", "[Options]\n  merger=other\n"} {
		fs := vfs.NewMem()
		if err := fsutil.WriteFile(fs, name, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if _, err := comparerOf(fs, name); !errors.Is(err, storeerr.ErrCorrupt) || !strings.Contains(err.Error(), name) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
