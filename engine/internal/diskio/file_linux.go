package diskio

import (
	"slices"

	"golang.org/x/sys/unix"
)

func (f *File) useDescriptor() {
	f.fd, f.alignment = int(f.file.Fd()), maxAlignment
	var st unix.Statx_t
	if unix.Statx(f.fd, "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN, &st) != nil || st.Mask&unix.STATX_DIOALIGN == 0 {
		return // Linux before 6.1 does not report it
	}
	if a := int(max(st.Dio_offset_align, st.Dio_mem_align)); a > 0 && a < maxAlignment {
		f.alignment = a
	} else if a > maxAlignment {
		f.fd = -1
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
		f.direct.Store(on)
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

// readCached performs the request if the page cache can serve it, and reports whether it did.
func (r *Request) readCached() bool {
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
