package sim

import (
	"cmp"
	"context"
	"maps"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// unlimitedDisk is the size that a disk without a limit reports.
const unlimitedDisk = 1 << 40

// diskSpace holds the limits of a machine's disk.
type diskSpace struct {
	size atomic.Int64 // 0 if unlimited
	full atomic.Bool
}

// volume is a disk as one process sees it. It accounts for space as a Unix file system does:
// preallocated space is used, hard links share their space, and a deleted file keeps its space
// while it is open.
type volume struct {
	vfs.FS
	// Once alive is done, the accounts are frozen and the limits no longer apply.
	alive context.Context
	space *diskSpace
	used  atomic.Int64

	mu    sync.Mutex
	names map[string]*inode
}

type inode struct {
	allocated int64
	refs      int // names and open files
}

// mount returns a volume for a new process. A vfs.MemFS does not reveal hard links, so they are
// taken from the previous volume, if there is one.
func mount(alive context.Context, disk vfs.FS, space *diskSpace, previous *volume) *volume {
	v := &volume{FS: disk, alive: alive, space: space, names: make(map[string]*inode)}
	var before map[string]*inode
	if previous != nil {
		previous.mu.Lock()
		defer previous.mu.Unlock()
		before = previous.names
	}
	carried := make(map[*inode]*inode)
	for pending := []string{DataDir}; len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		switch info, err := disk.Stat(name); {
		case err != nil: // the node has never run
		case info.IsDir():
			children, _ := disk.List(name)
			for _, child := range children {
				pending = append(pending, path.Join(name, child))
			}
		default:
			old := cmp.Or(before[name], new(inode))
			if carried[old] == nil {
				carried[old] = &inode{allocated: info.Size()}
				v.used.Add(carried[old].allocated)
			}
			v.link(name, carried[old])
		}
	}
	return v
}

// GetDiskUsage reports the usage that the test has set on the vfs.MemFS, if the disk has no limit.
func (v *volume) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	if usage, err := v.FS.GetDiskUsage(dir); err == nil && v.free() == unlimitedDisk {
		return usage, nil
	}
	size := uint64(cmp.Or(v.space.size.Load(), unlimitedDisk))
	free := min(size, uint64(v.free()))
	return vfs.DiskUsage{TotalBytes: size, AvailBytes: free, UsedBytes: size - free}, nil
}

func (v *volume) free() int64 {
	switch size := v.space.size.Load(); {
	case v.alive.Err() != nil:
	case v.space.full.Load():
		return 0
	case size > 0:
		return max(0, size-v.used.Load())
	}
	return unlimitedDisk
}

// account updates the accounts after an operation that returned err, and returns err.
func (v *volume) account(err error, update func()) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err == nil && v.alive.Err() == nil {
		update()
	}
	return err
}

func (v *volume) link(name string, n *inode) {
	n.refs++
	if replaced := v.names[name]; replaced != nil {
		v.release(replaced)
	}
	v.names[name] = n
}

func (v *volume) release(n *inode) {
	if n.refs--; n.refs == 0 {
		v.used.Add(-n.allocated)
	}
}

// lookup returns the inode of an existing file. One that the test has created uses no space.
func (v *volume) lookup(name string) *inode {
	if v.names[name] == nil {
		v.link(name, new(inode))
	}
	return v.names[name]
}

// move renames a file or a directory, or deletes it if to is empty.
func (v *volume) move(from, to string) {
	for name, n := range maps.Clone(v.names) {
		if rest, ok := strings.CutPrefix(name, from); ok && (rest == "" || rest[0] == '/') {
			delete(v.names, name)
			if to != "" {
				v.link(to+rest, n)
			}
			v.release(n)
		}
	}
}

func (v *volume) Link(from, to string) error {
	return v.account(v.FS.Link(from, to), func() { v.link(to, v.lookup(from)) })
}

func (v *volume) Rename(from, to string) error {
	return v.account(v.FS.Rename(from, to), func() { v.move(from, to) })
}

func (v *volume) Remove(name string) error {
	return v.account(v.FS.Remove(name), func() { v.move(name, "") })
}

func (v *volume) RemoveAll(name string) error {
	return v.account(v.FS.RemoveAll(name), func() { v.move(name, "") })
}

func (v *volume) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := v.FS.Create(name, c)
	return v.opened(name, f, v.account(err, func() { v.link(name, new(inode)) }))
}

func (v *volume) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := v.FS.ReuseForWrite(from, to, c)
	return v.opened(to, f, v.account(err, func() { v.move(from, to) }))
}

func (v *volume) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := v.FS.Open(name, o...)
	return v.opened(name, f, err)
}

func (v *volume) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := v.FS.OpenReadWrite(name, c, o...)
	return v.opened(name, f, err)
}

func (v *volume) opened(name string, f vfs.File, err error) (vfs.File, error) {
	err = v.account(err, func() {
		n := v.lookup(name)
		n.refs++
		f = &volumeFile{File: f, volume: v, inode: n, exempt: strings.Contains(name, "MANIFEST") || strings.HasSuffix(name, ".dbtmp")}
	})
	return f, err
}

type volumeFile struct {
	vfs.File
	volume       *volume
	inode        *inode
	position     int64
	preallocated bool
	// exempt files grow even on a full disk. For the MANIFEST, a real node deletes its ballast.
	// Pebble writes OPTIONS under its mutex, so the pause after an error would stop the clock.
	exempt bool
}

// grow allocates the file's space up to end.
func (f *volumeFile) grow(end int64) (err error) {
	_ = f.volume.account(nil, func() {
		more := max(0, end-f.inode.allocated)
		if more > f.volume.free() && !f.exempt {
			err = syscall.ENOSPC
			return
		}
		f.inode.allocated += more
		f.volume.used.Add(more)
	})
	return err
}

func (f *volumeFile) Write(b []byte) (int, error) {
	if err := f.grow(f.position + int64(len(b))); err != nil {
		return 0, err
	}
	f.position += int64(len(b))
	return f.File.Write(b)
}

func (f *volumeFile) WriteAt(b []byte, offset int64) (int, error) {
	if err := f.grow(offset + int64(len(b))); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, offset)
}

func (f *volumeFile) Preallocate(offset, length int64) error {
	return f.volume.account(f.grow(offset+length), func() { f.preallocated = true })
}

// Close releases unused preallocated space. On a real disk, the log does that with ftruncate, which
// a vfs.MemFS lacks.
func (f *volumeFile) Close() error {
	info, err := f.Stat()
	return f.volume.account(cmp.Or(err, f.File.Close()), func() {
		if f.preallocated {
			f.volume.used.Add(info.Size() - f.inode.allocated)
			f.inode.allocated = info.Size()
		}
		f.volume.release(f.inode)
	})
}
