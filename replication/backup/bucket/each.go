package bucket

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"
)

const (
	// concurrentRequests is the number of objects that each handles concurrently.
	concurrentRequests = 8
	// maxRejections is the number of consecutive rejections from which each concludes that the
	// storage rejects the operation itself.
	maxRejections = 16
)

// each makes a request for each object, with retries, and returns the first error. The rejection of
// one object does not affect the others.
func (b *bucket) each(ctx context.Context, verb string, names []string, request func(ctx context.Context, name string) error) error {
	g, inner := errgroup.WithContext(ctx)
	g.SetLimit(concurrentRequests)
	var mu sync.Mutex
	var first error
	rejections := 0
	for _, name := range names {
		if inner.Err() != nil {
			break
		}
		g.Go(func() error {
			err := b.do(inner, func() error { return request(inner, name) })
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				rejections = 0
				return nil
			}
			first = cmp.Or(first, fmt.Errorf("%s: %s %s: %w", b, verb, name, err))
			if rejections++; isRetryable(err) || rejections >= maxRejections {
				return first
			}
			return nil
		})
	}
	_ = g.Wait() // its error is in first
	return cmp.Or(first, ctx.Err())
}
