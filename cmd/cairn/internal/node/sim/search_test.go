package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

var createIndex = strings.Fields("FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC SORTABLE parity TAG")

func docName(i int) string { return fmt.Sprint("doc:", i) }

// loadDocs writes count hashes. The field n holds the number of each.
func loadDocs(t *testing.T, nodes []*Node, count int, name func(int) string) {
	t.Helper()
	owners := slotOwners(t, nodes[0])
	for _, n := range nodes {
		var commands [][]string
		for i := range count {
			if owners[keys.Slot([]byte(name(i)))] == n.Addr() {
				commands = append(commands, []string{"HSET", name(i), "n", strconv.Itoa(i), "parity", strconv.Itoa(i % 2)})
			}
		}
		if len(commands) > 0 {
			poll.Succeeds(t, time.Minute, func() error {
				v, err := dial(t, n).Pipeline(commands...)
				return errors.Join(err, v.Err())
			})
		}
	}
}

// errWrongResult marks a query that succeeded, but whose result does not match the documents that
// loadDocs wrote.
var errWrongResult = errors.New("wrong result")

// checkDocs runs each kind of query once.
func checkDocs(conn *wire.Conn, count int) error {
	v, err := conn.Must("FT.SEARCH", "idx", "*", "SORTBY", "n", "RETURN", "1", "n", "LIMIT", "0", "10000")
	if err != nil {
		return err
	}
	if v.Elems[0].Int() != int64(count) || len(v.Elems) != 1+2*count {
		return fmt.Errorf("%w: FT.SEARCH reports %v and returns %d of %d", errWrongResult, v.Elems[0], len(v.Elems)/2, count)
	}
	for i := range count {
		if got := v.Elems[2+2*i].Field("n").Text; got != strconv.Itoa(i) {
			return fmt.Errorf("%w: hit %d of FT.SEARCH is %v with n = %q", errWrongResult, i, v.Elems[1+2*i], got)
		}
	}
	v, err = conn.Must(strings.Fields("FT.AGGREGATE idx * GROUPBY 0 REDUCE COUNT 0 AS docs REDUCE SUM 1 @n AS sum")...)
	if err != nil {
		return err
	}
	if want := []string{"docs", strconv.Itoa(count), "sum", strconv.Itoa(count * (count - 1) / 2)}; len(v.Elems) != 2 || !slices.Equal(v.Elems[1].Strings(), want) {
		return fmt.Errorf("%w: FT.AGGREGATE returns %v, want %v", errWrongResult, v, want)
	}
	if v, err = conn.Must("FT.INFO", "idx"); err == nil && v.Field("num_docs").Text != strconv.Itoa(count) {
		return fmt.Errorf("%w: num_docs is %v, want %d", errWrongResult, v.Field("num_docs"), count)
	}
	return err
}

func expectDocs(t *testing.T, count int, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		if err := checkDocs(dial(t, n), count); err != nil {
			t.Fatalf("%v: %v", n, err)
		}
	}
}

func expectError(t *testing.T, n *Node, want string, args ...string) {
	t.Helper()
	if v, err := n.Do(args...); err != nil || !v.IsError() || !strings.Contains(v.Text, want) {
		t.Fatalf("%q on %v returned %v, %v; want the error %q", args, n, v, err, want)
	}
}

// searcher runs checkDocs on the nodes in turn. A wrong result always fails the test, as does an
// error unless mayFail is set.
type searcher struct {
	passed  atomic.Int64
	mayFail atomic.Bool
	busy    atomic.Bool // no pause between queries
}

func startSearcher(t *testing.T, nodes []*Node, count int) *searcher {
	s := &searcher{}
	s.busy.Store(true)
	background(t, func(ctx context.Context) {
		for i := 0; ctx.Err() == nil; i++ {
			for range 100 {
				if wake.Sleep(ctx, time.Millisecond); s.busy.Load() {
					break
				}
			}
			n := nodes[i%len(nodes)]
			conn, err := n.Dial()
			if err == nil {
				err = checkDocs(conn, count)
				_ = conn.Close()
			}
			switch {
			case err == nil:
				s.passed.Add(1)
			case ctx.Err() == nil && (errors.Is(err, errWrongResult) || !s.mayFail.Load()):
				t.Errorf("%v: %v", n, err)
				return
			}
		}
	})
	return s
}

