package migrate

import (
	"testing"
	"time"
)

func TestCatchUp(t *testing.T) {
	t.Parallel()
	const never = 1000
	for _, c := range []struct {
		name   string
		millis []time.Duration // the last duration repeats
		want   int
	}{
		{"idle", []time.Duration{500, 1}, 2},
		{"shrinking backlog", []time.Duration{200, 150, 100, 70, 50, 30, 20, 9}, 8},
		{"slow disk", []time.Duration{500, 30}, 2 + flatRounds},
		{"burst", []time.Duration{30, 30, 30, 200, 200, 30}, 6},
		{"very slow disk", []time.Duration{400}, 1 + manyFlatRounds},
		{"lagging replica", []time.Duration{15_000}, never},
	} {
		rounds, got := new(catchUp), 1
		for got < never && !rounds.converged(c.millis[min(got, len(c.millis))-1]*time.Millisecond) {
			got++
		}
		if got != c.want {
			t.Errorf("%s: got %d rounds, want %d", c.name, got, c.want)
		}
	}
}
