package main

import (
	"os"
	"path/filepath"
	"syscall"
)

// keepBinaries makes the go command store the test binaries in dir, and reuse those that are up to
// date. Its own cache holds no binaries, so it would link each of them in every run.
//
// Checkouts share the directory. A run that cannot lock it links its own binaries, because the
// other run might replace one between the check and its start.
func (r *runner) keepBinaries(dir string) (release func(), err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	const writable = 2 // W_OK
	if err := syscall.Access(dir, writable); err != nil {
		return nil, &os.PathError{Op: "access", Path: dir, Err: err}
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
		r.flags = append(r.flags, "-o="+dir)
	}
	return func() { lock.Close() }, nil
}
