package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/keyhistory"
	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// keyHistory runs keys history, and checks the kinds of the changes unless want is nil.
func keyHistory(t *testing.T, want []keyhistory.Kind, args ...string) *keyhistory.Report {
	t.Helper()
	code, stdout, stderr := runCommand(append([]string{"keys", "history", "--json"}, args...)...)
	r := new(keyhistory.Report)
	if err := json.Unmarshal([]byte(stdout), r); code != exitOK || err != nil {
		t.Fatalf("%q: exit code %d, %v\n%s%s", args, code, err, stdout, stderr)
	}
	var got []keyhistory.Kind
	for _, c := range r.Changes {
		got = append(got, c.Kind)
	}
	if want != nil && !slices.Equal(got, want) {
		t.Fatalf("%q: the changes are\n%q, want\n%q\ngaps: %v", args, got, want, r.Gaps)
	}
	return r
}

// runPrinted runs a command line as keys history prints it. No word may need an escape sequence.
func runPrinted(t *testing.T, line string) string {
	t.Helper()
	words := regexp.MustCompile(`'[^']*'|\S+`).FindAllString(line, -1)
	for i, word := range words {
		words[i] = strings.Trim(word, "'")
	}
	return cairn(t, exitOK, words[1:]...)
}

// nextMillisecond separates two changes in time.
func nextMillisecond(t *testing.T) time.Time {
	t.Helper()
	start := time.Now()
	poll.Until(t, "the clock has advanced", func() bool { return time.Since(start) > 3*time.Millisecond })
	return time.Now()
}

// awaitRecoveryWindow waits until the backup can restore a time.
func awaitRecoveryWindow(t *testing.T, url string, at time.Time) {
	t.Helper()
	src, err := restore.OpenSource(url, nil)
	if err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, time.Minute, func() error {
		c, err := src.Catalog(t.Context())
		if err == nil && (len(c.Times) == 0 || c.Times[len(c.Times)-1].To.Before(at)) {
			return fmt.Errorf("the windows are %v: %s", c.Times, c.Why)
		}
		time.Sleep(100 * time.Millisecond) // a listing is expensive
		return err
	})
}

func TestKeyHistoryWithDeltas(t *testing.T) {
	testnode.Parallel(t)
	url, large := "file://"+t.TempDir(), strings.Repeat("0123456789", 400)
	n := testnode.StartCairn(t)
	mustReply(t, dial(t, n), "MSET", "k", large, "{k}similar", large)
	n.SetArgs("--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	if err := n.Restart(false); err != nil {
		t.Fatal(err)
	}
	conn := dial(t, n)
	cairn(t, exitOK, "backup", n.Addr(), "--name", "start")
	for _, commands := range []string{"EXPIRE k 1000", "APPEND k x", "PERSIST k", "MULTI;GET {k}similar;RENAME k {k}similar;EXEC"} {
		nextMillisecond(t)
		for command := range strings.SplitSeq(commands, ";") {
			mustReply(t, conn, strings.Fields(command)...)
		}
	}
	awaitRecoveryWindow(t, url, nextMillisecond(t))
	r := keyHistory(t, []keyhistory.Kind{keyhistory.TTLChanged, keyhistory.Written, keyhistory.TTLChanged, keyhistory.Renamed}, url, "k")
	if got := r.Changes[1].New.Bytes; got != int64(len(large)+1) {
		t.Errorf("the value has %d bytes after APPEND", got)
	}
}