func (s *searcher) progress(t *testing.T, rounds int64) {
	t.Helper()
	want := s.passed.Load() + rounds
	poll.Within(t, "queries succeed", time.Minute, func() bool { return s.passed.Load() >= want || t.Failed() })
}

func TestSearchCountsEachSlotOnce(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		docs := soak.Size(50, 150)
		nodes := sixNodes(t, s, withAcks...)
		eventually(t, nodes[4], createIndex...) // through a replica
		loadDocs(t, nodes, docs, docName)
		expectDocs(t, docs, nodes...)
		queries := startSearcher(t, nodes, docs)

		m := move{nodes[0], nodes[1], 0, 1500}
		m.start(t)
		awaitState(t, m.source, "success")
		queries.busy.Store(false)
		poll.Until(t, "the source drops the slots", func() bool { return info(t, m.source, "cluster", "cluster_slot_migration_slots_to_drop") == "0" })
		queries.busy.Store(true)
		do(t, nodes[5], "CLUSTER", "FAILOVER")
		awaitRole(t, nodes[5], "master", 30*time.Second)
		queries.progress(t, 6)

		queries.mayFail.Store(true)
		m = m.reversed()
		at := m.source.BreakAt("export:conclude") // granted, but the target has not been notified
		m.start(t)
		at.Wait()
		m.source.Kill()
		queries.busy.Store(false)
		awaitRole(t, nodes[4], "master", 30*time.Second)
		m.source.Start() // replication-acks needs it
		queries.progress(t, 6)
		awaitHealthy(t, nodes, 3)
		expectDocs(t, docs, nodes...)

		conn := dial(t, nodes[3])
		if _, err := conn.Must("READONLY"); err != nil {
			t.Fatal(err)
		}
		poll.Succeeds(t, time.Minute, func() error { return checkDocs(conn, docs) })
	})
}

// TestFailoverToLaggingIndex blocks a replica's index flush, so that its indexing stops once the
// memory segments are full.
func TestFailoverToLaggingIndex(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		const docs, tagsPerDoc = 200, 400
		stalled, resume := context.WithCancel(t.Context())
		defer resume()
		nodes, replica := s.StartNodes(3), s.AddNode("--search-memory", "8mb")
		replica.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, "/search/tmp/") {
				<-stalled.Done()
			}
			return nil
		})
		replica.Start()
		nodes = formShards(t, append(nodes, replica), 3)
		name := func(i int) string { return fmt.Sprintf("doc:{%s}%d", tagIn(0), i) }
		eventually(t, nodes[0], createIndex...)
		for i := range docs {
			var tags []string
			for j := range tagsPerDoc {
				tags = append(tags, fmt.Sprintf("%040d", i*tagsPerDoc+j))
			}
			do(t, nodes[0], "HSET", name(i), "n", "-1", "parity", strings.Join(tags, ","))
			time.Sleep(10 * time.Millisecond) // virtual; lets the replica index each value
		}
		loadDocs(t, nodes, docs, name)

		do(t, replica, "CLUSTER", "FAILOVER")
		awaitRole(t, replica, "master", 30*time.Second)
		if !strings.Contains(replica.Log(), "the search indexes did not catch up") {
			t.Fatal("the index did not lag")
		}
		if v, err := replica.Do("FT.SEARCH", "idx", "*", "TIMEOUT", "100"); err != nil || !v.IsError() {
			t.Fatalf("a query on the lagging index returned %v, %v", v, err)
		}
		time.AfterFunc(time.Second, resume)
		expectDocs(t, docs, replica, nodes[1])
	})
}

