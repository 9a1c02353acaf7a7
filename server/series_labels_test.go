package server

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

type modelSeries struct {
	labels  map[string]string
	samples map[int]int
}

// labelModel holds the series that label queries must find.
type labelModel struct {
	*rand.Rand
	series map[string]*modelSeries
}

func newLabelModel(seed uint64) *labelModel {
	return &labelModel{rand.New(rand.NewPCG(seed, 0)), map[string]*modelSeries{}}
}

func (m *labelModel) label() string { return string(rune('a' + m.IntN(3))) }

// value returns one of three values, two of which have the same term in the index.
func (m *labelModel) value() string {
	return []string{"v", strings.Repeat("x", 300) + "1", strings.Repeat("x", 300) + "2"}[m.IntN(3)]
}

// write changes one key, and returns the command that does the same.
func (m *labelModel) write() (key, line string) {
	key = "s" + strconv.Itoa(m.IntN(30))
	s, verb := m.series[key], "TS.ALTER"
	switch n := m.IntN(12); {
	case s == nil:
		s, verb = &modelSeries{samples: map[int]int{}}, "TS.CREATE"
		m.series[key] = s
	case n == 0:
		delete(m.series, key)
		return key, "DEL " + key
	case n > 1:
		at, v := m.IntN(6), m.IntN(100)
		s.samples[at] = v
		return key, fmt.Sprintf("TS.ADD %s %d %d ON_DUPLICATE last", key, at, v)
	}
	s.labels, line = map[string]string{}, verb+" "+key+" LABELS"
	for range m.IntN(6) {
		s.labels[m.label()] = m.value()
	}
	for _, name := range slices.Sorted(maps.Keys(s.labels)) {
		line += " " + name + " " + s.labels[name]
	}
	return key, line
}

// filter returns random filters, and the keys that match them.
func (m *labelModel) filter() (text string, names []string) {
	names = slices.Sorted(maps.Keys(m.series))
	for i := range 1 + m.IntN(2) {
		label, values, operator := m.label(), []string{m.value(), m.value()}[:1+m.IntN(2)], "="
		if i > 0 && m.IntN(2) == 0 {
			operator = "!="
		}
		if i > 0 && m.IntN(3) == 0 {
			values = []string{""} // which is also what the map returns for an absent label
		}
		if text += " " + label + operator; len(values) == 1 {
			text += values[0]
		} else {
			text += "(" + strings.Join(values, ",") + ")"
		}
		names = slices.DeleteFunc(names, func(name string) bool {
			return slices.Contains(values, m.series[name].labels[label]) != (operator == "=")
		})
	}
	return text, names
}

// query returns a random query and its reply.
func (m *labelModel) query() (line, want string) {
	filters, names := m.filter()
	count, groupBy, sums := 1+m.IntN(6), "", map[string]map[int]int{}
	line = fmt.Sprintf("TS.MREVRANGE - + COUNT %d FILTER%s", count, filters)
	if m.IntN(2) == 0 {
		groupBy = m.label()
		line += " GROUPBY " + groupBy + " REDUCE sum"
	}
	for _, name := range names {
		s := m.series[name]
		if groupBy != "" {
			if name = groupBy + "=" + s.labels[groupBy]; s.labels[groupBy] == "" {
				continue
			}
		}
		if sums[name] == nil {
			sums[name] = map[int]int{}
		}
		for at, v := range s.samples {
			sums[name][at] += v
		}
	}
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		var rows []string
		for _, at := range slices.Backward(slices.Sorted(maps.Keys(sums[name]))) {
			rows = append(rows, fmt.Sprintf("*[:%d +%d]", at, sums[name][at]))
		}
		entries = append(entries, fmt.Sprintf("*[$%q *[] *[%s]]", name, strings.Join(rows[:min(count, len(rows))], " ")))
	}
	return line, "*[" + strings.Join(entries, " ") + "]"
}

