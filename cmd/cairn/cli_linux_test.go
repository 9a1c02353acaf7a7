package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// promptUser types into "cairn cli" through a pseudo-terminal.
type promptUser struct {
	t      *testing.T
	cmd    *exec.Cmd
	pty    *os.File
	fd     int // of pty, whose Fd method would disable deadlines
	unread string
}

func startPrompt(t *testing.T, addr, home string) *promptUser {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		testnode.Missing(t, "no pseudo-terminal: %v", err)
	}
	u := &promptUser{t: t, fd: fd, pty: os.NewFile(uintptr(fd), "pty"), cmd: exec.CommandContext(t.Context(), testnode.Binary(t), "cli", addr)}
	t.Cleanup(func() { _ = u.pty.Close() })
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	u.check(errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80})))
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	u.check(err)
	t.Cleanup(func() { _ = tty.Close() })
	u.cmd.Stdin, u.cmd.Stdout, u.cmd.Stderr = tty, tty, tty
	u.cmd.Env = []string{"TERM=xterm", "HOME=" + home}
	u.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	u.check(u.cmd.Start())
	u.press("", addr+"> ")
	return u
}

func (u *promptUser) check(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatalf("%v; the terminal shows %q", err, u.unread)
	}
}

// press types keys, and reads the output up to want.
func (u *promptUser) press(keys, want string) {
	u.t.Helper()
	_, err := u.pty.WriteString(keys)
	u.check(errors.Join(err, u.pty.SetReadDeadline(time.Now().Add(waitTimeout))))
	for buf := make([]byte, 4096); !strings.Contains(u.unread, want); {
		n, err := u.pty.Read(buf)
		u.check(err)
		u.unread += string(buf[:n])
	}
	_, u.unread, _ = strings.Cut(u.unread, want)
}

func TestCLIPrompt(t *testing.T) {
	testnode.Parallel(t)
	const ctrlC, ctrlD, ctrlP = "\x03", "\x04", "\x10"
	node, home := testnode.StartCairn(t, "--requirepass", "s3cret"), t.TempDir()
	u := startPrompt(t, node.Addr(), home)
	u.press("auth s3cret\r", "OK")
	u.press("select 2\r", "[2]> ")
	u.press("flushall", "flushall")
	u.press(ctrlC, "^C")
	u.press("subscribe news\r", "Reading messages")
	u.press(ctrlC, "[2]> ")
	u.press("blpop list 0\r", "\n")
	poll.Until(t, "the client is blocked", func() bool {
		return strings.Contains(cairn(t, exitOK, "cli", node.Addr(), "--password", "s3cret", "INFO", "clients"), "blocked_clients:1")
	})
	u.press(ctrlC, "may have been executed")
	u.press("incrbyf\tn 1.5\r", `"1.5"`)
	u.press(ctrlD, "")
	u.check(u.cmd.Wait())
	saved, err := os.ReadFile(filepath.Join(home, ".cairn_history"))
	if want := "select 2\nsubscribe news\nblpop list 0\nincrbyfloat n 1.5\n"; string(saved) != want {
		t.Errorf("history: got %q, %v", saved, err)
	}

	u = startPrompt(t, node.Addr(), home)
	u.press(ctrlP, "incrbyfloat n 1.5")
	u.check(u.cmd.Process.Signal(syscall.SIGTERM))
	_ = u.cmd.Wait()
	if mode, err := unix.IoctlGetTermios(u.fd, unix.TCGETS); err != nil || mode.Lflag&unix.ECHO == 0 {
		t.Errorf("the terminal's mode was not restored: %+v, %v", mode, err)
	}
}
