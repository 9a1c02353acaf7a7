package log

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Each segment has several terms, of which the next header names only the last.
func TestTermsSurviveTheStateFile(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"corrupt", "missing", "repair", "corrupt record"} {
		fs := vfs.NewMem()
		l, err := Open(testDir, Options{FS: fs, SegmentSize: 300})
		for i := 0; i < 12 && err == nil; i++ {
			err = l.BeginTerm(fmt.Sprintf("%040d", i))
		}
		records, want, end := mustReadAll(t, l), l.Terms(), l.End()
		err = errors.Join(err, l.Close())
		writeFile(t, fs, testDir+"/"+stateName, []byte("garbage"))
		switch how {
		case "missing":
			err = errors.Join(err, fs.Remove(testDir+"/"+stateName))
		case "repair":
			err = errors.Join(err, mustPlan(t, fs, end).Apply("/data/kept"))
		case "corrupt record":
			flipRecord(t, fs, records, 4)
			want = want[5:]
		}
		if err != nil {
			t.Fatal(err)
		}
		l, err = Open(testDir, Options{FS: fs, ReadOnly: true, Applied: func() (uint64, error) { return end, nil }})
		if err != nil {
			t.Fatal(err)
		}
		if got := l.Terms(); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", how, got, want)
		}
		l.Close()
	}
}
