package budget

import (
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

const mib = 1 << 20

func open(b *Budget) *Account {
	a := new(Account)
	a.Open(b)
	return a
}

func closed(wait <-chan struct{}) bool {
	select {
	case <-wait:
		return true
	default:
		return false
	}
}

func TestLargeRequestsAreSerialized(t *testing.T) {
	b := New(64 * mib)
	first, second, third, medium := open(b), open(b), open(b), open(b)
	if first.Reserve(40*mib) != nil {
		t.Fatal("the first request had to wait")
	}
	secondWait, thirdWait := second.Reserve(20*mib), third.Reserve(20*mib)
	if secondWait == nil || thirdWait == nil || second.Reserve(20*mib) != secondWait || b.Waiting() != 2 || !first.BlocksOthers() {
		t.Fatalf("got %d waiting accounts, want 2", b.Waiting())
	}
	if medium.Reserve(mib) != nil {
		t.Error("a request that fits into the pool had to wait")
	}
	if first.Hold(0); closed(secondWait) {
		t.Error("an unfinished request lost its reservation")
	}
	first.Close()
	if !closed(secondWait) || closed(thirdWait) || second.Reserved() != 20*mib {
		t.Error("the lane did not pass to the head of the queue")
	}
	if third.Close(); !closed(thirdWait) || b.Waiting() != 0 {
		t.Error("a closed account is still waiting")
	}
	second.Close()
	if medium.Close(); b.Used() != 0 {
		t.Errorf("got %d reserved bytes, want 0", b.Used())
	}
}

func TestCharges(t *testing.T) {
	b := New(64 * mib)
	holder, filler, a := open(b), open(b), open(b)
	holder.Reserve(b.Largest())
	filler.Hold(b.Pool())
	if a.Charge(mib) != nil {
		t.Error("an unmetered charge failed")
	}
	a.Hold(0)
	a.Begin(Retryable)
	if a.Charge(Small) != nil || a.TryCharge(mib) || a.Err() != nil {
		t.Error("only the small charge must succeed, and TryCharge must not fail the command")
	}
	if a.Charge(mib) == nil || a.Charge(0) == nil || a.Err() == nil {
		t.Error("a failure must persist")
	}
	if neededBytes, mode := a.End(); neededBytes != mib+Small || mode != Retryable || a.Err() != nil {
		t.Errorf("got %d, %v", neededBytes, mode)
	}
	a.Begin(Final)
	if a.Charge(7*mib) != nil || !b.Overdrawn() || b.Excess() != 0 || a.Charge(mib) == nil {
		t.Error("a final command must be able to overdraw the pool by half, and no more")
	}
	if b.Add(5 * mib); b.Excess() != 4*mib+Small {
		t.Errorf("got an excess of %d", b.Excess())
	}
}

func TestLowerLimitWakesOversizedRequests(t *testing.T) {
	b := New(64 * mib)
	open(b).Reserve(40 * mib)
	a := open(b)
	wait := a.Reserve(40 * mib)
	if b.SetLimit(8 * mib); !closed(wait) || a.Reserved() != 0 {
		t.Error("the account must be woken without a reservation")
	}
}

// Accounts that keep their reservations while they wait for more memory all finish, and the budget
// is never exceeded.
func TestGrowingAccountsFinish(t *testing.T) {
	b := New(16 * mib)
	var all sync.WaitGroup
	for range 32 {
		rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
		all.Go(func() {
			a := open(b)
			defer a.Close()
			for range 100 {
				for size, last := int64(2*Small), rng.Int64N(b.Largest()); size < last; size *= 3 {
					for wait := a.Reserve(size); wait != nil; wait = a.Reserve(size) {
						<-wait
					}
					b.mu.Lock()
					if a.Reserved() < size || b.Used() > b.Limit() {
						t.Errorf("got %d of %d bytes, and %d in total", a.Reserved(), size, b.Used())
					}
					b.mu.Unlock()
					a.Hold(size)
				}
				a.Finish()
				a.Hold(0)
			}
		})
	}
	if all.Wait(); b.Used() != 0 || b.Waiting() != 0 {
		t.Errorf("got %d reserved bytes and %d waiting accounts, want none", b.Used(), b.Waiting())
	}
}
