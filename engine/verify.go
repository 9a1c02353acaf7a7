package engine

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/damage"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
)

// VerifyFile verifies every checksum in a file of a Checkpoint, or in a copy that has the same base
// name. If the file is corrupt, the error wraps ErrCorrupt and names the file. Any other error
// means that the file could not be read. Files of an unknown kind pass.
func VerifyFile(ctx context.Context, fs vfs.FS, path string) error {
	return lsm.VerifyFile(ctx, fs, path)
}

// IsIndexFile reports whether a file of a Checkpoint belongs to the search indexes. A store that is
// installed without any such file rebuilds its indexes. For the server.
func IsIndexFile(name string) bool { return strings.HasPrefix(name, datadir.SearchPrefix) }

// Verify is VerifyFile for one of c.Files. If the store's own file is damaged, Health reports it.
// While a file of the search indexes is damaged, later checkpoints omit the indexes.
func (c *Checkpoint) Verify(ctx context.Context, name string) error {
	err := VerifyFile(ctx, c.s.o.FS, c.s.o.FS.PathJoin(c.Dir, name))
	if err == nil {
		return nil
	}
	original := path.Join(datadir.StoreDir, name)
	if base, ok := strings.CutPrefix(name, datadir.SearchPrefix); ok {
		original = path.Join(datadir.SearchDir, base)
	}
	switch cause := c.s.damage.Confirm(ctx, original); {
	case errors.Is(cause, ErrCorrupt) && !errors.Is(err, ErrCorrupt):
		return cause // a bad sector
	case cause != nil && errors.Is(err, ErrCorrupt):
		c.s.damage.Suspect(original) // in case the confirmation was interrupted
	}
	return err
}

// explainCheckpointError returns ErrCorrupt if a damaged file has made a checkpoint fail, and
// otherwise err. Pebble parses the MANIFEST and OPTIONS files to copy them, and links the other
// files, but does not report their damage as such.
func (s *Store) explainCheckpointError(ctx context.Context, err error) error {
	files, _ := s.db.Files().List()
	for _, f := range files {
		if path.Ext(f.Name) == "" || strings.Contains(err.Error(), f.Name) {
			if cause := s.damage.Confirm(ctx, path.Join(datadir.StoreDir, f.Name)); errors.Is(cause, ErrCorrupt) {
				return cause
			}
		}
	}
	return storeerr.Wrap(err)
}

// ConfirmCorruption verifies again the damaged files that a checkpoint would include, and returns
// ErrCorrupt if one of the store's own is still damaged. The server then need not start a full sync
// that is certain to fail. For the server.
func (s *Store) ConfirmCorruption(ctx context.Context) error {
	for _, d := range s.damage.Damage() {
		if path.Dir(d.File) == datadir.LogDir {
			continue
		}
		if err := s.damage.Confirm(ctx, d.File); errors.Is(err, ErrCorrupt) && !inSearchDir(d) {
			return err
		}
	}
	return s.stale.Err()
}

func inSearchDir(d damage.Damage) bool { return path.Dir(d.File) == datadir.SearchDir }

// ScrubFile is a file that Scrub can verify. For the server.
type ScrubFile struct {
	Name string // as in Damage.File
	Size int64
}

// ScrubFiles returns the live files that follow after, ordered by directory and then by number.
// That file need not exist any more; "" selects all files. For the server.
func (s *Store) ScrubFiles(after string) (files []ScrubFile, err error) {
	live, err := s.damage.List(after)
	for _, f := range live {
		files = append(files, ScrubFile{Name: f.Name, Size: f.Size})
	}
	return files, err
}

// Scrub verifies one file on the disk, bypassing the caches. It returns nil if the file is intact
// or obsolete, and ErrCorrupt once its damage is in Health. After any other error, the file's
// condition is unknown.
//
// pace, which may be nil, is called after each read of up to 1 MiB, except while damage is being
// confirmed. Close cancels its context, and Scrub then returns ErrClosed. For the server.
func (s *Store) Scrub(ctx context.Context, name string, pace func(ctx context.Context, bytes int) error) error {
	return s.damage.Scrub(ctx, name, pace)
}
