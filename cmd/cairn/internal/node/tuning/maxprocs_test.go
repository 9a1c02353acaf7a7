package tuning

import (
	"testing"
	"time"
)

func TestProcsTuner(t *testing.T) {
	p := procsTuner{base: 2, raised: 8, current: 2}
	now, waited := time.Now(), time.Duration(0)
	update := func(waits time.Duration) int {
		now, waited = now.Add(procsInterval), waited+waits
		return p.update(now, waited)
	}
	for _, waits := range []time.Duration{0, 100 * time.Microsecond, readWaitThreshold - 1} {
		if n := update(waits); n != 2 {
			t.Fatalf("got %d procs while reads wait %v in %v, want 2", n, waits, procsInterval)
		}
	}
	if n := update(readWaitThreshold); n != 8 {
		t.Fatalf("got %d procs while reads wait, want 8", n)
	}
	for range procsHoldTime/procsInterval - 1 {
		if n := update(0); n != 8 {
			t.Fatalf("got %d procs shortly after reads waited, want 8", n)
		}
	}
	if n := update(0); n != 2 {
		t.Fatalf("got %d procs long after reads waited, want 2", n)
	}
	update(time.Minute)
	waited = 0 // another store
	if n := update(0); n != 8 {
		t.Fatalf("got %d procs after the store was replaced, want 8", n)
	}
}

func TestProcsTunerReservesOneP(t *testing.T) {
	for _, c := range []struct{ cores, loops, want int }{{1, 1, 1}, {2, 1, 2}, {2, 2, 3}, {8, 4, 8}, {2, 16, 17}} {
		p := procsTuner{base: c.cores, raised: 4 * c.cores}
		if p.reserveFor(c.loops); p.update(time.Now(), 0) != c.want || p.raised < c.want {
			t.Errorf("%d loops on %d cores: got %d procs, raised %d; want %d", c.loops, c.cores, p.current, p.raised, c.want)
		}
	}
}
