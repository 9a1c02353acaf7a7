package searchnet

import (
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/plan"
)

func TestContendedQueryRetriesExclusively(t *testing.T) {
	s, _ := newService(t)
	var places []int
	must(t, (&shardJob{s: s}).repeatable(t.Context(), false, func() (engine.Offset, error) {
		if places = append(places, len(s.running)); len(places) == 1 {
			return 0, plan.ErrContended
		}
		return 0, nil
	}))
	if len(places) != 2 || places[1] != cap(s.running) || len(s.running) != 0 {
		t.Errorf("attempts held %v of %d permits; %d still held", places, cap(s.running), len(s.running))
	}
}
