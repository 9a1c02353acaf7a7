package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// dirBackend stores objects as files. An object is written to a temporary file in the same
// directory, synced and renamed, so partial objects are never visible. os.Root confines names and
// links to the directory. The root is opened for each call, so that an idle node does not prevent
// the file system from being unmounted.
type dirBackend struct{ dir string }

const (
	// tempPrefix is the prefix of temporary files. No object name starts with a dot.
	tempPrefix = ".put-"
	// leftoverAge is the age at which a listing removes a temporary file.
	leftoverAge = 24 * time.Hour
)

func newDirBackend(u *url.URL) (*dirBackend, error) {
	if u.Host != "" || !strings.HasPrefix(u.Path, "/") {
		return nil, errors.New("a directory URL must be file:///path, with three slashes")
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("a directory URL takes no parameters; write %3F for ? and %23 for #")
	}
	return &dirBackend{dir: filepath.Clean(filepath.FromSlash(u.Path))}, nil
}

func (f *dirBackend) String() string {
	return (&url.URL{Scheme: "file", Path: filepath.ToSlash(f.dir)}).String()
}

func (f *dirBackend) open() (*os.Root, error) {
	root, err := os.OpenRoot(f.dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, fmt.Errorf("%w: %s", ErrNoBucket, f.dir)
	}
	return root, mapFileError(err)
}

// mapFileError wraps a file system error in the corresponding error of this package.
func mapFileError(err error) error {
	var kind error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		kind = ErrNotFound
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		kind = ErrDenied
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		kind = ErrFull
	default:
		return err
	}
	return fmt.Errorf("%w: %w", kind, err)
}

func (f *dirBackend) put(ctx context.Context, t *retrier, name string, r io.Reader, size int64) (at time.Time, err error) {
	seeker, canRetry := r.(io.Seeker)
	var start int64
	if canRetry {
		if start, err = seeker.Seek(0, io.SeekCurrent); err != nil {
			canRetry = false // for example an os.File that is a pipe
		}
	}
	first := true
	err = t.do(ctx, func() error {
		if !first {
			if _, err := seeker.Seek(start, io.SeekStart); err != nil {
				return permanentError{err}
			}
		}
		first = false
		if at, err = f.write(ctx, name, r, size); err != nil && !canRetry {
			return permanentError{err}
		}
		return err
	})
	return at, err
}

func (f *dirBackend) write(ctx context.Context, name string, r io.Reader, size int64) (time.Time, error) {
	root, err := f.open()
	if err != nil {
		return time.Time{}, err
	}
	defer root.Close()
	tmp := path.Join(path.Dir(name), fmt.Sprintf("%s%016x", tempPrefix, rand.Uint64()))
	file, err := create(root, tmp)
	if err != nil {
		return time.Time{}, mapFileError(err)
	}
	at, err := fill(ctx, file, r, size)
	if err == nil {
		err = mapFileError(root.Rename(tmp, name))
	}
	if err != nil {
		_ = root.Remove(tmp)
		return time.Time{}, err
	}
	return at, mapFileError(syncDir(root, path.Dir(name)))
}

// fill writes, syncs and closes a file, and returns its modification time.
func fill(ctx context.Context, file *os.File, r io.Reader, size int64) (at time.Time, err error) {
	defer func() {
		if cerr := file.Close(); err == nil {
			err = mapFileError(cerr)
		}
	}()
	if err := copyExactly(ctx, file, r, size); err != nil {
		return at, err
	}
	if err := file.Sync(); err != nil {
		return at, mapFileError(err)
	}
	info, err := file.Stat()
	if err != nil {
		return at, mapFileError(err)
	}
	return info.ModTime(), nil
}

// copyExactly copies size bytes, in chunks large enough for encrypting readers. It starts writeback
// after each chunk, because the database's own syncs would otherwise wait for an entire large file.
func copyExactly(ctx context.Context, file *os.File, r io.Reader, size int64) error {
	buf := make([]byte, min(size+1, 256<<10))
	for done := int64(0); ; {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		n, err := io.ReadFull(r, buf)
		done += int64(n)
		if done > size {
			return permanentError{fmt.Errorf("input is longer than the declared %d bytes", size)}
		}
		if _, werr := file.Write(buf[:n]); werr != nil {
			return mapFileError(werr)
		}
		startWriteback(file, done-int64(n), int64(n))
		switch {
		case err == nil:
		case !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
			return permanentError{fmt.Errorf("reading the upload's input: %w", err)}
		case done < size:
			return permanentError{fmt.Errorf("%d bytes instead of the declared %d", done, size)}
		default:
			return nil
		}
	}
}

// create creates a file and its parent directories. It retries because a concurrent Delete may
// remove an empty directory.
func create(root *os.Root, name string) (file *os.File, err error) {
	for range 100 {
		file, err = root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		if !errors.Is(err, fs.ErrNotExist) {
			return file, err
		}
		if err := mkdirAll(root, path.Dir(name)); err != nil {
			return nil, err
		}
	}
	return nil, err
}

// mkdirAll creates a directory and its parents, and syncs each new entry.
func mkdirAll(root *os.Root, dir string) error {
	if dir == "." {
		return nil
	}
	err := root.Mkdir(dir, 0o755)
	if errors.Is(err, fs.ErrNotExist) {
		if err := mkdirAll(root, path.Dir(dir)); err != nil {
			return err
		}
		err = root.Mkdir(dir, 0o755)
	}
	if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) { // created or removed concurrently
		return nil
	}
	if err != nil {
		return err
	}
	return syncDir(root, path.Dir(dir))
}

// syncDir syncs a directory's entries. It succeeds if a Delete has removed the directory.
func syncDir(root *os.Root, dir string) error {
	d, err := root.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer d.Close()
	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil // some network file systems do not support syncing directories
	}
	return err
}

func (f *dirBackend) get(_ context.Context, _ *retrier, name string, from, n int64) (io.ReadCloser, error) {
	root, err := f.open()
	if err != nil {
		return nil, err
	}
	defer root.Close()
	file, err := root.Open(name)
	if err != nil {
		return nil, mapFileError(err)
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fs.ErrNotExist
	}
	if err == nil {
		_, err = file.Seek(from, io.SeekStart)
	}
	if err != nil {
		file.Close()
		return nil, mapFileError(err)
	}
	if n < 0 {
		return file, nil
	}
	return struct {
		io.Reader
		io.Closer
	}{io.LimitReader(file, n), file}, nil
}

func (f *dirBackend) remove(ctx context.Context, names []string) error {
	root, err := f.open()
	if err != nil {
		return err
	}
	defer root.Close()
	for _, name := range names {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err := root.Remove(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return mapFileError(err)
		}
		// Remove parent directories that are now empty. Remove fails on the others.
		for dir := path.Dir(name); dir != "." && root.Remove(dir) == nil; dir = path.Dir(dir) {
		}
	}
	return nil
}

func (f *dirBackend) list(ctx context.Context, prefix, after string, fn func(Object) error) error {
	root, err := f.open()
	if err != nil {
		return err
	}
	defer root.Close()
	w := walk{ctx: ctx, root: root, prefix: prefix, after: after, fn: fn, leftovers: time.Now().Add(-leftoverAge)}
	return w.visitDir("")
}

func (f *dirBackend) sweep(ctx context.Context, before time.Time) (int, error) {
	root, err := f.open()
	if err != nil {
		return 0, err
	}
	defer root.Close()
	w := walk{ctx: ctx, root: root, fn: func(Object) error { return nil }, leftovers: before}
	err = w.visitDir("")
	return w.removed, err
}
