package load

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
)

// A migration succeeds only if every key has been equal on both sides since it last changed. After
// compareAll, the invariant is that each key either was found equal, or is in verifier.pending. A
// pass compares the pending keys, and copies those that differ again, after which they are still
// pending. A scan (scan.go) and a live migration (follow_verify.go) repeat that until none differs.

const (
	shownDifferences = 10
	// maxRecopies bounds how often a key that does not change is copied again.
	maxRecopies = 2
	// quickSettle turns off the waiting of package compare, because the next pass rechecks a key.
	quickSettle = time.Millisecond
	// relativeExpiryTolerance allows for the transit of a TTL; see plan.relativeExpiry.
	relativeExpiryTolerance = time.Second
)

// passKind determines which keys a pass compares and copies.
type passKind int

const (
	// livePass skips the keys that are still changing, which it would compare in vain. It copies
	// only those that have differed before, because a first difference is usually lag.
	livePass passKind = iota
	// repairPass compares all pending keys, and copies all that differ.
	repairPass
	// lastPass compares all pending keys, lets differences settle, and copies nothing.
	lastPass
)

// repairKind returns the kind of a pass that follows some repairs.
func repairKind(repairs int) passKind {
	if repairs >= maxRecopies {
		return lastPass
	}
	return repairPass
}

// verifier compares a copy with its source, and repairs it. Only one goroutine at a time may call
// its methods.
type verifier struct {
	*Migration
	plan *plan
	// locate returns a node of each side.
	locate func(context.Context) (source, target string, err error)
	// catchUp waits until the target has executed the writes that have made keys pending.
	catchUp func(context.Context) error
	// recopy gives keys the values that they have on the source.
	recopy func(context.Context, []staleKey) error
	// inUse, if set, is as in Session.
	inUse func() bool

	pending keyQueue
	// grouped has the streams with consumer groups, which Redis changes without replicating that.
	grouped  keyQueue
	compared atomic.Int64 // the keys of the latest compareAll
}

// outcome is the result of a pass.
type outcome struct {
	differing int // keys
	stable    int // those of them that the source has not written since the pass began
	unsourced int // those of them that the source has not written at all
	samples   []compare.Difference
}

// compareOptions returns the options that all comparisons of a migration share.
func (m *Migration) compareOptions(p *plan) compare.Options {
	options := compare.Options{Scope: m.Scope, Peers: m.peers, Settle: quickSettle, SkipFunctions: true}
	if p.relativeExpiry {
		options.TTLTolerance = relativeExpiryTolerance
	}
	return options
}

func (m *Migration) verifies() bool { return !m.Loss.Accepts(loss.NoVerify) }

// checkAccess fails unless both sides allow the comparison, or the user does without it.
func (m *Migration) checkAccess(ctx context.Context, p *plan) error {
	if !m.verifies() {
		return m.Loss.Check(loss.NoVerify, "the copy is not compared with the source")
	}
	reads := []string{"DUMP"}
	if p.method == byReplication && !p.relativeExpiry { // a scan falls back to PTTL
		reads = append(reads, "PEXPIRETIME")
	}
	return m.comparisonError(compare.CheckAccess(ctx, compare.Server{Addr: m.Source.Addr, Dial: m.Source.Dial},
		compare.Server{Addr: m.Target.Addr, Dial: m.Target.Dial}, m.compareOptions(p), reads...))
}

func (m *Migration) comparisonError(err error) error {
	switch {
	case errors.Is(err, compare.ErrDenied):
		return m.Loss.Check(loss.NoVerify, "the copy cannot be compared with the source, which needs the ACL rules "+
			"~* +@read +select +function|list on both sides: %v", err)
	case errors.Is(err, compare.ErrCollision), errors.Is(err, remote.ErrAmbiguousName):
		return err
	case err != nil:
		return fmt.Errorf("the copy is not verified: failed to compare it with the source: %w", err)
	}
	return nil
}

func (v *verifier) run(ctx context.Context, options compare.Options) (compare.Result, error) {
	source, target, err := v.locate(ctx)
	if err != nil {
		return compare.Result{}, err
	}
	options.OnGroups = func(name string) { v.grouped.add(name, keyState{}) }
	result, err := compare.Run(ctx, compare.Server{Addr: source, Dial: v.Source.Dial}, compare.Server{Addr: target, Dial: v.Target.Dial}, options)
	return result, v.comparisonError(err)
}

