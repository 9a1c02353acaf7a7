package role

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/fixture"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/replication"
)

// fakeReplicator is a Replicator that records its role.
type fakeReplicator struct {
	mu        sync.Mutex
	following bool
	acks      replication.Acks
	begins    chan struct{} // signals that promotion has started; it then blocks on proceed
	proceed   chan struct{}
}

func (a *fakeReplicator) set(following bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.following = following
	return nil
}

func (a *fakeReplicator) follows() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.following
}

func (a *fakeReplicator) Promote() error {
	if a.begins != nil {
		a.begins <- struct{}{}
		<-a.proceed
	}
	return a.set(false)
}

func (a *fakeReplicator) ReplicaOf(string, int) error                { return a.set(true) }
func (a *fakeReplicator) Halt() error                                { return a.set(true) }
func (a *fakeReplicator) Freeze() error                              { return a.set(true) }
func (a *fakeReplicator) Status() replication.Status                 { return replication.Status{} }
func (a *fakeReplicator) Push() (func(), error)                      { return func() {}, nil }
func (a *fakeReplicator) WaitAcked(context.Context, uint64) error    { return nil }
func (a *fakeReplicator) Acks() *replication.Acks                    { return &a.acks }
func (a *fakeReplicator) Progress(string) replication.Progress       { return replication.Progress{} }
func (a *fakeReplicator) HasKeys() bool                              { return false }
func (a *fakeReplicator) AwaitIndexes(context.Context) error         { return nil }
func (a *fakeReplicator) AwaitScripts()                              {}
func (a *fakeReplicator) Quiesce(time.Time) (uint64, func(), func()) { return 1, func() {}, func() {} }

func (a *fakeReplicator) End() uint64 { return 1 }

// idleKeeper returns the Keeper of node a, which is its shard's primary at epoch 5 and has its
// data. The Keeper runs no goroutines.
func idleKeeper(t *testing.T, files vfs.FS, rep Replicator) *Keeper {
	t.Helper()
	table := fixture.Table(t, files, "b")
	fixture.Grant(t, table, "a", 5)
	k := NewKeeper(Options{
		Table: table, Lease: NewLease(epoch.Boottime{}), LeaseDuration: time.Second, Logger: slog.New(slog.DiscardHandler),
	})
	k.recordLogEpoch(k.Replicator(), topology.Role{Epoch: 5})
	k.Attach(rep)
	return k
}

// TestOfferWhileTermStarts asks a node for an offer during its promotion. The node must have
// stopped leading by the time it responds, and must not start leading again.
func TestOfferWhileTermStarts(t *testing.T) {
	t.Parallel()
	rep := &fakeReplicator{following: true, begins: make(chan struct{}), proceed: make(chan struct{})}
	k := idleKeeper(t, vfs.NewMem(), rep)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { k.step(t.Context()) })
	<-rep.begins
	offered := make(chan epoch.Offer, 1)
	wg.Go(func() { offered <- k.Offer(context.Background(), fixture.ID("1"), 5) })
	select {
	case <-offered:
		t.Error("an offer was made while a term was starting")
		close(rep.proceed)
		return
	case <-time.After(100 * time.Millisecond):
	}
	close(rep.proceed)
	if o := <-offered; !o.Willing {
		t.Error("the node is not willing to be promoted")
	}
	if !rep.follows() || k.o.Lease.Leads() {
		t.Errorf("after the offer: follows = %v, leads = %v; want true, false", rep.follows(), k.o.Lease.Leads())
	}
	rep.begins = nil
	if k.step(t.Context()); !rep.follows() || k.o.Lease.Leads() {
		t.Errorf("after the promise: follows = %v, leads = %v; want true, false", rep.follows(), k.o.Lease.Leads())
	}
}

// TestGate checks that commands wait, for a bounded time and without polling, until it is known
// whether a primary will serve or be replaced.
func TestGate(t *testing.T) {
	t.Parallel()
	rep := &fakeReplicator{following: true}
	k := idleKeeper(t, vfs.NewMem(), rep)
	if err := k.Promise(fixture.ID("1"), 5); err != nil {
		t.Fatal(err)
	}
	closed := func(ch <-chan struct{}) bool {
		select {
		case <-ch:
			return true
		default:
			return false
		}
	}
	wait := k.Wait()
	k.step(t.Context())
	k.step(t.Context())
	if k.o.Lease.Leads() || closed(wait) {
		t.Fatal("commands waiting for a halted primary were woken although nothing changed")
	}
	fixture.Grant(t, k.o.Table, "b", 6)
	if k.step(t.Context()); !closed(wait) {
		t.Error("commands still wait although there is a new primary")
	}
	fixture.Grant(t, k.o.Table, "a", 7)
	wait = k.Wait()
	if k.step(t.Context()); !closed(wait) || !k.o.Lease.Serving() {
		t.Error("commands still wait although the node serves")
	}
	if opened, _ := k.gate.Wait(time.Nanosecond); opened != nil {
		<-opened
	}
	if k.Wait() != nil {
		t.Error("commands wait indefinitely")
	}
}
