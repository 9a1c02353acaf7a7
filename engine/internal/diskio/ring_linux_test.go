package diskio

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// TestRingKeepsItsThread checks that no other goroutine runs on a thread that has a read in flight.
// If that goroutine called fsync, the read would not complete until the call returns.
func TestRingKeepsItsThread(t *testing.T) {
	q, err := NewQueue(Uring, nil)
	if err != nil {
		t.Logf("this system forbids io_uring: %v", err)
		return
	}
	defer q.Close()
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = unix.Close(pipe[0]), unix.Close(pipe[1]) }()
	var r Request
	r.Prepare(&File{fd: pipe[0], alignment: 1}, make([]byte, 1), 0, 1)
	q.Add(&r)
	q.Submit() // the read stays in flight until the pipe has data
	submitter := unix.Gettid()
	for range 100 {
		other := make(chan int)
		go func() { other <- unix.Gettid() }()
		if <-other == submitter {
			t.Error("another goroutine ran on the submitting thread")
			break
		}
		runtime.Gosched()
	}
	if _, err := unix.Write(pipe[1], []byte{1}); err != nil {
		t.Fatal(err)
	}
	if err := q.Reap(true).Err; err != nil {
		t.Error(err)
	}
}
