package log

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSealedSegmentsReleaseSpace(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, prewrite := range []bool{false, true} {
		dir, o := t.TempDir(), Options{SegmentSize: size, Prewrite: prewrite}
		l, err := Open(dir, o)
		check(err)
		// A change of role ends the first segment, and a large record the second.
		for _, n := range []int{10, 10, size} {
			_, err := l.Append(KindBatch, nil, make([]byte, n))
			check(errors.Join(err, l.SetForeign(true)))
		}
		sealed := l.Segments()[:2]
		closeAndVerify := func(when string) {
			t.Helper()
			cur, err := l.Read(0)
			for err == nil {
				_, err = cur.Next()
			}
			if !errors.Is(err, io.EOF) || cur.Offset() < size {
				t.Fatalf("%s: got %v", when, err)
			}
			check(errors.Join(cur.Close(), l.Close()))
			for _, s := range sealed {
				info, err := os.Stat(l.segmentPath(s.Start))
				check(err)
				if n := allocatedBytes(info); n > size/4 {
					t.Errorf("%s: %s takes %d bytes", when, s.Name, n)
				}
			}
		}
		closeAndVerify("after sealing")

		for _, s := range sealed { // as an earlier release has left them
			old := segment{start: s.Start}
			old.file, err = vfs.Default.OpenReadWrite(l.segmentPath(s.Start), vfs.WriteCategoryUnspecified)
			check(errors.Join(err, old.reserve(size)))
			if prewrite {
				check(old.prewrite(s.End, nil))
			}
			check(old.file.Close())
		}
		l, err = Open(dir, o)
		check(err)
		closeAndVerify("after Open")
	}
}
