package bucket

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// maxWait limits the delay between two attempts.
const maxWait = time.Minute

// retrier retries failed requests, and reports when the storage starts and stops failing. Any
// attempt that transfers a byte or succeeds counts as a success.
type retrier struct {
	url       string
	log       *slog.Logger
	onRetry   func(error)
	timeout   time.Duration
	firstWait time.Duration

	mu      sync.Mutex
	reached bool      // a call has succeeded
	calls   int       // calls being retried
	since   time.Time // when the storage started failing; zero while it works
}

// WithRetryTimeout returns a view of b with its own Options.RetryTimeout and Options.OnRetry.
func WithRetryTimeout(b Bucket, timeout time.Duration, onRetry func(error)) Bucket {
	opened, ok := b.(*bucket)
	if !ok {
		return b
	}
	r := &retrier{url: opened.url, log: opened.log, onRetry: onRetry, timeout: timeout, firstWait: opened.firstWait, reached: true}
	return &bucket{backend: opened.backend, retrier: r}
}

// permanentError wraps an error that must not be retried.
type permanentError struct{ error }

func (f permanentError) Unwrap() error { return f.error }

func isRetryable(err error) bool {
	var f permanentError
	return !errors.As(err, &f) && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrNoBucket) && !errors.Is(err, ErrDenied) &&
		!errors.Is(err, ErrRejected) && !errors.Is(err, ErrArchived) && !errors.Is(err, errors.ErrUnsupported)
}

// do calls attempt until it succeeds or fails permanently, the retry timeout expires, or ctx is
// done. If do gives up, its error includes that of the last attempt.
func (t *retrier) do(ctx context.Context, attempt func() error) error {
	var began time.Time
	var last error // from the last attempt not interrupted by ctx
	wait := t.firstWait
	for {
		err := attempt()
		if err == nil {
			t.succeeded(!began.IsZero())
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		if ctx.Err() == nil && isRetryable(err) && t.timeout >= 0 {
			if began.IsZero() {
				began = time.Now()
				t.begin()
			}
			if t.timeout == 0 || time.Since(began)+wait <= t.currentTimeout() {
				t.failed(err)
				if jittered := wait*3/4 + rand.N(wait/4+1); wake.Sleep(ctx, jittered) == nil {
					wait = min(2*wait, maxWait)
					continue
				}
			}
		}
		if !began.IsZero() {
			t.end()
		}
		if ctx.Err() != nil && !errors.Is(last, ctx.Err()) {
			return fmt.Errorf("%w; last attempt: %w", ctx.Err(), last)
		}
		return err
	}
}

func (t *retrier) currentTimeout() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reached {
		return t.timeout
	}
	return t.timeout / 10
}

// isFailing reports whether the storage is currently failing.
func (t *retrier) isFailing() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.since.IsZero()
}

func (t *retrier) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls++
}

func (t *retrier) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls--
}

func (t *retrier) failed(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.since.IsZero() {
		t.since = time.Now()
		t.log.Warn("backup: storage request failed; retrying", "storage", t.url, "err", err)
	}
	if t.onRetry != nil {
		t.onRetry(err)
	}
}

// succeeded records a success. The storage counts as recovered only when no other call is still
// being retried, because a full disk rejects writes but can still be listed.
func (t *retrier) succeeded(repeated bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reached = true
	if repeated {
		t.calls--
	}
	if t.since.IsZero() || t.calls > 0 {
		return
	}
	t.log.Info("backup: storage recovered", "storage", t.url, "after", time.Since(t.since).Round(time.Millisecond))
	t.since = time.Time{}
	if t.onRetry != nil {
		t.onRetry(nil)
	}
}
