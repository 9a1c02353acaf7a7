package budget

import (
	"context"
	"errors"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
)

func TestTaskReleasesMemoryBeforeRepeating(t *testing.T) {
	b := New(8 << 20)
	holder, task := NewTask(b), NewTask(b)
	holder.Start(t.Context())
	task.Start(t.Context())
	if err := holder.Charge(5 << 20); err != nil {
		t.Fatal(err)
	}
	attempts, done := 0, make(chan error)
	go func() {
		done <- task.Repeat(func() error {
			attempts++
			return errors.Join(task.ChargeOrRepeat(1<<20), task.ChargeOrRepeat(2<<20))
		})
	}()
	poll.Until(t, "the task waits", func() bool { return b.Waiting() == 1 })
	if b.Used() != 5<<20 {
		t.Errorf("%d bytes are reserved while the task waits", b.Used())
	}
	holder.Close()
	if err := <-done; err != nil || attempts != 2 {
		t.Errorf("got %v after %d attempts", err, attempts)
	}
	if err := task.Charge(4 << 20); !errors.Is(err, ErrExhausted) || task.NeededBytes() != 7<<20 {
		t.Errorf("charge above the largest reservation: got %v, NeededBytes = %d", err, task.NeededBytes())
	}
	if task.Close(); b.Used() != 0 {
		t.Errorf("%d bytes are still reserved", b.Used())
	}
}

func TestTaskTransfersLane(t *testing.T) {
	b := New(8 << 20)
	var conn Account
	conn.Open(b)
	conn.Reserve(4 << 20)
	task := conn.NewTask()
	task.Start(t.Context())
	task.TakeFromParent()
	conn.Hold(0)
	if err := task.Charge(5 << 20); err != nil {
		t.Fatal(err)
	}
	task.End(3 << 20)
	task.ReturnToParent()
	if lane, _ := b.Lane(); lane != &conn || b.Used() != 3<<20 {
		t.Errorf("got %d reserved bytes for the reply; connection holds the lane = %v", b.Used(), lane == &conn)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	waiter := NewTask(b)
	waiter.Start(ctx)
	if err := waiter.Charge(3 << 20); !errors.Is(err, context.Canceled) || b.Waiting() != 0 {
		t.Errorf("a canceled wait: got %v with %d waiting", err, b.Waiting())
	}
}

func TestClosedConnectionReleasesItsTask(t *testing.T) {
	for _, endsFirst := range []bool{true, false} {
		var conn Account
		conn.Open(New(8 << 20))
		task := conn.NewTask()
		task.TryCharge(3 << 20)
		if endsFirst {
			task.End(3 << 20)
		}
		if conn.Close(); !endsFirst {
			task.End(3 << 20)
		}
		if used := conn.Budget().Used(); used != 0 {
			t.Errorf("endsFirst=%v: %d bytes are still reserved", endsFirst, used)
		}
	}
}
