package load

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Mirror keeps a target equal to a Cairn source, through the change feed. It copies only keys.
//
// Applying an event again is harmless, so after any failure of the target the mirror continues from
// the last state that it has saved. Each such attempt is a mirrorRun.
type Mirror struct {
	Source, Target wire.Endpoint
	Scope          remote.Scope
	// From is a MirrorProgress.State, or "" to copy all keys and delete the target's other keys.
	From string
	// AcceptLoss lets the target lose the keys of a shard of the source that has lost most of them.
	AcceptLoss bool
	// Save, if set, is called from one goroutine, about once a second and promptly during Await.
	// The target's in-sync sets have then stored what the state covers. An error ends Run.
	Save func(ctx context.Context, p MirrorProgress) error
	Log  func(format string, args ...any)

	peers []compare.Server // see Migration
	// inUse, if set, reports whether applications may have written to the target. A resync would
	// undo their writes.
	inUse func() bool
	// unverified is set if nothing else would notice that a Cairn target has been replaced.
	unverified bool
	// observe, if set, is called with each event of a selected key or a resync, before it is
	// applied.
	observe func(*changes.Event)
	imports *importSwitch // set by an owner that resets it

	waiters  atomic.Int32 // calls of Await
	activity atomic.Int64 // grows while the copy advances
	commands atomic.Int64 // of earlier runs
	loader   atomic.Pointer[Loader]

	mu     sync.Mutex
	source *target // nil until the source has replied
	// applied is the latest progress that the target has acknowledged, and saved the latest that it
	// has stored.
	applied, saved MirrorProgress
	appliedState   mirrorState // the State of applied, which is encoded only when it is saved
	epoch          int64       // grows with each run and each resync
	stale          *staleQueue // of the current run
	ended          error
}

// MirrorProgress describes what the target of a Mirror has.
type MirrorProgress struct {
	// State is a value for Mirror.From. Cursor is the feed's cursor in it.
	State, Cursor string
	// CompleteUntil is a time on this process's clock. The target has every write that the source
	// acknowledged before it. It is zero until Run has caught up once.
	CompleteUntil time.Time
	// Copying is set while some slots are incomplete, and until Run has caught up once.
	Copying bool
	// Consistent is set if no transaction is partly applied.
	Consistent bool

	lag, waiting time.Duration // see changes.Event
}

// mirrorState is the content of MirrorProgress.State. It is stored in files and on standby
// clusters, so every later release must read it.
type mirrorState struct {
	Cursor string `json:"cursor"`
	// Unswept has the source's slots in which the target may have keys that the source lacks.
	// Diverged is set if a loss of writes on the source is among the reasons.
	Unswept  [][2]uint16 `json:"unswept,omitempty"`
	Diverged bool        `json:"diverged,omitempty"`
	// Processes identifies the primaries of a target that can lose acknowledged writes.
	Processes string `json:"processes,omitempty"`
}

func (s *mirrorState) String() string {
	text, _ := json.Marshal(s) // none of its types can fail
	return string(text)
}

func parseMirrorState(text string) (s mirrorState, err error) {
	if text == "" {
		return mirrorState{Cursor: changes.FromStart}, nil
	}
	err = json.Unmarshal([]byte(text), &s)
	if err != nil || s.Cursor == "" || slices.ContainsFunc(s.Unswept, func(r [2]uint16) bool { return r[0] > r[1] || r[1] >= slotmap.Slots }) {
		return s, fmt.Errorf("%w: the saved state is damaged", changes.ErrInvalidCursor)
	}
	return s, nil
}

// MirrorCursor returns the feed's cursor in a MirrorProgress.State.
func MirrorCursor(state string) (string, error) {
	s, err := parseMirrorState(state)
	return s.Cursor, err
}

func (m *Mirror) selection() changes.Selection {
	return changes.Selection{Match: patternsOf(m.Scope.Source())}
}

// StateNow returns a value for From that starts at the source's next write, without any copy. Both
// sides must be equal.
func (m *Mirror) StateNow(ctx context.Context) (string, error) {
	t, err := inspectTarget(ctx, m.Target)
	if err != nil {
		return "", err
	}
	s := mirrorState{Processes: m.processes(ctx, &t)}
	found := errors.New("the feed has a cursor")
	err = changes.Follow(ctx, m.Source, changes.Options{Selection: m.selection(), From: changes.FromNow}, func(e *changes.Event) error {
		s.Cursor = e.Cursor // a checkpoint precedes all keys
		return found
	})
	if !errors.Is(err, found) {
		return "", fmt.Errorf("failed to read the change feed of %s: %w", m.Source, err)
	}
	return s.String(), nil
}

// processes returns mirrorState.Processes. Cairn confirms that writes are durable, so it needs
// none.
func (m *Mirror) processes(ctx context.Context, t *target) string {
	if t.rdbVersion == 0 && !m.unverified {
		return ""
	}
	return fmt.Sprint(t.runIDs(ctx))
}

// runIDs returns the sorted run IDs of those primaries that report one.
func (t *target) runIDs(ctx context.Context) (ids []string) {
	for _, addr := range t.Primaries() {
		_ = withConn(ctx, t.endpoint, addr, func(conn *wire.Conn) error { // a failure changes the result
			info, err := conn.Info("server")
			if id := info["run_id"]; id != "" {
				ids = append(ids, id)
			}
			return err
		})
	}
	slices.Sort(ids)
	return ids
}

