package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// faultyLog injects delays and errors into operations on the log's files.
type faultyLog struct {
	failWrites atomic.Bool
	block      atomic.Pointer[chan struct{}] // syncs wait until it is closed
	blocked    atomic.Int64
}

func (f *faultyLog) MaybeError(op errorfs.Op) error {
	if !strings.Contains(op.Path, "log") {
		return nil
	}
	switch op.Kind {
	case errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo:
		if ch := f.block.Load(); ch != nil {
			f.blocked.Add(1)
			<-*ch
			f.blocked.Add(-1)
		}
	case errorfs.OpFileWrite, errorfs.OpFileWriteAt:
		if f.failWrites.Load() {
			return errors.New("injected: no space left on device")
		}
	}
	return nil
}

func (f *faultyLog) String() string { return "faulty log" }

// hold blocks syncs until release is called or the test ends.
func (f *faultyLog) hold(t *testing.T) (release func()) {
	gate := make(chan struct{})
	f.block.Store(&gate)
	release = sync.OnceFunc(func() {
		f.block.Store(nil)
		close(gate)
	})
	t.Cleanup(release)
	return release
}

// send pipelines the commands. The caller reads the replies.
func send(t *testing.T, c *wire.Conn, lines ...string) {
	t.Helper()
	for _, line := range lines {
		c.Send(strings.Fields(line)...)
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
}

// slowSync delays a write's sync until the log classifies the disk as slow, so that the next sync
// does not run on the event loop.
func (f *faultyLog) slowSync(t *testing.T, c *wire.Conn, write string) {
	t.Helper()
	release := f.hold(t)
	send(t, c, write)
	poll.Until(t, "a sync starts", func() bool { return f.blocked.Load() > 0 })
	began := time.Now()
	poll.Until(t, "the sync is slow", func() bool { return time.Since(began) > 5*time.Millisecond })
	release()
	if v, err := c.Receive(); err != nil || v.String() != "+OK" {
		t.Fatalf("%v, %v", v, err)
	}
}

// expectSilence fails if any of the connections receives data.
func expectSilence(t *testing.T, failure string, conns ...*wire.Conn) {
	t.Helper()
	for _, c := range conns {
		_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		if n, err := c.Conn.Read(make([]byte, 1)); n > 0 || err == nil {
			t.Fatal(failure)
		}
	}
}

// With appendfsync always, replies wait for the sync. On a slow disk, other clients are served in
// the meantime, and one sync releases all waiting replies.
func TestRepliesWaitForTheSync(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		fault := &faultyLog{}
		s.store = func(o *engine.Options) {
			o.FS = errorfs.Wrap(vfs.NewMem(), fault)
			o.SyncPolicy = wal.Always
		}
		srv := start(t, s)
		a, b, c := srv.dial(), srv.dial(), srv.dial()
		fault.slowSync(t, a, "SET stable 1")
		release := fault.hold(t)
		send(t, a, "SET k v", "PING")
		poll.Until(t, "a sync starts", func() bool { return fault.blocked.Load() > 0 })
		expect(t, b, "GET stable", `$"1"`)
		expect(t, b, "PING", "+PONG")
		send(t, c, "GET k") // reads data that is not yet durable, so it also waits
		expectSilence(t, "got a reply before the sync", a, c)
		release()
		for _, want := range []string{"+OK", "+PONG"} {
			if v, err := a.Receive(); err != nil || v.String() != want {
				t.Errorf("%v, %v; want %s", v, err, want)
			}
		}
		if v, err := c.Receive(); err != nil || v.String() != `$"v"` {
			t.Errorf("%v, %v", v, err)
		}
	})
}

