package export

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// exportStrings returns the values of a live export by key. It calls during after the first key.
func exportStrings(t *testing.T, e wire.Endpoint, o Options, during func()) (map[string]string, error) {
	t.Helper()
	var out bytes.Buffer
	during = sync.OnceFunc(during)
	o.Progress = func(int64) { during() }
	if _, err := Live(t.Context(), e, o, &out); err != nil {
		return nil, err
	}
	values := map[string]string{}
	for line := range bytes.Lines(out.Bytes()) {
		var r struct{ Key, Value string }
		check(t, json.Unmarshal(line, &r))
		if _, repeated := values[r.Key]; repeated {
			t.Errorf("wrong export: %s appears twice", r.Key)
		}
		values[r.Key] = r.Value
	}
	return values, nil
}

func setAll(n int, value string) string {
	var commands strings.Builder
	for i := range n {
		fmt.Fprintf(&commands, "SET k:%d %s\n", i, value)
	}
	return commands.String()
}

func TestLiveExportIsASnapshot(t *testing.T) {
	testnode.Parallel(t)
	const count = 200
	nodes := testnode.StartCluster(t, 2)
	for _, n := range nodes {
		do(t, n, "ACL", "SETUSER", "reader", "on", ">pw", "~k:*", "+@read", "+@connection", "+time", "+cluster|slots")
		do(t, n, "ACL", "SETUSER", "scanner", "on", ">pw", "~k:*", "+@all", "-cairn.keys|snapshot")
	}
	as := func(user string) wire.Endpoint {
		return wire.Endpoint{Addr: nodes[0].Addr(), User: user, Password: "pw"}
	}
	admin := wire.Endpoint{Addr: nodes[0].Addr()}
	set := func(value string) { mustCairn(t, setAll(count, value), "load", nodes[0].Addr()) }
	expectOld := func(t *testing.T, e wire.Endpoint, during func()) {
		t.Helper()
		// The low rate makes a scan take several steps.
		values, err := exportStrings(t, e, Options{Match: "k:*", Rate: 200}, during)
		check(t, err)
		for i := range count {
			if got := values["k:"+strconv.Itoa(i)]; got != "old" {
				t.Fatalf("k:%d: got %q, want the value at the start of the export", i, got)
			}
		}
	}

	t.Run("later writes", func(t *testing.T) {
		for _, e := range []wire.Endpoint{admin, as("reader")} {
			set("old")
			expectOld(t, e, func() { set("new") })
		}
	})
	t.Run("without a snapshot", func(t *testing.T) {
		set("old")
		expectOld(t, as("scanner"), func() {})
		_, err := exportStrings(t, as("scanner"), Options{Match: "k:*"}, func() { set("new") })
		if lost, ok := errors.AsType[*loss.Error](err); !ok || lost.Option != loss.NoSnapshot {
			t.Errorf("got error %v, want one that names --no-snapshot", err)
		}
		accept := loss.NewPolicy(func(string) {}, map[loss.Option]bool{loss.NoSnapshot: true})
		values, err := exportStrings(t, as("scanner"), Options{Match: "k:*", Losses: accept}, func() { set("old") })
		if err != nil || len(values) != count {
			t.Errorf("got %d keys, %v", len(values), err)
		}
	})
	t.Run("writes to both shards", func(t *testing.T) {
		client := openClient(t, nodes[0])
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		order := []string{"k:{a}", "k:{b}"} // in different halves of the slots
		writer.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if _, err := client.Do(ctx, 0, order[i%2], "SET", order[i%2], strconv.Itoa(i)); err != nil && ctx.Err() == nil {
					t.Error(err)
					return
				}
			}
		})
		poll.Until(t, "both keys are written", func() bool { return ask(t, client, 0, "EXISTS k:{b}") == ":1" })
		for range 5 {
			values, err := exportStrings(t, admin, Options{Match: "k:{*"}, func() {})
			check(t, err)
			a, _ := strconv.Atoi(values[order[0]])
			b, _ := strconv.Atoi(values[order[1]])
			if len(values) != 2 || a-b != 1 && b-a != 1 {
				t.Errorf("wrong export: %v never existed at one time", values)
			}
		}
	})
	t.Run("a slot migrates key by key", func(t *testing.T) {
		source, target := nodes[0], nodes[1]
		if v, _ := source.Do("GET", "m:{b}"); v.IsError() {
			source, target = target, source
		}
		slot := strconv.Itoa(int(keys.Slot([]byte("b"))))
		do(t, source, "MSET", "m:{b}moved", "1", "m:{b}both", "copied", "m:{b}stays", "1")
		do(t, target, "CLUSTER", "SETSLOT", slot, "IMPORTING", do(t, source, "CLUSTER", "MYID").Text)
		do(t, source, "CLUSTER", "SETSLOT", slot, "MIGRATING", do(t, target, "CLUSTER", "MYID").Text)
		do(t, source, "MIGRATE", target.Host(), strconv.Itoa(target.Port), "m:{b}moved", "0", "60000")
		do(t, source, "MIGRATE", target.Host(), strconv.Itoa(target.Port), "m:{b}both", "0", "60000", "COPY")
		do(t, source, "SET", "m:{b}both", "1")
		values, err := exportStrings(t, admin, Options{Match: "m:*"}, func() {})
		if got, want := fmt.Sprint(values, err), "map[m:{b}both:1 m:{b}moved:1 m:{b}stays:1] <nil>"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		values, err = exportStrings(t, admin, Options{Match: "m:{b}*"}, func() {})
		if len(values) != 3 || err != nil {
			t.Errorf("one slot: got %v, %v", values, err)
		}
	})
	t.Run("one slot needs only its shard", func(t *testing.T) {
		owner, other := nodes[0], nodes[1]
		if v, _ := owner.Do("GET", "k:{a}"); v.IsError() {
			owner, other = other, owner
		}
		do(t, owner, "SET", "o:{a}", "1")
		do(t, other, "CONFIG", "RESETSTAT")
		values, err := exportStrings(t, wire.Endpoint{Addr: owner.Addr()}, Options{Match: "o:{a}*"}, func() {})
		if stats := do(t, other, "INFO", "commandstats").Text; len(values) != 1 || err != nil ||
			strings.Contains(stats, "cairn.cut") || strings.Contains(stats, "cairn.keys") {
			t.Errorf("got %v, %v, and on the other shard %s", values, err, stats)
		}
	})
}

