package server

import (
	"testing"
	"time"
)

func TestParkedJobsResumeInOrder(t *testing.T) {
	var resumed job
	l := lockQueues{limit: 2, resume: func(j job) { resumed = j }, queues: make(map[lockID]*lockQueue)}
	var holder lockTurn
	l.enter(&holder, 7)
	conns := []*conn{{}, {}, {}}
	for _, c := range conns {
		j := job{c: c}
		if l.enter(&j.turn, 7) {
			t.Fatal("got a ticket that is reserved for other locks")
		}
		j.turn.parkedAt = time.Now().Add(-starvationDelay)
		l.park(j)
	}
	for i, c := range conns {
		if slot, found := l.starving([]uint16{6, 7}); slot != 7 || !found {
			t.Fatal("new jobs may overtake a starving one")
		}
		if l.leave(&holder); resumed.c != c {
			t.Fatalf("job %d was not resumed", i)
		}
		holder = resumed.turn
	}
	if l.leave(&holder); l.tickets != 0 || len(l.queues) != 0 || l.parked.Load() != 0 {
		t.Errorf("%d tickets and %d queues remain", l.tickets, len(l.queues))
	}
}
