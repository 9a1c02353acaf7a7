package storefs

import (
	"errors"
	iofs "io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/storeerr"
)

// faultyFS returns an FS whose writes fail with ENOSPC while full returns true.
func faultyFS(t *testing.T, mem vfs.FS, full func(path string) bool) *FS {
	t.Helper()
	disk := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite && full(op.Path) {
			return syscall.ENOSPC
		}
		return nil
	}))
	return New(disk, Options{Ballast: "ballast", Failure: storeerr.NewFailure(func(error) {})})
}

func TestWriteErrorLastsUntilAJobSucceeds(t *testing.T) {
	t.Parallel()
	fs := faultyFS(t, vfs.NewMem(), func(string) bool { return true })
	if err := fsutil.WriteFile(fs, "000001.sst", []byte("x")); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	if err := fs.Unwritable(); !errors.Is(err, ErrUnwritable) || !fs.Full() {
		t.Errorf("Unwritable = %v, Full = %v", err, fs.Full())
	}
	fs.Succeeded()
	if fs.ClearFull(); fs.Unwritable() != nil || fs.Full() {
		t.Errorf("after a success: Unwritable = %v, Full = %v", fs.Unwritable(), fs.Full())
	}
}

func TestBallastMakesSpaceForManifest(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	if err := fsutil.WriteFile(mem, "ballast", nil); err != nil {
		t.Fatal(err)
	}
	fs := faultyFS(t, mem, func(string) bool { _, err := mem.Stat("ballast"); return err == nil })
	if err := fsutil.WriteFile(fs, "MANIFEST-000001", []byte("x")); err != nil || !fs.Full() {
		t.Errorf("got %v, Full = %v; want a successful write that reports the full disk", err, fs.Full())
	}
}

func TestFailedBlobFailsItsTable(t *testing.T) {
	t.Parallel()
	fs := faultyFS(t, vfs.NewMem(), func(path string) bool { return strings.HasSuffix(path, BlobSuffix) })
	table, err := fs.Create("000001.sst", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := fsutil.WriteFile(fs, "000002.blob", []byte("x")); err != nil {
		t.Errorf("the blob file's error was returned to Pebble: %v", err)
	}
	if err := fsutil.SyncAndClose(table, nil); !errors.Is(err, errBlobUnfinished) {
		t.Errorf("finishing the table: got %v, want errBlobUnfinished", err)
	}
}

func TestFailureStopsWrites(t *testing.T) {
	t.Parallel()
	fs := faultyFS(t, vfs.NewMem(), func(string) bool { return false })
	fs.o.Failure.Set(errors.New("injected"))
	if _, err := fs.Create("000001.sst", vfs.WriteCategoryUnspecified); !errors.Is(err, errStoreFailed) {
		t.Errorf("got %v, want errStoreFailed", err)
	}
	if err := fs.Remove("000001.sst"); !errors.Is(err, errStoreFailed) {
		t.Errorf("removing a file: got %v, want errStoreFailed", err)
	}
}

func TestMarkerSurvivesFailedDirectorySync(t *testing.T) {
	t.Parallel()
	mem, syncsLeft := vfs.NewCrashableMem(), 0
	fs := New(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync {
			if syncsLeft--; syncsLeft < 0 {
				return syscall.EIO
			}
		}
		return nil
	})), Options{Failure: storeerr.NewFailure(func(error) {})})
	marker, _, err := atomicfs.LocateMarker(fs, "", "manifest")
	if err != nil {
		t.Fatal(err)
	}
	defer marker.Close()
	if err := marker.Move("lost"); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want EIO", err)
	}
	syncsLeft = 1
	fs.BeginRewrite("000001.blob")
	fs.badRewrite.Store(true) // fails the directory syncs of other callers
	if err := marker.Move("durable"); err != nil {
		t.Fatal(err)
	}
	if got, err := atomicfs.ReadMarker(mem.CrashClone(vfs.CrashCloneCfg{}), "", "manifest"); got != "durable" {
		t.Errorf("after a crash: got %q and the error %v", got, err)
	}
}

func TestInvalidBlobIsCorrupt(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	if err := fsutil.WriteFile(mem, "zeros.blob", make([]byte, 2*blobFooter)); err != nil {
		t.Fatal(err)
	}
	var reported []string
	fs := New(mem, Options{OnCorrupt: func(path string, _ error) { reported = append(reported, path) }})
	names := []string{"zeros.blob", "missing.blob"}
	for _, name := range names {
		if _, err := fs.Open(name); !errors.Is(err, storeerr.ErrCorrupt) || pebble.IsCorruptionError(err) {
			t.Errorf("%s: got %v, want an ErrCorrupt that is not fatal to Pebble", name, err)
		}
	}
	if !slices.Equal(reported, names) {
		t.Errorf("reported %v, want %v", reported, names)
	}
}

func TestScratchLeavesDiskUnchanged(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	if err := errors.Join(disk.MkdirAll("d", 0o755), fsutil.WriteFile(disk, "d/old", nil)); err != nil {
		t.Fatal(err)
	}
	fs, err := NewScratch(disk, "d")
	if err = errors.Join(err, fsutil.WriteFile(fs, "d/new", nil), fs.Remove("d/old")); err != nil {
		t.Fatal(err)
	}
	if _, err := fs.Open("d/old"); !errors.Is(err, iofs.ErrNotExist) {
		t.Errorf("opening a removed file: %v", err)
	}
	for want, fs := range map[string]vfs.FS{"old": disk, "new": fs} {
		if names, err := fs.List("d"); err != nil || !slices.Equal(names, []string{want}) {
			t.Errorf("got %v, %v; want only %s", names, err, want)
		}
	}
}

func TestOutputsAreWrittenInLargePieces(t *testing.T) {
	t.Parallel()
	const size, piece = 2*outputBuffer + 4096, 4096
	for _, name := range []string{"000001.sst", "000002.blob"} {
		mem, writes := vfs.NewMem(), 0
		f, err := faultyFS(t, mem, func(string) bool { writes++; return false }).Create(name, vfs.WriteCategoryUnspecified)
		for i := 0; i < size && err == nil; i += piece {
			_, err = f.Write(make([]byte, piece))
		}
		if err := errors.Join(err, f.SyncData()); err != nil {
			t.Fatal(err)
		}
		info, err := mem.Stat(name)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if info.Size() != size || writes != 3 {
			t.Errorf("%s: got %d bytes in %d writes, want %d in 3", name, info.Size(), writes, size)
		}
	}
}
