package main

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// expectOutput runs a command line in this process, and checks its exit code and output.
func expectOutput(t *testing.T, code int, line string, want ...string) (stdout string) {
	t.Helper()
	return expectOutputOfArgs(t, code, strings.Split(line, " "), want...)
}

// expectOutputOfArgs is like expectOutput, for arguments that may contain spaces.
func expectOutputOfArgs(t *testing.T, code int, args []string, want ...string) (stdout string) {
	t.Helper()
	got, stdout, stderr := runCommand(args...)
	for _, text := range want {
		if got != code || !strings.Contains(stdout+stderr, text) || strings.Contains(stdout+stderr, "s3cret") {
			t.Fatalf("cairn %s: exit code %d, want %d and %q:\n%s%s", strings.Join(args, " "), got, code, text, stdout, stderr)
		}
	}
	return stdout
}

// TestClusterConfig changes directives on nodes that have no configuration file.
func TestClusterConfig(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--timeout", "500")
	port, other := strconv.Itoa(nodes[0].Port), nodes[1]
	set, get := "cluster config set "+port+" ", "cluster config get "+port+" "

	expectOutput(t, exitUsage, set+"port 1 -y", "specific to each node")
	expectOutput(t, exitUsage, set+"apendfsync no -y", "did you mean appendfsync?")
	expectOutput(t, exitUsage, set+"requirepass  -y", "--allow-empty")
	expectOutput(t, exitUsage, set+"appendfsync no", "pass --yes")
	expectOutput(t, exitFailure, set+"appendfsync no compression best -y", "nothing was changed", "all nodes: compression: ")
	expectOutput(t, exitFailure, set+"enable-debug-command local -y", "protected")
	expectOutput(t, exitOK, set+"appendfsync no --dry-run", "Set appendfsync to no (now always)")
	expectOutput(t, exitOK, set+"maxmemory-policy allkeys-lru --dry-run", "no effect without maxdisk")
	if plan := expectOutput(t, exitOK, set+"maxmemory-policy allkeys-lru maxdisk 1gb --dry-run", "Set maxdisk"); strings.Contains(plan, "Warning") {
		t.Errorf("unexpected warning: %s", plan)
	}
	expectOutput(t, exitOK, get+"appendfsync", "appendfsync  always\n")

	expectOutput(t, exitOK, "cluster config "+port+" set slowlog-log-slower-than -1 -y", "no restart is needed")
	expectOutput(t, exitFailure, set+"timeout 600 -y", "the command line of", "overrides the saved value", "--partial")
	expectOutput(t, exitOK, get+"timeout", "timeout  500\n")
	expectOutput(t, exitOK, set+"timeout 600 -y --partial", "overrides the saved value")
	var change admin.SettingsChange
	if err := json.Unmarshal([]byte(expectOutput(t, exitOK, set+"compression good -y --json", "need a restart")), &change); err != nil || len(change.NeedRestart) != 2 {
		t.Errorf("%+v, %v", change, err)
	}

	// If the user may not run CONFIG SET on one node, no node is changed.
	do(t, nodes[0].Port, "ACL", "SETUSER", "op", "on", ">pw", "+@all")
	do(t, other.Port, "ACL", "SETUSER", "op", "on", ">pw", "+@all", "-config|set")
	expectOutput(t, exitFailure, "cluster config set redis://op:pw@"+nodes[0].Addr()+" maxclients 77 -y", other.Addr()+": NOPERM")
	expectOutput(t, exitOK, get+"--diff", "No directive differs")

	// An interrupted change of the password has reached only one node.
	do(t, other.Port, "CONFIG", "SET", "requirepass", "s3cret")
	expectOutput(t, exitOK, set+"requirepass s3cret -y", "Set masterauth to ********", "Saved on 2 nodes")
	get += "--password s3cret "

	other.Kill()
	expectOutput(t, exitFailure, set+"maxclients 77 -y --password s3cret", "nothing was changed", "--skip-unreachable")
	expectOutput(t, exitFailure, set+"maxclients 77 -y --password s3cret --skip-unreachable", other.Addr()+" was not changed", "1 of 2 nodes")
	if err := other.Launch(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the node has restarted", func() bool {
		code, _, _ := runCommand(strings.Fields(get)...)
		return code == exitOK
	})
	expectOutput(t, exitOK, get+"slowlog-log-slower-than", "slowlog-log-slower-than  -1\n")
	expectOutput(t, exitOK, get+"requirepass", "requirepass  ********\n")
	_, status, _ := runCommand("cluster", "status", "redis://:s3cret@"+nodes[0].Addr())
	for _, want := range []string{"Settings that differ", "good  on " + other.Addr(), "a restart is needed to apply compression on " + nodes[0].Addr(), " reserved", "Version"} {
		if !strings.Contains(status, want) {
			t.Errorf("the status lacks %q:\n%s", want, status)
		}
	}
}

// TestStandaloneSettings runs the cluster commands on a standalone node.
func TestStandaloneSettings(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	conn := dial(t, n)
	mustReply(t, conn, "SELECT", "5")
	mustReply(t, conn, "SET", "k", "v")
	expectOutput(t, exitOK, "cluster status "+n.Addr(), "healthy (standalone", "1 key", " log, ")
	expectOutput(t, exitFailure, "cluster config set "+n.Addr()+" databases 4 -y", "has keys in database 5")
	restart := []string{"cluster", "restart", n.Addr(), "-y", "--exec", "true", "--wait", "1s", "--state", t.TempDir() + "/state"}
	expectOutputOfArgs(t, exitFailure, restart, "unavailable while it restarts", "still the same process")
}

// TestConfigSetKeepsNodesStartable covers values that are valid, but with which a node cannot start.
func TestConfigSetKeepsNodesStartable(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartClusterNodes(t, 1, "--enable-protected-configs", "yes")[0]
	set := "cluster config set " + n.Addr() + " "
	expectOutput(t, exitFailure, set+"tls-cluster yes -y", "nothing was changed", "would fail to start: tls-cluster")
	expectOutput(t, exitOK, set+"disk-reads threads -y", "need a restart")
}

func TestSuggestions(t *testing.T) {
	testnode.Parallel(t)
	for line, want := range map[string]string{
		"clustr status":                      `did you mean "cairn cluster"?`,
		"status 7000":                        `did you mean "cairn cluster status"?`,
		"--user me cluster stauts 7000":      `did you mean "cairn cluster status"?`,
		"cluster config ste 7000 a b":        `did you mean "cairn cluster config set"?`,
		"cluster config 7000 gte a":          `did you mean "cairn cluster config get"?`,
		"backup lsit file:///x":              `did you mean "cairn backup list"?`,
		"cluster acl 7000 setusr a":          `did you mean "setuser"?`,
		"cluster reshard 7000":               `did you mean "cairn cluster rebalance"?`,
		"cluster del-node 7000 7001":         `did you mean "cairn cluster remove"?`,
		"keys rm 7000":                       `did you mean "cairn keys delete"?`,
		"keys help":                          `did you mean "cairn keys --help"?`,
		"cluster config zzzzzz":              "cairn cluster config has: get, set",
		"cluster redis://:s3cret@localhost/": "needs a command before the address",
	} {
		expectOutput(t, exitUsage, line, want)
	}
}
