package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestClusterRestore(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	source := testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), filepath.Join(t.TempDir(), "source"), "--backup-url", url, "--backup-recipients", "none"))
	const keys = 20
	for i := range keys {
		eventually(t, source, "SET", fmt.Sprint("key", i), "restored")
	}
	cairn(t, exitOK, "backup", source.Addr(), "--name", "all")

	var nodes []*testnode.Node
	var addrs []string
	for range 4 {
		n, err := testnode.New(testnode.CairnOptions(testnode.Binary(t), filepath.Join(t.TempDir(), "node"),
			"--cluster-enabled", "yes", "--cluster-config-file", "own.conf", "--cluster-node-timeout", testnode.NodeTimeout))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(filepath.Join(n.Dir, "lost+found"), 0o700); err != nil {
			t.Fatal(err)
		}
		testnode.Register(t, n)
		nodes, addrs = append(nodes, n), append(addrs, n.Addr())
	}
	command := func(url, dir string, node int, flags ...string) []string {
		return append([]string{"cluster", "restore", url, dir, "--nodes", strings.Join(addrs, ","), "--self", addrs[node], "--shards=2"}, flags...)
	}
	staysEmpty := func(url string, code int, want string, flags ...string) {
		t.Helper()
		dir := t.TempDir()
		out := cairn(t, code, command(url, dir, 0, flags...)...)
		if files, _ := os.ReadDir(dir); !strings.Contains(out, want) || len(files) > 0 {
			t.Errorf("got %v and %q, want no files and %q", files, out, want)
		}
	}
	missing := "file://" + t.TempDir()
	staysEmpty(missing, exitFailure, "no Cairn backups")
	staysEmpty(url, exitUsage, "no backup with the name", "--at=nothing")
	cairn(t, exitUsage, "cluster", "restore", url, t.TempDir(), "--nodes", addrs[0], "--self", addrs[0], "--shards=2")
	staysEmpty(url, exitFailure, "a restore needs all nodes", "--wait=1ms")
	staysEmpty(url, exitOK, "nothing to restore", "--finished")

	// The first node has crashed while it saved the state of its restore.
	if err := os.WriteFile(filepath.Join(nodes[0].Dir, backup.RestoringFile+fsutil.TempSuffix), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var pods errgroup.Group
	for i, n := range nodes {
		pods.Go(func() error {
			if code, _, stderr := runCommand(command(url, n.Dir, i, "--cluster-config-file=own.conf", "--wait=1m")...); code != exitOK {
				return fmt.Errorf("node %d: exit code %d: %s", i, code, stderr)
			}
			return n.Start()
		})
	}
	if err := pods.Wait(); err != nil {
		t.Fatal(err)
	}
	if v := do(t, nodes[0].Port, "GET", "b"); v.Code() != "CLUSTERDOWN" {
		t.Errorf("before the nodes are joined: got %v, want CLUSTERDOWN", v)
	}
	reconcile := func(code int, args ...string) string {
		t.Helper()
		return cairn(t, code, append([]string{"cluster", "reconcile", "--restored", "--shards=2", "--yes"}, args...)...)
	}
	if out := reconcile(exitFailure, addrs[2], addrs[3], "--replicas=0"); !strings.Contains(out, "no node owns slot 0") {
		t.Errorf("with empty nodes: %s", out)
	}
	eventually(t, nodes[2], "CLUSTER", "ADDSLOTS", "0")
	if out := reconcile(exitFailure, append(addrs, "--replicas=1")...); !strings.Contains(out, "own slot 0") {
		t.Errorf("with two owners of a slot: %s", out)
	}
	if out := reconcile(exitFailure, addrs[0], addrs[1], "--replicas=0", "--separate-zones"); !strings.Contains(out, "no availability-zone") {
		t.Errorf("without zones: %s", out)
	}
	reconcile(exitOK, addrs[0], addrs[1], "--replicas=0")
	restored := clusterClient(t, addrs[0])
	for i := range keys {
		if got, err := restored.Get(t.Context(), fmt.Sprint("key", i)).Result(); got != "restored" {
			t.Errorf("key%d: got %q, %v", i, got, err)
		}
	}

	// Neither a restart nor a lost directory restores again, or needs the backup.
	nodes[0].Kill()
	cairn(t, exitOK, command(missing, nodes[0].Dir, 0)...)
	staysEmpty(url, exitOK, "the cluster already exists")
	staysEmpty(missing, exitOK, "the cluster already exists")
}
