package diskio

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// controlBlock is struct iocb on a little-endian machine; see io_submit(2). A zero opcode is a
// read.
type controlBlock struct {
	userData uint64
	_        [12]byte
	fd       uint32
	address  uint64
	length   uint64
	offset   int64
	_        uint64
	flags    uint32
	eventFd  uint32
}

// flagEventFd makes the kernel signal controlBlock.eventFd when the read has finished.
const flagEventFd = 1

// aioEvent is struct io_event.
type aioEvent struct {
	userData, _ uint64
	result, _   int64
}

// aio is a Queue on Linux's native asynchronous I/O, which containers permit even where they forbid
// io_uring. That interface is asynchronous only with direct I/O, so other reads go to a pool.
type aio struct {
	context    uintptr
	eventFd    int
	pool       *pool
	preferPool bool

	// inFlight keeps the buffers reachable while the kernel writes to them.
	inFlight [Depth]*Request
	blocks   [Depth]controlBlock // same indexes as inFlight
	events   [Depth]aioEvent
	free     []int
	added    []*controlBlock
	done     []*Request // finished and not yet reaped, oldest first
}

func newAIO() (Queue, error) {
	q := &aio{}
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, Depth, uintptr(unsafe.Pointer(&q.context)), 0); errno != 0 {
		return nil, os.NewSyscallError("io_setup", errno)
	}
	var err error
	if q.eventFd, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
		_, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, q.context, 0, 0)
		return nil, os.NewSyscallError("eventfd", err)
	}
	q.pool = newPool(func() { _, _ = unix.Write(q.eventFd, []byte{1, 0, 0, 0, 0, 0, 0, 0}) })
	for i := range Depth {
		q.free = append(q.free, i)
	}
	return q, nil
}

func (q *aio) Add(r *Request) {
	if !r.file.Direct() {
		q.pool.Add(r)
		return
	}
	i := q.free[len(q.free)-1]
	q.free, q.inFlight[i], r.Waited = q.free[:len(q.free)-1], r, true
	q.blocks[i] = controlBlock{
		userData: uint64(i),
		fd:       uint32(r.file.fd),
		address:  uint64(uintptr(unsafe.Pointer(unsafe.SliceData(r.buf)))),
		length:   uint64(len(r.buf)),
		offset:   r.offset,
		flags:    flagEventFd,
		eventFd:  uint32(q.eventFd),
	}
	q.added = append(q.added, &q.blocks[i])
}

func (q *aio) Submit() {
	for rest := q.added; len(rest) > 0; {
		n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, q.context, uintptr(len(rest)), uintptr(unsafe.Pointer(&rest[0])))
		if errno != 0 { // the error belongs to the first read
			q.complete(rest[0].userData, -int64(errno))
			n = 1
		}
		rest = rest[n:]
	}
	q.added = q.added[:0]
	q.pool.Submit()
}

func (q *aio) complete(index uint64, result int64) {
	r := q.inFlight[index]
	q.inFlight[index], q.free = nil, append(q.free, int(index))
	r.finishSyscall(result)
	q.done = append(q.done, r)
}

func (q *aio) Ready() bool {
	if len(q.done) == 0 && len(q.free) < Depth {
		var noWait unix.Timespec
		n, _, errno := unix.RawSyscall6(unix.SYS_IO_GETEVENTS, q.context, 0, Depth,
			uintptr(unsafe.Pointer(&q.events[0])), uintptr(unsafe.Pointer(&noWait)), 0)
		for i := uintptr(0); errno == 0 && i < n; i++ {
			q.complete(q.events[i].userData, q.events[i].result)
		}
	}
	return len(q.done) > 0 || q.pool.Ready()
}

func (q *aio) Reap(wait bool) *Request {
	for !q.Ready() {
		if !wait {
			return nil
		}
		var count [8]byte
		_, _ = unix.Read(q.eventFd, count[:])
	}
	// The two sources alternate, so that neither can starve the other.
	if q.preferPool = !q.preferPool; q.pool.Ready() && (q.preferPool || len(q.done) == 0) {
		return q.pool.Reap(false)
	}
	return popFirst(&q.done)
}

func (q *aio) Fd() int { return q.eventFd }

func (q *aio) Method() Method { return AIO }

func (q *aio) Close() {
	q.pool.Close()
	_, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, q.context, 0, 0)
	_ = unix.Close(q.eventFd)
}
