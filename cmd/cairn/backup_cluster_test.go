package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// pairs writes a number to one key and, after the reply, the same number to a second key, usually
// on another shard.
type pairs struct {
	first, second string
	acked         atomic.Int64 // the last number acknowledged for both keys
}

// writePairs writes until stop is called.
func writePairs(t *testing.T, nodes []*testnode.Node, n int) (all []*pairs, stop func()) {
	t.Helper()
	var ended atomic.Bool
	var wg sync.WaitGroup
	for i := range n {
		p := &pairs{first: fmt.Sprint("first", i), second: fmt.Sprint("second", i*7)}
		all = append(all, p)
		wg.Go(func() {
			c := shardClient{conns: make(map[string]*wire.Conn)}
			defer c.close()
			ticker := time.NewTicker(2 * writeInterval)
			defer ticker.Stop()
			for number := 1; !ended.Load(); number++ {
				<-ticker.C
				for _, key := range []string{p.first, p.second} {
					// Retry a write whose reply was lost before sending the next one.
					for at := i; !ended.Load() && !c.set(nodes[at%len(nodes)].Addr(), key, strconv.Itoa(number)); at++ {
						time.Sleep(5 * writeInterval)
					}
				}
				if !ended.Load() {
					p.acked.Store(int64(number))
				}
			}
		})
	}
	return all, func() {
		ended.Store(true)
		wg.Wait()
	}
}

// shardClient is a client that follows redirections.
type shardClient struct {
	conns map[string]*wire.Conn
	last  map[string]string // the node that last accepted each key
}

func (f *shardClient) set(addr, key, value string) bool {
	if at := f.last[key]; at != "" {
		addr = at
	}
	for range 5 {
		v, err := f.do(addr, "SET", key, value)
		words := strings.Fields(v.Text)
		switch {
		case err == nil && v.Text == "OK":
			if f.last == nil {
				f.last = make(map[string]string)
			}
			f.last[key] = addr
			return true
		case err == nil && len(words) == 3 && words[0] == "MOVED":
			addr = words[2]
			continue
		case err == nil && len(words) == 3 && words[0] == "ASK":
			if _, err := f.do(words[2], "ASKING"); err == nil {
				if v, err = f.do(words[2], "SET", key, value); err == nil && v.Text == "OK" {
					return true
				}
			}
		}
		break
	}
	delete(f.last, key)
	return false
}

// mustSet repeats a write while the cluster rejects it, as it does if a lease is renewed late.
func (f *shardClient) mustSet(t *testing.T, addr, key, value string) {
	t.Helper()
	poll.Until(t, key+" is written", func() bool { return f.set(addr, key, value) })
}

func (f *shardClient) do(addr string, args ...string) (wire.Value, error) {
	conn := f.conns[addr]
	if conn == nil {
		var err error
		if conn, err = wire.Dial(addr); err != nil {
			return wire.Value{}, err
		}
		f.conns[addr] = conn
	}
	v, err := conn.Do(args...)
	if err != nil {
		_ = conn.Close()
		delete(f.conns, addr)
	}
	return v, err
}

func (f *shardClient) close() {
	for _, conn := range f.conns {
		_ = conn.Close()
	}
}

// dirKeys reads the string keys of a data directory that no server is using.
func dirKeys(t *testing.T, dir string) map[string]string {
	t.Helper()
	o := engine.DefaultOptions()
	o.ReadOnly = true
	s, err := engine.Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	all := make(map[string]string)
	for next := uint64(0); ; {
		next, err = s.Scan(nil, s.DB(0), next, 1000, -1, func(name []byte, _ engine.Record) { all[string(name)] = "" })
		if err != nil {
			t.Fatal(err)
		}
		if next == 0 {
			break
		}
	}
	txn := s.NewTxn()
	defer txn.Discard()
	for name := range all {
		slot := keys.Slot([]byte(name))
		txn.Lock([]uint16{slot}, false)
		v, err := types.OpenString(txn, engine.Key{Slot: slot, DB: s.DB(0), Name: []byte(name)})
		if err != nil {
			t.Fatal(err)
		}
		value, err := v.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		all[name] = string(value)
		txn.Discard()
	}
	return all
}

// restoreOnto restores a point in time onto the given number of nodes, and returns their combined
// keys.
func restoreOnto(t *testing.T, url, at string, nodes int) map[string]string {
	t.Helper()
	all, count := make(map[string]string), 0
	for i := range nodes {
		dir := filepath.Join(t.TempDir(), "node")
		cairn(t, 0, "restore", url, dir, "--at", at, "--node", fmt.Sprintf("%d/%d", i+1, nodes))
		part := dirKeys(t, dir)
		count += len(part)
		maps.Copy(all, part)
	}
	if count != len(all) {
		t.Errorf("%s on %d nodes: %d duplicate keys", at, nodes, count-len(all))
	}
	return all
}

