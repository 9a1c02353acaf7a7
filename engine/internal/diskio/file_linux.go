package diskio

import (
	"cmp"
	"slices"

	"golang.org/x/sys/unix"
)

func (f *File) useDescriptor() {
	fd := int(f.file.Fd())
	if a := directAlignment(fd); a <= maxAlignment {
		f.fd, f.alignment = fd, a
	}
}

// directAlignment returns the alignment that direct I/O needs.
func directAlignment(fd int) int {
	var st unix.Statx_t
	if unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN, &st) != nil || st.Mask&unix.STATX_DIOALIGN == 0 {
		return maxAlignment // Linux before 6.1 does not report it
	}
	return cmp.Or(int(max(st.Dio_offset_align, st.Dio_mem_align)), maxAlignment)
}

// openDescriptor opens a file for random reads without a vfs.File, which takes about ten system
// calls to set up. alignment is 0 if it is unknown. After a failure, the caller must use open,
// which returns the error or does without direct I/O.
func (f *File) openDescriptor(name string, alignment int, direct bool) bool {
	flags := unix.O_RDONLY | unix.O_CLOEXEC
	if direct {
		flags |= unix.O_DIRECT
	}
	fd, err := unix.Open(name, flags, 0)
	if err != nil {
		return false
	}
	if alignment == 0 {
		alignment = directAlignment(fd)
	}
	if alignment > maxAlignment {
		_ = unix.Close(fd)
		return false
	}
	f.fd, f.alignment = fd, alignment
	f.noteDirect(direct)
	return true
}

// noteDirect records the mode of the descriptor. Only buffered reads need readahead turned off.
func (f *File) noteDirect(on bool) {
	if f.direct.Store(on); !on && f.file == nil {
		_ = unix.Fadvise(f.fd, 0, 0, unix.FADV_RANDOM)
	}
}

// SetDirect turns direct I/O on or off. It does nothing where the file system lacks direct I/O.
func (f *File) SetDirect(on bool) {
	if f.fd < 0 || f.direct.Load() == on {
		return
	}
	flags := 0
	if on {
		flags = unix.O_DIRECT
	}
	if _, err := unix.FcntlInt(uintptr(f.fd), unix.F_SETFL, flags); err == nil {
		f.noteDirect(on)
	}
}

// readAt issues one system call: after a short read at the end of the file, a second one would be
// unaligned.
func (f *File) readAt(p []byte, offset int64) (int, error) {
	if f.fd < 0 {
		return f.file.ReadAt(p, offset)
	}
	for {
		if n, err := unix.Pread(f.fd, p, offset); err != unix.EINTR {
			return n, err
		}
	}
}

// ReadCached performs the request if the page cache can serve it, and reports whether it did.
func (r *Request) ReadCached() bool {
	if r.file.fd < 0 || r.file.Direct() {
		return false
	}
	n, err := unix.Preadv2(r.file.fd, [][]byte{r.buf}, r.offset, unix.RWF_NOWAIT)
	if err != nil || n < r.skip+r.length {
		return false
	}
	r.finish(n, nil)
	return true
}

// finishSyscall records the result of an asynchronous read: a length, or a negated error number.
func (r *Request) finishSyscall(result int64) {
	if result < 0 {
		r.finish(0, unix.Errno(-result))
	} else {
		r.finish(int(result), nil)
	}
}

func popFirst(list *[]*Request) *Request {
	first := (*list)[0]
	*list = slices.Delete(*list, 0, 1)
	return first
}
