package migration

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// dump maps each key and function library to a canonical description, one fact per line.
//
// It omits keys and fields with a short TTL, which may expire while they are read. The workload's
// other TTLs exceed a day, so the omission does not depend on timing, and an element that lost its
// short TTL still shows up.
type dump map[string][]string

var readCommands = map[string][]string{
	"string": {"GET"},
	"list":   {"LRANGE", "0", "-1"},
	"set":    {"SMEMBERS"},
	"zset":   {"ZRANGE", "0", "-1", "WITHSCORES"},
	"hash":   {"HGETALL"},
	"array":  {"ARSCAN", "0", "18446744073709551614"},
	"stream": {"XINFO", "FULL", "COUNT", "0"},
}

// dumper reads one node.
type dumper struct {
	*testing.T
	conn     *wire.Conn
	replayed bool // omit the state that Redis does not replicate
}

func dumpAll(t *testing.T, nodes []*testnode.Node, replayed bool) dump {
	all, holders := dump{}, map[string]int{}
	for _, n := range nodes {
		d := dumper{t, dial(t, n), replayed}
		for db := range 16 {
			if d.do("SELECT", strconv.Itoa(db)).IsError() {
				break // a Redis cluster has one database
			}
			for key, facts := range d.database() {
				name := fmt.Sprintf("db %d %q", db, key)
				all[name] = append(all[name], facts...) // a key on two nodes becomes a difference
			}
		}
		for _, library := range d.do("FUNCTION", "LIST", "WITHCODE").Elems {
			holders[library.Field("library_code").Text]++
		}
		_ = d.conn.Close()
	}
	for code, n := range holders {
		all[fmt.Sprintf("library %q", code)] = []string{"library", fmt.Sprint("on all nodes: ", n == len(nodes))}
	}
	return all
}

func (d dumper) do(args ...string) wire.Value { return pipeline(d.T, d.conn, args)[0] }

// outlivesTest reports whether a reply of PEXPIRETIME or HPEXPIRETIME is no TTL or a long one.
func outlivesTest(expiry wire.Value) bool {
	return expiry.Int() == -1 || expiry.Int() > time.Now().Add(6*time.Hour).UnixMilli()
}

func (d dumper) database() dump {
	names := d.do("KEYS", "*").Strings()
	var commands [][]string
	for _, key := range names {
		commands = append(commands, []string{"TYPE", key}, []string{"PEXPIRETIME", key})
	}
	heads := pipeline(d.T, d.conn, commands...)

	var present []int
	commands = nil
	for i, key := range names {
		if typeName := heads[2*i].Text; outlivesTest(heads[2*i+1]) {
			read, ok := readCommands[typeName]
			if !ok {
				d.Fatalf("%q has the type %q", key, typeName)
			}
			prefix := []string{read[0], key}
			if typeName == "stream" {
				prefix = []string{read[0], "STREAM", key}
			}
			present, commands = append(present, i), append(commands, append(prefix, read[1:]...))
		}
	}
	result := dump{}
	for j, value := range pipeline(d.T, d.conn, commands...) {
		i := present[j]
		if value.IsError() {
			d.Fatalf("%q: %s", commands[j], value.Text)
		}
		if facts := d.describe(names[i], heads[2*i].Text, value); len(facts) > 0 {
			result[names[i]] = append([]string{heads[2*i].Text, "expires " + heads[2*i+1].Text}, facts...)
		}
	}
	return result
}

func (d dumper) describe(key, typeName string, v wire.Value) (facts []string) {
	switch typeName {
	case "string":
		if strings.HasPrefix(v.Text, "HYLL") && len(v.Text) >= 16 {
			return []string{v.Text[:8], v.Text[16:]} // without the cached cardinality, which reads change
		}
		return []string{v.Text}
	case "set":
		return slices.Sorted(slices.Values(v.Strings()))
	case "zset":
		for pair := range slices.Chunk(v.Strings(), 2) {
			score, err := strconv.ParseFloat(pair[1], 64)
			if err != nil {
				d.Fatalf("%q: %v", key, err)
			}
			facts = append(facts, fmt.Sprint(pair[0], " ", score+0)) // -0 + 0 is 0
		}
		return facts
	case "hash":
		return d.describeHash(key, v.Strings())
	case "stream":
		return d.describeStream(v)
	case "array":
		for _, pair := range v.Elems {
			facts = append(facts, pair.Elems[0].Text+" "+pair.Elems[1].Text)
		}
		return append(facts, "next "+d.do("ARNEXT", key).Text)
	}
	return v.Strings()
}

