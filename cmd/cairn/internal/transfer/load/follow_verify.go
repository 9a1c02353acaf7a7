package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// A live migration compares all keys while the application is running, and from then on those that
// change, so that little is left for the cutover. A key becomes pending when the source's stream
// names it, or either side reports a write to it. An event that can change keys without naming
// them repeats the comparison of all keys.

const passInterval = time.Second

var errOffline = errors.New("there is no link to the source")

// liveVerifier is the verifier of a Session.
type liveVerifier struct {
	verifier
	session *Session
	// outdated is set by an event after which all keys must be compared again.
	outdated atomic.Bool
	// verified is the copier's epoch in which all keys have been compared, if any.
	verified atomic.Pointer[string]

	mu          sync.Mutex // held during a pass, and by the cutover
	watch       keyWatch   // of the target
	sourceWatch keyWatch   // for the writes that scripts exclude from replication
	unwatched   bool       // the target does not report its changes
	basis       string     // the result of currentBasis before the last complete compareAll
	// untracked lists the sources, if they do not report their changes. scripts is the result of
	// scriptCalls before the last compareAll.
	untracked []string
	scripts   string
}

func newLiveVerifier(s *Session) *liveVerifier {
	v := &liveVerifier{Migration: s.Migration, plan: &s.plan, session: s}
	v.locate, v.inUse = v.locateSides, s.inUse.Load
	v.catchUp = func(ctx context.Context) error { return s.copier.awaitApplied(ctx) }
	v.recopy = func(ctx context.Context, stale []staleKey) error { return s.copier.recopy(ctx, stale) }
	v.watch.keys = s.Scope.Target()
	v.watch.changed = func(name string) { v.pending.add(name, keyState{}) }
	v.watch.changedAll = func() { v.outdated.Store(true) }
	v.watch.prepare = func(conn *wire.Conn) error {
		_ = markImport(conn) // only Cairn supports it
		return nil
	}
	v.sourceWatch = keyWatch{prepare: subscribe, keys: s.Scope.Source(), changed: v.sourceWrote, changedAll: v.watch.changedAll}
	return v
}

func (v *liveVerifier) sourceWrote(name string) {
	v.pending.add(name, keyState{Fresh: true, Sourced: true})
}

// keepUp runs passes until the session ends. It returns only errors that a retry cannot overcome.
func (v *liveVerifier) keepUp(ctx context.Context) error {
	defer func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.watch.stop()
		v.sourceWatch.stop()
	}()
	reported := ""
	for pause := time.Duration(0); wake.Sleep(ctx, pause) == nil; {
		if v.session.copier.progress().copying {
			pause = 10 * time.Millisecond
			continue
		}
		v.mu.Lock()
		out, err := v.advance(ctx, livePass)
		if err == nil && out.unsourced == 0 {
			v.session.inUse.Store(false)
		}
		v.mu.Unlock()
		switch pause = passInterval; {
		case err == nil, ctx.Err() != nil, errors.Is(err, errIncomplete), errors.Is(err, errOffline):
		case isFatal(err), errors.As(err, new(*loss.Error)):
			return err
		case err.Error() != reported:
			reported = err.Error()
			v.Log("%v; retrying", err)
		}
	}
	return nil
}

// advance compares all keys if earlier comparisons no longer hold, and then runs a pass.
func (v *liveVerifier) advance(ctx context.Context, kind passKind) (outcome, error) {
	epoch, _ := v.session.copier.epoch() // currentBasis returns the error
	basis, targets, err := v.currentBasis(ctx)
	if err == nil {
		err = v.watch.sync(ctx)
	}
	if err == nil {
		err = v.sourceWatch.sync(ctx)
	}
	if err != nil {
		return outcome{}, err
	}
	if basis != v.basis || v.outdated.Load() || kind != livePass && v.mayHaveMissedWrites(ctx) {
		v.basis = ""
		if err := v.compareAfresh(ctx, targets); err != nil {
			return outcome{}, err
		}
		v.basis = basis
	}
	v.verified.Store(&epoch)
	if kind != livePass {
		if _, err := v.pass(ctx, &v.grouped, livePass); err != nil { // it only makes keys pending
			return outcome{}, err
		}
	}
	return v.pass(ctx, &v.pending, kind)
}

func (v *liveVerifier) compareAfresh(ctx context.Context, targets []string) (err error) {
	var sources []string
	if v.plan.method == byReplication { // the feed has every write
		if sources, err = v.session.copier.primaries(ctx); err != nil {
			return err
		}
	}
	v.verified.Store(nil)
	v.compared.Store(0)
	v.watch.stop()
	v.sourceWatch.stop()
	v.outdated.Store(false)
	switch err := v.sourceWatch.start(ctx, v.Source, sources); {
	case err == nil:
		v.untracked = nil
	case !wire.IsReply(err, ""):
		return fmt.Errorf("failed to track the source's writes: %w", err)
	default:
		if v.untracked == nil {
			v.Log("the cutover will compare all keys again if scripts may have run, because the source %v", err)
		}
		v.untracked = sources
		v.scripts, _ = v.scriptCalls(ctx)
	}
	err = v.watch.start(ctx, v.Target, targets)
	if errors.Is(err, errUnwatchable) && !v.unwatched {
		v.Log("the cutover will compare all keys again, because the target %v", err)
	}
	if v.unwatched = errors.Is(err, errUnwatchable); err != nil && !v.unwatched {
		return err
	}
	_, err = v.compareAll(ctx, keyState{Mismatches: 1})
	return err
}

// mayHaveMissedWrites reports whether a key may have changed without becoming pending. The stream
// of a source that denies tracking names every key, except those that a script hides from it.
func (v *liveVerifier) mayHaveMissedWrites(ctx context.Context) bool {
	if v.unwatched || v.untracked == nil {
		return v.unwatched
	}
	calls, known := v.scriptCalls(ctx)
	return !known || calls != v.scripts
}

// scriptCalls describes how many scripts that can write have run on the untracked sources.
func (v *liveVerifier) scriptCalls(ctx context.Context) (calls string, known bool) {
	for _, addr := range v.untracked {
		err := withConn(ctx, v.Source, addr, func(conn *wire.Conn) error {
			info, err := conn.Info("commandstats")
			calls += fmt.Sprintln(info["cmdstat_eval"], info["cmdstat_evalsha"], info["cmdstat_fcall"])
			return err
		})
		if err != nil {
			return "", false
		}
	}
	return calls, true
}

// currentBasis describes what a comparison depends on, and returns the target's primaries. A
// failover on either side, a new copy or an eviction changes the description.
func (v *liveVerifier) currentBasis(ctx context.Context) (basis string, targets []string, err error) {
	if basis, err = v.session.copier.epoch(); err != nil {
		return "", nil, err
	}
	if targets, err = v.session.initial.currentOwners(ctx); err != nil {
		return "", nil, err
	}
	slices.Sort(targets)
	return basis + fmt.Sprint(targets, v.targetEvictions(ctx, targets)), targets, nil
}

// holds reports whether the comparisons so far still apply to the keys that are not pending.
func (v *liveVerifier) holds(ctx context.Context) (bool, error) {
	basis, _, err := v.currentBasis(ctx)
	return basis == v.basis && !v.outdated.Load(), err
}

func (v *liveVerifier) locateSides(ctx context.Context) (source, target string, err error) {
	sources, err := v.session.copier.primaries(ctx)
	if err != nil {
		return "", "", err
	}
	target, _, err = v.session.initial.locate(ctx)
	return sources[0], target, err
}
