package admin

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestReportText renders reports from recorded node replies. In the input, "@ host:port" starts a
// node, "! text" is its connection error, "keys n" is its DBSIZE, name:value is a field of CLUSTER
// INFO or INFO replication, and anything else is a line of CLUSTER NODES.
func TestReportText(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/report", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			report := assess(parseNodeStates(t, d.Input))
			return report.String()
		})
	})
}

func parseNodeStates(t *testing.T, input string) (answers []NodeState) {
	t.Helper()
	var answer *NodeState
	for line := range strings.Lines(input) {
		line = strings.TrimSpace(line)
		word, rest, _ := strings.Cut(line, " ")
		switch {
		case word == "@":
			answers = append(answers, NodeState{Addr: rest, keys: -1, fields: map[string]string{}})
			answer = &answers[len(answers)-1]
		case word == "!":
			answer.Err = errors.New(rest)
		case word == "keys":
			answer.keys = Number(rest)
		case rest == "", strings.Contains(word, ":"):
			answer.add(line)
		default:
			answer.nodes = append(answer.nodes, parseNodes(line, answer.Addr)...)
		}
	}
	return answers
}

// TestTentativeWarnings checks that a disagreement between nodes is reported only if it persists
// and is not mere propagation delay.
func TestTentativeWarnings(t *testing.T) {
	t.Parallel()
	const (
		idA = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
		idB = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
	)
	// The two nodes believe that the first one owns the slots up to a and b, respectively. open is
	// a slot that is open only on the first node.
	cluster := func(a, b, appliedA, appliedB, open int) *Report {
		node := func(addr, self string, last, applied int) string {
			flags := map[bool]string{true: "myself,master", false: "master"}
			migrating := ""
			if open > 0 && self == idA {
				migrating = fmt.Sprintf(" [%d->-%s]", open, idB)
			}
			return fmt.Sprintf("@ %s\n%s 127.0.0.1:7000@17000 %s - 0 0 1 connected 0-%d%s\n%s 127.0.0.1:7001@17001 %s - 0 0 2 connected %d-16383\n"+
				"cluster_state:ok\ncluster_group_applied:%d\n", addr, idA, flags[self == idA], last, migrating, idB, flags[self == idB], last+1, applied)
		}
		return assess(parseNodeStates(t, node("127.0.0.1:7000", idA, a, appliedA)+node("127.0.0.1:7001", idB, b, appliedB)))
	}
	differ := []string{"127.0.0.1:7001: does not agree with 127.0.0.1:7000 on slots and roles"}
	halfOpen := []string{"slot 7: migrating on 127.0.0.1:7000, but not open on 127.0.0.1:7001: redis-cli --cluster fix"}
	for _, c := range []struct {
		name          string
		before, after *Report
		want          []string
	}{
		{"slots keep moving", cluster(100, 99, 10, 9, 0), cluster(105, 104, 15, 14, 0), nil},
		{"one node lags", cluster(100, 99, 10, 9, 0), cluster(105, 99, 15, 9, 0), differ},
		{"same applied index, different views", cluster(100, 99, 10, 10, 0), cluster(100, 99, 10, 10, 0), differ},
		{"no Raft group", cluster(100, 99, -1, -1, 0), cluster(100, 99, -1, -1, 0), differ},
		{"only in the second sample", cluster(100, 100, 10, 10, 0), cluster(100, 99, 10, 9, 0), nil},
		{"another slot is open", cluster(100, 100, 10, 10, 6), cluster(100, 100, 10, 10, 7), nil},
		{"a slot stays open", cluster(100, 100, 10, 10, 7), cluster(100, 100, 10, 10, 7), halfOpen},
	} {
		c.after.confirm(c.before)
		want := Degraded
		if c.want == nil {
			want = Healthy
		}
		if !slices.Equal(c.after.Warnings, c.want) || c.after.Health != want {
			t.Errorf("%s: %s, warnings %q, want %s, %q", c.name, c.after.Health, c.after.Warnings, want, c.want)
		}
	}
}

// TestDiscoversAllNodes checks that nodes known only to a peer are queried, each exactly once.
func TestDiscoversAllNodes(t *testing.T) {
	t.Parallel()
	asked := map[string]bool{"a": true}
	answers := []NodeState{{nodes: parseNodes("a :7000@17000 myself,master - 0 0 1 connected\nb 10.0.0.2:7000@17000,host master - 0 0 1 connected\n"+
		"c ::1:7000@17000 slave b 0 0 1 connected\nd :0@0 master,noaddr - 0 0 1 disconnected", "10.0.0.1:7000")}}
	want := []string{"10.0.0.2:7000", net.JoinHostPort("::1", "7000")}
	if got := undiscovered(answers, asked); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got undiscovered nodes %v, want %v", got, want)
	}
	if got := undiscovered(answers, asked); got != nil {
		t.Errorf("nodes were queried twice: %v", got)
	}
	if got := answers[0].Self().addr; got != "10.0.0.1:7000" {
		t.Errorf("got address %q for the queried node", got)
	}
}

// TestRemedies checks that warnings come with a command that fixes the problem, including the
// necessary addresses and IDs.
func TestRemedies(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"long_gone":   "cairn cluster replace 127.0.0.1:7000 127.0.0.1:7003 NEW:PORT",
		"lost_nodes":  "",
		"no_majority": "cairn cluster recover 127.0.0.1:",
		"no_replicas": "",
		"open_slots":  "redis-cli --cluster fix 127.0.0.1:",
		"uncovered":   "redis-cli --cluster fix 127.0.0.1:",
		"full_sync":   "NEW:PORT --replica-of 127.0.0.1:",
		"disk_full":   "redis-cli -u redis://127.0.0.1:7001 info engine",
	} {
		var commands []string
		datadriven.RunTest(t, "testdata/report/"+file, func(t *testing.T, d *datadriven.TestData) string {
			report := assess(parseNodeStates(t, d.Input))
			for _, warning := range report.Warnings {
				commands = append(commands, report.Remedy(warning).Command)
			}
			return report.String()
		})
		if all := strings.Join(commands, ""); !strings.Contains(all, want) || want == "" && all != "" {
			t.Errorf("%s: %q", file, all)
		}
	}
}

// TestFragmentedShard checks that a warning abbreviates a shard's slots, and the report does not.
func TestFragmentedShard(t *testing.T) {
	t.Parallel()
	const slots = "1 3 5 7 9 11 13-16383"
	report := assess(parseNodeStates(t, "@ 127.0.0.1:7000\n"+
		"a 127.0.0.1:7000@17000 myself,master - 0 0 1 connected 0 2 4 6 8 10 12\n"+
		"b 127.0.0.1:7001@17001 master,fail - 0 0 2 connected "+slots+"\n"))
	if want := "shard 1 3 5 and 4 more ranges: unavailable, the primary has failed"; !slices.Contains(report.Warnings, want) {
		t.Errorf("got warnings %q, want %q", report.Warnings, want)
	}
	if got := report.Shards[1].Slots; got != slots {
		t.Errorf("got slots %q, want %q", got, slots)
	}
}
