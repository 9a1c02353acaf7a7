package sim

import (
	"context"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// FillDisk leaves the node's disk without free space, until Sim.Heal. Writes to preallocated log
// segments still succeed, as do those to the MANIFEST, for which a real node deletes its ballast.
// So do those to a new OPTIONS file: Pebble holds its mutex, so the pause after a write error would
// stop the virtual clock.
func (n *Node) FillDisk() {
	n.sim.Logf("filling the disk of %v", n)
	n.diskFull.Store(true)
}

// fillableDisk returns the node's disk as one process sees it.
func (n *Node) fillableDisk(alive context.Context) vfs.FS {
	d := &fillableDisk{full: func() bool { return n.diskFull.Load() && alive.Err() == nil }}
	d.FS = errorfs.Wrap(n.Disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		grows := op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFilePreallocate
		if grows && d.full() && !strings.Contains(op.Path, "MANIFEST") && !strings.HasSuffix(op.Path, ".dbtmp") {
			return syscall.ENOSPC
		}
		return nil
	}))
	return d
}

type fillableDisk struct {
	vfs.FS
	full func() bool
}

// GetDiskUsage reports an empty disk, unless it is full or the test has set its usage.
func (d *fillableDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	const size = 1 << 40
	if d.full() {
		return vfs.DiskUsage{TotalBytes: size, UsedBytes: size}, nil
	}
	if usage, err := d.FS.GetDiskUsage(path); err == nil {
		return usage, nil
	}
	return vfs.DiskUsage{TotalBytes: size, AvailBytes: size}, nil
}
