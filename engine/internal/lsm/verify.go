package lsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"math"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
)

// maxOptionsBytes limits how much of an OPTIONS file is read.
const maxOptionsBytes = 1 << 20

// allComparers are those of the stores of all releases, and that of the search indexes.
var allComparers = []*pebble.Comparer{comparer, legacyComparer, pebble.DefaultComparer}

// anyTable returns options that read a table with any of allComparers.
var anyTable = sync.OnceValue(func() sstable.ReaderOptions {
	o := sstable.ReaderOptions{Comparers: sstable.Comparers{}, KeySchemas: sstable.KeySchemas{}}
	for _, c := range allComparers {
		po := &pebble.Options{Comparer: c}
		tables.SetFormat(po)
		o.Comparers[c.Name], o.KeySchemas[po.KeySchema] = c, po.KeySchemas[po.KeySchema]
	}
	return o
})

// VerifyFile implements engine.VerifyFile.
func VerifyFile(ctx context.Context, fs vfs.FS, path string) error {
	file, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer file.Close()
	name, f := fs.PathBase(path), &watchedFile{File: file, ctx: ctx}
	switch {
	case strings.HasSuffix(name, storefs.TableSuffix):
		err = tables.VerifyTable(f, anyTable())
	case strings.HasSuffix(name, storefs.BlobSuffix):
		err = storefs.VerifyBlob(fs, path, f)
	case strings.Contains(name, "marker."): // empty, but its name may include a MANIFEST's
	case strings.Contains(name, "MANIFEST-"):
		err = verifyManifest(f)
	case strings.Contains(name, "OPTIONS-"):
		err = verifyOptions(f)
	}
	switch {
	case f.err != nil:
		return fmt.Errorf("engine: verifying %s: %w", name, f.err)
	case err == nil || errors.Is(err, storeerr.ErrCorrupt):
		return err
	}
	return fmt.Errorf("%w: file %s: %w", storeerr.ErrCorrupt, name, err)
}

// VerifyManifest verifies the current MANIFEST of the store in dir, if there is one.
func VerifyManifest(fs vfs.FS, dir string) error {
	found, err := pebble.Peek(dir, fs)
	switch {
	case errors.Is(err, iofs.ErrNotExist) || err == nil && !found.Exists:
		return nil
	case err != nil:
		return err
	}
	return VerifyFile(context.Background(), fs, found.ManifestFilename)
}

// watchedFile records I/O errors and cancellation, which Pebble's decoders do not reliably
// distinguish from corruption.
type watchedFile struct {
	vfs.File
	ctx context.Context
	err error
}

func (f *watchedFile) ReadAt(p []byte, off int64) (n int, err error) {
	if err = f.ctx.Err(); err == nil {
		n, err = f.File.ReadAt(p, off)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		f.err = err
	}
	return n, err
}

func (f *watchedFile) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	if err != nil {
		f.err = err
	}
	return info, err
}

// verifyManifest reads every record. Opening the store is no substitute, because Pebble takes the
// first invalid record for the end of the file.
func verifyManifest(f io.ReaderAt) error {
	records := record.NewReader(io.NewSectionReader(f, 0, math.MaxInt64), 0)
	for n := 0; ; n++ {
		r, err := records.Next()
		if errors.Is(err, io.EOF) && n > 0 {
			return nil
		}
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		if err != nil {
			return fmt.Errorf("record %d is invalid (%s)", n, err.Error())
		}
	}
}

// verifyOptions checks an OPTIONS file, which has no checksum, as Pebble does when it opens a
// store. Other damage is harmless, because Pebble then replaces the file.
func verifyOptions(f io.ReaderAt) error {
	text, err := io.ReadAll(io.NewSectionReader(f, 0, maxOptionsBytes))
	if err != nil {
		return err
	}
	for _, c := range allComparers {
		po := &pebble.Options{Comparer: c, Merger: pebble.DefaultMerger}
		po.EnsureDefaults()
		if err = po.CheckCompatibility("", string(text)); err == nil {
			break
		}
	}
	return err
}
