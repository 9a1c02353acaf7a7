package installtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// service is a node or proxy that runs with its systemd unit's user and command.
type service struct {
	t    *testing.T
	cmd  *exec.Cmd
	addr string
}

// start runs the node as systemd would, and waits for its readiness notification.
func (m *machine) start(port int) *service {
	m.t.Helper()
	name := fmt.Sprintf("@cairn-installtest-%d-%d", os.Getpid(), port)
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
	if err != nil {
		m.t.Fatal(err)
	}
	defer socket.Close()
	s := m.launch(port, "NOTIFY_SOCKET="+name)
	if err := socket.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		m.t.Fatal(err)
	}
	message := make([]byte, 4096)
	if n, err := socket.Read(message); err != nil || !strings.HasPrefix(string(message[:n]), "READY=1\n") {
		m.t.Fatalf("systemd received %q, %v\n%s", message[:n], err, m.run("cat /var/log/cairn/cairn.log"))
	}
	return s
}

// launch starts the unit's command.
func (m *machine) launch(port int, env ...string) *service {
	m.t.Helper()
	unit := m.run("cat /usr/lib/systemd/system/cairn.service")
	return m.spawn(port, "exec "+commandLine(m.t, unit), env...)
}

// commandLine returns a shell command that runs the unit's command as the unit's user.
func commandLine(t *testing.T, unit string) string {
	t.Helper()
	return fmt.Sprintf("setpriv --reuid %s --regid %s --init-groups --no-new-privs -- %s",
		directive(t, unit, "User"), directive(t, unit, "Group"), directive(t, unit, "ExecStart"))
}

// spawn starts a shell command that serves the port.
func (m *machine) spawn(port int, line string, env ...string) *service {
	m.t.Helper()
	s := &service{t: m.t, addr: fmt.Sprintf("127.0.0.1:%d", port), cmd: m.command("sh", "-c", line)}
	s.cmd.Env = append(s.cmd.Env, env...)
	s.cmd.Stdout, s.cmd.Stderr = os.Stderr, os.Stderr
	if err := s.cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = s.cmd.Process.Kill() }) // it may have exited
	return s
}

// verify checks that systemd accepts an installed unit without warnings.
func (m *machine) verify(t *testing.T, name string) {
	t.Helper()
	testnode.Peer(t, "systemd-analyze")
	if out, err := m.try("systemd-analyze verify " + name); err != nil || strings.Contains(out, name+":") {
		t.Errorf("systemd-analyze: %v\n%s", err, out)
	}
}

func directive(t *testing.T, unit, name string) string {
	t.Helper()
	_, rest, found := strings.Cut(unit, "\n"+name+"=")
	if !found {
		t.Fatalf("the unit has no %s", name)
	}
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

func (s *service) do(args ...string) string {
	s.t.Helper()
	c, err := wire.Dial(s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	v, err := c.Must(args...)
	if err != nil {
		s.t.Fatal(err)
	}
	return v.Text
}

func (s *service) stop() {
	s.t.Helper()
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	if err := s.cmd.Wait(); err != nil {
		s.t.Fatal(err)
	}
}

// ready returns an error if the node is not serving yet.
func (s *service) ready() error {
	c, err := wire.Dial(s.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Must("PING")
	return err
}
