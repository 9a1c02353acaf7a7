package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// disk is a small tmpfs that holds one node's data directory and can be filled up.
type disk struct{ dir string }

const (
	diskSize = "size=768m"
	// reserve is the free-space-reserve of all nodes.
	reserve = 64 << 20
)

func newDisk(dir string) (*disk, error) {
	if os.Getuid() != 0 {
		return nil, errors.New("not root")
	}
	unmountStale()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", diskSize, fmt.Sprint(namespacePrefix, os.Getpid(), "-"), dir).CombinedOutput(); err != nil {
		return nil, errors.Join(err, errors.New(string(out)))
	}
	return &disk{dir: dir}, nil
}

func (d *disk) ballast() string { return filepath.Join(d.dir, "ballast") }

// fill consumes all free space.
func (d *disk) fill() error {
	f, err := os.Create(d.ballast())
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(f, zeroes{}); err == nil {
		return errors.New("failed to fill the disk")
	}
	return nil
}

// shrink resizes the file system so that its files take up a share of it, besides the reserve.
func (d *disk) shrink(share float64) error {
	usage, err := vfs.Default.GetDiskUsage(d.dir)
	if err != nil {
		return err
	}
	return d.resize(fmt.Sprint("size=", min(usage.TotalBytes, uint64(float64(usage.UsedBytes)/share)+reserve)))
}

func (d *disk) resize(size string) error { return runTool("mount", "", "-o", "remount,"+size, d.dir) }

// empty undoes fill.
func (d *disk) empty() error {
	if err := os.Remove(d.ballast()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// close unmounts the file system. If keep is true, its contents are preserved in the underlying
// directory.
func (d *disk) close(keep bool) error {
	if err := d.empty(); err != nil {
		return err
	}
	saved := d.dir + ".saved"
	if keep {
		if err := os.CopyFS(saved, os.DirFS(d.dir)); err != nil {
			return err // leave it mounted
		}
	}
	if err := exec.Command("umount", "-l", d.dir).Run(); err != nil || !keep {
		return err
	}
	if err := os.Remove(d.dir); err != nil {
		return err
	}
	return os.Rename(saved, d.dir)
}

// unmountStale removes the file systems of runs that were killed.
func unmountStale() {
	mounts, _ := os.ReadFile("/proc/mounts")
	for line := range strings.Lines(string(mounts)) {
		if words := strings.Fields(line); len(words) > 1 && stale(words[0]) {
			_ = exec.Command("umount", "-l", words[1]).Run()
		}
	}
}

type zeroes struct{}

func (zeroes) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
