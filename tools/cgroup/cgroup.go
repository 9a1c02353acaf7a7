// Package cgroup limits the memory of processes that tests and benchmarks start.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// Group is a memory cgroup, whose limit includes the page cache. It is a child of the caller's own
// cgroup, so the caller's limits still apply. A nil cgroup limits nothing.
type Group struct {
	dir string
	v2  bool
	// undo reverts the changes to the parent cgroup that cgroup v2 requires.
	undo func()
}

var cgroupsCreated atomic.Int64

// New creates a cgroup with the given limit in bytes, or returns nil for a limit of 0.
// Groups must be removed in the reverse order of their creation.
func New(limit int64) (*Group, error) {
	if limit == 0 {
		return nil, nil
	}
	membership, err1 := os.ReadFile("/proc/self/cgroup")
	mounts, err2 := os.ReadFile("/proc/self/mountinfo")
	err := errors.Join(err1, err2)
	g := &Group{undo: func() {}}
	var parent string
	if err == nil {
		parent, g.v2, err = ownDir(string(membership), string(mounts))
	}
	if err == nil {
		if err = g.create(parent, limit); err != nil {
			g.Remove()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("failed to create a memory cgroup: %w", err)
	}
	return g, nil
}

func (g *Group) create(parent string, limit int64) error {
	g.dir = filepath.Join(parent, fmt.Sprintf("cairn-%d-%d", os.Getpid(), cgroupsCreated.Add(1)))
	bytes := strconv.FormatInt(limit, 10)
	limitFile, swapFile, swap := "memory.limit_in_bytes", "memory.swappiness", "0"
	if g.v2 {
		limitFile, swapFile = "memory.max", "memory.swap.max"
		if err := g.enableMemory(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(g.dir, 0o755); err != nil {
		return err
	}
	_ = writeControl(g.dir, swapFile, swap) // absent on kernels without swap accounting
	return writeControl(g.dir, limitFile, bytes)
}

// enableMemory enables the memory controller for the parent's children. cgroup v2 permits that only
// while the parent has no processes, so this process moves to a sibling of the new cgroup.
func (g *Group) enableMemory(parent string) error {
	const control = "cgroup.subtree_control"
	if enabled, _ := os.ReadFile(filepath.Join(parent, control)); slices.Contains(strings.Fields(string(enabled)), "memory") {
		return nil
	}
	leaf, pid := g.dir+"-client", strconv.Itoa(os.Getpid())
	if err := os.Mkdir(leaf, 0o755); err != nil {
		return err
	}
	g.undo = func() {
		_ = writeControl(parent, control, "-memory")
		_ = writeControl(parent, "cgroup.procs", pid)
		_ = os.Remove(leaf)
	}
	if err := errors.Join(writeControl(leaf, "cgroup.procs", pid), writeControl(parent, control, "+memory")); err != nil {
		return fmt.Errorf("%w; build the program and run it alone in a cgroup: systemd-run --scope -p Delegate=yes PROGRAM", err)
	}
	return nil
}

func writeControl(dir, name, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// ownDir returns the directory of the process's memory cgroup, given /proc/self/cgroup and
// /proc/self/mountinfo. On a hybrid system the controller belongs to cgroup v1 if it is listed
// there.
func ownDir(membership, mounts string) (dir string, v2 bool, err error) {
	path := ""
	for line := range strings.Lines(membership) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case slices.Contains(strings.Split(f[1], ","), "memory"):
			path, v2 = f[2], false
		case f[0] == "0" && path == "":
			path, v2 = f[2], true
		}
	}
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(line, " - ")
		mount, fs := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(fs) < 3 {
			continue
		}
		matches := v2 && fs[0] == "cgroup2" || !v2 && fs[0] == "cgroup" && slices.Contains(strings.Split(fs[2], ","), "memory")
		// A container may have only its own subtree mounted.
		if rel, err := filepath.Rel(mount[3], path); matches && err == nil && filepath.IsLocal(rel) {
			return filepath.Join(mount[4], rel), v2, nil
		}
	}
	return "", false, errors.New("no memory cgroup of this process is mounted")
}

// Wrap returns the prefix that starts a command inside the cgroup.
func (g *Group) Wrap() []string {
	if g == nil {
		return nil
	}
	return []string{"/bin/sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, g.dir}
}

// Remove deletes the cgroup. Its processes must have exited.
func (g *Group) Remove() {
	if g != nil {
		_ = os.Remove(g.dir)
		g.undo()
	}
}
