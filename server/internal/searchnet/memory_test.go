package searchnet

import (
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/plan"
)

func TestContendedQueryRetriesExclusively(t *testing.T) {
	s, _ := newService(t)
	var permits []int
	must(t, (&shardJob{s: s}).repeatable(t.Context(), false, func() (engine.Offset, error) {
		if permits = append(permits, len(s.running)); len(permits) == 1 {
			return 0, plan.ErrContended
		}
		return 0, nil
	}))
	if len(permits) != 2 || permits[1] != cap(s.running) || len(s.running) != 0 {
		t.Errorf("attempts held %v of %d permits; %d still held", permits, cap(s.running), len(s.running))
	}
}
