package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// flipInPlace flips one bit of a file that may be open or linked.
func flipInPlace(t *testing.T, fs vfs.FS, path string, at int64) {
	t.Helper()
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	noError(t, err)
	var b [1]byte
	_, err = f.ReadAt(b[:], at)
	noError(t, err)
	b[0] ^= 1 << (at % 8)
	_, err = f.WriteAt(b[:], at)
	noError(t, errors.Join(err, f.Close()))
}

// awaitDamage waits until the file at path, in the directory d, is the only damaged one.
func awaitDamage(t *testing.T, s *Store, path string) {
	t.Helper()
	poll.Until(t, path+" is reported", func() bool {
		st := s.Stats()
		return st.Health == "corrupt" && "d/"+st.CorruptFiles == path
	})
}

// TestVerifyFile flips a bit in every byte of every checksummed file of a checkpoint.
func TestVerifyFile(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	fs := vfs.NewMem()
	s := openTest(t, "d", testOptions(fs))
	fill(t, s, 3)
	flushAllForShrink(t, s) // adds a block of range deletions
	fill(t, s, 10)
	c, err := s.Checkpoint(t.Context())
	noError(t, err)
	defer c.Close()
	for _, f := range c.Files {
		noError(t, c.Verify(t.Context(), f.Name))
		if f.Size == 0 || strings.HasPrefix(f.Name, "OPTIONS") {
			continue
		}
		content := readAll(t, fs, fs.PathJoin(c.Dir, f.Name))
		wantCorrupt := func(damage string, at int64) {
			if err := VerifyFile(t.Context(), fs, f.Name); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), f.Name) {
				t.Fatalf("%s, %s at %d of %d: got %v, want ErrCorrupt with the name", f.Name, damage, at, f.Size, err)
			}
		}
		for _, size := range []int64{0, f.Size - 1} {
			noError(t, fsutil.WriteFile(fs, f.Name, slices.Clone(content[:size])))
			wantCorrupt("truncated", size)
		}
		noError(t, fsutil.WriteFile(fs, f.Name, content))
		for at := range f.Size {
			flipInPlace(t, fs, f.Name, at)
			wantCorrupt("flipped", at)
			flipInPlace(t, fs, f.Name, at)
		}
		failing := &faults{err: syscall.EIO, hits: func(op errorfs.Op) bool { return op.Kind == errorfs.OpFileReadAt }}
		failing.on.Store(true)
		if err := VerifyFile(t.Context(), errorfs.Wrap(fs, failing), f.Name); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: got %v, want only the I/O error", f.Name, err)
		}
	}
}

func TestVerifiedLogReader(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	s := openTest(t, "d", testOptions(fs))
	hold, err := s.log.Hold(0) // the store drops a segment once it has confirmed the damage
	noError(t, err)
	defer hold.Release()
	from := s.End()
	mustSet(t, s, "victim", "value")
	to := s.End()
	fill(t, s, 2)
	noError(t, s.log.Sync())
	read := func(size int) (all []byte, err error) {
		r, err := s.log.ReadVerified(0)
		noError(t, err)
		defer r.Close()
		for buf := make([]byte, size); err == nil; {
			var n int
			n, err = r.Read(buf)
			all = append(all, buf[:n]...)
		}
		return all, err
	}
	intact, err := read(7)
	if !errors.Is(err, io.EOF) || len(intact) != int(s.End()) {
		t.Fatalf("got %d bytes and %v, want %d", len(intact), err, s.End())
	}
	segment := files(t, fs, "d/log", "00*")[0]
	header := int64(bytes.Index(readAll(t, fs, segment), intact))
	for at := from; at < to; at++ {
		flipInPlace(t, fs, segment, header+int64(at))
		if got, err := read(4096); !errors.Is(err, wal.ErrCorrupt) || len(got) != int(from) {
			t.Fatalf("offset %d: got %d bytes and %v, want %d and ErrCorrupt", at, len(got), err, from)
		}
		if _, err := read(7); !errors.Is(err, wal.ErrCorrupt) {
			t.Fatalf("offset %d in small reads: got %v, want ErrCorrupt", at, err)
		}
		flipInPlace(t, fs, segment, header+int64(at))
	}
	flipInPlace(t, fs, segment, header+int64(from))
	_, _ = read(4096)
	awaitDamage(t, s, segment)
}