func TestSearchWhileKeysMoveOneByOne(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		const docs = 4
		all := formShards(t, s.StartNodes(4), 3)
		nodes, replica := all[:3], dial(t, replicaOf(t, all, all[0]))
		name := func(i int) string { return fmt.Sprintf("doc:{%s}%d", tagIn(0), i) }
		eventually(t, nodes[0], createIndex...)
		loadDocs(t, nodes, docs, name)
		if _, err := replica.Must("READONLY"); err != nil {
			t.Fatal(err)
		}
		queries := startSearcher(t, nodes, docs)
		expect := func() {
			t.Helper()
			expectDocs(t, docs, nodes...)
			if err := checkDocs(replica, docs); err != nil {
				t.Fatalf("after READONLY: %v", err)
			}
			queries.progress(t, 1)
		}
		r := &reshard{t: t, sim: s, nodes: all, source: nodes[0], target: nodes[1]}
		r.setMigrating()
		do(t, r.source, append(r.migrate(name(0)), "COPY")...) // as during any MIGRATE, both have the key
		expect()
		do(t, r.source, r.migrate(name(1))...)
		do(t, r.source, "CLUSTER", "SETSLOT", "0", "STABLE") // returns the keys
		expect()
		r.setMigrating()
		for i := range docs {
			expect()
			eventually(t, r.source, append(r.migrate(name(i)), "REPLACE")...)
		}
		for _, n := range []*Node{r.target, r.source} {
			expect()
			eventually(t, n, "CLUSTER", "SETSLOT", "0", "NODE", idOf(t, r.target))
		}
		expect()
	})
}

// TestSearchCursorWhileKeysMoveOneByOne covers a cursor that reads the source's documents long
// after the target has answered.
func TestSearchCursorWhileKeysMoveOneByOne(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		const docs = 1100 // more than one batch
		nodes := formShards(t, s.StartNodes(3, "--cluster-require-full-coverage", "no"), 3)
		prefix := "doc:{" + tagIn(0) + "}"
		eventually(t, nodes[0], "FT.CREATE", "idx", "PREFIX", "1", prefix, "SCHEMA", "n", "NUMERIC")
		loadDocs(t, nodes, docs, func(i int) string { return prefix + strconv.Itoa(i) })
		open := func() string {
			v, err := nodes[2].Do(strings.Fields("FT.AGGREGATE idx * LOAD * WITHCURSOR COUNT 1")...)
			if err = errors.Join(err, v.Err()); err != nil {
				t.Fatal(err)
			}
			return v.Elems[1].Text
		}
		r := &reshard{t: t, sim: s, nodes: nodes, source: nodes[0], target: nodes[1]}
		cursors := []string{open()}
		r.setMigrating()
		cursors = append(cursors, open())
		if v, err := nodes[2].Do("FT.CURSOR", "READ", "idx", open(), "COUNT", "2000"); err != nil || v.IsError() || len(v.Elems[0].Elems) != docs {
			t.Fatalf("before any key has moved, the cursor returned %.100v, %v", v, err)
		}
		all := append(r.migrate(""), "KEYS")
		all[5] = "60000"
		for i := range docs {
			all = append(all, prefix+strconv.Itoa(i))
		}
		do(t, r.source, all...)
		for _, id := range cursors {
			v, err := nodes[2].Do("FT.CURSOR", "READ", "idx", id, "COUNT", "2000")
			if err != nil || v.IsError() || len(v.Elems[0].Elems) != docs {
				t.Fatalf("after the keys have moved, got %.100v, %v; want all remaining rows", v, err)
			}
		}

		// Neither a query nor a definition waits for a shard that has failed and has no replica.
		r.target.Kill()
		poll.Until(t, "the target has failed", func() bool { return strings.Contains(do(t, nodes[2], "CLUSTER", "NODES"), "master,fail ") })
		start := time.Now() // virtual
		expectError(t, nodes[2], "CLUSTERDOWN", "FT.SEARCH", "idx", "*")
		expectError(t, nodes[2], "CLUSTERDOWN", "FT.CREATE", nameIn(8000, "new"), "SCHEMA", "n", "NUMERIC")
		if took := time.Since(start); took > time.Second {
			t.Errorf("the errors took %v", took)
		}
		do(t, nodes[2], "FT.ALIASLIST", "idx")
	})
}

