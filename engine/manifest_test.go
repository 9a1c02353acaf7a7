package engine

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// withDamagedManifests truncates the MANIFEST before each record, or flips a bit in that record. It
// calls check for each of these stores that opens, and for the intact one.
func withDamagedManifests(t *testing.T, dir string, o Options, check func(*Store)) {
	intact := o.FS
	found, err := pebble.Peek(dir+"/store", intact)
	noError(t, err)
	f, err := intact.Open(found.ManifestFilename)
	noError(t, err)
	content, err := io.ReadAll(f)
	noError(t, errors.Join(err, f.Close()))
	versions := [][]byte{bytes.Clone(content)}
	for records := record.NewReader(bytes.NewReader(content), 0); records.Offset() < int64(len(content)); {
		at, flipped := records.Offset(), bytes.Clone(content)
		flipped[at] ^= 1
		versions = append(versions, bytes.Clone(content[:at]), flipped)
		r, err := records.Next()
		noError(t, err)
		_, err = io.Copy(io.Discard, r)
		noError(t, err)
	}
	for i, version := range versions {
		o.FS = vfs.NewMem()
		_, err := vfs.Clone(intact, o.FS, dir, dir)
		noError(t, errors.Join(err, fsutil.WriteFile(o.FS, found.ManifestFilename, version)))
		if s, err := Open(dir, o); err == nil {
			check(s)
			noError(t, s.Close())
		} else if i == 0 || !errors.Is(err, ErrCorrupt) {
			t.Fatalf("version %d: %v", i, err)
		}
	}
}

func TestDamagedManifestLosesNoWrites(t *testing.T) {
	t.Parallel()
	for _, backlog := range []uint64{1, 1 << 30} {
		o := testOptions(vfs.NewMem())
		o.LogBacklogBytes, o.LogSegmentBytes = backlog, 4<<10
		s := openTest(t, "d", o)
		for n := 50; n <= 150; n += 50 {
			fill(t, s, n)
			noError(t, s.Flush(t.Context()))
		}
		noError(t, s.Close())
		withDamagedManifests(t, "d", o, func(s *Store) { wantKeys(t, s, 150) })
	}
}

// keepTables is a disk on which the deletion of obsolete tables is still pending.
type keepTables struct{ vfs.FS }

func (fs keepTables) Remove(name string) error {
	if strings.HasSuffix(name, ".sst") {
		return nil
	}
	return fs.FS.Remove(name)
}

// Both tails have the same length, so the new log appears to continue the store before the repair.
func TestDamagedManifestDoesNotUndoASlotRepair(t *testing.T) {
	t.Parallel()
	f := &fork{t: t, rng: rand.New(rand.NewPCG(1, 1)), o: testOptions(keepTables{vfs.NewMem()})}
	o := testOptions(vfs.NewMem())
	o.Follow = true
	f.o.LogBacklogBytes, o.LogBacklogBytes = 1<<30, 1<<30 // a repair needs both logs from the fork
	a, b := openTest(t, forkDir, f.o), openTest(t, "/b", o)
	mustSet(t, a, "k", "common")
	catchUp(t, f.rng, a, b)
	f.at = b.End()
	noError(t, errors.Join(a.Follow(), a.Promote(), b.Promote()))
	mustSet(t, a, "k", "old")
	mustSet(t, b, "k", "new")
	noError(t, errors.Join(a.Flush(t.Context()), a.Follow()))
	f.old = &modelTest{s: a}
	f.primary = &modelTest{t: t, rng: f.rng, s: b, tx: b.NewTxn(), m: model{}, clock: newFakeClock(), names: 300}
	f.collect()
	noError(t, Repair(forkDir, f.o))
	withDamagedManifests(t, forkDir, f.o, func(s *Store) {
		if v, _ := get(t, s, "k"); v != "new" {
			t.Errorf("got %q", v)
		}
	})
}
