package main

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestShutdownArguments checks that Redis and Cairn reject the same combinations of SHUTDOWN
// arguments with the same errors, and exit on all others.
func TestShutdownArguments(t *testing.T) {
	testnode.Parallel(t)
	redis, cairn := testnode.StartRedis(t), testnode.StartCairn(t)
	words := []string{"NOSAVE", "SAVE", "NOW", "FORCE", "ABORT"}
	requests := [][]string{{"SHUTDOWN", "now", "Now"}, {"SHUTDOWN", "NOW", "x"}, {"SHUTDOWN", ""}}
	for set := range 1 << len(words) {
		request := []string{"SHUTDOWN"}
		for i, word := range words {
			if set&(1<<i) != 0 {
				request = append(request, word)
			}
		}
		requests = append(requests, request)
	}
	for _, request := range requests {
		want, got := shutdownOutcome(t, redis, request), shutdownOutcome(t, cairn, request)
		if got != want {
			t.Errorf("%q: Cairn %s, Redis %s", request, got, want)
		}
	}
}

// shutdownOutcome sends a SHUTDOWN request, returns the outcome, and restarts the node if it
// exited.
func shutdownOutcome(t *testing.T, n *testnode.Node, request []string) string {
	t.Helper()
	if v, err := n.Do(request...); err == nil {
		return "answers " + v.String()
	}
	if err := n.Wait(deadline(t, waitTimeout)); err != nil {
		t.Fatalf("%q: %v", request, err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	return "ends"
}

// TestShutdownWaitsForReplicas runs the same shutdown scenarios on Redis and Cairn, each with a
// hung replica.
func TestShutdownWaitsForReplicas(t *testing.T) {
	testnode.Parallel(t)
	for name, start := range map[string]func(testing.TB, ...string) *testnode.Node{
		"redis": testnode.StartRedis, "cairn": testnode.StartCairn,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			args := []string{"--shutdown-timeout", "600"}
			if name == "redis" { // Redis waits for more replicas before a full sync
				args = append(args, "--repl-diskless-sync-delay", "0")
			}
			s := &shutdownScenario{t: t, primary: start(t, args...), replica: start(t)}
			follow(t, s.replica, s.primary)
			s.abort()
			s.abortSignal()
			s.catchUp()
			s.now()
			s.timeOut()
		})
	}
}

// shutdownScenario is a primary whose replica hangs during shutdown.
type shutdownScenario struct {
	t                *testing.T
	primary, replica *testnode.Node
	written          int
}

// lag makes the replica fall behind by one write.
func (s *shutdownScenario) lag() {
	s.t.Helper()
	poll.Succeeds(s.t, waitTimeout, func() error {
		if info, err := s.replica.Info("replication"); err != nil || info["master_link_status"] != "up" {
			return fmt.Errorf("the replica's link is %q, %v", info["master_link_status"], err)
		}
		return sameEnd(s.primary, s.replica)
	})
	if err := s.replica.Pause(); err != nil {
		s.t.Fatal(err)
	}
	s.written++
	do(s.t, s.primary.Port, "SET", "last", strconv.Itoa(s.written))
}

func (s *shutdownScenario) resume() {
	s.t.Helper()
	if err := s.replica.Resume(); err != nil {
		s.t.Fatal(err)
	}
}

// send sends a request without waiting for the reply.
func (s *shutdownScenario) send(request string) *wire.Conn {
	s.t.Helper()
	conn, err := s.primary.Dial()
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	if err := conn.Send(strings.Fields(request)...); err != nil {
		s.t.Fatal(err)
	}
	if err := conn.Flush(); err != nil {
		s.t.Fatal(err)
	}
	return conn
}

// blocked polls until the given number of clients is blocked.
func (s *shutdownScenario) blocked(clients int) {
	s.t.Helper()
	poll.Succeeds(s.t, waitTimeout, func() error {
		info, err := s.primary.Info("clients")
		if err == nil && info["blocked_clients"] != strconv.Itoa(clients) {
			err = fmt.Errorf("got %s blocked clients, want %d", info["blocked_clients"], clients)
		}
		return err
	})
}

// awaitWaiting polls until the primary waits for its replica.
func (s *shutdownScenario) awaitWaiting() {
	s.t.Helper()
	poll.Until(s.t, "the node waits for its replica", func() bool {
		info, err := s.primary.Info("server")
		return err == nil && info["shutdown_in_milliseconds"] != ""
	})
}