func TestSnapshotHasTheEmptyKey(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	do(t, n, "SET", "", "value")
	got, err := exportStrings(t, wire.Endpoint{Addr: n.Addr()}, Options{Match: "*"}, func() {})
	if err != nil || got[""] != "value" {
		t.Errorf("exported %q, %v", got, err)
	}
}

// The snapshot of a small prefix has the keys of its mark, and reads no others. At this rate, each
// frame covers about ten examined keys.
func TestSnapshotOfAPrefixReadsOnlyItsKeys(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	mustCairn(t, setAll(10_000, "v")+"SET tenant:kept v\nSET tenant:deleted v\n", "load", n.Addr())
	conn, err := wire.Dial(n.Addr())
	check(t, err)
	defer conn.Close()
	_, err = conn.Must("CAIRN.KEYS", "SNAPSHOT", "tenant:*", "-1", "", "100")
	check(t, errors.Join(err, conn.SendRaw("MARK\r\n"), conn.Flush()))
	_, err = conn.Receive()
	check(t, err)
	do(t, n, "DEL", "tenant:deleted")
	do(t, n, "SET", "tenant:later", "v")
	check(t, errors.Join(conn.SendRaw("READ\r\n"), conn.Flush()))
	var names []string
	for frames := 1; ; frames++ {
		v, err := conn.Receive()
		if check(t, errors.Join(err, v.Err())); frames > 50 {
			t.Fatal("the snapshot reads other keys")
		}
		if frame := v.Strings(); frame[0] == "key" {
			names = append(names, frame[2])
		} else if frame[0] == "end" {
			break
		}
	}
	if slices.Sort(names); !slices.Equal(names, []string{"tenant:deleted", "tenant:kept"}) {
		t.Errorf("got %q", names)
	}
}

