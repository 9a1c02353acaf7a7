// Package slotshare divides the hash slots among the nodes of a cluster whose data directories are
// built offline, one node at a time.
package slotshare

import (
	"fmt"
	"math"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// A Share identifies one of several nodes.
type Share struct {
	Index int // counted from 0
	Nodes int
}

// All is the share of a cluster's only primary.
func All() Share { return Share{Nodes: 1} }

// Parse parses the value of --node, such as 2/5 for the second of five nodes.
func Parse(text string) (Share, error) {
	var n, of int
	if _, err := fmt.Sscanf(text+"\n", "%d/%d\n", &n, &of); err != nil || n < 1 || n > of || of > slotmap.Slots {
		return Share{}, fmt.Errorf("--node %s: 2/5 is the second of five nodes", text)
	}
	return Share{Index: n - 1, Nodes: of}, nil
}

// Slots returns the slots that redis-cli --cluster create gives to the node.
func (s Share) Slots() *slotmap.Set {
	each := float64(slotmap.Slots) / float64(s.Nodes)
	first := func(n int) uint16 { return uint16(math.Round(float64(n) * each)) }
	last := s.Index+1 == s.Nodes
	set := &slotmap.Set{}
	for slot := first(s.Index); int(slot) < slotmap.Slots && (last || slot < first(s.Index+1)); slot++ {
		set.Add(slot)
	}
	return set
}
