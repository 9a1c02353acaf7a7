package main

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestLoadIntoNamespace(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.Start(t, testnode.RedisOptions(testnode.Peer(t, "redis-server"), t.TempDir()))
	target := testnode.StartCluster(t, 2)[0].Addr()
	element := make([]byte, 2<<20) // three of them are loaded in parts
	_, _ = rand.Read(element)
	for _, args := range [][]string{
		{"MSET", "a", "1", "{b}", "2"}, {"RPUSH", "long", string(element), string(element), string(element)},
		{"FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)"}, {"SAVE"},
	} {
		if v, err := source.Do(args...); err != nil || v.IsError() {
			t.Fatal(v, err)
		}
	}
	dump, log := filepath.Join(source.Dir, "dump.rdb"), filepath.Join(t.TempDir(), "log.aof")
	if err := os.WriteFile(log, []byte("FLUSHALL\nMSET x 1 y 2\nRENAME x z\nEVAL \"redis.call('flushall')\" 0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cairn(t, exitOK, "load", target, dump, "--namespace=one")
	cairn(t, exitOK, "load", target, "--follow=redis://"+source.Addr(), "--scan", "--namespace=two")
	mentions(t, cairn(t, exitFailure, "load", target, log, "--namespace=two", "--replace", "--dry-run"), "1 of 4 commands failed")
	mentions(t, cairn(t, exitFailure, "load", target, log, "--namespace=two", "--replace"), "outside the load")
	mentions(t, cairn(t, exitOK, "compare", source.Addr(), target, "--namespace=one"), "3 keys")
	mentions(t, cairn(t, exitFailure, "compare", source.Addr(), target, "--namespace=two", "--settle=1ms"), "5 different")
	mentions(t, cairn(t, exitFailure, "compare", source.Addr(), target, "--namespace=two", "--settle=1ms", "--match=z"), `"z": string only in the target`)

	// An unset shell variable must not extend --replace to the entire target.
	for _, tag := range []string{"", "{one}", "a*"} {
		mentions(t, cairn(t, exitUsage, "load", target, dump, "--namespace", tag), "--namespace: the")
	}
	mentions(t, cairn(t, exitUsage, "load", dump, "--namespace=one", "--dir", t.TempDir()), "exclude --dir")
}
