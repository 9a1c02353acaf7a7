package diskio

import (
	"errors"
	"os"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The parts of the io_uring interface that reads need; see io_uring_setup(2) and io_uring_enter(2).
const (
	setupCoopTaskRun = 1 << 8
	opRead           = 22
	enterGetEvents   = 1 << 0
	offsetEntries    = 0x10000000
	// The required features are a single mapping for both rings, and worker threads that belong to
	// the process. Linux 5.12 has both.
	requiredFeatures = 1<<0 | 1<<9
)

type ringParams struct {
	sqEntries, cqEntries uint32
	flags                uint32
	_                    [2]uint32
	features             uint32
	_                    [4]uint32
	sq                   struct {
		head, tail uint32
		_          [4]uint32
		array      uint32
		_          [3]uint32
	}
	cq struct {
		head, tail uint32
		_          [3]uint32
		entries    uint32
		_          [4]uint32
	}
}

type submission struct {
	op       uint8
	_        [3]uint8
	fd       int32
	offset   uint64
	address  uint64
	length   uint32
	_        uint32
	userData uint64
	_        [3]uint64
}

type completion struct {
	userData uint64
	result   int32
	_        uint32
}

// ring is a Queue on io_uring. The rings have space for Depth requests, so neither overflows.
//
// The kernel posts a completion from the thread that has submitted the read, and cannot do so while
// that thread is in fsync or another uninterruptible call. The goroutine is therefore locked to its
// thread while reads are in flight, which keeps other goroutines off that thread.
type ring struct {
	fd                             int
	mappings                       [][]byte
	sqHead, sqTail, cqHead, cqTail *atomic.Uint32
	submissions                    []submission
	completions                    []completion

	// inFlight keeps the buffers reachable while the kernel writes to them.
	inFlight [Depth]*Request
	free     []uint64   // indexes of inFlight
	added    []*Request // requests added since the last Submit
	done     []*Request // finished and not yet reaped, oldest first
}

func newRing() (Queue, error) {
	// Cooperative completion saves an interprocessor interrupt per read. It needs Linux 5.19.
	p := ringParams{flags: setupCoopTaskRun}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, Depth, uintptr(unsafe.Pointer(&p)), 0)
	if errno == unix.EINVAL {
		p = ringParams{}
		fd, _, errno = unix.Syscall(unix.SYS_IO_URING_SETUP, Depth, uintptr(unsafe.Pointer(&p)), 0)
	}
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	r := &ring{fd: int(fd)}
	if err := r.mapRings(&p); err != nil {
		r.Close()
		return nil, err
	}
	// A seccomp filter may permit the setup and nothing else.
	if errno := r.enter(0, 0); errno != 0 {
		r.Close()
		return nil, os.NewSyscallError("io_uring_enter", errno)
	}
	for i := range uint64(Depth) {
		r.free = append(r.free, i)
	}
	return r, nil
}

func (r *ring) mapRings(p *ringParams) error {
	if p.features&requiredFeatures != requiredFeatures {
		return errors.New("the kernel is older than Linux 5.12")
	}
	ringBytes := max(p.sq.array+4*p.sqEntries, p.cq.entries+uint32(unsafe.Sizeof(completion{}))*p.cqEntries)
	for _, m := range [][2]uint32{{0, ringBytes}, {offsetEntries, uint32(unsafe.Sizeof(submission{})) * p.sqEntries}} {
		b, err := unix.Mmap(r.fd, int64(m[0]), int(m[1]), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
		if err != nil {
			return os.NewSyscallError("mmap", err)
		}
		r.mappings = append(r.mappings, b)
	}
	at := func(offset uint32) unsafe.Pointer { return unsafe.Pointer(&r.mappings[0][offset]) }
	r.sqHead, r.sqTail = (*atomic.Uint32)(at(p.sq.head)), (*atomic.Uint32)(at(p.sq.tail))
	r.cqHead, r.cqTail = (*atomic.Uint32)(at(p.cq.head)), (*atomic.Uint32)(at(p.cq.tail))
	r.completions = unsafe.Slice((*completion)(at(p.cq.entries)), p.cqEntries)
	r.submissions = unsafe.Slice((*submission)(unsafe.Pointer(&r.mappings[1][0])), p.sqEntries)
	array := unsafe.Slice((*uint32)(at(p.sq.array)), p.sqEntries)
	for i := range array {
		array[i] = uint32(i)
	}
	return nil
}

func (r *ring) enter(submit, await uint32) unix.Errno {
	flags := uintptr(0)
	if await > 0 {
		flags = enterGetEvents
	}
	_, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(submit), uintptr(await), flags, 0, 0)
	return errno
}

func (r *ring) submissionAt(position uint32) *submission {
	return &r.submissions[int(position)&(len(r.submissions)-1)]
}

func (r *ring) Add(req *Request) {
	if req.file.fd < 0 {
		req.Read()
		r.done = append(r.done, req)
		return
	}
	if len(r.free) == Depth {
		runtime.LockOSThread()
	}
	index := r.free[len(r.free)-1]
	r.free, r.inFlight[index] = r.free[:len(r.free)-1], req
	r.added = append(r.added, req)
	*r.submissionAt(r.sqTail.Load()) = submission{
		op:       opRead,
		fd:       int32(req.file.fd),
		offset:   uint64(req.offset),
		address:  uint64(uintptr(unsafe.Pointer(unsafe.SliceData(req.buf)))),
		length:   uint32(len(req.buf)),
		userData: index,
	}
	r.sqTail.Add(1)
}

func (r *ring) Submit() {
	if len(r.added) == 0 {
		return
	}
	for tail := r.sqTail.Load(); r.sqHead.Load() != tail; {
		if errno := r.enter(tail-r.sqHead.Load(), 0); errno != 0 && errno != unix.EINTR {
			// The kernel has not consumed these submissions, so they can be withdrawn.
			for ; tail != r.sqHead.Load(); tail-- {
				r.complete(r.submissionAt(tail-1).userData, -int32(errno))
			}
			r.sqTail.Store(tail)
		}
	}
	// Reads that the page cache serves finish during the submission.
	r.collect()
	for _, req := range r.added {
		req.Waited = req.Data == nil || req.file.Direct()
	}
	clear(r.added)
	r.added = r.added[:0]
}

func (r *ring) collect() {
	head, tail := r.cqHead.Load(), r.cqTail.Load()
	for ; head != tail; head++ {
		c := &r.completions[int(head)&(len(r.completions)-1)]
		r.complete(c.userData, c.result)
	}
	r.cqHead.Store(head)
}

func (r *ring) complete(index uint64, result int32) {
	req := r.inFlight[index]
	r.inFlight[index], r.free = nil, append(r.free, index)
	if len(r.free) == Depth {
		runtime.UnlockOSThread()
	}
	req.finishSyscall(int64(result))
	r.done = append(r.done, req)
}

func (r *ring) Ready() bool { return len(r.done) > 0 || r.cqHead.Load() != r.cqTail.Load() }

func (r *ring) Reap(wait bool) *Request {
	for len(r.done) == 0 {
		if r.Ready() {
			r.collect()
		} else if wait {
			_ = r.enter(0, 1) // interrupted, or finished
		} else {
			return nil
		}
	}
	return popFirst(&r.done)
}

func (r *ring) Fd() int { return r.fd }

func (r *ring) Method() Method { return Uring }

func (r *ring) Close() {
	for _, b := range r.mappings {
		_ = unix.Munmap(b)
	}
	_ = unix.Close(r.fd)
}
