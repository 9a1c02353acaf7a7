package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestRestoredKeysStay(t *testing.T) {
	testnode.Parallel(t)
	url, dir := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "restored")
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none")
	conn := dial(t, n)
	for i := range 300 {
		mustReply(t, conn, "HSET", fmt.Sprint("doc:", i), "title", "text", "body", strings.Repeat("x", 10_000))
	}
	mustReply(t, conn, "FT.CREATE", "lasting", "PREFIX", "1", "doc:", "SCHEMA", "title", "TEXT")
	mustReply(t, conn, "FT.CREATE", "recent", "TEMPORARY", "1000", "PREFIX", "1", "doc:", "SCHEMA", "title", "TEXT")
	mustReply(t, conn, "FT.ALIASADD", "alias", "recent")
	cairn(t, exitOK, "backup", n.Addr(), "--name", "first")

	cairn(t, exitOK, "restore", url, dir, "--at", "first")
	restored := dial(t, testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir)))
	if got := mustReply(t, restored, "FT._LIST").Elems; len(got) != 1 || got[0].Text != "lasting" || mustDo(t, restored, "DBSIZE") != "300" {
		t.Errorf("got the indexes %v, want only the permanent one, and all keys", got)
	}
	mustReply(t, restored, "FT.ALIASADD", "alias", "lasting")

	cache := testnode.StartCairn(t, "--maxdisk", "1mb", "--maxmemory-policy", "allkeys-random")
	if got := cairn(t, exitFailure, "restore", url, "--at", "first", "--into", cache.Addr(), "--replace"); !strings.Contains(got, "has evicted") {
		t.Errorf("got %q, want the evictions", got)
	}
}

func TestExactRestoreKeepsRenewedKey(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	conn := dial(t, n)
	cairn(t, exitOK, "backup", n.Addr(), "--name", "first")
	var then, due time.Time
	poll.Until(t, "the key existed at a known time", func() bool {
		due = time.Now().Add(time.Second)
		mustReply(t, conn, "SET", "session", "old", "PXAT", strconv.FormatInt(due.UnixMilli(), 10))
		then = nextMillisecond(t)
		return then.Before(due)
	})
	nextMillisecond(t)
	mustReply(t, conn, "MSET", "session", "new", "later", "1")
	awaitRecoveryWindow(t, url, due.Add(time.Millisecond))
	exact := []string{"restore", url, "--into", n.Addr(), "--at", then.Format(time.RFC3339Nano), "--replace", "--exact"}
	for _, filter := range [][]string{nil, {"--key", "session"}} {
		if got := cairn(t, exitFailure, append(exact, filter...)...); !strings.Contains(got, "--ttl shift") || mustDo(t, conn, "DBSIZE") != "2" {
			t.Errorf("got %q, want a refusal that changes nothing", got)
		}
	}
	cairn(t, exitOK, append(exact, "--partial")...)
	if got := mustDo(t, conn, "GET", "session"); got != "new" || mustDo(t, conn, "EXISTS", "later") != "0" {
		t.Errorf("got the session %q, want it to be kept, and the later key to be deleted", got)
	}
}
