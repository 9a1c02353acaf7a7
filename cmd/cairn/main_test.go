package main

import (
	"runtime"
	"testing"

	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	buckettest.Credentials()
	defer testnode.IsolateCache()()
	// The tools that run in this process allocate gigabytes but retain little. The ballast, whose
	// pages are never touched, makes garbage collections less frequent.
	ballast := make([]byte, 64<<20)
	testnode.Main(m)
	runtime.KeepAlive(ballast)
}
