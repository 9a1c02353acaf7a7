package stats

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
)

// Slot 7 gets a tenth of slot 9's time, from commands shorter than a quantum. Slot 3 gets a few
// long commands.
func TestSlotTimes(t *testing.T) {
	var s SlotTimes
	var remainder, sum time.Duration
	add := func(slot uint16, took time.Duration) {
		sum += took
		s.Add(&remainder, slot, took)
	}
	random := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range 100_000 {
		took := time.Duration(200 + random.IntN(600))
		add(7, took/10)
		add(9, took)
	}
	short := sum
	for range 3 {
		add(3, time.Second)
	}
	if got := s.Of(7) + s.Of(9) + s.Of(3) + remainder; got != sum {
		t.Errorf("recorded %v, want %v", got, sum)
	}
	if got := s.Of(3); got < 3*time.Second-slotTimeQuantum || got > 3*time.Second+slotTimeQuantum {
		t.Errorf("long commands: %v of 3s", got)
	}
	if got, want := float64(s.Of(7)), float64(short)/11; got < want*0.8 || got > want*1.2 {
		t.Errorf("slot 7: got %v, want about one eleventh of %v", s.Of(7), short)
	}
	if s.Of(8) != 0 {
		t.Errorf("a slot without commands has %v", s.Of(8))
	}
	if n := testing.AllocsPerRun(100, func() { s.Add(&remainder, 5, slotTimeQuantum) }); n != 0 {
		t.Errorf("got %v allocations per command, want 0", n)
	}
	s.reset()
	if s.Of(9) != 0 {
		t.Errorf("%v after a reset", s.Of(9))
	}
}

// TestDividedSlotTimes checks that a multi-slot command counts equally for each slot, regardless of
// its keys.
func TestDividedSlotTimes(t *testing.T) {
	var s SlotTimes
	var remainder time.Duration
	s.Divide(&remainder, []uint16{9, 3, 9, 7, 9}, 3*time.Second+1)
	for _, slot := range []uint16{3, 7, 9} {
		if got := s.Of(slot); got != time.Second {
			t.Errorf("slot %d has %v", slot, got)
		}
	}
	s.Divide(&remainder, []uint16{5, 5}, time.Second)
	if got := s.Of(5); got != time.Second || remainder != 1 {
		t.Errorf("slot 5: got %v with remainder %v", got, remainder)
	}
}

// BenchmarkSlotTimes measures the accounting overhead of a short command, with random slots.
func BenchmarkSlotTimes(b *testing.B) {
	var s SlotTimes
	b.RunParallel(func(pb *testing.PB) {
		var remainder time.Duration
		for slot := uint16(0); pb.Next(); slot += 7919 {
			s.Add(&remainder, slot%keys.Slots, 500)
		}
	})
}
