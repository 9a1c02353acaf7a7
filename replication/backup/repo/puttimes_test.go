package repo

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

func TestCopyWithEarlierModificationTimes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/v1/plain")); err != nil {
		t.Fatal(err)
	}
	b, err := bucket.Open("file://"+dir, bucket.Options{})
	if err != nil {
		t.Fatal(err)
	}
	windows := func(modified time.Time) []Window {
		t.Helper()
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return os.Chtimes(path, modified, modified)
		})
		if err != nil {
			t.Fatal(err)
		}
		l, err := Load(t.Context(), b)
		if err != nil {
			t.Fatal(err)
		}
		return Windows(l).Times
	}
	want := windows(time.Date(2037, 1, 1, 0, 0, 0, 0, time.UTC))
	for _, modified := range []time.Time{want[0].From.Add(-time.Hour), time.Unix(0, 0)} {
		if got := windows(modified); !reflect.DeepEqual(got, want) {
			t.Errorf("modified at %v: the restorable times are %v, want %v", modified, got, want)
		}
	}
}
