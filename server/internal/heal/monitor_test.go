package heal

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/bubble"
)

func TestPolicy(t *testing.T) {
	type change = func(*situation)
	var (
		corrupt     change = func(s *situation) { s.files, s.damaged = []string{"store/1"}, slotRange(1, 1) }
		badLog      change = func(s *situation) { s.files = []string{"log/1"} }
		full        change = func(s *situation) { s.unwritable = engine.ErrDiskFull }
		replica     change = func(s *situation) { s.self.Primary = "b" }
		peerCorrupt change = func(s *situation) { s.others[0].Storage = cluster.StorageCorrupt }
		again       change = func(s *situation) { s.handedOver = time.Now() }
		third       change = func(s *situation) { s.others = append(s.others, &cluster.Node{ID: "c"}) }
	)
	for _, tc := range []struct {
		name    string
		want    State
		changes []change
	}{
		{"healthy", StateNone, nil},
		{"slow", StateNone, []change{func(s *situation) { s.slow = true }}},
		{"corrupt primary", StateHandingOver, []change{corrupt}},
		{"corrupt log", StateHandingOver, []change{badLog}},
		{"corrupt index", StateWaiting, []change{func(s *situation) { s.files = []string{"search/1"} }}},
		{"full primary", StateHandingOver, []change{full}},
		{"corrupt and slow", StateWaiting, []change{corrupt, func(s *situation) { s.slow = true }}},
		{"standalone", StateManual, []change{corrupt, func(s *situation) { s.self = nil }}},
		{"auto-repair no", StateManual, []change{corrupt, func(s *situation) { s.autoRepair = false }}},
		{"no replica", StateManual, []change{corrupt, func(s *situation) { s.others = nil }}},
		{"primary of a corrupt replica", StateManual, []change{corrupt, peerCorrupt}},
		{"replica needs a full sync", StateManual, []change{corrupt, func(s *situation) { s.stranded = true }}},
		{"one intact replica", StateHandingOver, []change{corrupt, peerCorrupt, third}},
		{"no slots", StateManual, []change{badLog, func(s *situation) { s.self.Slots = nil }}},
		{"stepping down", StateWaiting, []change{corrupt, func(s *situation) { s.self.Slots, s.others[0].Slots = nil, s.self.Slots }}},
		{"intact keys that differ", StateManual, []change{badLog, func(s *situation) { s.differs = true }}},
		{"corrupt and full", StateHandingOver, []change{corrupt, full}},
		{"too few acks", StateManual, []change{corrupt, full, func(s *situation) { s.acks = 1 }}},
		{"enough acks", StateHandingOver, []change{corrupt, full, third, func(s *situation) { s.acks = 1 }}},
		{"wrong clock", StateHandingOver, []change{badLog, func(s *situation) { s.handedOver = time.Now().AddDate(1, 0, 0) }}},
		{"corrupt log again", StateWaiting, []change{badLog, again}},
		{"corrupt again", StateHandingOver, []change{corrupt, again}},
		{"full again", StateHandingOver, []change{full, again}},
		{"corrupt replica", StateFetching, []change{corrupt, replica}},
		{"full replica", StateManual, []change{corrupt, full, replica}},
		{"replica of a corrupt primary", StateFetching, []change{corrupt, replica, peerCorrupt}},
		{"primary has a successor", StateWaiting, []change{corrupt, replica, peerCorrupt, third}},
		{"primary is down", StateWaiting, []change{corrupt, replica, func(s *situation) { s.others[0].Fail = true }}},
		{"replica differs", StateManual, []change{corrupt, replica, func(s *situation) { s.differs = true }}},
	} {
		s := &situation{autoRepair: true, self: primaryNode(), others: []*cluster.Node{{ID: "b"}}}
		for _, change := range tc.changes {
			change(s)
		}
		state, reason := s.decide()
		expect(t, tc.name, state, tc.want)
		expect(t, tc.name+" has a reason", reason != "", Recovery{State: state}.Blocked())
	}
}

func TestLimitsSurviveRestarts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.corrupt()
		st := f.after(time.Second)
		expect(t, "recovery", st.Recovery, Recovery{State: StateFetching, Progress: Progress{1, 2}})
		expect(t, "damaged slots", st.Damaged.String(), "1990-1999")
		f.with(func() { expect(t, "published", f.published, cluster.StorageCorrupt) })
		expect(t, "counters", f.after(fakeRepair).Counters, Counters{Handovers: 1, Repairs: 1})
		f.with(func() { expect(t, "published", f.published, cluster.StorageOK) })

		f.restart()
		f.with(func() { f.replica, f.health.Damage = false, []engine.Damage{{File: "store/MANIFEST-1"}} })
		expect(t, "second handover", f.after(9*time.Minute).Recovery.State, StateWaiting)
		expect(t, "events", len(f.after(2*time.Minute).History), 4)

		f.restart()
		f.corrupt()
		expect(t, "third repair", f.after(time.Minute).Recovery.State, StateManual)
		expect(t, "request", f.RequestRepair(), nil)
		expect(t, "requested repair", f.after(time.Minute).Recovery.State, StateNone)
	})
}

func TestUnwritablePrimaryWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		run := func(err error, d time.Duration) int64 {
			f.with(func() { f.health.Unwritable = err })
			return f.after(d).Handovers
		}
		run(engine.ErrDiskFull, 9*time.Second)
		run(nil, time.Minute)
		expect(t, "after two short faults", run(engine.ErrDiskFull, 9*time.Second), 0)
		run(nil, time.Second)
		expect(t, "after an intermittent fault", run(engine.ErrDiskFull, time.Second), 1)
		expect(t, "repairs", f.after(time.Minute).Repairs, 0)
	})
}

func TestFailedActionsBackOff(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.with(func() { f.handoverErr = cluster.ErrNoSuccessor })
		f.corrupt()
		st := f.after(time.Minute)
		expect(t, "without a successor", st.Recovery.State, StateWaiting)
		expect(t, "events", len(st.History), 0)

		f.with(func() { f.attempts, f.handoverErr = 0, errors.New("too slow") })
		expect(t, "events", len(f.after(10*time.Minute).History), 1)
		f.with(func() {
			expect(t, "pauses of clients", f.attempts, 7)
			f.handoverErr, f.repairErr = nil, errors.New("no space")
		})
		expect(t, "failed repairs", f.after(5*time.Minute).FailedRepairs, 8)
		f.with(func() { f.repairErr = nil })
		expect(t, "repairs", f.after(2*time.Minute).Repairs, 1)
	})
}

func TestAutoRepairOffCancelsOnlyAutomaticRepairs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		expect(t, "request on a primary", f.RequestRepair(), ErrNotReplica)
		f.corrupt()
		f.after(time.Second)
		f.configure("auto-repair", "no")
		expect(t, "repairs", f.after(time.Minute).Repairs, 0)
		expect(t, "request", f.RequestRepair(), nil)
		expect(t, "repairs", f.after(time.Minute).Repairs, 1)
	})
}

func TestCheckStorage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		check := func(ctx context.Context) cluster.Storage {
			s, _ := f.CheckStorage(ctx)
			return s
		}
		expect(t, "healthy", check(t.Context()), cluster.StorageOK)
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		expect(t, "probe times out", check(expired), cluster.StorageUnwritable)
		f.with(func() { f.stall = slowDisk })
		expect(t, "slow", check(t.Context()), cluster.StorageUnwritable)
	})
}

func TestLateGrantCountsAsHandover(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.with(func() { f.handoverErr = errors.New("unknown outcome") })
		f.corrupt()
		expect(t, "before the grant", f.after(time.Second).Handovers, 0)
		f.with(func() { f.replica, f.handoverErr = true, nil })
		expect(t, "after the grant", f.after(time.Minute).Handovers, 1)
		f.with(func() { f.replica, f.health.Damage = false, []engine.Damage{{File: "store/MANIFEST-1"}} })
		expect(t, "within the window", f.after(time.Minute).Handovers, 1)
	})
}

func TestDifferenceCancelsAutomaticRepair(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.corrupt()
		expect(t, "before", f.after(time.Second).Recovery.State, StateFetching)
		f.Compared(nil, []uint16{5})
		expect(t, "after", f.after(time.Minute).Recovery.State, StateManual)
	})
}

func TestOnlyRequestedRepairSuspendsNeededAcks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.configure("replication-acks", "1")
		f.corrupt()
		expect(t, "reason", f.after(time.Minute).Recovery.Reason, "old primary")
		expect(t, "request", f.RequestRepair(), nil)
		expect(t, "repairs", f.after(time.Minute).Repairs, 1)
	})
}

func TestCorruptLogMattersOnlyToTheBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := startFake(t)
		f.with(func() { f.health.Damage = []engine.Damage{{File: "log/1"}} })
		st := f.after(time.Minute)
		expect(t, "reported files", len(st.CorruptFiles), 1)
		expect(t, "handovers", st.Handovers, 0)
		f.AttachBackup(func() bool { return true })
		st = f.after(time.Minute)
		expect(t, "handovers for the backup", st.Handovers, 1)
		expect(t, "repairs", st.Repairs, 0)
	})
}
