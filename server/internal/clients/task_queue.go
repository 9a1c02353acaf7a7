package clients

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// TaskQueue limits the number of tasks that have a goroutine. The others wait in order of arrival.
// The zero value is ready for use.
type TaskQueue struct {
	mu           sync.Mutex
	running      int
	waiting      list.List // of *queuedTask
	waitingBytes int64
}

// QueueLimits bounds a TaskQueue.
type QueueLimits struct {
	Running      int
	WaitingBytes int64
	Wait         time.Duration // 0 is unlimited
}

// QueuedWork describes a task. Exactly one of its functions is called.
type QueuedWork struct {
	Run func(context.Context)
	// Skip is called if the queue is full, or if the task is canceled or times out while it waits.
	// It must not block.
	Skip func(context.Context)
	// Bytes is the memory that the task holds while it waits.
	Bytes int64
}

type queuedTask struct {
	bytes int64
	start func()
	entry *list.Element // nil once the task has left the queue
}

// Start is like StartTask, but delays the work while too many tasks are running.
func (q *TaskQueue) Start(ctx context.Context, group *sync.WaitGroup, limits QueueLimits, w QueuedWork) *Task {
	ctx, cancel := context.WithCancel(ctx)
	t := &Task{done: make(chan struct{}), cancel: cancel}
	group.Add(1)
	finish := func() {
		close(t.done)
		group.Done()
	}
	run := func() {
		defer finish()
		defer q.startNext()
		w.Run(ctx)
	}
	skip := func() {
		w.Skip(ctx)
		finish()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.running < limits.Running:
		q.running++
		go run()
	case q.waitingBytes+w.Bytes > limits.WaitingBytes:
		skip()
	default:
		q.enqueueLocked(ctx, limits.Wait, w.Bytes, run, skip)
	}
	return t
}

func (q *TaskQueue) enqueueLocked(ctx context.Context, wait time.Duration, bytes int64, run, skip func()) {
	cancel := func() {}
	if wait > 0 {
		ctx, cancel = context.WithTimeout(ctx, wait)
	}
	task := &queuedTask{bytes: bytes}
	task.entry = q.waiting.PushBack(task)
	q.waitingBytes += bytes
	stop := context.AfterFunc(ctx, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if task.entry != nil {
			q.removeLocked(task)
			cancel()
			skip()
		}
	})
	task.start = func() {
		stop()
		cancel()
		go run()
	}
}

func (q *TaskQueue) removeLocked(task *queuedTask) {
	q.waiting.Remove(task.entry)
	q.waitingBytes -= task.bytes
	task.entry = nil
}

// startNext replaces a task that has finished with the oldest waiting one.
func (q *TaskQueue) startNext() {
	q.mu.Lock()
	defer q.mu.Unlock()
	first := q.waiting.Front()
	if first == nil {
		q.running--
		return
	}
	task := first.Value.(*queuedTask)
	q.removeLocked(task)
	task.start()
}
