// Package slotmap provides an immutable map from slots to nodes, with the epoch of each claim.
// The package is not a stable API.
//
// A node claims slots at an epoch. A slot's owner depends only on the claims, not on their order of
// arrival, so all nodes with the same claims have the same map:
//
//   - the claim with the greater epoch wins;
//   - between equal epochs, the claim with the lexicographically smaller node ID wins.
//
// The second rule is consistent with Redis's resolution of epoch collisions, in which the node with
// the smaller ID takes a new, greater epoch (Redis clusterHandleConfigEpochCollision).
package slotmap

import (
	"iter"
	"slices"
)

// Slots is the number of hash slots (Redis Cluster spec, "Key distribution model").
const Slots = 16384

// Claim is a node's assertion that it owns slots at an epoch.
type Claim struct {
	Node  NodeID
	Epoch uint64
	// Slots holds ascending, non-adjacent ranges.
	Slots []Range
}

// Map records the owner of each slot. It is immutable.
type Map struct {
	claims []Claim
	// owner holds 1 + the index in claims of each slot's winning claim, or 0 if it is unassigned.
	owner    [Slots]uint16
	runs     []Range // the longest ranges that one claim has won, in ascending order
	assigned int
}

// Fold resolves claims into a Map. The order of the claims does not matter.
func Fold(claims ...Claim) *Map {
	m := &Map{claims: slices.Clone(claims)}
	for i := range m.claims {
		for _, r := range m.claims[i].Slots {
			m.award(r, i)
		}
	}
	for first, end := 0, 0; first < Slots; first = end {
		for end < Slots && m.owner[end] == m.owner[first] {
			end++
		}
		if m.owner[first] != 0 {
			m.assigned += end - first
			m.runs = append(m.runs, Range{uint16(first), uint16(end - 1)})
		}
	}
	return m
}

func (m *Map) award(r Range, claim int) {
	for s := int(r.First); s <= int(r.Last) && s < Slots; s++ {
		holder := m.owner[s]
		if holder == 0 || Beats(m.claims[claim].Epoch, m.claims[claim].Node, m.claims[holder-1].Epoch, m.claims[holder-1].Node) {
			m.owner[s] = uint16(claim + 1)
		}
	}
}

// Beats reports whether node a's claim at epoch ea wins against node b's claim at epoch eb.
func Beats(ea uint64, a NodeID, eb uint64, b NodeID) bool {
	return ea > eb || ea == eb && a < b
}

// Owner returns the node that owns a slot, or "" if it is unassigned.
func (m *Map) Owner(slot uint16) NodeID {
	if o := m.owner[slot%Slots]; o != 0 {
		return m.claims[o-1].Node
	}
	return ""
}

// Epoch returns the epoch of the claim that won the slot, or 0 if it is unassigned.
func (m *Map) Epoch(slot uint16) uint64 {
	if o := m.owner[slot%Slots]; o != 0 {
		return m.claims[o-1].Epoch
	}
	return 0
}

// Assigned returns the number of slots that have an owner.
func (m *Map) Assigned() int { return m.assigned }

// All yields the assigned ranges and their owners in ascending order. Adjacent ranges may have the
// same owner.
func (m *Map) All() iter.Seq2[Range, NodeID] {
	return func(yield func(Range, NodeID) bool) {
		for _, r := range m.runs {
			if !yield(r, m.Owner(r.First)) {
				return
			}
		}
	}
}

// SlotsOf returns the slots that a node owns.
func (m *Map) SlotsOf(id NodeID) *Set {
	s := new(Set)
	for r, owner := range m.All() {
		if owner == id {
			s.AddRange(r)
		}
	}
	return s
}

// Owners returns the nodes that own at least one slot.
func (m *Map) Owners() map[NodeID]bool {
	owners := make(map[NodeID]bool, len(m.claims))
	for _, id := range m.All() {
		owners[id] = true
	}
	return owners
}

// Sets returns the slots of each node that owns at least one slot.
func (m *Map) Sets() map[NodeID]*Set {
	sets := make(map[NodeID]*Set)
	for r, id := range m.All() {
		if sets[id] == nil {
			sets[id] = new(Set)
		}
		sets[id].AddRange(r)
	}
	return sets
}
