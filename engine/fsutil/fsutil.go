// Package fsutil writes files durably. It is not a stable API.
package fsutil

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TempSuffix is appended to the name of the temporary file of ReplaceFile. A crash can leave that
// file behind, and the next call overwrites it.
const TempSuffix = ".tmp"

// ReadFile returns the content of a file.
func ReadFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(f)
	return content, errors.Join(err, f.Close())
}

// WriteFile creates or truncates a file, and syncs its content. The directory entry is not durable
// until SyncDir.
func WriteFile(fs vfs.FS, path string, content []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return SyncAndClose(f, err)
}

// ReplaceFile replaces or creates a file atomically and durably: a crash leaves either the old or
// the new content.
func ReplaceFile(fs vfs.FS, path string, content []byte) error {
	if err := WriteFile(fs, path+TempSuffix, content); err != nil {
		return err
	}
	return Rename(fs, path+TempSuffix, path)
}

// ReplaceUserFile is like ReplaceFile, for a path that a user has chosen. It calls write to produce
// the content. It follows a symbolic link, and leaves no temporary file if it fails. An existing
// file keeps its owner, its group and their permissions, but other users lose access. A new file
// gets mode.
func ReplaceUserFile(path string, mode os.FileMode, write func(io.Writer) error) error {
	old, err := os.Stat(path)
	if err == nil {
		mode = old.Mode().Perm() &^ otherAccess
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return err
		}
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".partial-")
	if err != nil {
		return fmt.Errorf("cannot create a file in %s: %w", filepath.Dir(path), errors.Unwrap(err))
	}
	if old != nil {
		copyOwner(f, old)
	}
	if err = write(f); err == nil {
		err = f.Chmod(mode) // the file is private until it is complete
	}
	if err = SyncAndClose(f, err); err == nil {
		err = Rename(vfs.Default, f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // report err, not this error
	}
	return err
}

// copyOwner gives f the owner and group of another file, as far as this process may: only root can
// change the owner, but any member can keep the group.
func copyOwner(f *os.File, from os.FileInfo) {
	if st, ok := from.Sys().(*syscall.Stat_t); ok && f.Chown(int(st.Uid), int(st.Gid)) != nil {
		_ = f.Chown(-1, int(st.Gid))
	}
}

// Rename renames a file or directory, and syncs the directory that contains its new name.
func Rename(fs vfs.FS, from, to string) error {
	if err := fs.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(fs, fs.PathDir(to))
}

// Mkdir creates a directory unless it exists. Unlike MkdirAll it fails if the parent is missing, so
// that a node whose data directory has been moved does not create it again.
func Mkdir(fs vfs.FS, dir string, perm os.FileMode) error {
	if _, err := fs.Stat(fs.PathDir(dir)); err != nil {
		return err
	}
	return fs.MkdirAll(dir, perm)
}

// SyncDir makes the entries of a directory durable.
func SyncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return SyncAndClose(d, nil)
}

// File is the part of vfs.File and os.File that SyncAndClose needs.
type File interface {
	io.Closer
	Sync() error
}

// SyncAndClose closes a file. It syncs the file first, unless writing it has failed with writeErr.
func SyncAndClose(f File, writeErr error) error {
	if writeErr == nil {
		writeErr = f.Sync()
	}
	return errors.Join(writeErr, f.Close())
}
