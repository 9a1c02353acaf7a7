package load

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// feed is the copier for a Cairn source.
type feed struct {
	*Session
	mirror   *Mirror
	draining atomic.Bool // the cutover has begun
}

func (m *Migration) mirror() *Mirror {
	return &Mirror{Source: m.Source, Target: m.Target, Scope: m.Scope, Log: m.Log, peers: m.peers, unverified: !m.verifies()}
}

func (s *Session) startFeed() error {
	m := s.Migration.mirror()
	f := &feed{Session: s, mirror: m}
	s.copier = f
	m.From, m.inUse, m.imports, m.observe = s.resumed.State, s.inUse.Load, s.imports, f.observe
	if s.resumed.ImportMode { // the earlier run may have been killed
		for _, addr := range nodes(&s.initial.topology) {
			s.imports.nodes.Store(addr, nil)
		}
	}
	if s.CursorFile != "" {
		m.Save = s.cursorSaver(s.ctx)
	}
	if s.Replace {
		if err := os.Remove(s.CursorFile); s.CursorFile != "" && !errors.Is(err, fs.ErrNotExist) && err != nil {
			return err
		}
		l, err := s.openTarget(s.ctx)
		if err != nil {
			return err
		}
		if err := l.Close(s.emptyTarget(l)); err != nil {
			return err
		}
	}
	if err := f.copyDefinitions(s.ctx); err != nil {
		return err
	}
	s.spawn(func() error {
		err := m.Run(s.ctx)
		if errors.Is(err, changes.ErrInvalidCursor) {
			err = fmt.Errorf("the cursor is damaged, or %s is not the source that it belongs to, as after the loss of its data; "+
				"the target is unchanged (--replace discards its keys)", s.Source)
		}
		return err
	})
	return nil
}

// copyDefinitions copies the search indexes and the function libraries, which the feed omits. After
// a cutover, those of the target may be newer.
func (f *feed) copyDefinitions(ctx context.Context) error {
	if f.Scope.IsPartial() || f.resumed.CutOver {
		return nil
	}
	addrs, err := f.primaries(ctx)
	if err != nil {
		return err
	}
	l, err := f.openTarget(ctx)
	if err != nil {
		return err
	}
	a := &applier{l: l}
	s := &scanner{Migration: f.Migration, plan: &f.plan, l: l, started: true, yield: a.apply}
	err = withConn(ctx, f.Source, addrs[0], func(conn *wire.Conn) error { // every node has all of them
		if err := s.readIndexes(conn); err != nil {
			return err
		}
		if err := f.deleteDefinitions(l, conn, s.indexes); err != nil {
			return err
		}
		return s.functions(conn)
	})
	if permanent, _ := indexdef.SplitTemporary(s.indexes); err == nil {
		err = IndexRecords(permanent)(a.apply)
	}
	if err == nil {
		err = errors.Join(l.awaitAll(), l.awaitDurable(ctx))
	}
	if n := l.failed.Load(); err == nil && n > 0 {
		err = errors.New("the target cannot store the source's search indexes or function libraries (--match '*' copies only the keys)")
	}
	return l.Close(err)
}

// deleteDefinitions deletes the target's copies of the libraries and indexes that a node of the
// source no longer has.
func (f *feed) deleteDefinitions(l *Loader, source *wire.Conn, indexes []indexdef.Definition) error {
	if l.isConfined() || l.failed.Load() > 0 {
		return nil
	}
	list, err := source.Must("FUNCTION", "LIST")
	if err == nil {
		err = l.flushFunctionsExcept(slices.Concat(libraryNames(list), f.libraries))
	}
	if err != nil && !wire.IsReply(err, "NOPERM") { // the comparison would fail too
		return err
	}
	if err := l.dropIndexesExcept(allDatabases, slices.Concat(indexes, f.indexes)); !wire.IsReply(err, "NOPERM") {
		return err
	}
	return nil
}

