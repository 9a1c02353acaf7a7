package lincheck

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// NodeInfo is a line of CLUSTER NODES.
type NodeInfo struct {
	ID, Address string
	epoch       uint64
	failing     bool
	Primary     string // set for a replica
	Slots       []string
	// Open maps each slot that the node is migrating or importing to the ID of its target.
	Open   map[uint16]string
	myself bool
}

// ParseNodes parses CLUSTER NODES.
func ParseNodes(text string) []NodeInfo {
	var table []NodeInfo
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 8 {
			continue
		}
		o := NodeInfo{ID: words[0], failing: strings.Contains(words[2], "fail"), Slots: words[8:]}
		o.Address, _, _ = strings.Cut(words[1], "@")
		o.epoch, _ = strconv.ParseUint(words[6], 10, 64)
		if words[3] != "-" {
			o.Primary = words[3]
		}
		o.myself, o.Open = strings.Contains(words[2], "myself"), parseOpenSlots(o.ID, o.Slots)
		o.Slots = slices.DeleteFunc(o.Slots, func(s string) bool { return strings.HasPrefix(s, "[") })
		table = append(table, o)
	}
	return table
}

// parseOpenSlots parses the words [slot->-target] and [slot-<-source] of the node with an ID.
func parseOpenSlots(id string, words []string) map[uint16]string {
	open := make(map[uint16]string)
	for _, word := range words {
		if parts := strings.Split(strings.Trim(word, "[]"), "-"); len(parts) == 3 {
			slot, _ := strconv.ParseUint(parts[0], 10, 16)
			open[uint16(slot)] = id
			if parts[1] == ">" {
				open[uint16(slot)] = parts[2]
			}
		}
	}
	return open
}

// Myself returns the line of the node that a table came from, or zero for an empty table.
func Myself(table []NodeInfo) NodeInfo {
	for _, o := range table {
		if o.myself {
			return o
		}
	}
	return NodeInfo{}
}

// EachSlot iterates over the node's slots.
func (o NodeInfo) EachSlot(yield func(uint16) bool) {
	for _, span := range o.Slots {
		for s, last := parseSpan(span); s <= last && s < slotmap.Slots; s++ {
			if !yield(uint16(s)) {
				return
			}
		}
	}
}

func parseSpan(span string) (first, last int) {
	from, to, pair := strings.Cut(span, "-")
	if !pair {
		to = from
	}
	first, _ = strconv.Atoi(from)
	last, _ = strconv.Atoi(to)
	return first, last
}

// Owns reports whether the node owns a slot.
func (o NodeInfo) Owns(slot uint16) bool {
	for _, span := range o.Slots {
		if first, last := parseSpan(span); first <= int(slot) && int(slot) <= last {
			return true
		}
	}
	return false
}