// compareAll compares all keys, and makes those that differ pending with the given state. The
// target may lag, because the writes that it has yet to execute make their keys pending.
func (v *verifier) compareAll(ctx context.Context, state keyState) (equal bool, err error) {
	options := v.compareOptions(v.plan)
	options.Progress = v.compared.Store
	options.OnDifference = func(d compare.Difference) { v.pending.add(d.Key, state) }
	result, err := v.run(ctx, options)
	v.compared.Store(result.Keys)
	return result.Equal(), err
}

// pass compares the keys of a queue, which is v.pending or v.grouped. Those that differ become
// pending. After an error, those that were not compared are still in the queue.
func (v *verifier) pass(ctx context.Context, q *keyQueue, kind passKind) (out outcome, err error) {
	sets := q.take()
	err = v.catchUp(ctx)
	for set, lost := range sets {
		if lost != nil {
			return out, fmt.Errorf("%w: %w", errSpool, lost)
		}
		for name, state := range set {
			if set[name] = (keyState{Sourced: state.Sourced, Mismatches: state.Mismatches}); state.Fresh && kind == livePass {
				q.add(name, set[name])
				delete(set, name)
			}
		}
		if err == nil && len(set) > 0 {
			err = v.check(ctx, set, kind, q == &v.grouped, &out)
		}
		if err != nil {
			for name, state := range set {
				q.add(name, state)
			}
		}
	}
	return out, err
}

// check is pass for one part of the queue.
func (v *verifier) check(ctx context.Context, set keySet, kind passKind, groupsOnly bool, out *outcome) error {
	options := v.compareOptions(v.plan)
	options.Keys, options.SkipEntries = slices.Collect(maps.Keys(set)), groupsOnly
	if kind == lastPass {
		options.Settle = compare.DefaultSettle
	}
	var stale []staleKey
	var first compare.Difference
	options.OnDifference = func(d compare.Difference) {
		state, stable := set[d.Key], !v.pending.isFresh(d.Key)
		if out.add(d, stable); !state.Sourced {
			out.unsourced++
		}
		state.Mismatches++
		v.pending.add(d.Key, state)
		switch {
		case kind == livePass && state.Mismatches == maxRecopies+2 && len(out.samples) < shownDifferences:
			v.Log("the cutover will fail unless this is resolved: %v", d)
		case kind == lastPass, !state.Sourced && v.mayBeForeign(d):
		case kind == repairPass, stable && state.Mismatches > 1 && state.Mismatches <= maxRecopies+1:
			if stale = append(stale, staleKey{d.DB, d.Key}); len(stale) == 1 {
				first = d
			}
		}
	}
	if _, err := v.run(ctx, options); err != nil || len(stale) == 0 {
		return err
	}
	v.Log("copying %s again, such as: %v", human.Count(len(stale), "key", "keys"), first)
	return v.recopy(ctx, stale)
}

// mayBeForeign reports whether another client may have written a key that the source has not
// written during the migration, so that a repair could destroy data.
func (v *verifier) mayBeForeign(d compare.Difference) bool {
	return (d.Kind == compare.Extra || v.inUse != nil && v.inUse()) && !keys.IsStaging(d.Key)
}

func (o *outcome) add(d compare.Difference, stable bool) {
	if o.differing++; stable {
		o.stable++
	}
	if len(o.samples) < shownDifferences {
		o.samples = append(o.samples, d)
	}
}

// mismatch lists the differences that repairs have not removed, and returns the error for them.
func (v *verifier) mismatch(out outcome) error {
	for _, d := range out.samples {
		v.Log("  %v", d)
	}
	count := human.Count(out.differing, "key or library", "keys or libraries")
	if len(out.samples) > 0 && !slices.ContainsFunc(out.samples, func(d compare.Difference) bool { return d.Kind != compare.Unverified }) {
		return v.Loss.Check(loss.NoVerify, "%s cannot be compared with the source", count)
	}
	return fmt.Errorf("the copy does not match the source in %s", count)
}

// finish compares the function libraries, and reports the result of all comparisons.
func (v *verifier) finish(ctx context.Context) error {
	options := v.compareOptions(v.plan)
	options.Keys, options.SkipFunctions, options.Settle = []string{}, false, compare.DefaultSettle
	options.IgnoreExtra = len(v.plan.libraries) > 0 || len(v.peers) > 0
	result, err := v.run(ctx, options)
	if err != nil {
		return err
	}
	if !result.Equal() {
		return v.mismatch(outcome{differing: int(result.Different + result.Unverified), samples: result.Differences})
	}
	result.Keys = v.compared.Load()
	v.Log("%v", result)
	return nil
}
