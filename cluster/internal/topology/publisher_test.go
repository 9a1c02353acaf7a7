package topology

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

func only(slot uint16) *slotmap.Set {
	return slotmap.SetOf([]slotmap.Range{{First: slot, Last: slot}})
}

// emptyPublisher returns the Publisher of a node without peers.
func emptyPublisher() *Publisher {
	b := NewPublisher()
	b.Store(new(View))
	return b
}

func TestHeldSlots(t *testing.T) {
	t.Parallel()
	b := emptyPublisher()
	held := func(slots ...uint16) (<-chan struct{}, bool) { return b.Load().Suspended(slots, len(slots) == 0) }
	if _, suspended := held(); suspended {
		t.Error("a slot is suspended although no grant is pending")
	}
	both, one := b.Suspend(set(7, 8)), b.Suspend(set(8, 8))
	seven, suspended7 := held(7)
	eight, suspended8 := held(3, 8)
	if _, suspended9 := held(9); seven == nil || eight == nil || !suspended7 || !suspended8 || suspended9 {
		t.Fatal("want slots 7 and 8, but not 9, to be suspended")
	}
	if wait, blocked := held(); wait == nil || !blocked {
		t.Error("a command on all slots does not wait")
	}
	b.Release(both)
	<-seven
	<-eight // the caller should check again
	_, suspended7 = held(7)
	if _, suspended8 = held(8); suspended7 || !suspended8 {
		t.Error("want only slot 8 to remain suspended")
	}
	one.gate.Open() // as on a timeout
	if wait, suspended := held(8); wait != nil || !suspended {
		t.Error("want slot 8 to remain suspended without a wait channel")
	}
	b.Release(one)
	if _, suspended := held(8); suspended {
		t.Error("slot 8 is still suspended")
	}
	late := b.Suspend(set(9, 9))
	b.ReleaseAll()
	if _, suspended := held(9); suspended || b.Suspends(late) {
		t.Error("a slot is suspended after all holds were released")
	}
}

func TestExpectedSlots(t *testing.T) {
	t.Parallel()
	b := emptyPublisher()
	expected := func(slot uint16) <-chan struct{} { return b.Load().Expected(slot) }
	if expected(7) != nil {
		t.Error("a command waits for a slot that is not expected")
	}
	arrived := b.Expect(only(7))
	ch := expected(7)
	if ch == nil || expected(8) != nil {
		t.Fatal("commands wait for the wrong slot")
	}
	b.Expect(only(7))() // a second request for the same slot
	if expected(7) != ch {
		t.Error("commands no longer wait for the first slot")
	}
	arrived()
	arrived()
	<-ch
	if expected(7) != nil {
		t.Error("commands still wait for the slot")
	}
	defer b.Expect(only(9))()
	waiting := expected(9)
	poll.Within(t, "the wait times out", ExpectTimeout+10*time.Second, func() bool {
		select {
		case <-waiting:
			return expected(9) == nil
		default:
			return false
		}
	})
}

// TestGrantedWhileHeld checks that no view ever shows a slot that was granted away as both owned
// and unsuspended, so that no command writes to it after the grant.
func TestGrantedWhileHeld(t *testing.T) {
	t.Parallel()
	b := NewPublisher()
	const slot, mine, others = 5, 1, 2
	show := func(owner uint16) {
		v := &View{enabled: true, selfIndex: mine}
		v.owner[slot] = owner
		b.Store(v)
	}
	show(mine)
	var slotLock sync.Mutex // models the slot lock, which the granter acquires after suspending
	done := make(chan struct{})
	var readers sync.WaitGroup
	granted := false // the slot has been granted away
	for range 2 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				slotLock.Lock()
				v := b.Load()
				if _, held := v.Suspended([]uint16{slot}, false); !held && v.Owns(slot) && granted {
					t.Error("a command may run on a slot that was granted to another node")
				}
				slotLock.Unlock()
			}
		})
	}
	for range seeds.Cases(soak.Size(400, 2000)) {
		one := b.Suspend(only(slot))
		slotLock.Lock() // all earlier commands have finished
		granted = true
		slotLock.Unlock()
		show(others)
		b.Release(one)
		one = b.Suspend(only(slot))
		show(mine) // the slot returns
		slotLock.Lock()
		granted = false
		slotLock.Unlock()
		b.Release(one)
	}
	close(done)
	readers.Wait()
}

// TestViewChanged checks that each new view wakes all receivers, and that nothing else does.
func TestViewChanged(t *testing.T) {
	t.Parallel()
	b := emptyPublisher()
	woken := func(changed <-chan struct{}) bool {
		select {
		case <-changed:
			return true
		default:
			return false
		}
	}
	for name, publish := range map[string]func(){
		"Store":   func() { b.Store(new(View)) },
		"Suspend": func() { b.Suspend(only(7)) },
	} {
		receivers := []<-chan struct{}{b.Changed(), b.Changed(), b.Changed()}
		b.Load()
		if slices.ContainsFunc(receivers, woken) {
			t.Errorf("a receiver was woken before %s", name)
		}
		publish()
		for i, changed := range receivers {
			if !woken(changed) {
				t.Errorf("%s did not wake receiver %d", name, i)
			}
		}
	}
}