func (s *shutdownScenario) expect(conn *wire.Conn, want string) {
	s.t.Helper()
	if v, err := conn.Receive(); err != nil || v.Text != want {
		s.t.Errorf("got %s (%v), want %s", v, err, want)
	}
}

func (s *shutdownScenario) expectReply(want string, request ...string) {
	s.t.Helper()
	if v := do(s.t, s.primary.Port, request...); v.Text != want {
		s.t.Errorf("%q: got %s, want %s", request, v, want)
	}
}

const (
	abortedShutdown = "ERR Errors trying to SHUTDOWN. Check logs."
	noShutdown      = "ERR No shutdown in progress."
)

// abort checks that while the node waits, reads are served, writes block, and another SHUTDOWN
// does not end the wait. SHUTDOWN ABORT does.
func (s *shutdownScenario) abort() {
	s.lag()
	stops := []*wire.Conn{s.send("SHUTDOWN")}
	s.awaitWaiting()
	stops = append(stops, s.send("SHUTDOWN NOW FORCE"), s.send("SHUTDOWN NOSAVE"))
	write := s.send("SET held 1")
	s.blocked(len(stops) + 1)
	s.expectReply("", "GET", "held")
	s.expectReply(strconv.Itoa(s.written), "GET", "last")
	s.expectReply("OK", "SHUTDOWN", "ABORT")
	for _, conn := range stops {
		s.expect(conn, abortedShutdown)
	}
	s.expect(write, "OK")
	s.expectReply("1", "GET", "held")
	s.expectReply(noShutdown, "SHUTDOWN", "ABORT")
	s.resume()
}

// abortSignal checks that a shutdown by signal can also be aborted, repeatedly.
func (s *shutdownScenario) abortSignal() {
	s.lag()
	for range 2 {
		if err := s.primary.Signal(syscall.SIGTERM); err != nil {
			s.t.Fatal(err)
		}
		s.awaitWaiting()
		s.expectReply("OK", "SHUTDOWN", "ABORT")
		s.expectReply("OK", "SET", "after", "abort")
	}
	s.resume()
}

// catchUp checks that the node exits once the replica has caught up.
func (s *shutdownScenario) catchUp() {
	s.lag()
	stop := s.send("SHUTDOWN")
	s.awaitWaiting()
	s.resume()
	s.awaitExit(stop)
	if v := do(s.t, s.replica.Port, "GET", "last"); v.Text != strconv.Itoa(s.written) {
		s.t.Errorf("the replica has %s, want %d", v, s.written)
	}
}

// now checks that SHUTDOWN NOW does not wait.
func (s *shutdownScenario) now() {
	s.lag()
	s.awaitExit(s.send("SHUTDOWN NOW"))
	s.resume()
}

// timeOut checks that the node waits for shutdown-timeout despite a SIGTERM, and applies no blocked
// write.
func (s *shutdownScenario) timeOut() {
	s.lag()
	const timeout = 4 // seconds; the test must observe the wait within this time
	s.expectReply("OK", "CONFIG", "SET", "shutdown-timeout", strconv.Itoa(timeout))
	began := time.Now()
	stop := s.send("SHUTDOWN")
	s.awaitWaiting()
	if err := s.primary.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	write := s.send("SET late 1")
	s.blocked(2)
	s.awaitExit(stop)
	if took := time.Since(began); took < timeout*time.Second-100*time.Millisecond {
		s.t.Errorf("exited after only %v", took)
	}
	if v, err := write.Receive(); err == nil && !v.IsError() { // Redis closes the connection
		s.t.Errorf("a blocked write got the reply %s", v)
	}
	s.expectReply("", "GET", "late")
	s.resume()
}

// awaitExit waits for the primary to exit without replying, and restarts it.
func (s *shutdownScenario) awaitExit(stop *wire.Conn) {
	s.t.Helper()
	if v, err := stop.Receive(); err == nil {
		s.t.Errorf("SHUTDOWN: got %s, want no reply", v)
	}
	if err := s.primary.Wait(deadline(s.t, waitTimeout)); err != nil {
		s.t.Fatal(err)
	}
	if err := s.primary.Start(); err != nil {
		s.t.Fatal(err)
	}
}
