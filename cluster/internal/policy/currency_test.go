package policy

import "testing"

// TestCurrency enumerates both flags, and a log epoch and an offset on each side of their minimum.
func TestCurrency(t *testing.T) {
	t.Parallel()
	for n := range uint64(4 * 3 * 3) {
		e := Evidence{Excluded: n&1 != 0, StoppedBehind: n&2 != 0, LogEpoch: n / 4 % 3, Offset: n / 4 / 3, MinLogEpoch: 1, MinOffset: 1}
		lacksWrites := e.Excluded || e.LogEpoch == 0 || e.Offset == 0
		if got := e.Currency(); (got == Outdated) != lacksWrites || (got == Current) != (!e.StoppedBehind && !lacksWrites) {
			t.Errorf("%+v: got %q", e, got)
		}
	}
}
