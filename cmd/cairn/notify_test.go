package main

import (
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

const alive = "WATCHDOG=1"

// TestNotify acts as systemd. The node stays in the foreground despite daemonize, reports
// readiness, pings the watchdog and reports its shutdown.
func TestNotify(t *testing.T) {
	path := testnode.SocketPath(t)
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "100000")
	n := testnode.StartCairn(t, "--supervised", "systemd", "--daemonize", "yes")
	expect := func(want ...string) {
		t.Helper()
		if err := socket.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
			t.Fatal(err)
		}
		message := make([]byte, 4096)
		size, err := socket.Read(message)
		for err == nil && want[0] != alive && string(message[:size]) == alive {
			size, err = socket.Read(message)
		}
		for _, w := range want {
			if err != nil || !strings.Contains("\n"+string(message[:size])+"\n", "\n"+w) {
				t.Errorf("systemd received %q (%v), want %s", message[:size], err, w)
			}
		}
	}
	expect("READY=1\n", "STATUS=Ready")
	expect(alive)
	expect(alive)
	// The node blocks if the socket's queue is full, so read while it shuts down.
	if err := n.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	expect("STATUS=Waiting for replicas", "EXTEND_TIMEOUT_USEC=")
	expect("STOPPING=1\n", "STATUS=Stopping: ", "EXTEND_TIMEOUT_USEC=")
	if err := n.Wait(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
}
