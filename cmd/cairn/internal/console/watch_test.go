package console

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/tools/testnode"
)

// report builds a report from shards written as "slots primary replica…". A "!" marks a failed
// node.
func report(t *testing.T, shards ...string) *admin.Report {
	t.Helper()
	node := func(name, role string) m {
		id, failed := strings.CutSuffix(name, "!")
		return m{"id": id, "address": id, "role": role, "health": map[bool]string{true: "fail", false: "ok"}[failed]}
	}
	var all []m
	for _, s := range shards {
		f := strings.Fields(s)
		replicas := []m{}
		for _, r := range f[2:] {
			replicas = append(replicas, node(r, "replica"))
		}
		all = append(all, m{"slots": strings.ReplaceAll(f[0], ",", " "), "primary": node(f[1], "primary"), "replicas": replicas})
	}
	text, err := json.Marshal(m{"shards": all})
	r := &admin.Report{}
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestEvents(t *testing.T) {
	testnode.Parallel(t)
	steps := [][]string{
		{"0-99 a b", "100-16383 c"},
		{"0-99 b a!", "100-16383 c"}, // a failover moves no slots
		{"0-99 b a", "100-16383 c"},
		{"0-89 b a", "90-16383 c"},
		{"0-79 b a", "80-16383 c"}, // continues the same migration
		{"0-79 b", "80-16383 c d"},
	}
	var all events
	var before *admin.Report
	for i, step := range steps {
		now := report(t, step...)
		all.compare(time.Unix(int64(i), 0), before, now)
		before = now
	}
	var got []string
	for _, e := range all {
		got = append(got, e.Text)
	}
	want := []string{
		"b was promoted to primary of slots 0-99", "a is now a replica", "a has failed", "a has recovered",
		"20 slots have moved from b to c", "d has joined the cluster as a replica", "a has left the cluster",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// TestSeedLeavesCluster checks that polling stays with a cluster if its first address is a node
// that is alone, or in another cluster.
func TestSeedLeavesCluster(t *testing.T) {
	testnode.Parallel(t)
	member, foreign := startCluster(t, 1)[0], startCluster(t, 1)[0]
	removed := testnode.StartCairn(t, "--cluster-enabled", "yes")
	client := admin.Client{Timeout: time.Minute}
	var before *admin.Report
	for _, first := range []string{removed.Addr(), foreign.Addr(), removed.Addr()} {
		report, _, err := client.Poll(t.Context(), []string{first, member.Addr()}, before)
		if err != nil || report.SeenBy != member.Addr() {
			t.Fatalf("starting at %s: got %v, %v", first, report, err)
		}
		before = report
	}
}

func TestMetrics(t *testing.T) {
	testnode.Parallel(t)
	at := func(second int, run string, gets, slow int64) *reading {
		return &reading{
			at: time.Unix(int64(second), 0), info: map[string]string{"run_id": run, "total_net_input_bytes": fmt.Sprint(100 * gets)},
			commands: map[string]histogram{"get": {4: gets, 1000: slow}},
		}
	}
	first, second, again := at(0, "x", 10, 0), at(10, "x", 1009, 1), at(20, "y", 50, 0)
	s := second.since(first)
	if s.Ops != 100 || s.In != 9990 || *s.P50 < 2 || *s.P50 > 4 || *s.P99 > 4 || *s.commands["get"].quantile(1) != 1000 {
		t.Errorf("%+v", s)
	}
	if s := again.since(second); s.Ops != 5 {
		t.Errorf("after a node restart: got %+v", s)
	}
	var h history
	for i, r := range []*reading{first, second, again} {
		h.add(time.Unix(int64(1000+10*i), 0), map[string]*reading{"a": r, "b": r})
	}
	hour := h.hour("")
	ops := hour.Values["ops"]
	if len(ops) != historySteps || ops[len(ops)-3] != nil || *ops[len(ops)-2] != 200 || *ops[len(ops)-1] != 10 {
		t.Errorf("%v", ops[len(ops)-3:])
	}
	if one := h.hour("a").Values["ops"]; *one[len(one)-1] != 5 {
		t.Errorf("one node: %v", *one[len(one)-1])
	}
}

func TestWords(t *testing.T) {
	testnode.Parallel(t)
	for text, want := range map[string]string{"user:1": "user:1", "": `""`, "a b": `"a b"`, "ü": "ü", "\xc3": `"\xc3"`, "a\u200bb": `"a\xe2\x80\x8bb"`, `"`: `"\""`} {
		if got := human.Word(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
	if got := human.WholeRunes("aü"[:2]); got != "a" {
		t.Errorf("%q", got)
	}
}