func (d dumper) describeHash(key string, pairs []string) (facts []string) {
	query := []string{"HPEXPIRETIME", key, "FIELDS", strconv.Itoa(len(pairs) / 2)}
	for pair := range slices.Chunk(pairs, 2) {
		query = append(query, pair[0])
	}
	expiries := d.do(query...)
	for i := range len(pairs) / 2 {
		expiry := wire.Value{Text: "-1"}
		if !strings.HasPrefix(expiries.Text, "ERR unknown command") {
			expiry = expiries.Elems[i]
		}
		if outlivesTest(expiry) {
			facts = append(facts, fmt.Sprintf("%q=%q expires %s", pairs[2*i], pairs[2*i+1], expiry.Text))
		}
	}
	slices.Sort(facts)
	return facts
}

func (d dumper) describeStream(info wire.Value) (facts []string) {
	for _, name := range []string{"length", "last-generated-id", "max-deleted-entry-id", "entries-added"} {
		facts = append(facts, name+" "+info.Field(name).Text)
	}
	for _, entry := range info.Field("entries").Elems {
		facts = append(facts, entry.String())
	}
	for _, group := range info.Field("groups").Elems {
		facts = append(facts, "group "+group.Field("name").Text+" at "+group.Field("last-delivered-id").Text)
		for _, pending := range group.Field("pending").Elems {
			fact := "pending " + pending.Elems[0].Text + " for " + pending.Elems[1].Text
			if !d.replayed {
				fact += " delivered " + pending.Elems[3].Text + " times, last at " + pending.Elems[2].Text
			}
			facts = append(facts, fact)
		}
		for _, consumer := range group.Field("consumers").Elems {
			if !d.replayed {
				facts = append(facts, "consumer "+consumer.Field("name").Text)
			}
		}
	}
	return facts
}

// diffDumps describes the first differing fact of each key.
func diffDumps(source, target dump) (differences []string) {
	union := maps.Clone(source)
	maps.Copy(union, target)
	for _, name := range slices.Sorted(maps.Keys(union)) {
		a, b := source[name], target[name]
		if slices.Equal(a, b) {
			continue
		}
		for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
			a, b = a[1:], b[1:]
		}
		differences = append(differences, fmt.Sprintf("%.80s: source %.100q, target %.100q", name, a[:min(len(a), 3)], b[:min(len(b), 3)]))
	}
	return differences
}

// requireVariety guards against a workload or a dump that has become too uniform to detect errors.
func requireVariety(t *testing.T, d dump, hasArrays bool) {
	seen := map[string]bool{"array": !hasArrays}
	for name, facts := range d {
		seen[facts[0]] = true
		seen["session"] = seen["session"] || strings.Contains(name, "session")
	}
	for _, want := range append(slices.Collect(maps.Keys(readCommands)), "library", "session") {
		if !seen[want] {
			t.Fatalf("the source has no %s among %d keys", want, len(d))
		}
	}
}

// TestDumpFindsDifferences checks that the dump, on which TestMigration relies, detects changes.
func TestDumpFindsDifferences(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	previous := dump{}
	for _, change := range []string{
		"SET s a", "APPEND s b", "PEXPIREAT s 4102444800000", "PEXPIREAT s 4102444800001", "MOVE s 15",
		"PFADD p a", "PFADD p b", "RPUSH l a b", "LMOVE l l LEFT RIGHT", "SADD t a", "SADD t b",
		"ZADD z 0.1 a", "ZADD z 0.10000000000000002 a", "HSET h f a", "HSET h f b",
		"HPEXPIREAT h 4102444800000 FIELDS 1 f", "XADD x 1-1 f v", "XSETID x 2-0", "XGROUP CREATE x g 0",
		"XREADGROUP GROUP g c STREAMS x >", "XGROUP CREATECONSUMER x g d", "XCLAIM x g d 0 1-1", "XACK x g 1-1",
	} {
		do(t, n, strings.Fields(change)...)
		current := dumpAll(t, []*testnode.Node{n}, false)
		if len(diffDumps(previous, current)) == 0 {
			t.Errorf("the dump does not show %s", change)
		}
		previous = current
	}
}