// With appendfsync everysec, replies wait if a sync is slow, which means that it takes longer than
// the interval that preceded it. Reads of durable data do not wait.
func TestRepliesWaitForASlowSync(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		fault := &faultyLog{}
		s.store = func(o *engine.Options) {
			o.FS = errorfs.Wrap(vfs.NewMem(), fault)
			o.SyncPolicy = wal.EverySec
		}
		srv := start(t, s)
		c := srv.dial()
		expect(t, c, "SET stable 1", "+OK")
		if err := srv.node.Store.Log().Sync(); err != nil {
			t.Fatal(err)
		}
		release := fault.hold(t)
		first, write, read := srv.dial(), srv.dial(), srv.dial()
		send(t, first, "SET k 1") // answered immediately, unless the sync already counts as slow
		poll.Until(t, "a sync starts, so all records are written", func() bool { return fault.blocked.Load() > 0 })
		poll.Until(t, "the sync is slow", func() bool { return srv.node.Store.Stable() < srv.node.Store.End() })
		end := srv.node.Store.End()
		send(t, write, "SET l 1")
		poll.Until(t, "the write has run", func() bool { return srv.node.Store.End() > end })
		send(t, read, "GET l")
		expectSilence(t, "got a reply while the sync hangs", write, read)
		expect(t, c, "GET stable", `$"1"`)
		poll.Until(t, "the delay is counted", func() bool { return srv.node.Store.Log().Stats().Delayed > 0 })
		release()
		for conn, want := range map[*wire.Conn]string{first: "+OK", write: "+OK", read: `$"1"`} {
			if v, err := conn.Receive(); err != nil || v.String() != want {
				t.Errorf("%v, %v; want %s", v, err, want)
			}
		}
	})
}

// If the log cannot be written, each reply in the commit group is replaced with an error. Reads
// still work.
func TestFailedCommitGroup(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		fault := &faultyLog{}
		s.store = func(o *engine.Options) { o.FS = errorfs.Wrap(vfs.NewMem(), fault) }
		srv := start(t, s)
		a, b := srv.dial(), srv.dial()
		expect(t, a, "SET before 1", "+OK")
		fault.failWrites.Store(true)
		a.Send("PING")
		a.Send("SET", "k", "v")
		a.Send("SET", "l", "w")
		a.Send("GET", "k")
		a.Send("ECHO", "last")
		if err := a.Flush(); err != nil {
			t.Fatal(err)
		}
		for i := range 5 {
			v, err := a.Receive()
			if err != nil {
				t.Fatal(err)
			}
			if (i == 1 || i == 2) && !strings.HasPrefix(v.String(), "-MISCONF") {
				t.Errorf("reply %d: %v", i, v)
			}
		}
		expect(t, b, "GET before", `$"1"`)
		if got := do(t, b, "SET x y"); !strings.HasPrefix(got, "-MISCONF") {
			t.Errorf("a later write: %s", got)
		}
	})
}

// Shutdown answers the requests already received and leaks no goroutines.
func TestShutdownDrains(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c, slow := srv.dial(), srv.dial()
		expect(t, c, "PING", "+PONG")
		slow.Send("DEBUG", "SLEEP", "0.3")
		for i := range 100 {
			c.Send("SET", fmt.Sprint(i), "v")
		}
		if err := errors.Join(slow.Flush(), c.Flush()); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "the slow command arrives", func() bool { return srv.node.Stats.Sum(stats.Reads) >= 3 })
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := srv.Shutdown(ctx); err != nil {
			t.Fatal(err)
		}
		if got := readToEnd(t, c); got != strings.Repeat("+OK\r\n", 100) {
			t.Errorf("%q", got)
		}
		if got := readToEnd(t, slow); got != "+OK\r\n" {
			t.Errorf("slow: %q", got)
		}
	})
}

// stopAtDeadline shuts down a server that cannot drain before the deadline.
func stopAtDeadline(t *testing.T, srv *testServer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	var err error
	poll.Until(t, "the server stops", func() bool { // a busy machine may exceed cancelGracePeriod
		err = srv.Shutdown(ctx)
		return !errors.Is(err, ErrBusy)
	})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want the context's error", err)
	}
}

// A peer that does not read cannot delay shutdown beyond the context's deadline.
func TestShutdownDeadline(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c := srv.dial()
		expect(t, c, "SET big "+strings.Repeat("x", 1<<20), "+OK")
		_, _ = c.Write([]byte(strings.Repeat("GET big\r\n", 64)))
		poll.Until(t, "replies are pending", func() bool { return srv.unsent() > 1000 })
		stopAtDeadline(t, srv)
	})
}

// Waiting commands are canceled at the shutdown deadline, and the commands after them do not run.
func TestShutdownInterrupts(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		slow, other := srv.dial(), srv.dial()
		slow.Send("DEBUG", "SLEEP", "600")
		slow.Send("SET", "behind", "1")
		if err := slow.Flush(); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "the slow command runs", func() bool { return runs(srv, "debug") })
		expect(t, other, "SET before 1", "+OK")
		stopAtDeadline(t, srv)
		if got := readToEnd(t, slow); strings.Contains(got, "OK") {
			t.Errorf("%q", got)
		}
		if n := srv.node.Store.DBCounts(0).Keys; n != 1 {
			t.Errorf("%d keys", n)
		}
	})
}

