package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// valuesSeparated writes random records over several flushes. Pebble stores most of them in blob
// files.
type valuesSeparated struct {
	rng  *rand.Rand
	want map[string]string
}

func (v *valuesSeparated) write(t testing.TB, s *Store, n int) {
	t.Helper()
	for range 3 {
		for i := range n {
			if v.rng.IntN(3) == 0 {
				continue
			}
			name := fmt.Sprint("value", i)
			v.want[name] = v.value()
			mustSet(t, s, name, v.want[name])
		}
		if err := s.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
}

// value returns 400 to 4000 poorly compressible bytes.
func (v *valuesSeparated) value() string {
	b := make([]byte, 400+v.rng.IntN(3600))
	for i := range b {
		b[i] = byte(v.rng.Uint32())
	}
	return string(b)
}

func (v *valuesSeparated) compare(t testing.TB, s *Store) {
	t.Helper()
	for name, want := range v.want {
		if got, ok := get(t, s, name); !ok || got != want {
			t.Fatalf("%s: value differs: got %d bytes (found %v), want %d", name, len(got), ok, len(want))
		}
	}
	if n := s.DBCounts(0).Keys; n != int64(len(v.want)) {
		t.Errorf("got %d keys, want %d", n, len(v.want))
	}
}

func blobFiles(t testing.TB, fs vfs.FS, dir string) (names []string) {
	t.Helper()
	all, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range all {
		if strings.HasSuffix(name, ".blob") {
			names = append(names, name)
		}
	}
	return names
}

// TestCheckpointWithBlobFiles checks that a checkpoint includes blob files, and retains them
// after the store has replaced every value and deleted its own links.
func TestCheckpointWithBlobFiles(t *testing.T) {
	t.Parallel()
	for name, fs := range map[string]vfs.FS{"memory": vfs.NewMem(), "disk": vfs.Default} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seed := seeds.Next(t)
			t.Logf("seed %d", seed)
			dir := t.TempDir()
			o := testOptions(fs)
			o.SeparateBytes, o.SyncPolicy = 512, wal.EverySec
			src := openTest(t, fs.PathJoin(dir, "src"), o)
			values := valuesSeparated{rng: rand.New(rand.NewPCG(seed, 1)), want: map[string]string{}}
			values.write(t, src, seeds.Cases(soak.Size(300, 500)))
			c, err := src.Checkpoint(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			sent := blobFiles(t, fs, c.Dir)
			if len(sent) == 0 {
				t.Fatal("no value is in a blob file")
			}
			replaceValues(t, src, &values, sent)
			to := fs.PathJoin(dir, "copy")
			fetchCheckpoint(t, c, to, fs)
			if err := Install(to, o); err != nil {
				t.Fatal(err)
			}
			o.Follow = true
			s := openTest(t, to, o)
			values.compare(t, s)
			checkStore(t, s)
			if err := s.Promote(); err != nil {
				t.Fatal(err)
			}
			values.write(t, s, seeds.Cases(soak.Size(300, 500)))
			values.compare(t, s)
			checkStore(t, s)
		})
	}
}

// replaceValues overwrites values until the store no longer uses any of the files.
func replaceValues(t testing.TB, s *Store, old *valuesSeparated, files []string) {
	t.Helper()
	for name := range old.want {
		mustSet(t, s, name, "short")
	}
	if err := s.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	if err := s.db.Compact(context.Background(), []byte{0}, []byte{0xff}, false); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the old blob files are removed", func() bool {
		left := blobFiles(t, s.o.FS, s.dir.Join(datadir.StoreDir))
		return !slices.ContainsFunc(left, func(name string) bool { return slices.Contains(files, name) })
	})
}
