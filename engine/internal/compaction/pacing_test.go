package compaction

import (
	"math"
	"testing"
)

func TestShare(t *testing.T) {
	t.Parallel()
	const speed, debt = 100 << 20, 4000 << 20 // 40 seconds of work
	for _, c := range []struct {
		name  string
		load  Load
		speed float64
		want  float64
	}{
		{"no writes", Load{Debt: debt, Depth: 19, MaxDepth: 20}, speed, 0.2},
		{"a flush goes first", Load{Debt: debt, Depth: 19, MaxDepth: 20, Flushing: true}, speed, 0.1},
		{"a burst in a shallow L0", Load{Debt: debt, Depth: 5, MaxDepth: 20, Growth: 0.2}, speed, 0.2},
		{"sustained writes", Load{Debt: debt, Depth: 15, MaxDepth: 20, Growth: 0.2}, speed, 0.9},
		{"a slower disk", Load{Debt: debt, Depth: 15, MaxDepth: 20, Growth: 0.2}, speed / 2, 1.8},
		{"an unknown speed", Load{Debt: debt, Depth: 10, MaxDepth: 20, Growth: 0.2}, 0, 1.25},
		{"the burst has ended", Load{Debt: debt, Depth: 15, MaxDepth: 20, Growth: 0.01}, speed, 0.2},
		{"the last sublevel", Load{Debt: debt, Depth: 19, MaxDepth: 20, Growth: 0.2}, speed, 2},
		{"L0 is too deep", Load{Depth: 20, MaxDepth: 20, Flushing: true}, speed, 2},
		{"disk space is needed", Load{MaxDepth: 20, Reclaiming: true}, speed, 2},
		{"pacing is off", Load{}, speed, 2},
	} {
		if got := c.load.Share(c.speed, 2); math.Abs(got-c.want) > 1e-9 {
			t.Errorf("%s: share of %v, want %v", c.name, got, c.want)
		}
	}
}

// TestDebtLevelsOff simulates a store in which each sublevel adds the same debt. At any write rate
// that compactions can sustain, L0 must settle below the depth at which pacing ends.
func TestDebtLevelsOff(t *testing.T) {
	t.Parallel()
	const speed, perSublevel, maxDepth, limit = 50 << 20, 200 << 20, 18, 2
	for _, needed := range []float64{0.05, 0.2, 0.5, 1, 1.5} {
		load := Load{MaxDepth: maxDepth, Growth: needed * speed / perSublevel}
		var debt float64
		var peaks [2]int // peak depth in the second and third hour
		for second := range 3 * 3600 {
			debt = max(debt+(needed-load.Share(speed, limit))*speed, 0)
			load.Debt, load.Depth = uint64(debt), int(debt/perSublevel)
			if hour := second / 3600; hour > 0 {
				peaks[hour-1] = max(peaks[hour-1], load.Depth)
			}
		}
		if peaks[1] > peaks[0] || peaks[1] >= maxDepth {
			t.Errorf("writes that need %v compactions: L0 has %d sublevels, and %d an hour later", needed, peaks[0], peaks[1])
		}
	}
}

func TestActivity(t *testing.T) {
	t.Parallel()
	var a Activity
	idle := a.Count()
	a.Record()
	a.Record()
	if active := a.Count(); active == idle || a.Count() != active {
		t.Errorf("the count was %d before a request, %d after it, and then %d", idle, active, a.Count())
	}
}
