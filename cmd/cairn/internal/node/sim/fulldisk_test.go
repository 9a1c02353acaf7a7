package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// TestNewReplicaOnFullDisk checks that a node that cannot save its new role retries without a busy
// loop, which would stop the virtual clock, and syncs once it has disk space.
func TestNewReplicaOnFullDisk(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		nodes[2].FillDisk()
		_, _ = nodes[2].Do("CLUSTER", "REPLICATE", idOf(t, nodes[0])) // may report the failed save
		awaitLog(t, "failed to apply the role", nodes[2])
		time.Sleep(time.Second)
		s.Heal()
		awaitHealthy(t, nodes, 2)
	})
}

// fillPrimary writes until the log is truncated, adds unflushed bytes, and fills the disk.
func fillPrimary(t *testing.T, nodes []*Node, unflushed int) *tightShard {
	h := &tightShard{t, nodes, nodes[0], nodes[1], rand.NewChaCha8([32]byte{})}
	h.write(3<<20, 10000)
	time.Sleep(5 * time.Second)
	if unflushed > 0 {
		do(t, h.primary, "MSET", "{a}1", h.value(unflushed/2), "{a}2", h.value(unflushed/2))
		do(t, h.primary, "DEL", "key1")
	}
	h.primary.FillDisk()
	time.Sleep(3 * time.Second)
	return h
}

func TestNewReplicaOfFullPrimary(t *testing.T) {
	skipVariant(t)
	for name, unflushed := range map[string]int{"flushed": 0, "unflushed": 1000} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 1, 2, "--log-retention", "0")
				h := fillPrimary(t, nodes, unflushed)
				want := do(t, h.primary, "DBSIZE")
				eventually(t, h.replica, "CLUSTER", "REPLICATE", idOf(t, h.primary))
				awaitLog(t, "cannot create a checkpoint", h.replica)
				awaitRole(t, h.replica, "master", time.Minute)
				eventually(t, h.replica, "SET", "key0", "new")
				if got := do(t, h.replica, "DBSIZE"); got != want {
					t.Errorf("got %s keys, want %s", got, want)
				}
				s.Heal()
				h.primary, h.replica = h.replica, h.primary
				h.checkEqual()
			})
		})
	}
}

func TestOutdatedReplicaOfFullPrimaryKeepsItsData(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1, "--log-retention", "0", "--repl-timeout", "3")
		storeOldKey(t, nodes[0], 1)
		nodes[1].Stop()
		h := fillPrimary(t, nodes, 1000)
		h.replica.Start()
		awaitLog(t, "cannot create a checkpoint", h.replica)
		time.Sleep(20 * time.Second)
		if got := do(t, h.replica, "DBSIZE"); got != "1" {
			t.Errorf("the replica has %s keys, want its old one", got)
		}
		s.Heal()
		time.Sleep(5 * time.Second) // the scrub status shows the failed handover until the next check
		h.checkEqual()
	})
}

// TestLeasesContinueOnFullDisks fills the disks of most voters, which then cannot save the duration
// of longer leases.
func TestLeasesContinueOnFullDisks(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 1, 2)
		expectLeases := func(when string) {
			t.Helper()
			for range 200 {
				if v, err := nodes[0].Do("SET", "key", "value"); err != nil || v.IsError() {
					t.Fatalf("%s: got %v, %v; want OK", when, v, err)
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
		time.Sleep(electionTime)
		nodes[1].FillDisk()
		nodes[2].FillDisk()
		expectLeases("on full disks")
		_, _ = nodes[0].Do("CONFIG", "SET", "cluster-node-timeout", "15000") // may report the failed saves
		if v, err := nodes[0].Do("CONFIG", "GET", "cluster-node-timeout"); err != nil || !strings.Contains(fmt.Sprint(v), "15000") {
			t.Fatalf("got %v, %v; want the new timeout", v, err)
		}
		expectLeases("with a longer timeout")
		s.Heal()
		expectLeases("with free space")
	})
}
