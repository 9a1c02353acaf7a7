package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestIdleNodesDoNotPoll counts the thread wakeups of idle nodes. The count reveals polling and
// does not depend on the machine's load.
func TestIdleNodesDoNotPoll(t *testing.T) {
	testnode.Parallel(t)
	for _, c := range []struct {
		name  string
		nodes []*testnode.Node
		limit float64 // wakeups per second; about three times the usual rate
	}{
		{"alone", []*testnode.Node{testnode.StartCairn(t)}, 200},
		{"cluster", testnode.StartCluster(t, 3), 1000},
	} {
		poll.Within(t, c.name+": all nodes are idle for two seconds", time.Minute, func() bool {
			begin, before := time.Now(), map[*testnode.Node]int{}
			for _, n := range c.nodes {
				before[n] = contextSwitches(t, n.PID())
			}
			poll.Until(t, "time passes", func() bool { return time.Since(begin) > 2*time.Second })
			return !slices.ContainsFunc(c.nodes, func(n *testnode.Node) bool {
				return float64(contextSwitches(t, n.PID())-before[n])/time.Since(begin).Seconds() >= c.limit
			})
		})
	}
}

// contextSwitches returns the number of voluntary context switches of a process's threads.
func contextSwitches(t *testing.T, pid int) (sum int) {
	t.Helper()
	all, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	if err != nil || len(all) == 0 {
		t.Fatal(pid, err)
	}
	for _, path := range all {
		b, err := os.ReadFile(path)
		if err != nil {
			continue // the thread has exited
		}
		_, rest, _ := strings.Cut(string(b), "\nvoluntary_ctxt_switches:")
		line, _, _ := strings.Cut(rest, "\n")
		n, err := strconv.Atoi(strings.TrimSpace(line))
		if err != nil {
			t.Fatal(path, err)
		}
		sum += n
	}
	return sum
}