// nameIn returns an index name whose home node is the owner of a slot.
func nameIn(slot int, suffix string) string { return "{" + tagIn(slot) + "}" + suffix }

func listIndexes(t *testing.T, n *Node) []string {
	t.Helper()
	v, err := n.Do("FT._LIST")
	if err = errors.Join(err, v.Err()); err != nil {
		t.Fatalf("%v: %v", n, err)
	}
	return v.Strings()
}

func TestSearchDefinitions(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		old, fresh := nameIn(0, "old"), nameIn(0, "fresh")
		eventually(t, nodes[0], "FT.CREATE", old, "PREFIX", "1", "x:", "SCHEMA", "f", "TAG")

		// Exactly one concurrent creation succeeds, and all nodes use its schema.
		replies := make([]wire.Value, len(nodes))
		var wg sync.WaitGroup
		for i, n := range nodes {
			wg.Go(func() {
				replies[i], _ = n.Do("FT.CREATE", "race", "PREFIX", "1", "x:", "SCHEMA", fmt.Sprint("field", i), "TAG")
			})
		}
		wg.Wait()
		winner := slices.IndexFunc(replies, func(v wire.Value) bool { return v.Text == "OK" })
		for i, n := range nodes {
			if i != winner && replies[i].Text != "Index already exists" {
				t.Fatalf("FT.CREATE returned %v", replies)
			}
			if v, err := n.Do("FT.INFO", "race"); err != nil || !strings.Contains(v.String(), fmt.Sprint("field", winner)) {
				t.Fatalf("%v does not have field%d: %v, %v", n, winner, v, err)
			}
		}
		do(t, nodes[1], "FT.ALIASADD", "alias", "race")
		do(t, nodes[2], "FT.SEARCH", "alias", "*")
		do(t, nodes[0], "FT.DROPINDEX", "race")
		expectError(t, nodes[2], "no such index", "FT.SEARCH", "alias", "*")

		// A node that was down receives the definitions and deletions that it has missed.
		const docs = 20
		loadDocs(t, nodes, docs, docName)
		nodes[2].Stop()
		eventually(t, nodes[1], append([]string{"FT.CREATE", fresh}, createIndex[2:]...)...)
		do(t, nodes[1], "FT.DROPINDEX", old)
		expectError(t, nodes[0], "CLUSTERDOWN", "FT.SEARCH", fresh, "*")
		do(t, nodes[0], "CONFIG", "SET", "search-partial-results", "yes")
		if v, err := nodes[0].Do("FT.SEARCH", fresh, "*"); err != nil || v.IsError() || v.Elems[0].Int() == 0 || v.Elems[0].Int() >= docs {
			t.Fatalf("a partial result is %v, %v", v, err)
		}
		nodes[2].Start()
		poll.Until(t, "the node has the current catalog", func() bool { return slices.Equal(listIndexes(t, nodes[2]), []string{fresh}) })
		awaitHealthy(t, nodes, 0)
		poll.Succeeds(t, time.Minute, func() error {
			v, err := nodes[2].Do("FT.SEARCH", fresh, "*")
			if err = errors.Join(err, v.Err()); err == nil && v.Elems[0].Int() != docs {
				t.Fatalf("the index has %v documents, want %d", v.Elems[0], docs)
			}
			return err
		})

		do(t, nodes[2], "FT.DROPINDEX", fresh, "DD")
		for _, n := range nodes {
			if size, indexes := do(t, n, "DBSIZE"), listIndexes(t, n); size != "0" || len(indexes) > 0 {
				t.Fatalf("%v still has %s keys and the indexes %q", n, size, indexes)
			}
		}
	})
}

// TestSearchRepairsMissedDefinition queries a shard directly after it has missed a definition,
// before the cluster has noticed a failure.
func TestSearchRepairsMissedDefinition(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		const docs = 20
		nodes := formShards(t, s.StartNodes(3, "--cluster-node-timeout", "30000"), 3)
		loadDocs(t, nodes, docs, docName)
		home := owner(t, nodes, "idx")
		late := without(nodes, home)[0]
		s.Isolate(late)
		do(t, home, createIndex...)
		s.Heal()
		expectDocs(t, docs, late, home)
	})
}

