package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A FileInspector finds the store files that were already corrupt when they were uploaded, which
// the checksums of their objects cannot show.
type FileInspector struct {
	Opener *repo.Opener

	mu sync.Mutex
	// Unchecked counts the files that neither their node nor Inspect has verified, for lack of the
	// private key or of temporary disk space. Reason is the error for one of them.
	Unchecked int
	Reason    error
}

// Inspect is a repo.Inspector.
func (x *FileInspector) Inspect(ctx context.Context, f repo.StoredFile, object io.Reader) error {
	if engine.IsIndexFile(f.Name) {
		return nil // a restore omits corrupt indexes
	}
	err := x.verifyCopy(ctx, f, object)
	if errors.Is(err, engine.ErrCorrupt) {
		return fmt.Errorf("%w: the node uploaded a corrupt %s: %w", repo.ErrCorrupt, f.Name, err)
	}
	if err != nil && !f.Verified {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.Unchecked, x.Reason = x.Unchecked+1, err
	}
	return ctx.Err()
}

// verifyCopy uses a temporary file, because verification needs random access.
func (x *FileInspector) verifyCopy(ctx context.Context, f repo.StoredFile, content io.Reader) (err error) {
	if f.Encrypted {
		if content, err = x.Opener.Open(content); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp("", "cairn-verify-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file, err := os.Create(filepath.Join(dir, filepath.Base(f.Name)))
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	return engine.VerifyFile(ctx, vfs.Default, file.Name())
}
