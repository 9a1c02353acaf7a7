package engine

import (
	"errors"
	"slices"
	"testing"
)

// hold holds the log from its end on.
func (r *retentionTest) hold(purpose HoldPurpose, onRevoke func()) *LogHold {
	h, err := r.s.HoldLog(r.s.End(), purpose, onRevoke)
	r.must(err)
	return h
}

// leaveFree fills the disk up to the given number of segments.
func (r *retentionTest) leaveFree(segments uint64) {
	r.forLog.Store(smallDisk{FS: r.FS}.used("d/log") + segments*retentionSegment)
}

func TestHoldsAreRevokedInOrder(t *testing.T) {
	r := newRetentionTest(t, false)
	r.write(100)              // only retained
	var revoked []HoldPurpose // guarded by dropper.mu
	var holds []*LogHold
	for _, p := range []HoldPurpose{ForBackup, ForMigration, ForRepair} {
		holds = append(holds, r.hold(p, func() { revoked = append(revoked, p) }))
		r.write(map[HoldPurpose]int{ForBackup: 50, ForMigration: 30, ForRepair: 10}[p])
	}
	current := r.hold(ForReplica, nil)
	for _, h := range holds {
		if got, want := r.s.Stats().Retention.HeldBytes[h.purpose], r.s.End()-h.Offset(); got != want {
			t.Errorf("%v: got %d held bytes, want %d", h.purpose, got, want)
		}
	}
	fill := func(free uint64, want ...HoldPurpose) {
		t.Helper()
		r.s.dropper.mu.Lock()
		r.leaveFree(free)
		r.s.admission.pollSpace()
		_, err := r.s.TryAdmitWrite()
		r.s.dropper.mu.Unlock()
		r.must(err)
		r.s.dropper.drop(0)
		if !slices.Equal(revoked, want) {
			t.Fatalf("revoked %v, want %v", revoked, want)
		}
	}
	fill(5)
	fill(5, ForRepair, ForBackup)
	r.after(0, holds[0].Offset(), false)
	r.after(0, holds[1].Offset(), true)
	r.s.ReleaseRetainedLog(1 << 30)
	fill(5, ForRepair, ForBackup, ForMigration)
	r.leaveFree(0)
	r.after(0, current.Offset(), true)
	if !errors.Is(holds[0].Err(), ErrHoldRevoked) || current.Err() != nil || r.s.Stats().Retention.RevokedHolds != 3 {
		t.Errorf("got %v, %v and %+v", holds[0].Err(), current.Err(), r.s.Stats().Retention)
	}
}

func TestTruncationKeepsHeldLog(t *testing.T) {
	r := newRetentionTest(t, true)
	h := r.hold(ForMigration, nil)
	r.after(0, r.write(5), true)
	h.Release()
	r.after(0, h.Offset(), false)
}
