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

// TestStoppedReplicaBarsItself stops a replica at offset 500, and restarts it without gossip.
func TestStoppedReplicaBarsItself(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		announced uint64
		primary   func(*peer)
		want      policy.Currency
	}{
		{"announced", 2, func(*peer) {}, policy.Current},
		{"not announced", 0, func(*peer) {}, policy.Unconfirmed},
		{"announced to an earlier primary", 1, func(*peer) {}, policy.Unconfirmed},
		{"primary has failed", 0, func(p *peer) { p.failed = true }, policy.Current},
		{"has the final offset", 0, func(p *peer) { p.Final, p.MinOffset = true, 500 }, policy.Current},
		{"lacks the final offset", 2, func(p *peer) { p.Final, p.MinOffset = true, 501 }, policy.Unconfirmed},
	} {
		w, st := trackedMember(t, "b"), replication.Status{Offset: 500}
		grants, primary := w.tab.grants, w.tab.peers[digitID("b")]
		primary.Shard, primary.Epoch = digitID("1"), 2
		c.primary(primary)
		w.tab.MarkStopped(st, c.announced)
		w.restart(t, Process{})
		w.tab.Learn(grants, 0)
		if got := w.tab.Currency(st); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if w.tab.ClearStopped(); w.tab.Currency(st) != policy.Current {
			t.Errorf("%s: the replica is no candidate after it has caught up", c.name)
		}
	}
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
		if got := w.tab.Currency(replication.Status{Offset: 1000}); got != want {
			t.Errorf("a log of epoch %d is %q, want %q", logEpoch, got, want)
		}
	}
}