func TestSearchCursorsAndHashTags(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		const docs = 2500 // more than two batches
		nodes := formShards(t, s.StartNodes(3, "--cluster-require-full-coverage", "no"), 3)
		prefix := "doc:{" + tagIn(0) + "}"
		eventually(t, nodes[0], "FT.CREATE", "idx", "PREFIX", "1", prefix, "SCHEMA", "n", "NUMERIC")
		loadDocs(t, nodes, docs, func(i int) string { return prefix + strconv.Itoa(i) })

		// read returns the distinct rows of a cursor, and calls between after the first part.
		read := func(between func()) (map[string]bool, error) {
			seen := map[string]bool{}
			conn := dial(t, nodes[2])
			v, err := conn.Must(strings.Fields("FT.AGGREGATE idx * LOAD 1 @n WITHCURSOR COUNT 700")...)
			for between(); err == nil; v, err = conn.Must("FT.CURSOR", "READ", "idx", v.Elems[1].Text) {
				for _, row := range v.Elems[0].Elems[1:] {
					if seen[row.String()] {
						t.Fatalf("the cursor repeats %v", row)
					}
					seen[row.String()] = true
				}
				if v.Elems[1].Int() == 0 {
					break
				}
			}
			return seen, err
		}
		v, err := nodes[1].Do(strings.Fields("FT.AGGREGATE idx * WITHCURSOR COUNT 1")...)
		if err != nil || owner(t, nodes, v.Elems[1].Text) != nodes[1] {
			t.Fatalf("the ID of a cursor is not in a slot of its node: %v, %v", v, err)
		}
		do(t, nodes[1], "FT.CURSOR", "DEL", "idx", v.Elems[1].Text)
		if rows, err := read(func() {}); err != nil || len(rows) != docs {
			t.Fatalf("the cursor returned %d rows, %v", len(rows), err)
		}
		_, err = read(func() {
			m := move{nodes[0], nodes[1], 0, 0}
			m.start(t)
			awaitState(t, m.source, "success")
			checkSlots(t, nodes, m)
		})
		if !wire.IsReply(err, "TRYAGAIN") {
			t.Fatalf("a cursor whose slot has moved returned %v", err)
		}

		// A query needs only the shard that owns the hash tag, and a transaction may query the
		// index only on that shard.
		transaction := [][]string{{"MULTI"}, {"FT.SEARCH", "idx", "*", "LIMIT", "0", "0"}, {"EXEC"}}
		if v, err := dial(t, nodes[1]).Pipeline(transaction...); err != nil || v.String() != "*[*[:2500]]" {
			t.Fatalf("a transaction on the owner returned %v, %v", v, err)
		}
		if v, _ := dial(t, nodes[2]).Pipeline(transaction...); !strings.Contains(v.String(), "inside MULTI") {
			t.Fatalf("a transaction on another node returned %v", v)
		}
		nodes[0].Stop()
		if v, err := nodes[2].Do(transaction[1]...); err != nil || v.String() != "*[:2500]" {
			t.Fatalf("without another shard, the query returned %v, %v", v, err)
		}
	})
}

func TestSearchOnAnUnprotectedBus(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(2, "--cluster-bus-secret", "", "--cluster-bus-plaintext", "yes"), 2)
		eventually(t, nodes[0], createIndex...)
		loadDocs(t, nodes, 10, docName)
		expectDocs(t, 10, nodes...)
		do(t, nodes[1], "ACL", "SETUSER", "default", "resetkeys", "~doc:*")
		expectError(t, nodes[1], "cluster-bus-secret", "FT.SEARCH", "idx", "*")
		expectError(t, nodes[0], "CLUSTERDOWN", "FT.SEARCH", "idx", "*", "TIMEOUT", "200")
	})
}

