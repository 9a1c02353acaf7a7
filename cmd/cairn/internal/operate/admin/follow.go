package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// A caller that watches a cluster cannot rely on the first seed that responds. wire.Pin excludes
// other clusters, but admits empty nodes until it is bound, and a removed node until it is reset.

// follow is like Cluster, but skips the seeds that have left the cluster of the report before,
// which may be nil.
func (a *Client) follow(ctx context.Context, seeds []string, before *Report) ([]NodeState, error) {
	members := before.Members()
	var best []NodeState
	var failures []error
	bestScore, tried := -1, map[string]bool{}
	for _, seed := range seeds {
		if tried[seed] {
			continue
		}
		tried[seed] = true
		answers, err := a.Cluster(ctx, []string{seed})
		if err != nil {
			failures = append(failures, err)
			continue
		}
		score := answers[0].overlap(members)
		if answers[0].standalone || !answers[0].unjoined() && (before == nil || 2*score > len(members)) {
			return answers, nil
		}
		if score > bestScore || best[0].unjoined() && !answers[0].unjoined() {
			best, bestScore = answers, score
		}
		for i := range answers {
			tried[answers[i].Addr] = true
		}
	}
	if best != nil && best[0].unjoined() && len(failures) > 0 && before != nil && before.Slots > 0 {
		best, failures = nil, append(failures, fmt.Errorf("%s is no longer in the cluster", best[0].Addr))
	}
	if best == nil {
		return nil, errors.Join(failures...)
	}
	return best, nil
}

// unjoined reports whether the node has no slots and knows no other node.
func (answer *NodeState) unjoined() bool {
	return len(answer.nodes) == 1 && len(answer.nodes[0].Slots) == 0
}

// overlap returns how many of members are in the node's cluster.
func (answer *NodeState) overlap(members []Member) (n int) {
	if answer.unjoined() {
		return 0
	}
	for _, m := range members {
		if slices.ContainsFunc(answer.nodes, func(e NodeEntry) bool { return e.ID == m.ID }) {
			n++
		}
	}
	return n
}