// TestCorruptTableBlocksNothing fills level 0 above a table that cannot be compacted.
func TestCorruptTableBlocksNothing(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	o := testOptions(fs)
	o.L0Sublevels = 10
	s := openTest(t, "d", o)
	fill(t, s, 2000)
	noError(t, s.Close())
	table := largestFile(t, fs, "d/store", "*.sst")
	flip(t, fs, table, 0.4)
	s = openTest(t, "d", o)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var err error
	var written []string
	for round := 0; err == nil; round++ {
		for i := range 50 {
			if name := fmt.Sprint(round, ":", i); setOne(s, name, "v") == nil {
				written = append(written, name)
			}
		}
		noError(t, s.Flush(ctx))
		s.admission.stalled.set(s.Stats().L0Sublevels > int32(o.L0Sublevels)) // do not outrun the poll
		err = s.AdmitWrite(ctx)
	}
	if !errors.Is(err, ErrReadOnly) || !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), fs.PathBase(table)) {
		t.Fatalf("got %v, want a rejection that names %s", err, table)
	}
	awaitDamage(t, s, table)
	noError(t, s.Close())
	s = openTest(t, "d", o)
	for _, name := range written {
		if _, ok := get(t, s, name); !ok {
			t.Fatalf("%s is lost", name)
		}
	}
	poll.Until(t, "writes are rejected after a restart", func() bool {
		_, err := s.TryAdmitWrite()
		return errors.Is(err, ErrCorrupt)
	})
	if h := s.Health(); h.Unwritable != nil {
		t.Errorf("got %v, but the disk is writable", h.Unwritable)
	}
	noError(t, errors.Join(s.Follow(), s.Promote(), s.Follow(), s.CloseUnflushed()))
	o.Follow = true
	s = openTest(t, "d", o)
	awaitDamage(t, s, table)
	noError(t, errors.Join(s.Promote(), s.CloseUnflushed()))
}

// TestCorruptSlotIsNotExported checks that neither a slot migration nor a slot repair takes an
// unreadable block for the end of the slot.
func TestCorruptSlotIsNotExported(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"*.sst", "*.blob"} {
		fs := vfs.NewMem()
		s := openTest(t, "d", testOptions(fs))
		for i := range 3000 {
			mustSet(t, s, fmt.Sprint("{a}", i), strings.Repeat("x", 100))
		}
		noError(t, s.Close())
		flip(t, fs, largestFile(t, fs, "d/store", pattern), 0.4)
		s = openTest(t, "d", testOptions(fs))
		slot := key("a").Slot
		_, exportErr := s.ExportSlot(t.Context(), slot, func(SlotBatch) error { return nil })
		_, copyErr := s.CopySlots(t.Context(), []uint16{slot}, io.Discard)
		if !errors.Is(exportErr, ErrCorrupt) || !errors.Is(copyErr, ErrCorrupt) {
			t.Errorf("%s: got %v and %v, want corruption", pattern, exportErr, copyErr)
		}
		awaitDamage(t, s, largestFile(t, fs, "d/store", pattern))
	}
}

// TestCorruptManifestDeletesNoTables checks that a failed start leaves the store recoverable.
func TestCorruptManifestDeletesNoTables(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	intact := vfs.NewMem()
	o := testOptions(intact)
	o.LogBacklogBytes, o.RecordCacheBytes, o.MemTableBytes = 1, 16<<20, 4<<20
	s := openTest(t, "d", o)
	fill(t, s, 3000)
	noError(t, s.Close())
	manifest := largestFile(t, intact, "d/store", "MANIFEST-*")
	f, err := intact.Open(manifest)
	noError(t, err)
	content, err := io.ReadAll(f)
	noError(t, errors.Join(err, f.Close()))
	names, err := intact.List("d/store")
	noError(t, err)
	marker := "d/store/" + names[slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "marker.manifest.") })]

	for name, damage := range map[string]func(fs vfs.FS){
		"flipped bit": func(fs vfs.FS) { flip(t, fs, manifest, 0.5) },
		"torn":        func(fs vfs.FS) { noError(t, fsutil.WriteFile(fs, manifest, bytes.Clone(content[:len(content)/2]))) },
		"first record": func(fs vfs.FS) {
			noError(t, fsutil.WriteFile(fs, manifest, bytes.Clone(content[:7+binary.LittleEndian.Uint16(content[4:])])))
		},
		"missing marker": func(fs vfs.FS) { noError(t, fs.Remove(marker)) },
	} {
		o.FS = vfs.NewMem()
		_, err := vfs.Clone(intact, o.FS, "d", "d")
		noError(t, err)
		damage(o.FS)
		if _, err := Open("d", o); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "MANIFEST-") {
			t.Fatalf("%s: got %v, want ErrCorrupt for the MANIFEST", name, err)
		}
		if name == "flipped bit" || name == "missing marker" { // a truncation can resemble missing segments
			if _, err := PlanLogRepair("d", o); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("%s: planning a log repair: got %v, want ErrCorrupt", name, err)
			}
		}
		if name == "missing marker" { // as the error advises
			noError(t, fsutil.WriteFile(o.FS, "d/store/marker.manifest.000001."+o.FS.PathBase(manifest), nil))
		}
		noError(t, fsutil.WriteFile(o.FS, manifest, bytes.Clone(content)))
		wantKeys(t, openTest(t, "d", o), 3000)
	}
}