// observe implements Mirror.observe.
func (f *feed) observe(e *changes.Event) {
	if e.Op == changes.OpResync && e.Reason == wire.ResyncFlushed {
		f.noteWrite()
	}
	if !e.Written {
		return
	}
	if f.verifier != nil {
		f.verifier.sourceWrote(recordOf(e).Key)
	}
	if mayBeExpiry(e) && !f.deletesLiveKey(e) {
		f.noteDeletion(true)
	} else {
		f.noteWrite()
	}
}

// mayBeExpiry reports whether the expiry or eviction of a key or an element can explain an event.
func mayBeExpiry(e *changes.Event) bool {
	if u := e.Update; u != nil {
		return len(u.Removed) > 0 && len(u.Elements) == 0 && (u.Type == record.TypeHash || u.Type == record.TypeSet)
	}
	return e.Op == changes.OpDelete || e.Payload != "" && rdb.EarliestExpiry(e.Payload) != 0
}

// deletesLiveKey reports whether an event of the cutover deletes a key that has not expired. The
// source's counters cannot show that if they include the keys of other applications.
func (f *feed) deletesLiveKey(e *changes.Event) bool {
	if e.Op != changes.OpDelete || !f.draining.Load() || !f.Scope.IsPartial() {
		return false
	}
	key := f.Scope.Key(e.Record.Key)
	ttl, err := f.mirror.loader.Load().call(e.Record.DB, slotOf(key), "PTTL", key)
	return err != nil || ttl.Int() == -1 || ttl.Int() > relativeExpiryTolerance.Milliseconds()
}

func (f *feed) progress() progress {
	m := f.mirror
	applied, _ := m.progress()
	p := progress{commands: m.commands.Load(), lag: applied.lag, offline: applied.waiting > quietPeriod, incomplete: applied.CompleteUntil.IsZero()}
	if l := m.loader.Load(); l != nil {
		p.commands += l.loaded.Load()
	}
	p.copying = p.incomplete || applied.Copying
	return p
}

func (f *feed) epoch() (string, error) {
	m := f.mirror
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.applied.Copying || m.applied.CompleteUntil.IsZero() {
		return "", errIncomplete
	}
	return strconv.FormatInt(m.epoch, 10), nil
}

func (f *feed) primaries(ctx context.Context) ([]string, error) {
	addr, now, err := f.mirror.locateSource(ctx)
	if err != nil || !now.Cluster {
		return []string{addr}, err
	}
	return primaries(&now), nil
}

func (f *feed) awaitApplied(ctx context.Context) error { return f.await(ctx, time.Now()) }

// drain also waits for the end of a resync, after which all keys are compared again.
func (f *feed) drain(ctx context.Context) error {
	for f.draining.Store(true); ; {
		if err := f.await(ctx, time.Now()); err != nil || !f.progress().copying {
			return err
		}
	}
}

// await is Mirror.Await, for as long as the copy advances.
func (f *feed) await(ctx context.Context, t time.Time) error {
	for {
		before := f.mirror.activity.Load()
		limited, cancel := context.WithTimeout(ctx, f.timeout)
		err := f.mirror.Await(limited, t)
		timedOut := limited.Err() != nil && ctx.Err() == nil
		applied, _ := f.mirror.progress()
		switch cancel(); {
		case err == nil || !timedOut:
			return err
		case f.mirror.activity.Load() == before || applied.waiting >= f.timeout:
			return fmt.Errorf("the target may lack the last writes of %s: the copy has not advanced for %v", f.Source, f.timeout)
		}
	}
}

func (f *feed) recopy(ctx context.Context, stale []staleKey) error {
	f.mirror.mu.Lock()
	queue := f.mirror.stale
	f.mirror.mu.Unlock()
	for _, k := range stale { // a new run drops them, and repeats the comparison
		queue.add(math.MaxInt64, k.db, k.name)
	}
	return f.await(ctx, time.Now())
}

func (f *feed) finish(ctx context.Context) error { return f.copyDefinitions(ctx) }

func (f *feed) cause() error { return nil }