// keyOnOtherNode returns a key that belongs to a different node than key.
func keyOnOtherNode(nodes []*testnode.Node, key string) string {
	for i := 0; ; i++ {
		other := fmt.Sprint("other", i)
		for _, n := range nodes {
			a, err := n.Do("GET", "{"+key+"}")
			b, err2 := n.Do("GET", "{"+other+"}")
			if err == nil && err2 == nil && !a.IsError() && b.Code() == "MOVED" {
				return other
			}
		}
	}
}

// backupExpectation is the expected content of a restored backup.
type backupExpectation struct {
	name   string
	before []int64 // writes acknowledged when the backup started
	after  []int64 // writes acknowledged when it finished
}

func numbersOf(all []*pairs) (numbers []int64) {
	for _, p := range all {
		numbers = append(numbers, p.acked.Load())
	}
	return numbers
}

// backUp makes a named backup during writes.
func backUp(t *testing.T, node *testnode.Node, name string, all []*pairs) backupExpectation {
	t.Helper()
	m := backupExpectation{name: name, before: numbersOf(all)}
	out := cairn(t, 0, "backup", node.Addr(), "--name", name)
	if !strings.Contains(out, name+"  exact, ") {
		t.Errorf("backup is not exact:\n%s", out)
	}
	m.after = numbersOf(all)
	t.Log(out[strings.LastIndex(strings.TrimSpace(out), "\n")+1:])
	return m
}

// compare checks the pairs and the static keys.
func (m *backupExpectation) compare(t *testing.T, nodes int, got map[string]string, all []*pairs, static map[string]string) {
	t.Helper()
	for i, p := range all {
		first, _ := strconv.ParseInt(got[p.first], 10, 64)
		second, _ := strconv.ParseInt(got[p.second], 10, 64)
		if second > first || first > second+1 || second < m.before[i] || first > m.after[i]+1 {
			t.Errorf("%s on %d nodes: %s is %d and %s is %d; acknowledged range is %d to %d", m.name, nodes, p.first, first, p.second, second, m.before[i], m.after[i])
		}
	}
	lost := 0
	for key, value := range static {
		if got[key] != value {
			lost++
		}
	}
	if lost > 0 || len(got) != len(static)+2*len(all) {
		t.Errorf("%s on %d nodes: got %d keys; %d of %d static keys are wrong", m.name, nodes, len(got), lost, len(static))
	}
}

// TestBackupOfShards backs up several shards during writes, before and after a failover and while
// slots migrate, and restores the backups onto different numbers of nodes.
func TestBackupOfShards(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	nodes := createCluster(t, soak.Size(2, 3), 1, slices.Concat(detectFailures, []string{
		"--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1",
	})...)
	static := make(map[string]string)
	client := shardClient{conns: make(map[string]*wire.Conn)}
	defer client.close()
	for i := range soak.Size(300, 2000) {
		key, value := fmt.Sprint("still", i), strings.Repeat(strconv.Itoa(i), 1+i%50)
		client.mustSet(t, nodes[0].Addr(), key, value)
		static[key] = value
	}
	all, stop := writePairs(t, nodes, soak.Size(4, 6))
	defer stop()
	advance := func() {
		t.Helper()
		before := numbersOf(all)
		poll.Within(t, "all writers advance", waitTimeout, func() bool {
			for i, n := range numbersOf(all) {
				if n < before[i]+5 {
					return false
				}
			}
			return true
		})
	}
	advance()
	backups := []backupExpectation{backUp(t, nodes[1], "quiet", all)}

	// The new primary continues the log of the last snapshots.
	lost := owner(t, nodes, "still0")
	lostID := do(t, lost.Port, "CLUSTER", "MYID").Text
	lost.Kill()
	advance()
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *testnode.Node) bool { return n == lost })
	backups = append(backups, backUp(t, nodes[0], "failover", all))

	// A shard imports no slots while one of its replicas is down.
	for _, n := range nodes {
		poll.Within(t, "the failed node is forgotten", waitTimeout, func() bool {
			_, _ = n.Do("CLUSTER", "FORGET", lostID) // fails if the node is already unknown
			return !strings.Contains(do(t, n.Port, "CLUSTER", "NODES").Text, lostID)
		})
	}
	moved := startMigrations(t, owner(t, nodes, "still0"), owner(t, nodes, keyOnOtherNode(nodes, "still0")))
	var times []time.Time
	for i := range soak.Size(1, 3) {
		times = append(times, time.Now())
		backups = append(backups, backUp(t, nodes[0], fmt.Sprint("moving", i), all))
	}
	t.Logf("completed %d slot migrations", moved())
	stop()
	for i := range backups {
		n := soak.Size([]int{2, 1, 3}, []int{5, 3, 1, 3, 5})[i]
		backups[i].compare(t, n, restoreOnto(t, url, backups[i].name, n), all, static)
	}
	// At any other point in time, each shard is consistent only within itself, but slots that were
	// migrating must have all their keys.
	for _, at := range times {
		got := restoreOnto(t, url, at.Format(time.RFC3339Nano), 2)
		for key, value := range static {
			if got[key] != value {
				t.Errorf("at %v %s in slot %d is %.20q", at, key, keys.Slot([]byte(key)), got[key])
			}
		}
	}
	checkPrintedCommands(t, url, "quiet", static)
}

