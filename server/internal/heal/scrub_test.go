package heal

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/tools/bubble"
)

func (f *fakeNode) expectVerified(when string, want int) {
	f.t.Helper()
	f.with(func() {
		expect(f.t, "files verified "+when, f.verified, want)
		f.verified = 0
	})
}

func TestScheduleAndResume(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.configure("scrub-interval", "1")
		expect(t, "age", f.after(50*time.Minute).Age, 50*time.Minute)
		f.restart()
		expect(t, "phase", f.after(10*time.Minute+4500*time.Millisecond).Phase, PhaseFiles)
		f.expectVerified("before the restart", 4)
		f.restart()
		expect(t, "age", f.after(16*time.Second).Age, 10*time.Second)
		f.expectVerified("after the restart", 6)
		f.configure("scrub-interval", "0")
		f.after(2 * time.Hour)
		f.expectVerified("without a schedule", 0)
	})
}

func TestStartAndStop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.StartScrub(DefaultBandwidth)
		f.after(2500 * time.Millisecond)
		f.StopScrub()
		expect(t, "completed", f.after(time.Minute).Completed, time.Time{})
		f.expectVerified("until the stop", 2)

		f.StartScrub(DefaultBandwidth)
		f.after(2500 * time.Millisecond)
		f.StartScrub(0)
		expect(t, "error", f.after(0).Error, "")
		f.expectVerified("by two passes", 2+fakeFiles)

		f.configure("scrub-max-bandwidth", "1")
		f.StartScrub(DefaultBandwidth)
		f.after(time.Minute)
		f.configure("scrub-max-bandwidth", "0")
		expect(t, "phase after the limit is lifted", f.after(2*time.Second).Phase, PhaseIdle)
	})
}

func TestFileErrors(t *testing.T) {
	for _, tc := range []struct {
		err      error
		verified int
		found    string
		complete bool
	}{
		{engine.ErrCorrupt, fakeFiles, "[store/3]", true},
		{syscall.EMFILE, fakeFiles, "[]", false},
		{engine.ErrClosed, 4 + fakeFiles, "[]", true},
	} {
		bubble.Test(t, func(t *testing.T) {
			f := startFake(t)
			f.with(func() { f.fileErrs = map[string]error{"store/3": tc.err} })
			f.StartScrub(DefaultBandwidth)
			st := f.after(time.Minute)
			f.expectVerified("after "+tc.err.Error(), tc.verified)
			expect(t, "found", fmt.Sprint(st.FoundFiles), tc.found)
			expect(t, "complete", !st.Completed.IsZero(), tc.complete)
			expect(t, "no error", st.Error == "", tc.complete)
		})
	}
}

func TestMissingReplicaLeavesSlotsUncompared(t *testing.T) {
	for name, fault := range map[string]func(*fakeNode){
		"disconnection": func(f *fakeNode) { f.linked = time.Time{} },
		"failover":      func(f *fakeNode) { f.replica = true },
	} {
		bubble.Test(t, func(t *testing.T) {
			f := startFake(t)
			f.StartScrub(DefaultBandwidth)
			f.after(time.Second)
			f.with(func() { fault(f) })
			expect(t, "uncompared after a "+name, f.after(time.Minute).Uncompared, fakeSlots)
		})
	}
}

func TestWaitForReplicaRepeatsOneStepAtMost(t *testing.T) {
	for _, tc := range []struct {
		name                 string
		change               func(*fakeNode) // while the pass waits for "c"
		endsIn               time.Duration
		compared, uncompared int
	}{
		{"stays down", func(*fakeNode) {}, 5 * time.Minute, slotsPerStep + fakeSlots, fakeSlots},
		{"is removed", func(f *fakeNode) { f.down = nil }, 15 * time.Second, slotsPerStep + fakeSlots, 0},
		{"outlasts this node's role", func(f *fakeNode) { f.replica = true }, 15 * time.Second, slotsPerStep, fakeSlots},
	} {
		bubble.Test(t, func(t *testing.T) {
			f := startFake(t)
			f.with(func() { f.down = []*cluster.Node{{ID: "c", IP: "c", Port: 1}} })
			f.configure("scrub-interval", "1")
			expect(t, "phase", f.after(time.Hour+2*time.Minute).Phase, PhaseComparing)
			f.with(func() { tc.change(f) })
			st := f.after(tc.endsIn)
			expect(t, "phase if a replica "+tc.name, st.Phase, PhaseIdle)
			expect(t, "uncompared slots if it "+tc.name, st.Uncompared, tc.uncompared)
			f.with(func() { expect(t, "compared slots if it "+tc.name, f.compared, tc.compared) })
		})
	}
}

func TestPassOutlastsRestartOfReplica(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.with(func() { f.linked = time.Time{} })
		f.configure("scrub-interval", "1")
		expect(t, "phase", f.after(time.Hour+2*time.Minute).Phase, PhaseComparing)
		f.with(func() { f.linked = time.Now() })
		st := f.after(15 * time.Second)
		expect(t, "phase", st.Phase, PhaseIdle)
		expect(t, "uncompared slots", st.Uncompared, 0)
	})
}

func TestDifferenceLastsUntilSlotsAreEqual(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		check := func(when, want string) {
			t.Helper()
			expect(t, "different slots "+when, f.after(time.Minute).Different.String(), want)
		}
		f.with(func() { f.different = []uint16{5, 6, 1500} })
		f.StartScrub(0)
		check("after a pass", "5-6,1500")
		f.with(func() { f.linked = time.Time{} })
		f.restart()
		check("without the replica", "5-6,1500")
		f.with(func() { f.linked, f.different = time.Now(), []uint16{5} })
		check("after it has reconnected", "5")
		f.with(func() { f.replica = true })
		check("after a failover", "5")
		f.Compared([]uint16{5}, []uint16{9})
		check("after the primary's verdict", "9")
		expect(t, "automatic repairs", f.Status().Repairs, 0)
		expect(t, "request", f.RequestRepair(), nil)
		check("after a repair", "")
	})
}

func TestInvalidRecordIsReplaced(t *testing.T) {
	const created = `{"created":"2000-01-01T00:00:00Z",`
	for _, text := range []string{"", "\x00\xff", "null", "[]", created, created + `"uncompared":"1-99999"}`, created + `"position":{"slot":65535}}`} {
		bubble.Test(t, func(t *testing.T) {
			f := startFake(t)
			f.stop()
			expect(t, "write", fsutil.WriteFile(f.o.FS, f.recordPath(), []byte(text)), nil)
			f.start()
			f.after(time.Minute)
			f.StartScrub(0)
			f.after(time.Second)
			f.restart()
			expect(t, "age with "+text, f.Status().Age, time.Second)
		})
	}
}

func TestFailedRecheckIsRepeated(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.with(func() { f.different = []uint16{5} })
		f.StartScrub(0)
		f.after(time.Minute)
		f.with(func() { f.linked, f.different, f.compareErr = time.Now(), nil, engine.ErrSlotBusy })
		expect(t, "while the slot is busy", f.after(time.Minute).Different.String(), "5")
		f.with(func() { f.compareErr = nil })
		expect(t, "afterwards", f.after(2*time.Minute).Different.String(), "")
	})
}

func TestNewPrimaryCompletesComparison(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.StartScrub(DefaultBandwidth)
		f.after(time.Second)
		f.corrupt()
		expect(t, "error after the handover", f.after(time.Minute).Error, errDemoted.Error())
		f.Compared(slotRange(0, fakeSlots-1).list(), nil)
		expect(t, "error", f.Status().Error, "")
		expect(t, "uncompared", f.Status().Uncompared, 0)
	})
}
