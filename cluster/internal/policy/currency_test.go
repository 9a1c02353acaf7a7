package policy

import "testing"

// TestCurrency enumerates five flags, and a log epoch and an offset on each side of their minimum.
func TestCurrency(t *testing.T) {
	t.Parallel()
	for n := range uint64(32 * 3 * 3) {
		e := Evidence{
			Excluded: n&1 != 0, StoppedFirst: n&2 != 0, Witnessed: n&4 != 0, Recorded: n&8 != 0, Expired: n&16 != 0,
			LogEpoch: n / 32 % 3, Offset: n / 32 / 3, MinLogEpoch: 1, MinOffset: 1,
		}
		lacksWrites := e.Excluded || e.LogEpoch == 0 || e.Offset == 0
		wouldKnow := !e.Expired && (!e.StoppedFirst || e.Witnessed || e.Recorded)
		if got := e.Currency(); (got == Outdated) != lacksWrites || (got == Current) != (wouldKnow && !lacksWrites) {
			t.Errorf("%+v: got %q", e, got)
		}
	}
}