func TestKeyHistory(t *testing.T) {
	testnode.Parallel(t)
	bucket, scratch, identity := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "key")
	private, public, err := repo.NewKey(time.Now())
	if err != nil || os.WriteFile(identity, []byte(private), 0o600) != nil {
		t.Fatal(err)
	}
	url := "file://" + bucket
	// A node takes its first snapshot automatically, so only a key that is written before backups
	// are enabled is certain to be in it.
	n := testnode.StartCairn(t)
	mustReply(t, dial(t, n), "SET", "old", "in the snapshot")
	n.SetArgs("--backup-url", url, "--backup-recipients", public, "--backup-log-interval", "1")
	if err := n.Restart(false); err != nil {
		t.Fatal(err)
	}
	conn := dial(t, n)
	cairn(t, exitOK, "backup", n.Addr(), "--name", "start")
	nextMillisecond(t)

	many := "SADD k"
	for i := range 600 {
		many += fmt.Sprint(" m", i)
	}
	const binary = "\x00\xff\x1b[2J"
	var kinds []keyhistory.Kind
	for _, step := range []struct {
		commands string
		kind     keyhistory.Kind
	}{
		{"SET k one", keyhistory.Created},
		{"SET k two", keyhistory.Written},
		{"SET {k}neighbor 1", ""},
		{"MULTI;EXPIRE k 100;PERSIST k;EXEC", ""},
		{"EXPIRE k 1000", keyhistory.TTLChanged},
		{"RENAME k other", keyhistory.Renamed},
		{"HSET k f v", keyhistory.Created},
		{"HSET k g w", keyhistory.ElementsChanged},
		{"SELECT 1;SET k elsewhere;SET stays 1;SELECT 0", ""},
		{"SWAPDB 0 1", keyhistory.Swapped},
		{"DEL k", keyhistory.Deleted},
		{"SWAPDB 0 1", keyhistory.Swapped},
		{"MOVE k 2", keyhistory.MovedDatabase},
		{many, keyhistory.Created},
		{"SREM k m7", keyhistory.ElementsChanged},
		{"EXPIRE k 1000", keyhistory.TTLChanged},
		{"FLUSHDB", keyhistory.Flushed},
		{"RPUSH k a", keyhistory.Created},
		{"MULTI;FLUSHALL;SET " + binary + " 1;EXEC", keyhistory.Flushed},
		{"SET " + binary + " 2", ""},
		{"SET k brief PX 1000", keyhistory.Created},
	} {
		for command := range strings.SplitSeq(step.commands, ";") {
			mustReply(t, conn, strings.Fields(command)...)
		}
		if nextMillisecond(t); step.kind != "" {
			kinds = append(kinds, step.kind)
		}
	}
	poll.Until(t, "the key has expired", func() bool { return mustDo(t, conn, "EXISTS", "k") == "0" })
	kinds = append(kinds, keyhistory.Expired)
	nextMillisecond(t)
	flags := func(args ...string) []string { return append(args, "--identity", identity, "--scratch", scratch) }
	show := func(code int, want string, args ...string) {
		t.Helper()
		if got := cairn(t, code, append([]string{"keys", "show"}, args...)...); !strings.Contains(got, want) {
			t.Errorf("keys show %q prints %q, want %q", args, got, want)
		}
	}

	r := keyHistory(t, kinds, flags(strconv.Itoa(n.Port), "k")...)
	if r.Complete || len(r.Gaps) != 1 || !strings.Contains(r.Gaps[0].Why, "the backup begins at") || r.Changes[3].To != `"other"` {
		t.Errorf("gaps %v, renamed to %s", r.Gaps, r.Changes[3].To)
	}
	last := r.Changes[len(kinds)-1]
	for i, want := range map[int]string{1: `"one"`, 6: `"g" "w"`, 13: `"m599"`, len(kinds) - 1: `"brief"`} {
		if got := runPrinted(t, r.Changes[i].Show); !strings.Contains(got, want) {
			t.Errorf("%s prints %q, want %s", r.Changes[i].Show, got, want)
		}
	}
	show(exitOK, `"value":"two"`, flags(n.Addr(), "k", "--json", "--at", repo.FormatTime(r.Changes[1].Time))...)
	show(exitFailure, "no key", flags(n.Addr(), "k", "--at", repo.FormatTime(last.Time))...)
	show(exitOK, "in the snapshot", flags(n.Addr(), "old", "--at", "start")...)
	show(exitFailure, "next restorable time", flags(n.Addr(), "k", "--at", "yesterday")...)
	show(exitFailure, "--identity", n.Addr(), "k", "--at", "start")
	show(exitUsage, "cannot use", n.Addr(), "k", "--at", "some day")
	keyHistory(t, []keyhistory.Kind{keyhistory.Swapped, keyhistory.Swapped, keyhistory.Flushed}, flags(url, "old", "--no-wait")...)
	if limited := keyHistory(t, kinds[len(kinds)-2:], flags(url, "k", "--no-wait", "--limit", "2")...); limited.Omitted != int64(len(kinds)-2) {
		t.Errorf("%d changes are omitted", limited.Omitted)
	}
	keyHistory(t, kinds[1:3], flags(url, "k", "--since", repo.FormatTime(r.Changes[1].Time), "--until", repo.FormatTime(r.Changes[2].Time))...)

	if got := cairn(t, exitFailure, flags("keys", "history", url, "k", "--no-wait", "--since", "2h ago")...); !strings.Contains(got, "--partial") {
		t.Errorf("got %q, want the option that accepts the gap", got)
	}
	keyHistory(t, kinds, flags(url, "k", "--no-wait", "--since", "2h ago", "--partial")...)

	runPrinted(t, last.Restore)
	show(exitOK, "no TTL\n\"brief\"\n", n.Addr(), "k")
	binaryHistory := keyHistory(t, []keyhistory.Kind{keyhistory.Created, keyhistory.Written}, flags(n.Addr(), "--no-wait", "--hex", fmt.Sprintf("%x", binary))...)
	runPrinted(t, binaryHistory.Changes[1].Restore)
	show(exitOK, `"\x00\xff\x1b[2J" in database 0`, n.Addr(), "--hex", fmt.Sprintf("%x", binary))
	if got := mustDo(t, conn, "GET", binary); got != "1" {
		t.Errorf("the restored value is %q", got)
	}

	// A corrupt piece becomes a gap, and the changes after the next snapshot are listed again.
	cairn(t, exitOK, "backup", n.Addr(), "--name", "second")
	nextMillisecond(t)
	mustReply(t, conn, "DEL", "k")
	awaitRecoveryWindow(t, url, nextMillisecond(t))
	n.Kill()
	pieces, err := filepath.Glob(filepath.Join(bucket, "log", "*", "*", "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range pieces {
		name, _ := filepath.Rel(bucket, path)
		if p, err := repo.ParsePiece(name); err == nil && p.Since <= r.Changes[5].Time.UnixMilli() && r.Changes[5].Time.UnixMilli() <= p.Wall {
			if err := flip(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	text := cairn(t, exitFailure, flags("keys", "history", url, "k", "--no-wait")...)
	for _, want := range []string{"is incomplete", "is missing", "not archived yet", "(deleted):", "--into HOST:PORT"} {
		if !strings.Contains(text, want) {
			t.Errorf("the history lacks %q:\n%s", want, text)
		}
	}
	if left, err := os.ReadDir(scratch); err != nil || len(left) > 0 {
		t.Error("leftover scratch directories:", left, err)
	}
}

// TestKeyHistoryInACluster follows a key through both kinds of slot migration and a failover.
func TestKeyHistoryInACluster(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	args := []string{"--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1"}
	nodes := testnode.StartCluster(t, 3, args...)
	first := owner(t, nodes, "k")
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *testnode.Node) bool { return n == first })
	second, third := others[0], others[1]
	replica := testnode.StartClusterNodes(t, 1, args...)[0]
	retry := func(n *testnode.Node, args ...string) string {
		t.Helper()
		var text string
		poll.Succeeds(t, 30*time.Second, func() error {
			v, err := n.Do(args...)
			if text = v.Text; err != nil {
				return err
			}
			return v.Err()
		})
		nextMillisecond(t)
		return text
	}
	id := func(n *testnode.Node) string { return retry(n, "CLUSTER", "MYID") }
	retry(third, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(replica.Port))
	retry(replica, "CLUSTER", "REPLICATE", id(third))
	replicated(t, append(nodes, replica), 1)
	awaitRecoveryWindow(t, url, time.Now())
	slot := strconv.Itoa(int(keys.Slot([]byte("k"))))

	retry(first, "SET", "k", "v1")
	retry(first, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", id(second))
	retry(second, "DEL", "k")
	retry(second, "SET", "k", "v2")
	retry(third, "CLUSTER", "SETSLOT", slot, "IMPORTING", id(second))
	retry(second, "CLUSTER", "SETSLOT", slot, "MIGRATING", id(third))
	retry(second, "MIGRATE", "127.0.0.1", strconv.Itoa(third.Port), "k", "0", "5000")
	split := nextMillisecond(t)
	retry(third, "CLUSTER", "SETSLOT", slot, "NODE", id(third))
	retry(second, "CLUSTER", "SETSLOT", slot, "NODE", id(third))
	retry(third, "SET", "k", "v3")
	testnode.Promote(t, replica)
	retry(replica, "SET", "k", "v4")

	r := keyHistory(t, []keyhistory.Kind{
		keyhistory.Created, keyhistory.Deleted, keyhistory.Created, keyhistory.Migrated, keyhistory.Written, keyhistory.Written,
	}, first.Addr(), "k")
	for line, want := range map[string]string{
		r.Changes[1].Show: "v1", r.Changes[5].Show: "v3",
		"cairn keys show " + shell.Quote(url) + " k --at " + split.Format(time.RFC3339Nano): "v2",
		"cairn keys show " + first.Addr() + " k":                                            "v4",
	} {
		if got := runPrinted(t, line); !strings.HasSuffix(got, `"`+want+"\"\n") {
			t.Errorf("%s prints %q, want %s", line, got, want)
		}
	}
}

func TestHistoryCommandsHaveNoPassword(t *testing.T) {
	testnode.Parallel(t)
	for addr, want := range map[string]string{
		"7000": "7000", "redis://:secret@host:1": "redis://host:1", "rediss://ada:secret@host": "rediss://ada@host",
	} {
		if got := withoutPassword(addr); got != want {
			t.Errorf("%s: got %s, want %s", addr, got, want)
		}
	}
}
