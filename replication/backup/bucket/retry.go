package bucket

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
)

// maxWait bounds the time between two attempts.
const maxWait = time.Minute

// retrier repeats what fails, and tells who wants to know that the storage fails. Each attempt that
// moves a byte or ends well counts as working.
type retrier struct {
	place     string
	log       *slog.Logger
	failing   func(error)
	patience  time.Duration
	firstWait time.Duration

	mu    sync.Mutex
	known bool      // a call has succeeded
	calls int       // that are being repeated now
	since time.Time // the storage has failed since; zero while it works
}

// final is an error that no repetition mends.
type final struct{ error }

func (f final) Unwrap() error { return f.error }

func passes(err error) bool {
	var f final
	return !errors.As(err, &f) && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrNoBucket) && !errors.Is(err, ErrDenied) &&
		!errors.Is(err, ErrArchived) && !errors.Is(err, errors.ErrUnsupported)
}

// do calls attempt until it succeeds, its error is one that stays, patience is at an end or ctx is.
// The error of a call that was given up has the last attempt's in it.
func (t *retrier) do(ctx context.Context, attempt func() error) error {
	var began time.Time
	var last error // of an attempt that was not ended by ctx
	wait := t.firstWait
	for {
		err := attempt()
		if err == nil {
			t.worked(!began.IsZero())
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		if ctx.Err() == nil && passes(err) && t.patience >= 0 {
			if began.IsZero() {
				began = time.Now()
				t.begin()
			}
			if t.patience == 0 || time.Since(began)+wait <= t.patienceNow() {
				t.failed(err)
				if pause(ctx, wait) {
					wait = min(2*wait, maxWait)
					continue
				}
			}
		}
		if !began.IsZero() {
			t.end()
		}
		if ctx.Err() != nil && !errors.Is(last, ctx.Err()) {
			return fmt.Errorf("%w; the last attempt: %w", ctx.Err(), last)
		}
		return err
	}
}

func (t *retrier) patienceNow() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known {
		return t.patience
	}
	return t.patience / 10
}

// pause waits for three quarters of d and a random part of the rest, and reports whether ctx
// lasted.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d*3/4 + rand.N(d/4+1))
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// fails reports whether the storage fails at this time.
func (t *retrier) fails() bool {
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
		t.log.Warn("backup: the storage fails, trying again", "storage", t.place, "err", err)
	}
	if t.failing != nil {
		t.failing(err)
	}
}

// worked notes a success. The storage works again when no other call is still being repeated: while
// a full disk refuses to write, it can be listed all the same.
func (t *retrier) worked(repeated bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.known = true
	if repeated {
		t.calls--
	}
	if t.since.IsZero() || t.calls > 0 {
		return
	}
	t.log.Info("backup: the storage works again", "storage", t.place, "after", time.Since(t.since).Round(time.Millisecond))
	t.since = time.Time{}
	if t.failing != nil {
		t.failing(nil)
	}
}
