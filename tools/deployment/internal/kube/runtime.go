//go:build deployment && linux

package kube

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// An Image is an unpacked container image.
type Image struct {
	// Layers lists directories, uppermost first. They are never modified.
	Layers               []string
	Entrypoint, Cmd, Env []string
	WorkingDir           string
}

// A bundle describes a container's process, with all references to API objects resolved.
type bundle struct {
	Scratch      string // an empty directory for the writable layer
	LowerDirs    string // in the syntax of overlayfs
	ReadOnlyRoot bool
	Files        map[string]string // added to the root file system
	Mounts       []bindMount

	Hostname, WorkingDir string
	Args, Env            []string
	UID, GID, FSGroup    int
}

type bindMount struct {
	Source, Target string
	ReadOnly       bool
}

// A process is PID 1 of a running container.
type process struct {
	bundle
	cmd *exec.Cmd
}

// start returns once the container's command runs. The container is killed when ctx is done.
func (b bundle) start(ctx context.Context, network sandbox, output *os.File) (*process, error) {
	encoded, err := json.Marshal(b)
	if err != nil {
		return nil, err
	}
	// The child holds the pipe open until it executes the command.
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	cmd := runSelf(ctx, roleContainer, string(encoded))
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = output, output, []*os.File{w}
	if err := errors.Join(inNamespaces(cmd.Start, network.path()), w.Close()); err != nil {
		return nil, err
	}
	_, _ = io.Copy(io.Discard, r)
	return &process{b, cmd}, nil
}

// enterContainer turns this process into the container's command. It returns only on failure.
func enterContainer(encoded string) error {
	var b bundle
	if err := json.Unmarshal([]byte(encoded), &b); err != nil {
		return err
	}
	unix.CloseOnExec(3)
	root := b.Scratch + "/root"
	if err := b.mountRoot(root); err != nil {
		return err
	}
	err := errors.Join(
		unix.Sethostname([]byte(b.Hostname)), unix.Chroot(root), os.Chdir(b.WorkingDir),
		syscall.Setgroups([]int{b.FSGroup}), syscall.Setgid(b.GID), syscall.Setuid(b.UID),
		unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	if err != nil {
		return err
	}
	return unix.Exec(programPath(b.Args[0]), b.Args, b.Env)
}

// programPath resolves a command in the image, whose PATH has a single directory.
func programPath(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return "/usr/bin/" + name
}

func (b bundle) mountRoot(root string) error {
	upper, work := b.Scratch+"/upper", b.Scratch+"/work"
	err := errors.Join(os.Mkdir(root, 0o755), os.Mkdir(upper, 0o755), os.Mkdir(work, 0o755),
		unix.Mount("overlay", root, "overlay", 0, "lowerdir="+b.LowerDirs+",upperdir="+upper+",workdir="+work))
	if err != nil {
		return fmt.Errorf("mounting the image: %w", err)
	}
	errs := []error{os.MkdirAll(root+"/proc", 0o755), unix.Mount("proc", root+"/proc", "proc", 0, "")}
	for path, content := range b.Files {
		errs = append(errs, writeFile(root+path, content, 0o644))
	}
	for _, m := range b.Mounts {
		errs = append(errs, m.mount(root))
	}
	if b.ReadOnlyRoot {
		errs = append(errs, makeReadOnly(root))
	}
	return errors.Join(errs...)
}

func (m bindMount) mount(root string) error {
	source, err := os.Stat(m.Source)
	if err != nil {
		return err
	}
	target := filepath.Join(root, m.Target)
	if source.IsDir() {
		err = os.MkdirAll(target, 0o755)
	} else {
		err = writeFile(target, "", 0o644)
	}
	if err = errors.Join(err, unix.Mount(m.Source, target, "", unix.MS_BIND, "")); err != nil || !m.ReadOnly {
		return err
	}
	return makeReadOnly(target)
}

func makeReadOnly(path string) error {
	return unix.Mount("", path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
}

func writeFile(path, content string, mode os.FileMode) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), mode))
}

// exec runs a further command in the container, and returns its output.
func (p *process) exec(ctx context.Context, args ...string) (string, error) {
	proc := fmt.Sprint("/proc/", p.cmd.Process.Pid)
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, programPath(args[0]), args[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = p.WorkingDir, p.Env, &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot:     proc + "/root", // includes the container's mounts
		Credential: &syscall.Credential{Uid: uint32(p.UID), Gid: uint32(p.GID), Groups: []uint32{uint32(p.FSGroup)}},
	}
	err := inNamespaces(cmd.Run, proc+"/ns/net", proc+"/ns/uts", proc+"/ns/pid")
	if err != nil {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(out.Bytes()))
	}
	return out.String(), err
}

// wait returns the exit code, which is 128 plus the number of a fatal signal.
func (p *process) wait() int {
	_ = p.cmd.Wait()
	if status := p.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal())
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) signal(s syscall.Signal) {
	_ = p.cmd.Process.Signal(s) // fails only if the process has exited
}
