package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/cgroup"
	"github.com/cairndb/cairn/tools/testnode"
)

// CgroupServer describes how to run one of the two servers.
type CgroupServer struct {
	Name    string
	Options testnode.Options
	Store   string // the subdirectory of the store's files
	Flush   string // the command that writes all data to them
}

// CairnInCgroup describes a build of Cairn with the given directives, and the durability of
// KvrocksInCgroup.
func CairnInCgroup(name, binary string, args []string) CgroupServer {
	args = append([]string{"--appendfsync", defaultFsync}, args...)
	return CgroupServer{Name: name, Options: testnode.CairnOptions(binary, "", args...), Store: StoreDir, Flush: "SAVE"}
}

// KvrocksInCgroup describes Kvrocks with the given directives.
func KvrocksInCgroup(r Rival, args ...string) CgroupServer {
	return CgroupServer{Name: r.Name, Options: testnode.Options{Command: []string{r.Program}, Args: args}, Store: "db", Flush: "FLUSHMEMTABLE"}
}

// KvrocksArgs sizes Kvrocks for a memory limit in bytes, which it does not detect.
func KvrocksArgs(memory int64) []string {
	mib := int(memory >> 20)
	return []string{
		"--workers", "16", // a worker blocks during a disk read
		"--lua-strict-key-accessing", "yes", // scripts otherwise run under a global lock
		"--rocksdb.block_cache_size", strconv.Itoa(mib / 4),
		"--rocksdb.write_buffer_size", strconv.Itoa(mib / 16),
		"--rocksdb.compression", "lz4",
		"--rocksdb.compression_start_level", "0", // a small store has no deeper levels
		"--rocksdb.wal_ttl_seconds", "0", "--rocksdb.wal_size_limit_mb", "0", // no log archive
	}
}

// Start runs the server on a data directory, in a new cgroup. stop kills it and removes the cgroup.
func (s CgroupServer) Start(o Options, dir string) (n *testnode.Node, stop func(), err error) {
	// Cached pages stay charged to the cgroup that read them, and would add to the new one's
	// memory.
	if err := EvictPageCache(dir); err != nil {
		return nil, nil, err
	}
	group, err := NewCgroup(o.MemoryLimit)
	if err != nil {
		return nil, nil, err
	}
	s.Options.Dir, s.Options.Command = dir, append(group.Wrap(), s.Options.Command...)
	s.Options.ReadyTimeout = 5 * time.Minute
	if n, err = testnode.New(s.Options); err == nil {
		err = n.Start()
	}
	if err != nil {
		group.Remove()
		return nil, nil, err
	}
	return n, func() { n.Kill(); group.Remove() }, nil
}

// Settle flushes the server, waits until it is idle, and returns its TableBytes.
func (s CgroupServer) Settle(ctx context.Context, n *testnode.Node) (bytes int64, err error) {
	v, err := n.Do(s.Flush)
	if err := errors.Join(err, v.Err(), AwaitIdle(ctx, n)); err != nil {
		return 0, fmt.Errorf("%s: %w", s.Flush, err)
	}
	return s.TableBytes(n)
}

// TableBytes returns the size of the server's tables and blob files. Write-ahead logs do not count.
func (s CgroupServer) TableBytes(n *testnode.Node) (bytes int64, err error) {
	files, err := os.ReadDir(filepath.Join(n.Dir, s.Store))
	for _, file := range files {
		ext := filepath.Ext(file.Name())
		if info, err := file.Info(); err == nil && (ext == ".sst" || ext == ".blob") {
			bytes += info.Size()
		}
	}
	return bytes, err
}

// AwaitIdle waits until the compactions that a load has left are done, so that they are not charged
// to the first row. The server is idle after a second with under 5 % of a core.
func AwaitIdle(ctx context.Context, n *testnode.Node) error {
	for before := -time.Second; ; {
		usage, err := n.Usage()
		if err != nil || usage.CPU()-before < time.Second/20 {
			return err
		}
		before = usage.CPU()
		if err := wake.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// NewCgroup creates a memory cgroup with the given limit in bytes, or returns nil for a limit of 0.
func NewCgroup(limit int64) (*cgroup.Group, error) {
	g, err := cgroup.New(limit)
	if err != nil {
		return nil, fmt.Errorf("%w (-memory-limit 0 runs without one)", err)
	}
	return g, nil
}
