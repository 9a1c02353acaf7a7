package nodesconf

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/engine/fsutil"
)

// sealedExample returns a file with appended marks, and the same file without checksums.
func sealedExample(t *testing.T) (sealed, plain string) {
	t.Helper()
	files := vfs.NewMem()
	s, _, err := Open(files, "nodes.conf")
	must(t, err)
	plain = string(example(9))
	must(t, s.Flush(s.Stage(example(9))))
	for _, line := range []string{topology.MigratingLine(1, b), "[5] 12\n", topology.StableLine(6)} {
		s.AddMark(line)
		plain += line
	}
	must(t, errors.Join(s.FlushMarks(), s.Close()))
	file, err := readFile(files, "nodes.conf")
	must(t, err)
	return string(file), plain
}

// parsePlain reads a file as releases without checksums do.
func parsePlain(t *testing.T, text string) *topology.Saved {
	t.Helper()
	was, err := topology.ParseConf(strings.NewReader(text))
	must(t, err)
	return was
}

func TestEveryFlippedBitIsRepaired(t *testing.T) {
	t.Parallel()
	sealed, plain := sealedExample(t)
	want := parsePlain(t, plain)
	for i := range len(sealed) {
		for _, mask := range []byte{1, 2, 4, 8, 16, 32, 64, 128, 255} {
			file := []byte(sealed)
			file[i] ^= mask
			if got, _, err := parse(file); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("byte %d, mask %#x: misread (%v):\n%s", i, mask, err, file)
			}
		}
	}
}

func TestOlderReleasesAndEdits(t *testing.T) {
	t.Parallel()
	sealed, plain := sealedExample(t)
	if !reflect.DeepEqual(parsePlain(t, sealed), parsePlain(t, plain)) {
		t.Errorf("an older release misreads:\n%s", sealed)
	}
	moved := strings.NewReplacer("10.0.0.", "10.7.0.").Replace
	for file, want := range map[string]string{
		plain: plain, sealed + "[1] 13\n": plain + "[1] 13\n", moved(sealed): moved(plain),
		strings.ReplaceAll(sealed, "\n", "\r\n"): plain,
	} {
		if got, repaired, err := parse([]byte(file)); err != nil || repaired || !reflect.DeepEqual(got, parsePlain(t, want)) {
			t.Errorf("misread (repaired %v, %v):\n%s", repaired, err, file)
		}
	}
}

func TestCorruptFileIsKept(t *testing.T) {
	t.Parallel()
	sealed, _ := sealedExample(t)
	files, corrupt := vfs.NewMem(), []byte(strings.Replace(sealed, "0-5 9", "0-4 8", 1))
	// Under the race detector, a MemFS overwrites the buffer that it is given.
	must(t, fsutil.WriteFile(files, "nodes.conf", bytes.Clone(corrupt)))
	s, _, err := Open(files, "nodes.conf")
	must(t, err)
	if kept, _ := readFile(files, s.Damaged()); !bytes.Equal(kept, corrupt) {
		t.Errorf("%q holds %q", s.Damaged(), kept)
	}
	if _, _, err := parse(bytes.Replace(corrupt, []byte("copy H4"), []byte("copy H5"), 1)); !errors.Is(err, errCorrupt) {
		t.Errorf("with both copies corrupt: got %v", err)
	}
}
