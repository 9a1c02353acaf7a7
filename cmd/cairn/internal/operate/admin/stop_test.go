package admin

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestStopRiskNeedsTheBus covers a voter that has restarted with another cluster-bus-secret.
func TestStopRiskNeedsTheBus(t *testing.T) {
	voter := func(table string) NodeState {
		return NodeState{nodes: parseNodes(table, ""), fields: map[string]string{"cluster_group_voters": "3", "cluster_group_state": "follower"}}
	}
	line := func(id, flags string) string { return id + " 127.0.0.1:7000@17000 " + flags + " - 0 0 1 connected\n" }
	others := []NodeState{voter(line("b", "myself,master")), voter(line("c", "myself,master"))}
	for _, flags := range []string{"master", "master,fail?", "master,fail"} {
		self := voter(line("a", "myself,master") + line("b", "master") + line("c", flags))
		if err := checkStop(&self, others, 0).Risk; (err != nil) != strings.Contains(flags, "fail") {
			t.Errorf("with a voter that is flagged %s: %v", flags, err)
		}
	}
}

func TestStopOfAPrimary(t *testing.T) {
	const table = "a 127.0.0.1:7000@17000 myself,master - 0 0 1 connected\nb 127.0.0.1:7001@17001 slave a 0 0 1 connected\n"
	self := NodeState{nodes: parseNodes(table, "")}
	replica := func(uptime string) NodeState {
		return NodeState{
			nodes:  parseNodes("b 127.0.0.1:7001@17001 myself,slave a 0 0 1 connected\n", ""),
			fields: map[string]string{"master_link_status": "up", "uptime_in_seconds": uptime},
		}
	}
	for name, c := range map[string]struct {
		replica    NodeState
		risk, last bool
	}{
		"settled":          {replica: replica("30")},
		"cached by DNS":    {replica: replica("29"), risk: true},
		"another password": {replica: NodeState{Addr: "127.0.0.1:7001", Err: errors.New("WRONGPASS invalid username-password pair")}, risk: true},
		"down":             {replica: NodeState{Addr: "127.0.0.1:7001", Err: ErrNoAnswer}, risk: true, last: true},
	} {
		if got := checkStop(&self, []NodeState{c.replica}, 30*time.Second); (got.Risk != nil) != c.risk || got.Last != c.last {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
