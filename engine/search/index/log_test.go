package index

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/poll"
)

// fillableDisk reports no free space while full is set.
type fillableDisk struct {
	vfs.FS
	full atomic.Bool
}

func (d *fillableDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if d.full.Load() {
		return vfs.DiskUsage{TotalBytes: 1 << 40}, nil
	}
	return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 40}, nil
}

func TestRevokedLogHold(t *testing.T) {
	t.Parallel()
	var paused sync.Mutex
	n := stoppedNode(t, Options{fault: func(key string) {
		if key == "" {
			paused.Lock()
			defer paused.Unlock()
		}
	}})
	disk := &fillableDisk{FS: n.mem}
	n.wrap = func(vfs.FS) vfs.FS { return disk }
	n.start()
	n.define(0, "i", plain)
	n.verify()
	func() {
		paused.Lock()
		defer paused.Unlock()
		for n.s.End() < 400<<10 {
			n.fill(0, 300, "unread")
		}
		n.must(n.s.Flush(n.ctx))
		disk.full.Store(true)
		poll.Until(t, "the log is dropped", func() bool { return n.s.Log().Start() > 200<<10 })
		disk.full.Store(false)
	}()
	n.verify()
}