// checkPrintedCommands restores several nodes and forms a cluster by running the printed commands
// with redis-cli.
func checkPrintedCommands(t *testing.T, url, at string, static map[string]string) {
	t.Helper()
	cli := testnode.Peer(t, "redis-cli")
	var nodes []*testnode.Node
	size := soak.Size(2, 3)
	for i := range size {
		dir := filepath.Join(t.TempDir(), "node")
		printed := cairn(t, 0, "restore", url, dir, "--at", at, "--node", fmt.Sprintf("%d/%d", i+1, size))
		n := testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir, "--cluster-enabled", "yes"))
		nodes = append(nodes, n)
		for line := range strings.Lines(printed) {
			line = strings.ReplaceAll(strings.TrimSpace(line), "<IP address of the first>", nodes[0].Host())
			words := strings.Fields(strings.TrimPrefix(line, "redis-cli -p 7000 "))
			if !strings.HasPrefix(line, "redis-cli ") || words[1] == "MEET" && i == 0 {
				continue
			}
			if words[1] == "MEET" {
				words[len(words)-1] = strconv.Itoa(nodes[0].Port)
			}
			out, err := exec.CommandContext(t.Context(), cli, append([]string{"-p", strconv.Itoa(n.Port)}, words...)...).CombinedOutput()
			if err != nil || strings.TrimSpace(string(out)) != "OK" {
				t.Fatalf("%s: %v %s", line, err, out)
			}
		}
	}
	if err := testnode.WaitClusterOK(nodes, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	count := int64(0)
	for _, n := range nodes {
		v, err := n.Do("DBSIZE")
		if err != nil {
			t.Fatal(err)
		}
		count += v.Int()
	}
	if count < int64(len(static)) {
		t.Errorf("restored cluster has only %d keys", count)
	}
}

// startMigrations migrates slots back and forth between two primaries, both key by key with
// redis-cli and with server-side migration. It returns after the first server-side migration, when
// the next reshard begins. stop waits for one more migration, so that slots move while the caller
// works.
func startMigrations(t *testing.T, a, b *testnode.Node) (stop func() (moves int)) {
	t.Helper()
	cli := testnode.Peer(t, "redis-cli")
	ids := make(map[*testnode.Node]string)
	for _, n := range []*testnode.Node{a, b} {
		v, err := n.Do("CLUSTER", "MYID")
		if err != nil {
			t.Fatal(err)
		}
		ids[n] = v.Text
	}
	ended := make(chan struct{})
	var wg sync.WaitGroup
	var moves atomic.Int64
	wg.Go(func() {
		for from, to := a, b; ; from, to = to, from {
			select {
			case <-ended:
				return
			default:
			}
			out, err := exec.CommandContext(t.Context(), cli, "--cluster", "reshard", from.Addr(), "--cluster-from", ids[from], "--cluster-to", ids[to],
				"--cluster-slots", soak.Size("5", "40"), "--cluster-yes").CombinedOutput()
			if err != nil { // under load or during a failover, redis-cli leaves slots open and demands a repair
				t.Logf("reshard: %v: %s", err, out[max(0, len(out)-300):])
				if out, err := exec.CommandContext(t.Context(), cli, "--cluster", "fix", from.Addr(), "--cluster-yes").CombinedOutput(); err != nil {
					t.Logf("fix: %v\n%s", err, out)
				}
			}
			if err := migrateSlots(from, ids[to]); err != nil {
				t.Logf("MIGRATESLOTS: %v", err)
				continue
			}
			moves.Add(1)
		}
	})
	end := sync.OnceFunc(func() {
		close(ended)
		wg.Wait()
	})
	t.Cleanup(end)
	await := func(n int64) {
		poll.Within(t, "a migration succeeds", 2*waitTimeout, func() bool { return moves.Load() >= n })
	}
	await(1)
	return func() int {
		await(2)
		end()
		return int(moves.Load())
	}
}

// migrateSlots migrates a node's first slots and waits for completion.
func migrateSlots(from *testnode.Node, to string) error {
	answer := (&admin.Client{Timeout: waitTimeout}).Node(context.Background(), from.Addr())
	if answer.Err != nil || len(answer.Self().Slots) == 0 {
		return fmt.Errorf("no slots: %w", answer.Err)
	}
	r := answer.Self().Slots[0]
	v, err := from.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", strconv.Itoa(r.First), strconv.Itoa(min(r.Last, r.First+soak.Size(20, 100))), "NODE", to)
	if err = errors.Join(err, v.Err()); err != nil {
		return err
	}
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(5 * writeInterval) {
		v, err := from.Do("CLUSTER", "GETSLOTMIGRATIONS")
		if err != nil || len(v.Elems) == 0 {
			return fmt.Errorf("no migration: %w", err)
		}
		if state := v.Elems[0].String(); strings.Contains(state, "success") {
			return nil
		} else if strings.Contains(state, "failed") {
			return errors.New(state)
		}
	}
	return errors.New("migration timed out")
}