// Run copies until ctx ends, or an error cannot be overcome. It waits for the source indefinitely,
// and for the target up to targetTimeout.
func (m *Mirror) Run(ctx context.Context) (err error) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.ended = err
	}()
	imports := m.imports
	if imports == nil {
		imports = &importSwitch{endpoint: m.Target}
		defer func() { err = errors.Join(err, imports.reset()) }()
	}
	known, attempts := target{endpoint: m.Target}, 0
	for {
		l, err := m.openTarget(ctx, &known, imports)
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		began := time.Now()
		err = m.follow(l)
		if _, saved := m.progress(); saved.CompleteUntil.After(began) || time.Since(began) > targetTimeout {
			attempts = 0
		}
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, changes.ErrUnavailable):
		case endsMirror(err):
			return err
		default:
			if attempts++; attempts >= maxAttempts {
				return fmt.Errorf("the copy has failed %d times in a row: %w", attempts, err)
			}
		}
		m.Log("%v; continuing from the last saved cursor", err)
		if wake.Sleep(ctx, time.Second) != nil {
			return context.Cause(ctx)
		}
	}
}

// endsMirror reports whether another run would fail in the same way.
func endsMirror(err error) bool {
	outcome := remote.Classify(err)
	return outcome == remote.Final || outcome == remote.ReadOnly || isFatal(err) || errors.Is(err, changes.ErrInvalidCursor)
}

// openTarget returns a loader in import mode, and updates known to the nodes that it has found.
func (m *Mirror) openTarget(ctx context.Context, known *target, imports *importSwitch) (*Loader, error) {
	for deadline := time.Now().Add(targetTimeout); ; {
		l, err := known.openLoader(ctx, imports)
		switch {
		case err == nil:
			l.Scope, l.peers, l.imports.expiries.unused = m.Scope, m.peers, true
			*known = l.target
			return l, nil
		case remote.Classify(err) == remote.Final:
			return nil, err
		case time.Now().After(deadline) || wake.Sleep(ctx, time.Second) != nil:
			return nil, fmt.Errorf("the target has been down for %v: %w", targetTimeout, err)
		}
	}
}

// locateSource returns the address of a node of the source that replies, and its view.
func (m *Mirror) locateSource(ctx context.Context) (addr string, now wire.Topology, err error) {
	m.mu.Lock()
	known := cmp.Or(m.source, &target{endpoint: m.Source})
	m.mu.Unlock()
	if addr, now, err = known.locate(ctx); err == nil && len(now.Shards) == 0 {
		now, err = sourceTopology(ctx, m.Source, addr)
	}
	if err == nil && len(now.Shards) == 0 {
		err = now.Covered()
	}
	if err != nil && remote.Classify(err) != remote.Final {
		return "", now, fmt.Errorf("%w: %w", changes.ErrUnavailable, err)
	} else if err != nil {
		return "", now, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.source = &target{endpoint: m.Source, topology: now}
	return addr, now, nil
}

// follow runs the feed from the last saved state until something fails, and closes l.
func (m *Mirror) follow(l *Loader) error {
	if previous := m.loader.Swap(l); previous != nil {
		m.commands.Add(previous.loaded.Load())
	}
	_, saved := m.progress()
	state, err := parseMirrorState(cmp.Or(saved.State, m.From))
	if err != nil {
		return l.Close(err)
	}
	processes := m.processes(l.ctx, &l.target)
	rescan := state.Processes != processes && state.Cursor != changes.FromStart
	if state.Processes = processes; rescan {
		m.Log("the target has restarted or failed over, and may have lost writes; copying all keys again")
	}
	source := m.Source
	if source.Addr, _, err = m.locateSource(l.ctx); err != nil {
		return l.Close(err)
	}
	r := newMirrorRun(m, l, state)
	r.wg.Go(func() { l.cancel(r.keepSaving()) })
	o := changes.Options{
		Selection: m.selection(), From: state.Cursor, Resync: true, Rescan: rescan, Payloads: true,
		Interval: checkpointInterval, Stale: r.takeStale, Logf: m.Log,
	}
	l.cancel(changes.Follow(l.ctx, source, o, r.apply))
	r.wg.Wait()
	if r.a.value != nil {
		l.discard(r.a.value)
	}
	return l.Close(nil)
}

var errTargetInUse = errors.New("keys would have to be copied again, but applications may have used the target since the cutover: " +
	"use --replace to discard its data")

func (m *Mirror) progress() (applied, saved MirrorProgress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied, m.saved
}

// Await waits until a progress that is complete until t has been saved. It fails if Run ends first.
func (m *Mirror) Await(ctx context.Context, t time.Time) error {
	m.waiters.Add(1)
	defer m.waiters.Add(-1)
	for {
		m.mu.Lock()
		reached, ended := !m.saved.CompleteUntil.Before(t), m.ended
		m.mu.Unlock()
		switch {
		case reached:
			return nil
		case ended != nil:
			return ended
		case wake.Sleep(ctx, 5*time.Millisecond) != nil:
			return context.Cause(ctx)
		}
	}
}

// rejection returns an error if the target has rejected a write, so that it lacks data.
func rejection(l *Loader) error {
	if l.failed.Load() == 0 {
		return nil
	}
	return remote.Permanent(fmt.Errorf("the target has rejected a write, or lacks its data type: %s", strings.Join(l.Samples(), "; ")))
}
