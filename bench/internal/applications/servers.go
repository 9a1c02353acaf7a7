package applications

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// server is Kvrocks or a build of Cairn.
type server struct {
	harness.Rival
	profiled bool
}

// node is a running server.
type node struct {
	*testnode.Node
	config       harness.CgroupServer
	isCairn      bool
	pprofAddress string // empty unless the server is profiled
}

// findServers returns the build under test, followed by its rivals.
func findServers(o harness.Options, binary string) ([]server, error) {
	servers := []server{{Name: "Cairn", Program: binary, IsCairn: true, profiled: o.Profiles != ""}}
	if o.Against == "none" {
		return servers, nil
	}
	rivals, err := harness.FindRivals(cmp.Or(o.Against, "kvrocks"))
	if err != nil {
		return nil, fmt.Errorf("-against: %w", err)
	}
	for _, r := range rivals {
		if !r.IsCairn && !strings.HasPrefix(r.Name, "Kvrocks") {
			return nil, fmt.Errorf("-against: %s is neither Kvrocks nor Cairn", r.Name)
		}
		servers = append(servers, server{Rival: r})
	}
	return servers, nil
}

func kvrocksArgs(o harness.Options, data *dataSet) []string {
	args := harness.KvrocksArgs(cmp.Or(o.MemoryLimit, BaseMemory))
	if data.blobs {
		args = append(args, "--rocksdb.enable_blob_files", "yes")
	}
	return append(args, strings.Fields(o.KvrocksArgs)...)
}

// dataRoot holds the loaded directories and their copies, which share files through hard links.
func dataRoot(o harness.Options) string { return cmp.Or(o.Keep, o.Dir) }

// start runs the server on a copy of a data directory, or without data if source is empty. stop
// kills it and deletes the copy.
func (s server) start(o harness.Options, data *dataSet, source string) (n node, stop func(), err error) {
	n.isCairn = s.IsCairn
	args := slices.Clone(o.Args)
	if s.profiled {
		port, err := testnode.FreePort()
		if err != nil {
			return n, nil, err
		}
		n.pprofAddress = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		args = append(args, "--pprof-address", n.pprofAddress)
	}
	if s.IsCairn {
		n.config = harness.CairnInCgroup(s.Name, s.Program, args)
	} else {
		n.config = harness.KvrocksInCgroup(s.Rival, kvrocksArgs(o, data)...)
	}
	parent, err := os.MkdirTemp(dataRoot(o), "running")
	if err != nil {
		return n, nil, err
	}
	dir := filepath.Join(parent, "data")
	if source != "" {
		err = harness.CloneData(source, dir)
	}
	var kill func()
	if err == nil {
		n.Node, kill, err = n.config.Start(o, dir)
	}
	if err != nil {
		_ = os.RemoveAll(parent)
		return n, nil, err
	}
	return n, func() { kill(); _ = os.RemoveAll(parent) }, nil
}

// loadedDir returns the directory of a data set, and loads it if it does not exist. The directory
// gets its name only when it is complete. All builds of Cairn share it.
func (s server) loadedDir(ctx context.Context, o harness.Options, data *dataSet) (string, error) {
	kind, items := "kvrocks", data.itemsAt(o.Scale)
	if s.IsCairn {
		kind = "cairn"
	}
	dir := filepath.Join(dataRoot(o), fmt.Sprintf("%s-%s-%d", kind, data.name, items))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(dataRoot(o), 0o755); err != nil {
		return "", err
	}
	harness.Progress("loading %s", dir)
	n, stop, err := s.start(o, data, "")
	if err != nil {
		return "", err
	}
	defer stop()
	if n.isCairn { // older builds share the data; they reject the directive, which is harmless
		if _, err := n.Do("CONFIG", "SET", "log-deltas", "no"); err != nil {
			return "", err
		}
	}
	if err := data.fill(ctx, n, items); err != nil {
		return "", fmt.Errorf("%w\n%s", err, n.LogTail(1000))
	}
	if _, err := n.config.Settle(ctx, n.Node); err != nil {
		return "", err
	}
	if err := n.Stop(time.Minute); err != nil {
		return "", err
	}
	return dir, os.Rename(n.Dir, dir)
}

func (n node) compactions() (int64, error) {
	if n.isCairn {
		return harness.InfoNumber(n.Node, "everything", "store_compactions")
	}
	return harness.InfoNumber(n.Node, "rocksdb", "compaction_count")
}
