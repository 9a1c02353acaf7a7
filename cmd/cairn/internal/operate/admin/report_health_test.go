package admin

import (
	"fmt"
	"strings"
	"testing"
)

func TestStorageWarnings(t *testing.T) {
	t.Parallel()
	const (
		shard = `@ h:1
a h:1@11 myself,master - 0 0 1 connected 0-16383
b h:2@12 slave a 0 0 1 connected
cluster_state:ok
%s
@ h:2
a h:1@11 master - 0 0 1 connected 0-16383
b h:2@12 myself,slave a 0 0 1 connected
cluster_state:ok
master_link_status:up
%s`
		ok    = "engine_health:ok"
		files = "engine_health:corrupt\nengine_corrupt_files:"
		table = files + "store/000007.sst"

		healing = "scrub_state:idle\n"
		damaged = healing + table + "\nengine_damaged_slots:5-9\nengine_repair_state:"
		late    = healing + "scrub_age_seconds:1300000\nscrub_interval_seconds:"
	)
	for _, c := range []struct{ primary, replica, health, text string }{
		{ok + "\nengine_corruptions:1", ok, Healthy, Healthy}, // the file is gone
		{table, ok, Degraded, "cairn cluster failover h:2"},
		{damaged + "manual", "master_link_status:down", Degraded, "First try to reconnect h:2"},
		{ok, table, Degraded, "cairn cluster replace h:1 h:2 NEW:PORT"},
		{damaged + "manual", damaged + "manual", Degraded, "Keep its data"},
		{files + "log/0.log", ok, Degraded, "drops the segment"},
		{ok, files + "search/000007.sst", Degraded, "delete search/"},
		{"engine_health:unwritable", ok, Degraded, "h:1: its store is unwritable"},
		{"engine_health:unwritable\nengine_disk_stall_seconds:70", ok, Degraded, "its disk has not responded for 70 s. Check"},
		{damaged + "handing-over", ok, Degraded, "affect slots 5-9. It is failing over to a healthy replica. No action is needed."},
		{damaged + "manual", ok, Degraded, "cairn cluster failover h:2"},
		{ok, damaged + "fetching", Degraded, "fetching a verified copy"},
		{ok, damaged + "manual", Degraded, "run CAIRN.SCRUB REPAIR on it"},
		{damaged + "waiting", damaged + "waiting", Degraded, "cairn restore BACKUP-URL --into h:1 --slots 5-9 --replace --flush"},
		{damaged + "waiting\nbackup_state:off", damaged + "waiting", Degraded, "There is no backup"},
		{damaged + "waiting", damaged + "waiting\nengine_damaged_slots:1,8-20", Degraded, "h:2 is damaged in different slots, and can still read slots 5-7"},
		{healing + table, ok, Degraded, "its keys are intact"},
		{ok, healing + "scrub_different_slots:2", Degraded, "h:2: differs from its primary h:1 in 2 slots"},
		{late + "604800", ok, Degraded, "overdue: none has completed for 15 days"},
		{late + "0", ok, Healthy, "no scrub for 15 days"},
		{ok, "replication_primary_lost_data:1", Degraded, "CLUSTER FAILOVER FORCE"},
	} {
		r := assess(parseNodeStates(t, fmt.Sprintf(shard, c.primary, c.replica)))
		if r.Health != c.health || !strings.Contains(r.String(), c.text) {
			t.Errorf("%q and %q: got\n%s\nwant %s and %q", c.primary, c.replica, r, c.health, c.text)
		}
	}
}

func TestUnwritableReplicaIsNoSuccessor(t *testing.T) {
	t.Parallel()
	r := assess(parseNodeStates(t, `@ h:2
a h:1@11 master,fail - 0 0 1 connected 0-16383
b h:2@12 myself,slave a 0 0 1 connected
cluster_state:fail
engine_health:unwritable
@ h:1
! i/o timeout`)).String()
	if strings.Contains(r, "promoted automatically") || !strings.Contains(r, "replica's disk accepts writes") {
		t.Errorf("got\n%s", r)
	}
}

func TestResyncingReplicaIsNoSuccessor(t *testing.T) {
	t.Parallel()
	r := assess(parseNodeStates(t, `@ h:2
a h:1@11 master,fail - 0 0 1 connected 0-16383
b h:2@12 myself,slave a 0 0 1 connected
cluster_state:fail
cluster_log_epoch:0
@ h:1
! i/o timeout`)).String()
	if strings.Contains(r, "promoted automatically") || !strings.Contains(r, "when h:1 is restarted") {
		t.Errorf("got\n%s", r)
	}
}

// A cluster is not healthy until a voter that has lost its Raft log is added again.
func TestVoterWithoutItsLog(t *testing.T) {
	t.Parallel()
	const nodes = "a h:1@11 master - 0 0 1 connected 0-16383\nb h:2@12 slave a 0 0 1 connected\nc h:3@13 slave a 0 0 1 connected\n"
	for _, c := range []struct {
		voters  string
		last    [3]int
		health  string
		recover bool
	}{
		{"a,b,c", [3]int{9, 9, 9}, Healthy, false},
		{"a,b,c", [3]int{9, 9, 0}, Degraded, false},
		{"a,b", [3]int{9, 9, 0}, Degraded, false},
		{"a,b,c", [3]int{9, 0, 0}, Degraded, true},
	} {
		var input strings.Builder
		for i, last := range c.last {
			bus := fmt.Sprintf("@1%d ", i+1)
			fmt.Fprintf(&input, "@ h:%d\n%scluster_state:ok\nmaster_link_status:up\n", i+1, strings.Replace(nodes, bus, bus+"myself,", 1))
			fmt.Fprintf(&input, "cluster_group_state:follower\ncluster_group_leader:a\ncluster_group_generation:0\ncluster_group_last:%d\n", last)
			fmt.Fprintf(&input, "cluster_group_voter_ids:%s\ncluster_group_voters:%d\n", c.voters, strings.Count(c.voters, ",")+1)
		}
		answers := parseNodeStates(t, input.String())
		if r := assess(answers); r.Health != c.health {
			t.Errorf("%+v: got\n%s", c, r)
		}
		if _, err := PlanRecovery(answers); (err == nil) != c.recover {
			t.Errorf("%+v: planning a recovery: %v", c, err)
		}
	}
}
