package server

import (
	"testing"
	"time"
)

// TestBatchDelay checks that a loop sleeps only under load, and only for a small fraction of the
// busiest client's request interval.
func TestBatchDelay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		clients      []int // requests per client in 100 ms
		batchDelay   time.Duration
		singleClient bool
	}{
		"no clients":                         {nil, 0, false},
		"a client that waits for each reply": {[]int{3_000}, 0, true},
		"the same, while others send a PING": {append(equal(100, 1), 3_000), 0, false},
		"eight clients":                      {equal(8, 625), 10 * time.Microsecond, false},
		"fifty clients":                      {equal(50, 100), 20 * time.Microsecond, false},
		"thousands of mostly idle clients":   {equal(1_500, 1), 0, false},
		"one request":                        {[]int{1}, 0, false},
	} {
		var l traffic
		l.endRound(time.Second)
		for _, requests := range c.clients {
			var client requestCounter
			for range requests {
				l.count(&client)
			}
		}
		l.endRound(100 * time.Millisecond)
		if l.batchDelay != c.batchDelay || l.singleClient != c.singleClient {
			t.Errorf("%s: got batchDelay %v, singleClient %v", name, l.batchDelay, l.singleClient)
		}
	}
}

func equal(clients, requests int) []int {
	all := make([]int, clients)
	for i := range all {
		all[i] = requests
	}
	return all
}