func (m *labelModel) apply(t *testing.T, writes int, owner func(key string) *wire.Conn) {
	t.Helper()
	for range writes {
		key, line := m.write()
		if _, err := owner(key).Must(strings.Fields(line)...); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
}

func (m *labelModel) check(t *testing.T, c *wire.Conn) {
	t.Helper()
	line, want := m.query()
	if got := do(t, c, line); got != want {
		t.Fatalf("%s:\ngot  %s\nwant %s", line, got, want)
	}
}

// The replica scans until the primary has created the index, and uses the index afterwards.
func TestLabelQueriesMatchModel(t *testing.T) {
	t.Parallel()
	p, r := replicated(t, setup{}), replicated(t, setup{})
	follow(t, r, p)
	m, primary, replica := newLabelModel(seeds.Next(t)), p.dial(), r.dial()
	m.apply(t, 100, func(string) *wire.Conn { return primary })
	for round := range 6 + seeds.Cases(30) {
		m.apply(t, 5, func(string) *wire.Conn { return primary })
		if round >= 3 {
			m.check(t, primary)
		}
		caughtUp(t, r, p)
		m.check(t, replica)
	}
}

// A label query is a read, so it neither waits for CLIENT PAUSE WRITE nor writes during the pause.
// After the pause it creates the label index, even if its user may not write.
func TestLabelQueryCreatesIndexUnlessPaused(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	admin, reader := srv.dial(), srv.dial()
	expect(t, admin, "TS.CREATE a LABELS k v", "+OK")
	expect(t, admin, "ACL SETUSER reader on nopass +@read %R~*", "+OK")
	expect(t, reader, "AUTH reader x", "+OK")
	expect(t, admin, "CLIENT PAUSE 3600000 WRITE", "+OK")
	end := srv.Store().End()
	expect(t, reader, "TS.QUERYINDEX k=v", `*[$"a"]`)
	if got := srv.Store().End(); got != end {
		t.Errorf("the log grew from %d to %d during the pause", end, got)
	}
	expect(t, admin, "CLIENT UNPAUSE", "+OK")
	expect(t, reader, "TS.QUERYINDEX k=v", `*[$"a"]`)
	if got := srv.node.Search.Stats().Indexes; got != 1 {
		t.Errorf("got %d indexes, want only the label index", got)
	}
}

// shardPair returns two primaries and their clients. The second has the upper half of the slots.
func shardPair(t *testing.T) ([2]*testServer, [2]*wire.Conn) {
	a, b := clustered(t, setup{}), clustered(t, setup{})
	conns := [2]*wire.Conn{a.dial(), b.dial()}
	expect(t, conns[0], "CLUSTER ADDSLOTSRANGE 0 8191", "+OK")
	expect(t, conns[1], "CLUSTER ADDSLOTSRANGE 8192 16383", "+OK")
	a.node.Cluster.Meet("127.0.0.1", 7000, b.node.Cluster.BusPort())
	poll.Until(t, "both nodes serve the cluster", func() bool {
		return do(t, conns[0], "TS.QUERYINDEX a=v") == "*[]" && do(t, conns[1], "TS.QUERYINDEX a=v") == "*[]" &&
			do(t, conns[0], "DEL b") == ":0" && do(t, conns[1], "DEL a") == ":0"
	})
	return [2]*testServer{a, b}, conns
}

func TestLabelQueriesAcrossShards(t *testing.T) {
	t.Parallel()
	_, conns := shardPair(t)
	m := newLabelModel(seeds.Next(t))
	owner := func(key string) *wire.Conn { return conns[keys.Slot([]byte(key))/8192] }
	m.apply(t, 100, owner)
	for round := range 6 + seeds.Cases(30) {
		m.apply(t, 5, owner)
		m.check(t, conns[round%2])
	}

	// The keys b and c are on the first node, and a and d on the second.
	for i, key := range []string{"a", "b", "c", "d"} {
		expect(t, owner(key), fmt.Sprintf("TS.ADD %s 1 %d LABELS k v", key, 1<<i), ":1")
	}
	const sum = "TS.MRANGE - + FILTER k=v GROUPBY k REDUCE sum"
	c := conns[0]

	// While a slot is migrated key by key, a series that is on both nodes is counted once.
	id := func(c *wire.Conn) string { return strings.Trim(do(t, c, "CLUSTER MYID"), `$"`) }
	expect(t, conns[1], "CLUSTER SETSLOT 3300 IMPORTING "+id(c), "+OK")
	expect(t, c, "CLUSTER SETSLOT 3300 MIGRATING "+id(conns[1]), "+OK")
	for _, line := range []string{"TS.ADD b 1 2 LABELS k v", "TS.ADD {b}moved 1 16 LABELS k v"} {
		expect(t, conns[1], "ASKING", "+OK")
		expect(t, conns[1], line, ":1")
	}
	expect(t, c, sum, `*[*[$"k=v" *[] *[*[:1 +31]]]]`)
	expect(t, c, "TS.QUERYINDEX k=v", `*[$"a" $"b" $"c" $"d" $"{b}moved"]`)

	expect(t, c, "MULTI", "+OK")
	expect(t, c, sum, "+QUEUED")
	if got := do(t, c, "EXEC"); !strings.Contains(got, "serves all slots") {
		t.Errorf("a transaction on one of two shards: got %s", got)
	}

	// The other shard applies the permissions that the user has on the coordinator.
	expect(t, c, "ACL SETUSER u on nopass +@all ~[ac]", "+OK")
	expect(t, c, "AUTH u x", "+OK")
	expect(t, c, sum, `*[*[$"k=v" *[] *[*[:1 +5]]]]`)
}

func TestLabelQueryLimits(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	c := start(t, setup{args: []string{"--search-memory", "16mb", "--maxmemory-clients", "16mb"}}).dial()
	for _, key := range []string{"a", "b", "c"} {
		expect(t, c, "TS.ADD "+key+" 0 1 LABELS k v", ":0")
		expect(t, c, "TS.ADD "+key+" 900000 1", ":900000")
	}
	expect(t, c, "CONFIG SET search-timeout 60000", "+OK")
	for line, want := range map[string]string{
		"TS.MRANGE - + AGGREGATION sum 1 EMPTY FILTER k=v":       "more memory than search-memory",
		"TS.QUERYINDEX" + strings.Repeat(" k=v", 1025):           "at most 1024 filters",
		"TS.QUERYINDEX k=(v" + strings.Repeat(",v", 65536) + ")": "65536 values",
	} {
		if got := do(t, c, line); !strings.Contains(got, want) {
			t.Errorf("%.50s: got %.200s, want %q", line, got, want)
		}
	}
	expect(t, c, "TS.QUERYINDEX k=v", `*[$"a" $"b" $"c"]`)
}

// A small client budget divides a result into pages and moves it to a file, but does not change it.
func TestLabelQueriesInPages(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	_, pair := shardPair(t)
	portable := start(t, setup{portable: true}).dial()
	for _, conns := range [][2]*wire.Conn{pair, {portable, portable}} {
		c, padding := conns[0], strings.Repeat("x", 8<<10)
		for i := range 120 {
			key := fmt.Sprint(i, padding)
			line := fmt.Sprintf("TS.ADD %s %d %d LABELS k v group %d%s", key, i%3, i, i%50, padding)
			expect(t, conns[keys.Slot([]byte(key))/8192], line, fmt.Sprint(":", i%3))
		}
		for i, line := range []string{
			"TS.QUERYINDEX k=v", "TS.MGET WITHLABELS FILTER k=v", "TS.MREVRANGE 1 + WITHLABELS EXCLUDEEMPTY FILTER k=v",
			"TS.MRANGE - + FILTER k=v GROUPBY group REDUCE sum",
		} {
			do(t, c, fmt.Sprint("HELLO ", 2+i%2))
			expect(t, c, "CONFIG SET maxmemory-clients 256mb", "+OK")
			want := do(t, c, line)
			expect(t, c, "CONFIG SET maxmemory-clients 3mb", "+OK")
			if got := do(t, c, line); got != want || len(got) < 50*len(padding) {
				t.Errorf("%s: got %d bytes, want %d: %.100s", line, len(got), len(want), got)
			}
		}
	}
}

func TestLabelQueriesInRESP3(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	expect(t, c, "TS.ADD a 1 2 LABELS k v", ":1")
	expect(t, c, "TS.CREATE b LABELS k v l w", "+OK")
	do(t, c, "HELLO 3")
	for line, want := range map[string]string{
		"TS.QUERYINDEX k=v":                                         `~[$"a" $"b"]`,
		"TS.MGET SELECTED_LABELS l FILTER k=v":                      `%[$"a" *[%[$"l" _null] *[:1 ,2]] $"b" *[%[$"l" $"w"] *[]]]`,
		"TS.MRANGE - + WITHLABELS AGGREGATION avg 10 FILTER k=v l=": `%[$"a" *[%[$"k" $"v"] %[$"aggregators" *[$"avg"]] *[*[:0 ,2]]]]`,
		"TS.MRANGE - + WITHLABELS FILTER k=v GROUPBY k REDUCE max": `%[$"k=v" *[%[$"k" $"v"] %[$"reducers" *[$"max"]] ` +
			`%[$"sources" *[$"a" $"b"]] *[*[:1 ,2]]]]`,
	} {
		expect(t, c, line, want)
	}
}