func TestSearchWithoutACluster(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(2, "--cluster-enabled", "no", "--notify-keyspace-events", "Eg")
		primary, replica := nodes[0], nodes[1]
		conn := dial(t, primary)
		count := strings.Fields("FT.SEARCH idx * LIMIT 0 0")
		write := func(i int) []string { return []string{"HSET", docName(i), "n", strconv.Itoa(i)} }
		expect := func(want string, commands ...[]string) {
			t.Helper()
			if v, err := conn.Pipeline(commands...); err != nil || v.String() != want {
				t.Fatalf("%q returned %v, %v; want %s", commands, v, err, want)
			}
		}
		expect("*[+OK :1 *[:1]]", []string{"MULTI"}, createIndex, write(0), count, []string{"EXEC"})
		expect("*[:2]", write(1), count)
		expect("*[:3]", []string{"EVAL", "redis.call('HSET', KEYS[1], 'n', 2) return redis.call('FT.SEARCH', 'idx', '*', 'LIMIT', 0, 0)", "1", docName(2)})

		// A full sync replaces the replica's store while the replica has its own index and an open
		// cursor.
		do(t, replica, "FT.CREATE", "own", "SCHEMA", "n", "NUMERIC")
		do(t, replica, "EVAL", "for i = 1, 1100 do redis.call('HSET', i, 'n', i) end", "0")
		cursor, err := replica.Do(strings.Fields("FT.AGGREGATE own * LOAD 1 @n WITHCURSOR COUNT 1")...)
		if err = errors.Join(err, cursor.Err()); err != nil {
			t.Fatal(err)
		}
		do(t, replica, "REPLICAOF", primary.IP.String(), strconv.Itoa(Port))
		poll.Until(t, "the replica answers", func() bool { v, _ := replica.Do(count...); return v.String() == "*[:3]" })
		expectError(t, replica, "index was dropped", "FT.CURSOR", "READ", "own", cursor.Elems[1].Text, "COUNT", "2000")
		expectError(t, replica, "no such index", "FT.SEARCH", "own", "*")
		expectError(t, replica, "READONLY", "FT.DROPINDEX", "idx")

		// A query's reply waits until the writes that it includes have been acknowledged.
		do(t, primary, "CONFIG", "SET", "replication-acks", "1")
		s.Isolate(replica)
		expectError(t, primary, "NOREPLICAS", write(3)...)
		expectError(t, primary, "NOREPLICAS", append(count, "TIMEOUT", "0")...)
		s.Heal()
		eventually(t, primary, count...)

		events := dial(t, primary)
		if _, err := events.Must("SUBSCRIBE", "__keyevent@0__:del"); err != nil {
			t.Fatal(err)
		}
		expect("+OK", []string{"FT.DROPINDEX", "idx", "DD"})
		for range 4 {
			if v, err := events.Receive(); err != nil || !strings.HasPrefix(v.Elems[2].Text, "doc:") {
				t.Fatalf("the event is %v, %v", v, err)
			}
		}
		expect(":0", []string{"DBSIZE"})
		if got := info(t, primary, "search", "search_cursors"); got != "0" {
			t.Errorf("search_cursors is %q", got)
		}
	})
}

func TestSearchAfterRestartWithoutAReplica(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 1)
		nodes[2].Stop()
		for _, n := range nodes[:2] {
			n.Stop()
		}
		for _, n := range nodes[:2] {
			n.Start()
		}
		for _, command := range []string{"TS.MGET FILTER a=b", "FT.CREATE i SCHEMA n NUMERIC", "FT.DROPINDEX i"} {
			poll.Succeeds(t, time.Minute, func() (err error) {
				for _, n := range nodes[:2] {
					v, doErr := n.Do(strings.Fields(command)...)
					if err = errors.Join(doErr, v.Err()); err == nil {
						break
					}
				}
				return err
			})
		}
	})
}