// TestSnapshotOfLargeValues exports values that are sent in parts, while they change.
func TestSnapshotOfLargeValues(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t, "--enable-debug-command", "yes"), testnode.StartCairn(t, "--enable-debug-command", "yes")
	long := strings.Repeat("x", 600<<10)
	do(t, source, "HSET", "hash", "a", long, "b", long, "c", long)
	do(t, source, "HPEXPIREAT", "hash", "4102444800000", "FIELDS", "1", "b")
	do(t, source, "JSON.SET", "json", "$", fmt.Sprintf(`[%q,%[1]q,%[1]q]`, long))
	do(t, source, "SETRANGE", "text", "3000000", "end")
	digests := func(n *testnode.Node) string {
		return do(t, n, "DEBUG", "DIGEST-VALUE", "hash", "json", "text").String() + do(t, n, "HPEXPIRETIME", "hash", "FIELDS", "1", "b").String()
	}
	want := digests(source)
	var out bytes.Buffer
	_, err := Live(t.Context(), wire.Endpoint{Addr: source.Addr()}, Options{Match: "*", Progress: func(int64) { do(t, source, "FLUSHALL") }}, &out)
	check(t, err)
	mustCairn(t, out.String(), "load", target.Addr())
	if got := digests(target); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSnapshotEndsWhenPermissionsChange(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	mustCairn(t, setAll(200, "secret"), "load", node.Addr())
	alice := wire.Endpoint{Addr: node.Addr(), User: "alice", Password: "pw"}
	for rule, revokes := range map[string]bool{"resetkeys": true, "-dump": true, ">another": false} {
		do(t, node, "ACL", "SETUSER", "alice", "reset", "on", ">pw", "~k:*", "+@all")
		conn, err := alice.Dial(t.Context(), alice.Addr)
		check(t, err)
		_, err = conn.Must("CAIRN.KEYS", "SNAPSHOT", "*", "-1", "", "0")
		check(t, err)
		// At this rate, the keys take several steps.
		_, exportErr := exportStrings(t, alice, Options{Match: "k:*", Rate: 100}, func() { do(t, node, "ACL", "SETUSER", "alice", rule) })
		check(t, errors.Join(conn.SendRaw("MARK\r\n"), conn.Flush()))
		mark, err := conn.Receive()
		check(t, errors.Join(err, conn.Close()))
		for _, err := range []error{exportErr, mark.Err()} {
			if (err != nil) != revokes || revokes && !strings.Contains(err.Error(), "permissions have changed") {
				t.Errorf("%s: got error %v", rule, err)
			}
		}
	}
}

// TestExportRetriesAnExpiredSnapshot delays an export's first MARK until the log is too long.
func TestExportRetriesAnExpiredSnapshot(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	value := make([]byte, 8<<20)
	_, _ = rand.Read(value)
	fill := sync.OnceFunc(func() {
		for range 33 {
			do(t, node, "SET", "large", string(value))
		}
		do(t, node, "SET", "k", "late")
	})
	e := wire.Endpoint{Addr: node.Addr(), Dialer: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return markHook{conn, fill}, err
	}}
	values, err := exportStrings(t, e, Options{Match: "k"}, func() {})
	if check(t, err); values["k"] != "late" {
		t.Errorf("got %v", values)
	}
	if stats := do(t, node, "INFO", "commandstats").Text; !strings.Contains(stats, "cairn.keys|snapshot:calls=2") {
		t.Errorf("want a second snapshot, got %s", stats)
	}
}

// markHook calls before ahead of each MARK.
type markHook struct {
	net.Conn
	before func()
}

func (c markHook) Write(p []byte) (int, error) {
	if string(p) == "MARK\r\n" {
		c.before()
	}
	return c.Conn.Write(p)
}