// runs reports whether any client is running the command or ran it last.
func runs(srv *testServer, name string) (found bool) {
	srv.node.Clients.Each(func(s *clients.Client) bool {
		cmd := s.LastCmd.Load()
		found = found || cmd != nil && *cmd == name
		return !found
	})
	return found
}

// Shutdown abandons commands that ignore cancellation, so that the process can exit.
func TestShutdownAbandonsStuckCommands(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		fault := &faultyLog{}
		s.store = func(o *engine.Options) {
			o.FS = errorfs.Wrap(vfs.NewMem(), fault)
			o.SyncPolicy = wal.No // leaves a write for SAVE to sync
		}
		srv := start(t, s)
		c := srv.dial()
		expect(t, c, "SET k v", "+OK")
		fault.hold(t)
		send(t, c, "SAVE")
		poll.Until(t, "the save runs", func() bool { return runs(srv, "save") && fault.blocked.Load() > 0 })
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
		defer cancel()
		if err := srv.Shutdown(ctx); !errors.Is(err, ErrBusy) {
			t.Errorf("%v", err)
		}
	})
}

// A slow command does not delay the replies to earlier requests, whether those ran on the loop or
// on a worker.
func TestRepliesBeforeASlowCommand(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		fault := &faultyLog{}
		s.store = func(o *engine.Options) {
			o.FS = errorfs.Wrap(vfs.NewMem(), fault)
			o.SyncPolicy = wal.No // with everysec, replies wait for a sync that is held for a second
		}
		c := start(t, s).dial()
		for _, slow := range [][]string{{"SAVE"}, {"DEBUG SLEEP 0", "SAVE"}, {"MULTI", "PING", "KEYS *", "EXEC", "SAVE"}} {
			release := fault.hold(t)
			ahead := append([]string{"SET k v", "GET k"}, slow...)
			send(t, c, append(ahead, "PING")...)
			for _, line := range ahead[:len(ahead)-1] {
				if v, err := c.Receive(); err != nil || v.IsError() {
					t.Errorf("%s: %v, %v", line, v, err)
				}
			}
			poll.Until(t, "SAVE blocks", func() bool { return fault.blocked.Load() > 0 })
			release()
			for _, want := range []string{"+OK", "+PONG"} {
				if v, err := c.Receive(); err != nil || v.String() != want {
					t.Errorf("%v, %v; want %s", v, err, want)
				}
			}
		}
	})
}

// Before a connection moves to a worker, only the replies that need no sync are sent. The test
// retries because even those are not always sent early: a contended lock or a preempted loop can
// end the run before it reaches the slow command.
func TestWorkerHandoffHoldsUnsyncedReplies(t *testing.T) {
	t.Parallel()
	fault := &faultyLog{}
	srv := start(t, setup{store: func(o *engine.Options) {
		o.FS = errorfs.Wrap(vfs.NewMem(), fault)
		o.SyncPolicy = wal.Always
	}})
	c := srv.dial()
	timeout := c.Timeout
	poll.Until(t, "a reply that needs no sync is sent early", func() bool {
		fault.slowSync(t, c, "SET stable 1")
		release := fault.hold(t)
		send(t, c, "GET stable", "SET k v", "PING", "DEBUG SLEEP 0")
		replies := []string{`$"1"`, "+OK", "+PONG", "+OK"}
		c.Timeout = time.Second
		first, err := c.Receive()
		c.Timeout = timeout
		early := err == nil
		if early {
			if first.String() != replies[0] {
				t.Fatalf("got %v, want %s", first, replies[0])
			}
			replies = replies[1:]
		}
		expectSilence(t, "got a reply before the sync", c)
		release()
		for _, want := range replies {
			if v, err := c.Receive(); err != nil || v.String() != want {
				t.Fatalf("got %v, %v; want %s", v, err, want)
			}
		}
		return early
	})
}

func TestShutdownBeforeServe(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{noServe: true})
	if err := srv.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := srv.Serve(); !errors.Is(err, ErrClosed) || srv.started.Load() {
		t.Errorf("got %v, started %v", err, srv.started.Load())
	}
}
