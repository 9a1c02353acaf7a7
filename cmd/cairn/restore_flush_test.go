package main

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// The keys {b}... are in slot 3300.
func TestRestoreFlushesOnlySelectedSlots(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	nodes := createCluster(t, 1, 1, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1", "--cluster-databases", "2")
	primary, replica := nodes[0], nodes[1]
	conn, err := primary.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	expect := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			request, want, _ := strings.Cut(line, " -> ")
			v, err := conn.Do(strings.Fields(request)...)
			if err != nil || !strings.Contains(v.String(), want) || want == "" && v.IsError() {
				t.Fatalf("%s: got %v, %v", line, v, err)
			}
		}
	}
	restore := func(code int, args ...string) string {
		t.Helper()
		return cairn(t, code, append([]string{"restore", url, "--into", primary.Addr(), "--replace", "--flush", "--slots"}, args...)...)
	}
	eventually(t, primary, "FT.CREATE", "ix", "SCHEMA", "f", "TAG")
	expect("HSET {b}old f old")
	poll.Until(t, "the backup succeeds", func() bool {
		code, _, _ := runCommand("backup", primary.Addr(), "--name", "before")
		return code == exitOK
	})
	expect("HSET {b}new f new", "HSET bar f kept", "SELECT 1", "SET {b}new 1", "SELECT 0")

	restore(exitFailure, "5061", "--at", "before") // it would only delete bar
	restore(exitOK, "3299-3301")
	expect("DBSIZE -> 3", "WATCH {b}new")
	if out := restore(exitOK, "3300", "--at", "before"); !strings.Contains(out, "after that time are lost") {
		t.Errorf("got no warning in\n%s", out)
	}
	expect("MULTI", "DEL {b}old", "EXEC", "HGET {b}old f -> old", "HGET bar f -> kept", "DBSIZE -> 2",
		"FT.SEARCH ix * LIMIT 0 0 -> 2", "SELECT 1", "DBSIZE -> 0",
		"CLUSTER FLUSHSLOT 3300 now -> syntax error", "CLUSTER FLUSHSLOT 3300 ASYNC -> OK",
		"CONFIG SET min-replicas-to-write 2", "CLUSTER FLUSHSLOT 5061 -> NOREPLICAS")
	poll.Until(t, "the key's history shows the flush", func() bool {
		_, out, _ := runCommand("keys", "history", url, "{b}new")
		return strings.Contains(out, "flushed")
	})
	poll.Until(t, "the replica drops the slot", func() bool { v, _ := replica.Do("DBSIZE"); return v.Int() == 1 })
	if v, err := replica.Do("CLUSTER", "FLUSHSLOT", "5061"); !strings.HasPrefix(v.Text, "READONLY") {
		t.Errorf("on the replica: got %v, %v", v, err)
	}
}

func TestRestoreFlushNeedsAnIntactBackup(t *testing.T) {
	testnode.Parallel(t)
	bucket, url := goldenBucket(t, "plain")
	n := testnode.StartCairn(t)
	do(t, n.Port, "SET", "current", "v")
	args := []string{"restore", url, "--into", n.Addr(), "--replace", "--flush"}
	if err := flip(logObject(t, bucket, "21412")); err != nil {
		t.Fatal(err)
	}
	at := repo.FormatTime(time.UnixMilli(1797786941842)) // the time in that object's name
	if out := cairn(t, exitFailure, append(args, "--at", at)...); !strings.Contains(out, "the object is corrupt") {
		t.Errorf("got %s", out)
	}
	if do(t, n.Port, "GET", "current").Text != "v" {
		t.Error("the target was flushed")
	}
}

func TestRestoreFlushWaitsForTheLatestWrites(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "2")
	do(t, n.Port, "SET", "k", "archived")
	poll.Until(t, "the backup succeeds", func() bool {
		code, _, _ := runCommand("backup", n.Addr(), "--name", "first")
		return code == exitOK
	})
	do(t, n.Port, "SET", "k", "latest")
	cairn(t, exitOK, "restore", url, "--into", n.Addr(), "--replace", "--flush")
	if got := do(t, n.Port, "GET", "k").Text; got != "latest" {
		t.Errorf("got %q, want latest", got)
	}
}
