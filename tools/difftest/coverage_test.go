package main

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/testnode"
)

// notGenerated lists, by reason, the supported commands and options that the workload does not
// contain. A pattern matches "command", "container|subcommand", or either with ":OPTION".
var notGenerated = map[string]string{
	"needs a cluster, and describes one node of it": "asking readonly readwrite restore-asking clusterscan cluster|*",
	"needs a second server":                         "migrate failover replicaof slaveof sync psync replconf",
	"ends, rewrites or persists the server":         "shutdown save bgsave bgrewriteaof config|rewrite",
	"changes the users of all later commands":       "acl|*",
	"sends replies that belong to no request":       "monitor *subscribe client|tracking client|caching client|reply:*",
	"reports on the process, not on the data":       "info memory|doctor memory|stats memory|malloc-stats memory|purge latency|doctor latency|graph latency|histogram hotkeys|get hotkeys|start function|stats module|list",
	"needs the ID of a connection, which differs":   "client|unblock",
	"would disconnect the tester":                   "client|kill:NORMAL",
	"has a payload that only its server can create": "function|dump function|restore",
	"suspends expiry; see the tests of import mode": "client|import-source",
	"has Cairn's own text":                          "*|help",
	"crashes Redis 8.8 when it replays its AOF":     "vadd:CAS",
	"is sent as a raw request to Redis 8":           "auth hello:AUTH",
}

func isExempt(name string) bool {
	command, _, _ := strings.Cut(name, ":")
	for patterns := range maps.Values(notGenerated) {
		for pattern := range strings.FieldsSeq(patterns) {
			if matches(pattern, name) || matches(pattern, command) {
				return true
			}
		}
	}
	return false
}

func matches(pattern, name string) bool {
	ok, err := path.Match(pattern, name)
	return ok && err == nil
}

// notDocumented are options of an oracle that Cairn's COMMAND DOCS does not show. PRIMARY and SAFE
// are accepted; docs/reference/differences.md lists the others as "Valkey's options for operators".
var notDocumented = strings.Fields("client|kill:PRIMARY shutdown:SAFE " +
	"bgsave:CANCEL cluster|replicate:NO cluster|replicate:ONE cluster|setslot:TIMEOUT shutdown:FAILOVER")

// TestCoverage takes the commands and options from each oracle's COMMAND DOCS. Cairn must either
// reject each as unsupported, or document it, in which case it must be generated or exempt.
func TestCoverage(t *testing.T) {
	testnode.Parallel(t)
	forEachOracle(t, func(t *testing.T, o oracle.Oracle, program string) {
		cairn := testnode.StartCairn(t)
		theirs, ours := documented(t, startOracle(t, program)), documented(t, cairn)
		generated := newReplyStats()
		for _, args := range workload.Samples(o) {
			generated.add(args, wire.Value{})
		}
		for _, name := range slices.Sorted(maps.Keys(theirs)) {
			if _, served := ours[name]; !served {
				if v := ask(t, cairn, strings.Split(name, "|")); !strings.Contains(v.Text, "which Cairn does not support") {
					t.Errorf("%s is unsupported, but its error does not report that: %v", name, v)
				}
				continue
			}
			if generated[name].sent == 0 && !isExempt(name) && !isContainer(theirs, name) {
				t.Errorf("%s is neither generated nor exempt", name)
				continue
			}
			for _, option := range theirs[name] {
				switch counts := generated[name+" "+option]; {
				case !slices.Contains(ours[name], option):
					if !slices.Contains(notDocumented, name+":"+option) {
						t.Errorf("COMMAND DOCS %s lacks %s", name, option)
					}
				case counts.sent == 0 && !isExempt(name+":"+option):
					t.Errorf("%s %s is neither generated nor exempt", name, option)
				}
			}
		}
	})
}

func isContainer(commands map[string][]string, name string) bool {
	_, ok := commands[name+"|help"]
	return ok
}

// documented returns the options of each command and subcommand of a server.
func documented(t *testing.T, n *testnode.Node) map[string][]string {
	commands := make(map[string][]string)
	var add func(docs wire.Value)
	add = func(docs wire.Value) {
		for name, doc := range pairs(docs) {
			options := documentedOptions(doc)
			slices.Sort(options)
			commands[strings.ToLower(name)] = slices.Compact(options)
			add(pairs(doc)["subcommands"])
		}
	}
	add(ask(t, n, []string{"COMMAND", "DOCS"}))
	if len(commands) < 300 {
		t.Fatalf("COMMAND DOCS has only %d commands", len(commands))
	}
	return commands
}

func documentedOptions(doc wire.Value) (options []string) {
	for _, arg := range pairs(doc)["arguments"].Elems {
		if token := pairs(arg)["token"].Text; token != "" {
			options = append(options, token)
		}
		options = append(options, documentedOptions(arg)...)
	}
	return options
}
