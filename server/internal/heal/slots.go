package heal

import (
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// Slots is a set of slots, with a text form such as "1-5,9".
type Slots struct{ slotmap.Set }

// Strings returns the ranges of the set.
func (s Slots) Strings() (ranges []string) {
	for _, r := range s.Ranges() {
		ranges = append(ranges, r.String())
	}
	return ranges
}

func (s Slots) String() string { return strings.Join(s.Strings(), ",") }

// MarshalText implements encoding.TextMarshaler.
func (s Slots) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Slots) UnmarshalText(text []byte) error {
	set, err := repo.ParseSlots(string(text))
	if err == nil {
		s.Set = *set
	}
	return err
}

func slotsOf(list []uint16) (s Slots) {
	for _, slot := range list {
		s.Add(slot)
	}
	return s
}

func slotRange(first, last uint16) (s Slots) {
	s.AddRange(slotmap.Range{First: first, Last: last})
	return s
}

func (s Slots) empty() bool { return s == Slots{} }

func (s Slots) list() (list []uint16) {
	for _, r := range s.Ranges() {
		for slot := r.First; slot <= r.Last; slot++ {
			list = append(list, slot)
		}
	}
	return list
}

func (s Slots) with(other Slots) Slots {
	for i := range s.Set {
		s.Set[i] |= other.Set[i]
	}
	return s
}

func (s Slots) without(other Slots) Slots { return Slots{*slotmap.Without(&s.Set, &other.Set)} }

// owned returns those of the slots that belong to the node's shard.
func (h *Healer) owned(s Slots) Slots {
	for _, slot := range s.list() {
		if h.o.Shard != nil && !h.o.Shard.Owns(slot) {
			s.Del(slot)
		}
	}
	return s
}
