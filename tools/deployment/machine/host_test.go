//go:build deployment && linux

package machine

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

//go:embed testdata/boot.sh
var bootScript string

// hostRoot is the real ID of a host's root user, which has no privileges outside its namespaces.
const hostRoot = 1 << 30

var hostEnv = []string{"PATH=/usr/sbin:/usr/bin"}

// host is a systemd instance with its own users, processes, files and network.
type host struct {
	t   *testing.T
	pid int
}

// newHost boots to basic.target, and installs the Debian package.
func newHost(t *testing.T) *host {
	t.Helper()
	for _, program := range []string{"systemctl", "dpkg", "nsenter", "ip"} {
		testnode.Peer(t, program)
	}
	h := &host{t: t, pid: boot(t)}
	h.await("systemctl is-active systemd-journald")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := h.try("journalctl -n 60; tail -n 30 /var/log/cairn/cairn.log")
			t.Logf("logs of the host:\n%s", out)
		}
	})
	h.run("dpkg -i /cairn.deb")
	h.configure("total-memory 256mb", "log-segment-size 4mb")
	return h
}

// boot returns the process ID of a new systemd instance, which is valid until the test ends.
func boot(t *testing.T) int {
	t.Helper()
	deb, err := os.Open(release(t).Deb)
	check(t, err)
	defer deb.Close()
	cgroup, err := os.Open(delegateCgroup(t))
	check(t, err)
	defer cgroup.Close()

	var log bytes.Buffer
	cmd := exec.Command("/bin/sh", "-c", bootScript)
	cmd.Dir, cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = "/", hostEnv, deb, &log, &log
	ids := []syscall.SysProcIDMap{{HostID: hostRoot, Size: 1 << 16}}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET |
			syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS | syscall.CLONE_NEWCGROUP,
		UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true, Credential: &syscall.Credential{},
		UseCgroupFD: true, CgroupFD: int(cgroup.Fd()), Setsid: true, Pdeathsig: syscall.SIGKILL,
	}
	if err := cmd.Start(); err != nil {
		testnode.Missing(t, "failed to create namespaces: %v", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // this ends every process in its namespace
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("output of the boot script:\n%s", &log)
		}
	})
	// No command may enter the namespaces while the real root directory is mounted there.
	poll.Within(t, "systemd starts", timeout, func() bool {
		program, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", cmd.Process.Pid))
		check(t, err)
		return filepath.Base(program) == "systemd"
	})
	return cmd.Process.Pid
}

// delegateCgroup creates a child of this process's cgroup v2 that belongs to hostRoot.
func delegateCgroup(t *testing.T) string {
	t.Helper()
	mount, err := exec.Command("findmnt", "--first-only", "--noheadings", "--types=cgroup2", "--output=TARGET").Output()
	if err != nil {
		testnode.Missing(t, "cgroup v2 is not mounted: %v", err)
	}
	own := output(t, exec.Command("sed", "-n", "s/^0:://p", "/proc/self/cgroup"))
	dir := filepath.Join(strings.TrimSpace(string(mount)), own, fmt.Sprintf("cairn-%d-%s", os.Getpid(), t.Name()))
	if err := os.Mkdir(dir, 0o755); err != nil {
		testnode.Missing(t, "failed to create a cgroup: %v", err)
	}
	t.Cleanup(func() {
		poll.Succeeds(t, timeout, func() error { return exec.Command("find", dir, "-type", "d", "-delete").Run() })
	})
	for _, name := range []string{".", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"} {
		check(t, os.Chown(filepath.Join(dir, name), hostRoot, hostRoot))
	}
	return dir
}

// try runs a shell command as the host's root user, and returns its combined output.
func (h *host) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", strconv.Itoa(h.pid), "sh", "-c", line)
	cmd.Env, cmd.WaitDelay = hostEnv, timeout
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (h *host) run(line string) string {
	h.t.Helper()
	out, err := h.try(line)
	check(h.t, err)
	return out
}

// await repeats a shell command until it succeeds.
func (h *host) await(line string) {
	h.t.Helper()
	poll.Succeeds(h.t, timeout, func() error {
		_, err := h.try(line)
		return err
	})
}

func (h *host) client(addr string) client { return clientIn(h.t, h.pid, addr) }

// configure appends directives to the node's configuration file.
func (h *host) configure(directives ...string) {
	h.t.Helper()
	h.run(fmt.Sprintf("echo '%s' >> /etc/cairn/cairn.conf", strings.Join(directives, "\n")))
}

func (h *host) property(unit, name string) string {
	h.t.Helper()
	return h.run(fmt.Sprintf("systemctl show --value -p %s %s", name, unit))
}

// awaitRestarts waits until systemd has restarted a unit n more times.
func (h *host) awaitRestarts(unit string, n int) {
	h.t.Helper()
	h.await(fmt.Sprintf("test $(systemctl show --value -p NRestarts %s) -ge $((%s + %d))", unit, h.property(unit, "NRestarts"), n))
}

// awaitCleanExit waits until a unit has stopped without a failure, and with no restart pending.
func (h *host) awaitCleanExit(unit string) {
	h.t.Helper()
	h.await(fmt.Sprintf("systemctl is-active %s | grep -x inactive", unit))
}
