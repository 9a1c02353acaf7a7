package sim

import (
	"context"
	"strings"
	"testing"
	"time"
)

// startOnHosts starts a node for each letter, with a label of the maximum length.
func startOnHosts(s *Sim, hosts string) (nodes []*Node, addrs []string) {
	for _, host := range hosts {
		n := s.StartNodes(1, "--cluster-host-label", strings.Repeat(string(host), 253))[0]
		nodes, addrs = append(nodes, n), append(addrs, n.Addr())
	}
	return nodes, addrs
}

// TestCreatedClusterSurvivesHostLoss loses the host c as soon as the cluster has been created. Each
// node has its own IP address, as a pod does.
func TestCreatedClusterSurvivesHostLoss(t *testing.T) {
	t.Parallel()
	skipVariant(t)
	for hosts, replicas := range map[string]int{"abccab": 1, "cccab": 4} {
		t.Run(hosts, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes, addrs := startOnHosts(s, hosts)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				plan, err := recoveryClient(s).PlanCreation(ctx, addrs, replicas)
				if err == nil {
					err = plan.Form(ctx, recoveryClient(s))
				}
				if err != nil {
					t.Fatal(err)
				}
				storeOldKey(t, nodes[0], replicas)
				awaitReport(t, s, nodes[0], "the cluster survives its loss", 3)
				lost := nodes[strings.Index(hosts, "c") : strings.LastIndex(hosts, "c")+1]
				s.Isolate(lost...)
				killAll(lost)
				for _, slot := range []int{0, 8000, 16000} {
					owner(t, without(nodes, lost...), tagIn(slot))
				}
				checkOldKey(t, without(nodes, lost...))
			})
		})
	}
}

// TestVotersSpreadOverHosts labels the nodes of a running cluster so that one host has the majority
// of the voters, as can happen in an upgrade.
func TestVotersSpreadOverHosts(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 6, 0)
		storeOldKey(t, nodes[0], 5)
		voters, learners := splitByVote(t, nodes)
		label := func(hosts string) {
			for i, n := range append(voters, learners...)[:len(hosts)] {
				do(t, n, "CONFIG", "SET", "cluster-host-label", hosts[i:i+1])
			}
		}
		awaitReport(t, s, nodes[0], `"some nodes have no cluster-host-label`, 1)
		label("aaaaaa")
		awaitReport(t, s, nodes[0], `"hosts":[{"name":"a","nodes":6,"voters":5,"survives_loss":false,`+
			`"reasons":["no quorum with 0 of 5 voters","too few usable replicas on other hosts for slots 0-16383"]}]`, 1)
		awaitReport(t, s, nodes[0], `"health":"healthy"`, 1)
		label("aaabcc")
		awaitReport(t, s, nodes[0], "Hosts     a (3 nodes, 2 voters): the cluster survives its loss", 1)
		label("aaaabc")
		awaitReport(t, s, nodes[0], "Hosts     a (4 nodes, 1 voter): the cluster survives its loss", 1)
		time.Sleep(5 * time.Second)
		killAll(voters[:4])
		checkOldKey(t, without(nodes, voters[:4]...))
	})
}
