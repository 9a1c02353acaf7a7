package topology

import (
	"bytes"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/replication"
)

// trackedMember returns node a of TestCandidate at epoch 2, in a shard whose members all track lag.
func trackedMember(t *testing.T, primary string) *candidate {
	t.Helper()
	w := newCandidate(t)
	w.tab.Configure(Settings{NodeTimeout: time.Second, ValidityFactor: 10}, Listeners{BusPort: 1})
	for _, p := range w.tab.peers {
		p.Tracking = Tracking{Reported: true, Tracks: true}
	}
	w.grant(t, primary, 2)
	w.tab.logEpoch = 2
	w.tab.UpdateTracked()
	return w
}

func (w *candidate) grant(t *testing.T, primary string, at uint64) {
	w.tab.Learn(w.group(t, digitID("1"), digitID(primary), at), 0)
}

func (w *candidate) restart(t *testing.T, p Process) {
	t.Helper()
	saved, err := ParseConf(bytes.NewReader(w.tab.Conf()))
	if err != nil {
		t.Fatal(err)
	}
	w.tab, _ = Restore(saved, p, w.tab.set, 1)
	w.tab.Configure(w.tab.set, Listeners{BusPort: 1})
}

func TestFinalOffsetOutlivesTheProcess(t *testing.T) {
	t.Parallel()
	w := trackedMember(t, "a")
	expect := func(when string, want uint64) {
		t.Helper()
		if got := w.tab.Own().MinOffset; got != want {
			t.Errorf("%s, the minimum offset is %d, want %d", when, got, want)
		}
	}
	w.tab.SetFinalOffset(500, 2)
	w.grant(t, "b", 3)
	expect("after a failover during the shutdown", 0)
	w.grant(t, "a", 2)
	w.restart(t, Process{})
	expect("after a restart", 500)
	w.grant(t, "b", 1)
	w.grant(t, "a", 2)
	w.tab.SetOffset(600)
	w.tab.SetMinOffset(2, 0)
	expect("after a replay of the Raft log", 500)
	w.grant(t, "b", 3)
	expect("after a failover", 0)
	w.grant(t, "a", 2)
	w.restart(t, Process{Fresh: true})
	expect("without the data", 0)
}

// TestStoppedPrimaryAwaitsItsSuccessor covers a successor that has written and stopped unobserved.
func TestStoppedPrimaryAwaitsItsSuccessor(t *testing.T) {
	t.Parallel()
	w := trackedMember(t, "a")
	w.tab.MarkStopped(replication.Status{}, 0)
	w.restart(t, Process{})
	w.grant(t, "b", 3)
	if got := w.tab.Currency(replication.Status{}, 0); got != policy.Unconfirmed {
		t.Errorf("the former primary is %q", got)
	}
}

func TestOlderMemberRestoresTheLimitOnDowntime(t *testing.T) {
	t.Parallel()
	w := trackedMember(t, "b")
	expect := func(when string, want policy.Currency) {
		t.Helper()
		w.tab.UpdateTracked()
		if got := w.tab.Currency(replication.Status{Link: &replication.LinkStatus{Down: time.Hour}}, 0); got != want {
			t.Errorf("%s, the replica is %q, want %q", when, got, want)
		}
	}
	expect("while all members track", policy.Current)
	w.tab.accept(&Record{ID: digitID("c"), Version: 3, BusPort: 1, Nonce: 7}, 0)
	expect("after a member's downgrade", policy.Unconfirmed)
}

func TestLongerLogOfAnotherHistoryIsBehind(t *testing.T) {
	t.Parallel()
	primary, w := trackedMember(t, "a"), trackedMember(t, "b")
	primary.tab.SetFinalOffset(700, 2)
	primary.restart(t, Process{})
	own := primary.tab.Own()
	sent, err := DecodeRecord(AppendRecord(nil, &own))
	if err != nil {
		t.Fatal(err)
	}
	sent.ID = digitID("b")
	w.tab.peers[sent.ID].Record = sent
	for logEpoch, want := range map[uint64]policy.Currency{1: policy.Outdated, 2: policy.Current} {
		w.tab.logEpoch = logEpoch
		if got := w.tab.Currency(replication.Status{Offset: 1000}, 0); got != want {
			t.Errorf("a log of epoch %d is %q, want %q", logEpoch, got, want)
		}
	}
}

// TestFinalSetEndsWithARestart stops a replica after its primary, which then returns without it.
func TestFinalSetEndsWithARestart(t *testing.T) {
	t.Parallel()
	w := trackedMember(t, "b")
	final, s := w.tab.grants, w.tab.ShardOf(w.tab.self)
	s.Strict, s.InSync, s.Revision = true, digitIDs([]string{"a"}), 5
	w.tab.peers[s.Primary].Final = true
	w.tab.MarkStopped(replication.Status{}, 0)
	w.restart(t, Process{})
	w.tab.Learn(final, 0)
	for _, want := range []policy.Currency{policy.Current, policy.Unconfirmed} {
		if got := w.tab.Currency(replication.Status{}, 0); got != want {
			t.Errorf("at revision %d, the replica is %q, want %q", s.Revision, got, want)
		}
		s.Strict, s.InSync, s.Revision = false, nil, 6
	}
}

func TestEmptyPrimaryAdmitsOlderReplicas(t *testing.T) {
	t.Parallel()
	w := trackedMember(t, "a")
	w.tab.tracked, w.tab.ShardOf(w.tab.self).Strict = false, true
	if w.tab.SetDataLost(); !w.tab.MayAdmitAll() {
		t.Error("the only copies stay excluded")
	}
}
