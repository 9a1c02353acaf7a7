package clients

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

func TestTaskQueue(t *testing.T) {
	var q TaskQueue
	var group sync.WaitGroup
	var ran, skipped []string // the test orders all accesses
	release := make(chan struct{})
	start := func(name string, wait time.Duration) *Task {
		return q.Start(t.Context(), &group, QueueLimits{Running: 1, WaitingBytes: 30, Wait: wait}, QueuedWork{
			Run: func(context.Context) {
				<-release
				ran = append(ran, name)
			},
			Skip:  func(context.Context) { skipped = append(skipped, name) },
			Bytes: 10,
		})
	}
	start("first", 0)
	<-start("timed out", time.Nanosecond).Done()
	start("second", time.Hour)
	canceled := start("canceled", 0)
	start("third", 0)
	<-start("rejected", 0).Done()
	canceled.Cancel()
	<-canceled.Done()
	start("fourth", 0)
	close(release)
	group.Wait()
	<-start("alone", 0).Done()
	if !slices.Equal(ran, []string{"first", "second", "third", "fourth", "alone"}) ||
		!slices.Equal(skipped, []string{"timed out", "rejected", "canceled"}) || q.running != 0 || q.waitingBytes != 0 {
		t.Errorf("ran %q and skipped %q; %d tasks and %d bytes remain", ran, skipped, q.running, q.waitingBytes)
	}
}
