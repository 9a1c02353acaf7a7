package replication

import (
	"bytes"
	"context"
	"errors"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	wal "github.com/cairndb/cairn/engine/log"
)

// These tests cover preconditions for replacing slot ranges, in a resync in place and in a patch.

// writeOwnRecord gives a replica a record that its primary lacks.
func (n *node) writeOwnRecord() {
	n.must(errors.Join(n.m.Store().Promote(), n.tryPut(0, 1, 1), n.m.Store().Follow()))
}

// promoteAnother returns a former replica that lacks all further writes of the pair's primary.
func (p *tightPair) promoteAnother() *node {
	other := newNode(p.a.t, "other", backlog, func(n *node) { n.inNewEpoch = p.a.inNewEpoch })
	other.follow(p.a)
	converge(p.a.t, p.a, other)
	other.must(other.m.Promote())
	return other
}

// TestResyncInPlaceRestartsAfterFailover gives the new primary a log of the same length with other
// writes, so only the history shows that the replaced ranges contain lost writes.
func TestResyncInPlaceRestartsAfterFailover(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	other := p.promoteAnother()
	p.a.stop()
	p.a.start() // begins a term, as the promotion does
	p.b.followByName(p.a)
	p.interrupt()
	other.put(0, tightKeys/2, 997)
	other.put(tightKeys/2, tightKeys, 1001)
	if s, err := loadResyncState(p.b.m.Store()); err != nil {
		t.Fatal(err)
	} else if end := other.m.Store().End(); s.Applied != end {
		t.Fatalf("the logs end at %d and %d, want the same offset", s.Applied, end)
	}
	p.b.followByName(other)
	converge(t, other, p.b)
}

func TestResyncInPlaceKeepsSettledWrites(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	p.b.o.Follow = true
	for _, n := range []*node{p.b, p.a} { // only members of a cluster have a settled offset
		n.stop()
		n.inNewEpoch = true
		n.start()
	}
	p.b.followByName(p.a)
	other := p.promoteAnother()
	p.a.put(0, 10, 1000)
	converge(t, p.a, p.b)
	p.b.m.saveSettled(p.b.m.Store(), p.b.m.Store().End())
	p.interrupt()
	p.b.followByName(other)
	p.b.awaitLinkError(ErrPrimaryLostData.Error())
	checkAllSlotsRemain(t, p.b.o.FS, p.b.dir)
}

func TestResyncInPlaceSavesDiscardedWrites(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	fork := p.a.m.Store().End()
	var saved atomic.Bool
	p.b.needFullSync(func() {
		p.b.writeOwnRecord()
		p.b.m.link.short.forCopy = true
		p.b.m.o.BeforeDiscard = func(_ context.Context, s *engine.Store, from engine.Offset) error {
			saved.Store(from == fork && s.End() > fork)
			return nil
		}
	})
	if converge(t, p.a, p.b); !saved.Load() {
		t.Error("the replica's own write was discarded without being saved")
	}
}

func TestRepairInPlaceNeedsAllOwnRecords(t *testing.T) {
	t.Parallel()
	b := newTightPair(t).b
	b.m.Pause(time.Now().Add(testTimeout)) // the link would rewind the log
	r := &storeRepair{l: b.m.link, store: b.m.Store()}
	err := r.withRanges(t.Context(), func(source *rangeSource) error {
		b.writeOwnRecord() // after the handshake has compared the logs
		return r.resyncInPlace(t.Context(), source)
	})
	if !errors.Is(err, errOtherHistory) || b.m.Store() != r.store {
		t.Errorf("got %v, want %v and the old store", err, errOtherHistory)
	}
}

func TestCorruptPatchIsNotInstalled(t *testing.T) {
	t.Parallel()
	fs := &flippingFS{part: "slots-"}
	a, b := damagedPair(t, "*.sst", [2]float64{0.7, 0.25}, func(n *node) { fs.FS, n.o.FS = n.o.FS, fs })
	defer a.kill()
	defer b.kill()
	old := b.m.Store()
	if err := b.m.Repair(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "slots-") || b.m.Store() != old {
		t.Errorf("got %v, want an error that names the new copy, and the old store", err)
	}
}

func TestPatchNeedsItsLogOnDisk(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	a.put(0, 10, 10)
	patch, end := a.m.Store().NewPatch(), a.m.Store().End()
	a.kill()
	if err := patch.Apply(a.dir, a.o, end, end+1); !errors.Is(err, engine.ErrNoRepair) {
		t.Errorf("got %v for copies that are newer than the log, want %v", err, engine.ErrNoRepair)
	}
	a.must(patch.Apply(a.dir, a.o, end, end))
}

// TestStagedRangeSurvivesPowerLoss checks the tables that a resync or a patch is about to swap in.
func TestStagedRangeSurvivesPowerLoss(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a", crashable)
	a.put(0, 100, 10)
	var copied bytes.Buffer
	slots := engine.SlotRange{Last: engine.PartitionSlots - 1}
	a.must(a.m.Store().CopyRange(t.Context(), slots, &copied))
	a.must(a.m.Store().NewPatch().Add(t.Context(), slots, &copied))
	table := a.largest("store.new/*.sst")
	// The swap makes the table's name durable, but not its content.
	a.must(errors.Join(fsutil.SyncDir(a.o.FS, path.Dir(table)), fsutil.SyncDir(a.o.FS, a.dir)))
	a.must(engine.VerifyFile(t.Context(), a.syncedDisk(), table))
}

// TestRangeRequestsDoNotOverlap fetches the log of an idle primary, which has nothing to reply.
func TestRangeRequestsDoNotOverlap(t *testing.T) {
	t.Parallel()
	_, b := newPair(t, 10)
	r := &storeRepair{l: b.m.link, store: b.m.Store()}
	b.must(r.withRanges(t.Context(), func(source *rangeSource) error {
		b.must(source.call(opHold, 0))
		for range 1000 {
			b.must(source.records(source.at.end, func(*wal.Verbatim) error { return errors.New("got a record") }))
		}
		return source.call(opHold, 0)
	}))
}
