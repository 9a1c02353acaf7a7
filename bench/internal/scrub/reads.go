package scrub

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	pairsPerRound = 6
	windowsPerRow = 16 // a window lasts this fraction of -row-time
)

func (b *bench) filePhase(ctx context.Context) error {
	n, stop, err := b.startLoaded(ctx, b.cairn)
	if err != nil {
		return err
	}
	defer stop()
	return b.readsDuring(ctx, n, "files")
}

func (b *bench) comparisonPhase(ctx context.Context) error {
	primary, stop, err := b.startLoaded(ctx, b.cairn)
	if err != nil {
		return err
	}
	defer stop()
	replica, stopReplica, err := b.start(b.cairn, "replica")
	if err != nil {
		return err
	}
	defer stopReplica()
	if err := attach(ctx, primary, replica); err != nil {
		return err
	}
	if err := harness.AwaitIdle(ctx, replica); err != nil {
		return err
	}
	return b.readsDuring(ctx, primary, "comparing")
}

// readsDuring compares the rate of cold GETs in one phase of a scrub with the rate without a scrub.
func (b *bench) readsDuring(ctx context.Context, n *testnode.Node, phase string) error {
	get := func(d time.Duration) (checked.Result, error) {
		r := checked.TimedRow("GET", b.Clients, 1, d, func(rng *rand.Rand) checked.Request { return checked.Get(rng.IntN(b.Records)) })
		return r.Measure(ctx, n, rand.Uint64())
	}
	warm, err := get(b.RowTime / 4)
	if err != nil {
		return err
	}
	window := b.RowTime / windowsPerRow
	var scrubbed int64
	var elapsed time.Duration
	rates, ratios, err := paired(b.Rounds*pairsPerRound, func(side int) (float64, error) {
		state := []string{phase, "idle"}[side]
		// Both sides enter the phase, so that the burst of reads on the way affects them equally.
		for _, step := range slices.Compact([]string{phase, state}) {
			if err := enter(ctx, n, step); err != nil {
				return 0, err
			}
		}
		// Exclude the effects of the transition, such as the throttle's initial burst.
		if _, err := get(window / 4); err != nil {
			return 0, err
		}
		began := time.Now()
		before, errBefore := progress(n, state)
		result, err := get(window)
		after, errAfter := progress(n, state)
		if state == phase {
			scrubbed, elapsed = scrubbed+after-before, elapsed+time.Since(began)
		}
		return result.Rate, errors.Join(errBefore, err, errAfter)
	})
	if err != nil {
		return err
	}
	if scrubbed <= 0 {
		return errors.New("the scrub made no progress during the windows")
	}
	row("cold `GET`/s in state `"+phase+"` / without a scrub", "%.0f / %.0f, ratio %s; scrub at %.1f MB/s; %.0f bytes read per `GET`",
		rates[0], rates[1], spread(ratios), float64(scrubbed)/1e6/elapsed.Seconds(), warm.Read)
	return nil
}

// progress returns the bytes that the pass has covered. The scrub must be in the given state.
func progress(n *testnode.Node, state string) (int64, error) {
	v, err := do(n, "CAIRN.SCRUB", "STATUS")
	if err == nil && v.Field("state").Text != state {
		err = fmt.Errorf("the scrub left the state %q, so -records may be too small: %s", state, v)
	}
	return v.Field("done-bytes").Int(), err
}

// enter puts the scrub in a state. It reaches the comparison by verifying the files unthrottled.
func enter(ctx context.Context, n *testnode.Node, state string) (err error) {
	const directive = "scrub-max-bandwidth"
	action := "START"
	switch state {
	case "idle":
		action = "STOP"
	case "comparing":
		configured, getErr := do(n, "CONFIG", "GET", directive)
		if _, err := do(n, "CONFIG", "SET", directive, "0"); err != nil || getErr != nil {
			return errors.Join(getErr, err)
		}
		defer func() {
			_, setErr := do(n, "CONFIG", "SET", directive, configured.Field(directive).Text)
			err = errors.Join(err, setErr)
		}()
	}
	if _, err := do(n, "CAIRN.SCRUB", action); err != nil {
		return err
	}
	return awaitState(ctx, n, state)
}

func awaitState(ctx context.Context, n *testnode.Node, state string) error {
	return harness.Await(ctx, n, func() (bool, error) {
		v, err := do(n, "CAIRN.SCRUB", "STATUS")
		got := v.Field("state").Text
		if got == "idle" && got != state {
			err = fmt.Errorf("the scrub ended before the state %q was observed: %s", state, v)
		}
		return got == state, err
	})
}
