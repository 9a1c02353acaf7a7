package datadir

import (
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/fsutil"
)

// MaxFormat is the newest data format that this release supports.
const MaxFormat = 5

// DeltaFormat is the data format of a directory whose log has deltas.
const DeltaFormat = 4

// LargeDeltaFormat is the data format of a store that has logged a delta of a value above 1 MiB.
const LargeDeltaFormat = 5

// MaxStoredFormat is the newest format of the data in Pebble.
const MaxStoredFormat = 3

const versionPrefix = "cairn data folder, "

// draftVersions are the version lines that preceded version 1. The first draft had no slot imports
// (keys.KindImport), and the second had no collections. Their data is valid in version 1, except
// that their Bloom filters hold key prefixes; see the legacy comparer in package lsm.
var draftVersions = []string{"cairn data folder, format 1\n", "cairn data folder, format 2\n", "cairn data folder, format 3\n"}

// Version is the content of the version file.
type Version struct {
	Format int
	// Draft is set for a format that preceded version 1, and can be opened without conversion.
	Draft bool
	// Incomplete is set during an offline load. Format is then that of the data loaded so far.
	Incomplete bool
}

// line returns the text of a version that is not a draft. Every release rejects a line that it does
// not know, and quotes it.
func (v Version) line() string {
	const advice = ": finish cairn load --dir, or delete the directory\n"
	switch {
	case !v.Incomplete:
		return fmt.Sprintf("%sversion %d\n", versionPrefix, v.Format)
	case v.Format == 1:
		return versionPrefix + "incomplete" + advice
	}
	return fmt.Sprintf("%sincomplete version %d%s", versionPrefix, v.Format, advice)
}

// ReadVersion reads the version file. It returns ErrInvalid for a version that this release does
// not know.
func (d Dir) ReadVersion() (Version, error) {
	f, err := d.FS.Open(d.Join(VersionFile))
	if err != nil {
		return Version{}, fmt.Errorf("engine: reading the data directory's version: %w", err)
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, 256))
	if err != nil {
		return Version{}, fmt.Errorf("engine: reading the data directory's version: %w", err)
	}
	line := string(content)
	for format := 1; format <= MaxFormat; format++ {
		for _, v := range []Version{{Format: format}, {Format: format, Incomplete: true}} {
			if line == v.line() {
				return v, nil
			}
		}
	}
	switch {
	case slices.Contains(draftVersions, line):
		return Version{Format: 1, Draft: true}, nil
	case strings.HasPrefix(line, versionPrefix) && line == strings.TrimSpace(line)+"\n":
		return Version{}, fmt.Errorf("%w: %s has format %q, but this version supports up to %q: "+
			"use the version that wrote it, or a newer one; if there is none, its file %s is corrupt",
			ErrInvalid, d.Path, strings.TrimSpace(line), strings.TrimSpace(Version{Format: MaxFormat}.line()), VersionFile)
	}
	return Version{}, fmt.Errorf("%w: %s contains no valid version", ErrInvalid, d.Join(VersionFile))
}

// CheckVersion reports whether the directory has a released version (true) or a draft one (false).
// Any other version, and an incomplete load, is an error.
func (d Dir) CheckVersion() (current bool, err error) {
	v, err := d.ReadVersion()
	if err == nil && v.Incomplete {
		err = fmt.Errorf("%w: %s holds an incomplete offline load: repeat the cairn load command, or delete the directory", ErrInvalid, d.Path)
	}
	return err == nil && !v.Draft, err
}

// WriteVersion atomically and durably sets the directory's version to a data format.
func (d Dir) WriteVersion(format int) error { return d.write(Version{Format: format}) }

func (d Dir) write(v Version) error {
	if err := fsutil.ReplaceFile(d.FS, d.Join(VersionFile), []byte(v.line())); err != nil {
		return fmt.Errorf("engine: writing the data directory's version: %w", err)
	}
	return nil
}

// MarkIncomplete makes Open reject the directory until WriteVersion is called, and records that its
// data needs at least the given format. It fails if the directory already holds a store.
func (d Dir) MarkIncomplete(format int) error {
	v, err := d.ReadVersion()
	switch {
	case err == nil && !v.Incomplete:
		return fmt.Errorf("engine: %s already holds a store", d.Path)
	case err != nil && !errors.Is(err, ErrInvalid) && !errors.Is(err, iofs.ErrNotExist):
		return err
	case v.Format >= format:
		return nil
	}
	return d.write(Version{Format: format, Incomplete: true})
}
