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

	"github.com/cairndb/cairn/engine/internal/diskio"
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
	f, err := diskio.OpenSequential(ctx, fs, path, diskio.SequentialOptions{})
	if err != nil {
		return err
	}
	defer f.Close()
	name := fs.PathBase(path)
	if _, err = VerifyContents(fs, name, f); f.Err() != nil {
		return fmt.Errorf("engine: verifying %s: %w", name, f.Err())
	}
	return CorruptFileError(name, err)
}

// VerifyContents verifies f, whose name determines its kind. With an error, it returns the keys
// whose reads may fail.
func VerifyContents(fs vfs.FS, name string, f vfs.File) (lost []tables.KeyRange, err error) {
	switch {
	case strings.HasSuffix(name, storefs.TableSuffix):
		return tables.VerifyTable(f, anyTable())
	case strings.HasSuffix(name, storefs.BlobSuffix):
		return []tables.KeyRange{tables.AllKeys}, storefs.VerifyBlob(fs, name, f)
	case strings.Contains(name, "marker."): // empty, but its name may include a MANIFEST's
	case strings.Contains(name, storefs.ManifestPrefix):
		_, err = verifyManifest(f)
	case strings.Contains(name, "OPTIONS-"):
		err = verifyOptions(f)
	}
	return nil, err
}

// CorruptFileError returns an ErrCorrupt that names a file, or nil if cause is nil.
func CorruptFileError(name string, cause error) error {
	if cause == nil || errors.Is(cause, storeerr.ErrCorrupt) {
		return cause
	}
	return fmt.Errorf("%w: file %s: %w", storeerr.ErrCorrupt, name, cause)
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

// verifyManifest reads every record. Opening the store is no substitute, because Pebble takes the
// first invalid record for the end of the file. valid is the end of the last valid record.
func verifyManifest(f io.ReaderAt) (valid int64, _ error) {
	records := record.NewReader(io.NewSectionReader(f, 0, math.MaxInt64), 0)
	for n := 0; ; n++ {
		r, err := records.Next()
		if errors.Is(err, io.EOF) && n > 0 {
			return valid, nil
		}
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		if err != nil {
			return valid, fmt.Errorf("record %d is invalid (%s)", n, err.Error())
		}
		valid = records.Offset()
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
