package sim

import (
	"errors"
	"path"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// FillDisk leaves the node's disk without free space until Sim.Heal, whatever the node deletes.
func (n *Node) FillDisk() {
	n.sim.Logf("filling the disk of %v", n)
	n.space.full.Store(true)
}

// SetDiskSize sets the size of the node's disk in bytes. It takes effect at once, and outlasts
// restarts and Sim.Heal. Zero removes the limit.
func (n *Node) SetDiskSize(bytes int64) {
	n.sim.Logf("the disk of %v has %d bytes", n, bytes)
	n.space.size.Store(bytes)
}

// DiskUsed returns the bytes that the node's files occupy, or occupied when it stopped. The node
// must have been started.
func (n *Node) DiskUsed() int64 { return n.volume.used.Load() }

// CopyDisk returns a snapshot of the node's disk, including writes that were not synced.
func (n *Node) CopyDisk() *vfs.MemFS { return n.clone(n.Disk) }

// RestoreDisk kills the node and replaces its disk with a copy of a snapshot. The machine keeps its
// boot ID, unless the test also calls PowerOff.
func (n *Node) RestoreDisk(snapshot *vfs.MemFS) {
	n.Kill()
	n.sim.Logf("restoring a snapshot of the disk of %v", n)
	n.Disk = n.clone(snapshot)
}

func (n *Node) clone(from *vfs.MemFS) *vfs.MemFS {
	synctest.Wait() // no goroutine runs until this one blocks
	disk := vfs.NewCrashableMem()
	_, err := vfs.Clone(from, disk, DataDir, DataDir, vfs.CloneSync)
	if err = errors.Join(err, syncParents(disk)); err != nil {
		n.sim.t.Errorf("copying the disk of %v: %v", n, err)
	}
	return disk
}

// syncParents makes the path to the data directory durable.
func syncParents(disk vfs.FS) (err error) {
	for dir := DataDir; dir != "/"; {
		dir = path.Dir(dir)
		err = errors.Join(err, disk.MkdirAll(dir, 0o755), fsutil.SyncDir(disk, dir))
	}
	return err
}
