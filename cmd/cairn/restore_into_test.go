package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRestoreInto restores keys into a running node after a bad deployment, under a prefix and over
// the current keys.
func TestRestoreInto(t *testing.T) {
	testnode.Parallel(t)
	bucket, scratch := t.TempDir(), t.TempDir()
	url := "file://" + bucket
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	do := func(args ...string) string {
		t.Helper()
		v, err := n.Do(args...)
		if err != nil || v.IsError() {
			t.Fatal(args, v, err)
		}
		return v.Text
	}
	target := n
	restoreInto := func(want string, args ...string) {
		t.Helper()
		code, text, stderr := runCommand(append([]string{"restore", url, scratch, "--into", target.Addr()}, args...)...)
		if code != exitOK || !strings.Contains(text, want) {
			t.Fatalf("%v: %d\n%s%s", args, code, text, stderr)
		}
	}
	for i := range 200 {
		do("SET", fmt.Sprint("cart:", i), strings.Repeat("x", i))
	}
	do("SET", "user:1", "Ada", "EX", "10000")
	do("HSET", "profile:1", "name", "Ada", "city", "London")
	third := dial(t, n)
	mustReply(t, third, "SELECT", "3")
	mustReply(t, third, "SET", "cart:other", "1")
	if code, _, stderr := runCommand("backup", n.Addr(), "--name", "before-deploy"); code != exitOK {
		t.Fatal(stderr)
	}
	var list restore.Catalog
	if _, text, _ := runCommand("backup", "list", url, "--json"); json.Unmarshal([]byte(text), &list) != nil || len(list.Times) != 1 || list.Times[0].To.Before(list.Backups[0].Time) {
		t.Errorf("the newest recovery point is older than the newest backup:\n%s", text)
	}
	do("SET", "user:1", "Bob")
	do("DEL", "cart:7", "cart:8", "profile:1")
	do("SET", "cart:new", "1")

	restoreInto("1 keys restored", "--at", "before-deploy", "--key", "user:1", "--prefix", "old:")
	if now, old := do("GET", "user:1"), do("GET", "old:user:1"); now != "Bob" || old != "Ada" || do("TTL", "old:user:1") == "-1" {
		t.Errorf("user:1 is %q, and was %q", now, old)
	}
	restoreInto("201 keys restored", "--at", "before-deploy", "--match", "cart:*", "--replace", "--exact")
	if do("GET", "cart:7") != "xxxxxxx" || do("EXISTS", "cart:new") != "0" || do("EXISTS", "profile:1") != "0" || do("GET", "user:1") != "Bob" {
		t.Error("the carts were not restored, or other keys changed")
	}
	restoreInto("203 keys restored", "--at", "before-deploy", "--replace")
	if do("HGET", "profile:1", "city") != "London" || do("GET", "user:1") != "Ada" || do("EXISTS", "old:user:1") != "1" {
		t.Error("not all keys were restored")
	}
	// The most recent log has not been archived yet.
	do("SET", "late", "1")
	before := time.Now().Add(5 * time.Millisecond)
	poll.Until(t, "the restore time has passed", func() bool { return time.Since(before) > 5*time.Millisecond })
	do("DEL", "late")
	restoreInto("1 of the named keys did not exist then", "--at", repo.FormatTime(before), "--key", "late", "--key", "never", "--replace")
	cluster := testnode.StartCluster(t, 1, "--cluster-databases", "4")[0]
	target = cluster
	restoreInto("1 keys restored", "--at", "before-deploy", "--db", "3", "--replace")
	if keys := keyspace(t, cluster); keys != "db3:keys=1" {
		t.Errorf("the cluster has %q", keys)
	}
	for _, args := range [][]string{{"--into", n.Addr()}, {"--key", "a", "dir"}, {"--into", n.Addr(), "--prefix", "x", "--exact"}, nil} {
		if code, _, _ := runCommand(append([]string{"restore", url}, args...)...); code != exitUsage {
			t.Errorf("%v: exit code %d", args, code)
		}
	}
	if left, err := os.ReadDir(scratch); err != nil || len(left) > 0 {
		t.Error("leftover scratch directories:", left, err)
	}
}

// keyspace returns the number of keys per database.
func keyspace(t *testing.T, n *testnode.Node) string {
	t.Helper()
	info, err := n.Info("keyspace")
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for db, counts := range info {
		keys, _, _ := strings.Cut(counts, ",")
		all = append(all, db+":"+keys)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}