func TestSpellcheckAcrossShards(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(2), 2)
		do(t, nodes[0], strings.Fields("FT.CREATE idx LANGUAGE chinese SCHEMA t TEXT PHONETIC dm:en")...)
		for slot, words := range map[int]string{0: "color 数据库", keys.Slots - 1: "color colon"} {
			name := tagIn(slot)
			do(t, owner(t, nodes, name), "HSET", name, "t", words)
		}
		for i, c := range [][2]string{
			{"FT.DICTADD extra cold colt", ":2"},
			{"FT.DICTDEL extra cold absent", ":1"},
			{"FT.DICTDEL absent cold", ":0"},
			{"FT.DICTADD extra colt", ":0"},
			{"FT.DICTDUMP extra", `*[$"colt"]`},
			{"FT.SPELLCHECK idx colon|colo TERMS INCLUDE extra", `*[*[$"TERM" $"colo" *[*[$"1" $"color"] *[$"0.5" $"colon"] *[$"0" $"colt"]]]]`},
			{"FT.SEARCH idx kolor LIMIT 0 0", "*[:2]"},
			{"FT.SEARCH idx 据库 LIMIT 0 0", "*[:1]"},
		} {
			if v, err := nodes[i%2].Do(strings.Fields(c[0])...); err != nil || v.String() != c[1] {
				t.Errorf("%s: got %v, %v; want %s", c[0], v, err, c[1])
			}
		}
	})
}

func TestShapesAcrossShards(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(2), 2)
		do(t, nodes[0], strings.Fields("FT.CREATE idx SCHEMA g GEOSHAPE")...)
		for slot, wkt := range map[int]string{0: "POINT(179 1)", 1: "POINT(0 1)", keys.Slots - 1: "POINT(-179 1)"} {
			name := tagIn(slot)
			do(t, owner(t, nodes, name), "HSET", name, "g", wkt)
		}
		for _, n := range nodes {
			v, err := n.Do("FT.SEARCH", "idx", "@g:[WITHIN $s]", "PARAMS", "2", "s", "POLYGON((170 0, -170 0, 180 9))",
				"LIMIT", "0", "0", "DIALECT", "2")
			if err != nil || v.String() != "*[:2]" {
				t.Errorf("got %v, %v; want 2 matches", v, err)
			}
		}
	})
}

func TestDocumentsAndScoresAcrossShards(t *testing.T) {
	seeds.SkipSequential(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(2), 2)
		do(t, nodes[0], strings.Fields("FT.CREATE idx SCORE_FIELD s SCHEMA t TEXT")...)
		low, high := tagIn(0), tagIn(keys.Slots-1)
		names := strings.NewReplacer("LOW", low, "HIGH", high)
		for _, c := range []struct{ to, request, want string }{
			{low, "FT.ADD idx LOW 0.5 PAYLOAD a FIELDS t x", "+OK"},
			{low, "FT.ADD idx HIGH 1 PAYLOAD c FIELDS t x", "-MOVED 16383 "},
			{high, "FT.ADD idx HIGH 1 PAYLOAD c FIELDS t x", "+OK"},
			{high, "FT.GET idx LOW", "-MOVED 0 "},
			{low, "FT.MGET idx LOW HIGH", "-CROSSSLOT"},
			{low, "FT.MGET idx LOW", `*[*[$"t" $"x"]]`},
			{high, "FT.SEARCH idx x NOCONTENT WITHSCORES SCORER HAMMING PAYLOAD a", `*[:2 $"LOW" $"1" $"HIGH" $"0.5"]`},
			{high, "FT.SEARCH idx x NOCONTENT WITHSCORES EXPLAINSCORE SCORER BM25STD.NORM LIMIT 1 1",
				`*[:2 $"LOW" *[$"0.5" *[+Final BM25STD.NORM: 0.50 = Original Score: 0.14 / Max Score: 0.29 *[*[+Final BM25 :`},
			{high, "FT.DEL idx LOW", "-MOVED 0 "},
			{low, "FT.DEL idx LOW", ":1"},
			{high, "FT.SEARCH idx x NOCONTENT", `*[:1 $"HIGH"]`},
		} {
			v, err := owner(t, nodes, c.to).Do(strings.Fields(names.Replace(c.request))...)
			if want := names.Replace(c.want); err != nil || !strings.HasPrefix(v.String(), want) {
				t.Errorf("%s: got %v, %v; want %s", c.request, v, err, want)
			}
		}
	})
}
