//go:build !linux

package diskio

import "errors"

func (f *File) useDescriptor() {}

// SetDirect does nothing: direct I/O is used on Linux only.
func (f *File) SetDirect(bool) {}

func (f *File) readAt(p []byte, offset int64) (int, error) { return f.file.ReadAt(p, offset) }

// ReadCached reports that the request may have to wait for the device.
func (r *Request) ReadCached() bool { return false }

func newRing() (Queue, error) { return nil, errors.ErrUnsupported }

func newAIO() (Queue, error) { return nil, errors.ErrUnsupported }

func (f *File) openDescriptor(string, int, bool) bool { return false }
