//go:build deployment && linux

package machine

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// seccompProfile is the default profile of Podman and CRI-O.
const seccompProfile = "/usr/share/containers/seccomp.json"

// container runs the image's default command with bubblewrap. Its volumes persist across runs.
type container struct {
	t      *testing.T
	args   []string
	filter string // the path of the compiled seccomp profile

	sandbox    *exec.Cmd
	entrypoint *os.Process
	log        bytes.Buffer
}

func newContainer(t *testing.T) *container {
	t.Helper()
	image := release(t).Image
	args := []string{
		"--unshare-all", "--as-pid-1", "--die-with-parent", "--seccomp", "3", "--info-fd", "4",
		"--ro-bind", image.Root, "/", "--proc", "/proc", "--dev", "/dev", "--chdir", image.WorkingDir,
	}
	for path := range image.Volumes {
		volume, err := os.MkdirTemp(publicDir, "volume") //nolint:usetesting // see publicDir
		check(t, err)
		// A new volume gets the owner and mode of the image's directory.
		output(t, exec.Command("cp", "-aT", filepath.Join(image.Root, path), volume))
		args = append(args, "--bind", volume, path)
	}
	c := &container{t: t, args: slices.Concat(args, image.Entrypoint, image.Cmd), filter: compileProfile(t)}
	// Cleanups run in reverse order, so the log is complete by then.
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the container:\n%s", &c.log)
		}
	})
	return c
}

func compileProfile(t *testing.T) string {
	t.Helper()
	const python = "/usr/bin/python3" // other installations lack the distribution's modules
	if _, err := os.Stat(seccompProfile); err != nil || exec.Command(python, "-c", "import seccomp").Run() != nil {
		testnode.Missing(t, "golang-github-containers-common or python3-seccomp is not installed")
	}
	path := filepath.Join(t.TempDir(), "filter")
	output(t, exec.Command(python, "testdata/compile_profile.py", seccompProfile, runtime.GOARCH, path))
	return path
}

// start runs the container, and waits until the node is ready.
func (c *container) start() client {
	t, image := c.t, release(c.t).Image
	t.Helper()
	filter, err := os.Open(c.filter)
	check(t, err)
	defer filter.Close()
	infoReader, infoWriter, err := os.Pipe()
	check(t, err)
	defer infoReader.Close()

	cmd := exec.Command(testnode.Peer(t, "bwrap"), c.args...)
	cmd.Env, cmd.ExtraFiles = image.Env, []*os.File{filter, infoWriter}
	cmd.Stdout, cmd.Stderr = &c.log, &c.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: image.UID, Gid: image.GID}}
	err = cmd.Start()
	infoWriter.Close()
	check(t, err)
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
	})
	var info struct {
		PID int `json:"child-pid"`
	}
	check(t, json.NewDecoder(infoReader).Decode(&info))
	c.sandbox = cmd
	c.entrypoint, err = os.FindProcess(info.PID)
	check(t, err)
	node := clientIn(t, info.PID, "127.0.0.1:6379")
	node.awaitReady(t)
	return node
}

// stop signals the entrypoint, and returns its exit code, or -1 if it does not exit in time.
func (c *container) stop(signal syscall.Signal) int {
	c.t.Helper()
	check(c.t, c.entrypoint.Signal(signal))
	defer time.AfterFunc(timeout, func() { _ = c.sandbox.Process.Kill() }).Stop()
	_ = c.sandbox.Wait()
	return c.sandbox.ProcessState.ExitCode()
}
