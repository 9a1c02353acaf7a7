package progress

import "testing"

// TestProgressFits checks that a narrow terminal keeps the bar and its counter, and drops first the
// speed and then the name.
func TestProgressFits(t *testing.T) {
	t.Parallel()
	p := &Bar{label: "Loading the Debian package index", unit: "records", total: 63666}
	for _, c := range []struct {
		columns     int
		name, speed bool
	}{{120, true, true}, {80, true, false}, {60, false, true}, {40, false, false}} {
		if name, speed := p.fitting(c.columns); name != c.name || speed != c.speed {
			t.Errorf("%d columns: name %v, speed %v", c.columns, name, speed)
		}
	}
}
