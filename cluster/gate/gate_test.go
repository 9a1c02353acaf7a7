package gate

import (
	"testing"
	"time"
)

func TestGate(t *testing.T) {
	t.Parallel()
	g := NewClosed(time.Hour)
	wait := g.Wait()
	if wait == nil {
		t.Fatal("a closed gate does not block")
	}
	g.Open()
	g.Open()
	<-wait
	if g.Wait() != nil {
		t.Error("an open gate blocks")
	}
	expired := NewClosed(time.Nanosecond)
	if wait := expired.Wait(); wait != nil {
		<-wait
	}
	if expired.Wait() != nil {
		t.Error("a request waits after the timeout")
	}
}

func TestLazy(t *testing.T) {
	t.Parallel()
	var d Lazy
	d.Open()
	first, shut := d.Wait(time.Hour)
	second, again := d.Wait(time.Hour)
	if first == nil || first != second || !shut || again {
		t.Fatalf("first request: waits %v, closed the gate %v; second request: waits %v, closed the gate %v", first != nil, shut, second != nil, again)
	}
	d.Open()
	<-first
	if next, shut := d.Wait(time.Nanosecond); !shut {
		t.Error("the next request does not close an open gate")
	} else if next != nil {
		<-next
	}
	if wait, shut := d.Wait(time.Hour); wait != nil || shut {
		t.Error("the timeout restarted before the gate was opened")
	}
}
