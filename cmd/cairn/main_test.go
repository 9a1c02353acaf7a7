package main

import (
	"testing"

	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	buckettest.Credentials()
	testnode.Main(m)
}
