package e2e

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hibiken/asynq"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// asynqJob runs two asynq servers that process tasks of several kinds until it is stopped.
type asynqJob struct {
	t       *testing.T
	at      asynq.RedisConnOpt
	servers []*asynq.Server
	end     context.CancelFunc
	queued  chan int    // receives the total once all tasks are enqueued
	waiting atomic.Bool // the task that blocks has started

	mu     sync.Mutex
	done   map[string]int // number of completions per task
	failed map[string]int // number of failed attempts per task
}

func startAsynq(t *testing.T, mode string, nodes ...*testnode.Node) *asynqJob {
	t.Helper()
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr())
	}
	at := map[string]asynq.RedisConnOpt{
		"single":   asynq.RedisClientOpt{Addr: addrs[0]},
		"cluster":  asynq.RedisClusterClientOpt{Addrs: addrs},
		"sentinel": asynq.RedisFailoverClientOpt{MasterName: primaryName, SentinelAddrs: addrs},
	}[mode]
	ctx, end := context.WithCancel(t.Context())
	j := &asynqJob{t: t, at: at, end: end, queued: make(chan int, 1), done: make(map[string]int), failed: make(map[string]int)}
	for range 2 {
		s := asynq.NewServer(at, asynq.Config{
			Concurrency: 4, TaskCheckInterval: roundPause, DelayedTaskCheckInterval: roundPause,
			RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return 0 },
			LogLevel:       asynq.FatalLevel, ShutdownTimeout: time.Second,
		})
		if err := s.Start(asynq.HandlerFunc(j.handle)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Stop)
		j.servers = append(j.servers, s)
	}
	go j.enqueue(ctx)
	poll.Within(t, "asynq is processing tasks", time.Minute, func() bool {
		j.mu.Lock()
		defer j.mu.Unlock()
		return len(j.done) >= firstRounds
	})
	return j
}

func (j *asynqJob) handle(ctx context.Context, task *asynq.Task) error {
	id, _ := asynq.GetTaskID(ctx)
	if task.Type() == "wait" { // blocks until it is cancelled
		j.waiting.Store(true)
		<-ctx.Done()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if retried, _ := asynq.GetRetryCount(ctx); task.Type() == "second try" && retried == 0 {
		j.failed[id]++
		return errors.New("the first try fails")
	}
	j.done[id]++
	return nil
}

// enqueue submits at least firstRounds tasks, and continues until ctx is done.
func (j *asynqJob) enqueue(ctx context.Context) {
	client := asynq.NewClient(j.at)
	defer client.Close()
	ticker := time.NewTicker(roundPause)
	defer ticker.Stop()
	n := 0
	for ; n < firstRounds || ctx.Err() == nil; n++ {
		if n >= firstRounds {
			<-ticker.C
		}
		// Retaining completed tasks prevents a duplicate when the client retries after a lost
		// reply.
		kind, options := "plain", []asynq.Option{asynq.TaskID(strconv.Itoa(n)), asynq.MaxRetry(10), asynq.Retention(time.Hour)}
		switch n % 4 {
		case 1:
			options = append(options, asynq.ProcessIn(10*time.Millisecond))
		case 2:
			kind = "second try"
		case 3:
			options = append(options, asynq.Unique(time.Minute))
		}
		for j.t.Context().Err() == nil {
			_, err := client.Enqueue(asynq.NewTask(kind, []byte(strconv.Itoa(n))), options...)
			if err == nil || errors.Is(err, asynq.ErrTaskIDConflict) || errors.Is(err, asynq.ErrDuplicateTask) {
				break
			}
			time.Sleep(roundPause)
		}
	}
	j.queued <- n
}

// stopAndVerify checks that each task was completed, except for orphans. A task is orphaned if an
// asynq server dequeued it but lost the reply, as may happen when a node is killed. asynq reassigns
// it only when its lease expires, after about two minutes.
//
// Only a task whose first attempt failed may complete twice. If the reply to the script that
// schedules the retry is lost, go-redis resends it, and the script cannot detect that the active
// attempt is already the second.
func (j *asynqJob) stopAndVerify() {
	j.t.Helper()
	j.end()
	n := <-j.queued
	inspector := asynq.NewInspector(j.at)
	defer inspector.Close()
	j.checkCancellation(inspector)
	orphans := 0
	poll.Succeeds(j.t, time.Minute, func() error {
		active, err := inspector.ListActiveTasks("default")
		if err != nil {
			return err
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		orphans = 0
		for _, task := range active {
			if j.done[task.ID] == 0 {
				orphans++
			}
		}
		if len(j.done)+orphans < n+1 {
			return fmt.Errorf("%d tasks of %d were done, %d are active", len(j.done), n+1, len(active))
		}
		return nil
	})
	for _, s := range j.servers {
		s.Shutdown()
	}
	for id, times := range j.done {
		if limit := 1 + j.failed[id]; times > limit {
			j.t.Errorf("completions of task %s: got %d, want at most %d", id, times, limit)
		}
	}
	// Only a lost write can make a task start over.
	for id, times := range j.failed {
		if times != 1 {
			j.t.Errorf("first attempts of task %s: got %d, want 1", id, times)
		}
	}
	j.t.Logf("asynq: %d tasks, %d orphans", n, orphans)
}

// checkCancellation submits a task that blocks until it is cancelled. The servers receive the
// cancellation through pub/sub.
func (j *asynqJob) checkCancellation(inspector *asynq.Inspector) {
	j.t.Helper()
	client := asynq.NewClient(j.at)
	defer client.Close()
	task := asynq.NewTask("wait", nil)
	if _, err := client.Enqueue(task, asynq.TaskID("waits"), asynq.Timeout(time.Minute), asynq.MaxRetry(0)); err != nil {
		j.t.Fatal(err)
	}
	// asynq never calls the handler of a task that is cancelled right after it was dequeued.
	poll.Within(j.t, "the task starts", time.Minute, j.waiting.Load)
	poll.Within(j.t, "a task is cancelled", time.Minute, func() bool {
		if err := inspector.CancelProcessing("waits"); err != nil {
			return false
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		return j.done["waits"] == 1
	})
}
