//go:build deployment && linux

package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// The test binary runs itself in two further roles, which it recognizes by its first argument.
const (
	roleIsolated  = "kube-testbed"
	roleContainer = "kube-container"
)

// stateDir holds all files of the cluster, including volumes. It is a private tmpfs.
const stateDir = "/run"

func init() {
	// This keeps inNamespaces off the main thread, whose namespaces /proc/self shows.
	runtime.LockOSThread()
	if os.Args[0] == roleContainer {
		fmt.Fprintln(os.Stderr, "failed to start the container:", enterContainer(os.Args[1]))
		os.Exit(128)
	}
}

// CheckRequirements returns an error if a privilege or a program is missing.
func CheckRequirements() error {
	var errs []error
	if os.Geteuid() != 0 {
		errs = append(errs, errors.New("creating namespaces requires root"))
	}
	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "helm", "ip"} {
		_, err := exec.LookPath(name)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Isolated reports whether Isolate has started this process.
func Isolated() bool { return os.Args[0] == roleIsolated && os.Getpid() == 1 }

// Isolate runs this program again, with additional environment variables, in new network, mount and
// PID namespaces. The network has no route out. The new process is PID 1, so the kernel ends all
// processes and mounts when it exits. Call Isolate from TestMain.
func Isolate(ctx context.Context, env ...string) error {
	cmd := runSelf(ctx, roleIsolated, os.Args[1:]...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWNET
	cmd.SysProcAttr.Pdeathsig = unix.SIGKILL
	return cmd.Run()
}

func runSelf(ctx context.Context, role string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Args[0] = role
	// Unlike Cloneflags, Unshareflags also stops mounts from propagating to the parent.
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWUTS, Unshareflags: unix.CLONE_NEWNS}
	return cmd
}

func mountPrivateDirs() error {
	return errors.Join(unix.Mount("proc", "/proc", "proc", 0, ""), unix.Mount("tmpfs", stateDir, "tmpfs", 0, "size=16g,mode=755"))
}

// inNamespaces calls fn on a thread that has joined the network, UTS or PID namespaces at the given
// paths. Processes that fn starts inherit them.
func inNamespaces(fn func() error, paths ...string) error {
	runtime.LockOSThread()
	defer func() {
		// Discarding the thread instead would kill the processes that it has started with Pdeathsig.
		if err := join("/proc/self/ns/net", "/proc/self/ns/uts", "/proc/self/ns/pid"); err != nil {
			panic(err)
		}
		runtime.UnlockOSThread()
	}()
	if err := join(paths...); err != nil {
		return err
	}
	return fn()
}

func join(paths ...string) error {
	for _, path := range paths {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(unix.Setns(int(file.Fd()), 0), file.Close()); err != nil {
			return fmt.Errorf("joining %s: %w", path, err)
		}
	}
	return nil
}
