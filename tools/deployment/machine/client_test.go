//go:build deployment && linux

package machine

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// client opens connections to one node or proxy.
type client func() (*wire.Conn, error)

// clientIn returns a client of an IP address and port in the network namespace of a process.
func clientIn(t *testing.T, pid int, addr string) client {
	t.Helper()
	open := func(path string) int {
		f, err := os.Open(path)
		check(t, err)
		t.Cleanup(func() { f.Close() })
		return int(f.Fd())
	}
	outside, inside := open("/proc/thread-self/ns/net"), open(fmt.Sprintf("/proc/%d/ns/net", pid))
	return func() (*wire.Conn, error) {
		// A socket stays in the namespace of the thread that created it. Dialing a single IP
		// address does not leave this goroutine.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		if err := unix.Setns(inside, unix.CLONE_NEWNET); err != nil {
			return nil, err
		}
		conn, err := net.DialTimeout("tcp", addr, timeout)
		if err := unix.Setns(outside, unix.CLONE_NEWNET); err != nil {
			panic(err)
		}
		if err != nil {
			return nil, err
		}
		return wire.NewConn(conn), nil
	}
}

func (c client) try(args ...string) (string, error) {
	conn, err := c()
	if err != nil {
		return "", err
	}
	defer conn.Close()
	v, err := conn.Must(args...)
	return v.Text, err
}

func (c client) do(t *testing.T, args ...string) string {
	t.Helper()
	text, err := c.try(args...)
	check(t, err)
	return text
}

// awaitReady waits until reads succeed.
func (c client) awaitReady(t *testing.T) {
	t.Helper()
	poll.Succeeds(t, timeout, func() error {
		_, err := c.try("GET", "key")
		return err
	})
}

// writer sets numbered keys in the background. It repeats each write until it is acknowledged.
type writer struct {
	acknowledged atomic.Int64
	stop         func()
}

func startWriter(t *testing.T, c client) *writer {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	w := &writer{stop: func() {
		cancel()
		running.Wait()
	}}
	t.Cleanup(w.stop)
	running.Go(func() {
		for wake.Sleep(ctx, 10*time.Millisecond) == nil {
			n := strconv.FormatInt(w.acknowledged.Load(), 10)
			if _, err := c.try("SET", "key:"+n, n); err == nil {
				w.acknowledged.Add(1)
			}
		}
	})
	w.awaitProgress(t)
	return w
}

func (w *writer) awaitProgress(t *testing.T) {
	t.Helper()
	want := w.acknowledged.Load() + 50
	poll.Within(t, "writes are acknowledged", timeout, func() bool { return w.acknowledged.Load() >= want })
}

// verify stops the writer, and reads every acknowledged write from c.
func (w *writer) verify(t *testing.T, c client) {
	t.Helper()
	w.stop()
	c.awaitReady(t)
	for i := range w.acknowledged.Load() {
		n := strconv.FormatInt(i, 10)
		if got := c.do(t, "GET", "key:"+n); got != n {
			t.Fatalf("acknowledged write %d of %d reads as %q", i, w.acknowledged.Load(), got)
		}
	}
}
