package sim

import (
	"testing"
	"time"
)

// TestRestoredShardIsDisproved restores a primary from a disk snapshot, while only the voters know
// of later writes. After an outage or a reboot, an election first gives it a new epoch.
func TestRestoredShardIsDisproved(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	acks := []string{"--replication-acks", "1"}
	for name, c := range map[string]struct {
		args   []string
		outage time.Duration
		reboot bool
	}{
		"outage":                     {outage: longOutage},
		"replication-acks":           {args: acks},
		"replication-acks, rebooted": {args: acks, outage: longOutage, reboot: true},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 2, 3, c.args...)
				primary, replica := nodes[0], nodes[1]
				awaitInSync(t, replica)
				time.Sleep(electionTime)
				primaryDisk, replicaDisk := primary.CopyDisk(), replica.CopyDisk()
				storeOldKey(t, primary, 1)
				time.Sleep(longOutage)
				primary.RestoreDisk(primaryDisk)
				replica.Kill()
				currentDisk := replica.CopyDisk()
				if c.reboot {
					primary.PowerOff()
					replica.RestoreDisk(replicaDisk)
				}
				time.Sleep(c.outage)
				if primary.Start(); c.reboot {
					replica.Start()
				}
				time.Sleep(electionTime)
				for _, n := range nodes[:2] {
					if v, err := n.Do("GET", tagIn(0)); err == nil && !v.IsError() {
						t.Fatalf("got %v from the restored disk of %v, which has lost the key", v, n)
					}
				}
				replica.RestoreDisk(currentDisk)
				replica.Start()
				checkOldKey(t, nodes)
			})
		})
	}
}

// TestCacheRestartsEmpty starts all members of a shard without their stores.
func TestCacheRestartsEmpty(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, c := range map[string]struct {
		members, voters int
		args            []string // without them, the factor is set during the wait
	}{
		"replica":            {2, 1, anyLag},
		"no replica":         {1, 2, anyLag},
		"replica, later":     {2, 1, nil},
		"no replica, later":  {1, 2, nil},
		"single node, later": {1, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				var nodes []*Node
				if c.voters > 0 {
					nodes = oneShard(t, s, c.members, c.voters, c.args...)
				} else {
					nodes = s.StartNodes(1)
					do(t, nodes[0], "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
				}
				shard := nodes[:c.members]
				storeOldKey(t, nodes[0], c.members-1)
				time.Sleep(2 * time.Second)
				killAll(shard)
				for _, n := range shard {
					hideStore(t, n)
				}
				startAll(shard)
				if c.args == nil {
					time.Sleep(electionTime)
					if v, err := nodes[0].Do("GET", "key"); err == nil && !v.IsError() {
						t.Fatal("the shard serves without its data")
					}
					do(t, nodes[len(nodes)-1], "CONFIG", "SET", "cluster-replica-validity-factor", "0")
				}
				eventually(t, nodes[0], "SET", "key", "value")
				if c.members > 1 {
					awaitHealthy(t, nodes, 1)
					awaitInSync(t, nodes[1])
				}
			})
		})
	}
	runShard(t, "absent replica", anyLag, func(t *testing.T, _ *Sim, primary, replica, _ *Node) {
		storeOldKey(t, primary, 1)
		time.Sleep(2 * time.Second)
		killAll([]*Node{primary, replica})
		hideStore(t, primary)
		primary.Start()
		time.Sleep(electionTime)
		replica.Start()
		checkOldKey(t, []*Node{primary, replica})
	})
}
