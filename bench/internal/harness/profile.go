package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/google/pprof/profile"

	"github.com/cairndb/cairn/tools/testnode"
)

// UnderLoad calls fn while redis-benchmark runs with the given arguments.
func UnderLoad(ctx context.Context, o Options, n *testnode.Node, w Workload, args []string, fn func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, err := RedisBenchmark(ctx, o, n, w, 1e9, args...)
		cancel(cmp.Or(err, errors.New("redis-benchmark exited early")))
	}()
	err := fn(ctx)
	err = cmp.Or(context.Cause(ctx), err)
	cancel(nil)
	<-ended
	return err
}

// CPUProfile fetches a CPU profile from a node's pprof-address. d is rounded down to seconds.
func CPUProfile(ctx context.Context, address string, d time.Duration) (*profile.Profile, error) {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", address, d/time.Second)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	r, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	return profile.Parse(r.Body)
}
