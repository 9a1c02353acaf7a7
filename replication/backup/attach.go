package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// Adopt holds all of a store's log until the archiver knows what the bucket has of it. It is called
// with each store before anything can drop its log: what waited for the storage when the process
// ended would be lost to the archive.
func (m *Manager) Adopt(store *engine.Store) {
	a := &m.archive
	a.mu.Lock()
	defer a.mu.Unlock()
	a.release()
	if hold, err := store.Log().Hold(store.Log().Start()); err == nil {
		a.holding, a.hold = store, hold
	}
}

// release ends the hold. Under mu.
func (a *archiver) release() {
	if a.hold != nil {
		a.hold.Release()
	}
	a.holding, a.hold, a.letGo = nil, nil, ""
}

// attach finds out up to where the bucket has the history of a store's log.
func (a *archiver) attach(ctx context.Context, store *engine.Store, place *Place) error {
	if err := a.m.identify(ctx, place); err != nil {
		return err
	}
	log := store.Log()
	head, at, err := a.find(ctx, place.Line, log.Terms(), log.End())
	if err != nil {
		return err
	}
	fresh := archived{of: store, at: at}
	a.store, a.line, a.leading = store, place.Line, true
	a.found, a.headed, a.holes, a.small = head, "", nil, nil
	if head == nil {
		fresh.at = log.Start()
		fresh.since = fresh.at
	} else {
		a.headed, a.holes = head.Terms.Last(), head.Holes
		fresh.wall = head.Wall
	}
	if n := len(a.holes); n > 0 {
		fresh.since = a.holes[n-1].To
	}
	a.progress(func(p *archived) { *p = fresh })
	a.m.shots.wake()
	return nil
}

// followHead keeps the log of a member that does not archive as far back as the archive needs it.
func (a *archiver) followHead(ctx context.Context, store *engine.Store, place *Place) error {
	log := store.Log()
	head, at, err := a.find(ctx, place.Line, log.Terms(), log.End())
	if err != nil {
		return err
	}
	a.store, a.line = store, place.Line
	fresh := archived{of: store, at: at}
	if head == nil {
		fresh.of = nil
		at = log.End() // nobody archives yet
	} else if n := len(head.Holes); n > 0 {
		fresh.since = head.Holes[n-1].To
	}
	a.progress(func(p *archived) { *p = fresh })
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.holding == store && a.hold != nil {
		a.hold.Move(at)
		return nil
	}
	a.release()
	hold, err := log.Hold(max(at, log.Start()))
	if err != nil {
		return err
	}
	a.holding, a.hold = store, hold
	return nil
}

// find returns the newest head of a log's history, and up to where the bucket has that; no head if
// it has nothing.
func (a *archiver) find(ctx context.Context, line string, terms repo.Terms, end uint64) (*repo.Head, uint64, error) {
	heads := map[string]bool{}
	folder := repo.HeadFolder(line)
	err := a.m.b.List(ctx, folder, "", func(o bucket.Object) error {
		heads[strings.TrimPrefix(o.Name, folder)] = true
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	for i := len(terms) - 1; i >= 0; i-- {
		if heads[terms[i].ID] {
			head, err := repo.Get[repo.Head](ctx, a.m.b, folder+terms[i].ID)
			if errors.Is(err, repo.ErrDamaged) { // the pieces tell the rest
				head, err = &repo.Head{Position: repo.Position{Terms: terms[:i+1], Offset: terms[i].Start}}, nil
			}
			if err != nil {
				return nil, 0, err
			}
			at, err := a.behind(ctx, line, terms[i].ID, min(head.Offset, end), end)
			return head, at, err
		}
		end = terms[i].Start
	}
	return nil, 0, nil
}

// behind goes on from a head's offset over the pieces that were put after it.
func (a *archiver) behind(ctx context.Context, line, term string, at, end uint64) (uint64, error) {
	folder := repo.LogFolder(line, term)
	err := a.m.b.List(ctx, folder, fmt.Sprintf("%s%020d", folder, at), func(o bucket.Object) error {
		if p, err := repo.ParsePiece(o.Name); err == nil && p.From <= at {
			at = max(at, p.To)
		}
		return nil
	})
	return min(at, end), err
}

// detach forgets what is known, and lets the log go.
func (a *archiver) detach() {
	a.store, a.line, a.leading, a.small = nil, "", false, nil
	a.progress(func(p *archived) { *p = archived{} })
	a.mu.Lock()
	defer a.mu.Unlock()
	a.release()
}

// holdOn makes sure that the log is held from the archive's end on. What has gone is a hole in the
// archive.
func (a *archiver) holdOn() error {
	log := a.store.Log()
	for {
		a.mu.Lock()
		held, why := a.hold != nil && a.holding == a.store, a.letGo
		a.mu.Unlock()
		if start := log.Start(); a.at < start {
			a.dig(start, why)
		}
		// The log is held from before the archive's end on, or the next success holds it again.
		if held || why != "" {
			return nil
		}
		hold, err := log.Hold(a.at)
		if errors.Is(err, wal.ErrDropped) {
			continue
		}
		if err != nil {
			return err
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		a.release()
		a.holding, a.hold = a.store, hold
		return nil
	}
}

// dig notes that the archive goes on at an offset behind its end.
func (a *archiver) dig(to uint64, why string) {
	if why == "" {
		why = "the node ran without backup-url, or could not keep the log any longer"
	}
	a.holes = append(a.holes, repo.Hole{From: a.at, To: to, Wall: a.wall, Why: why})
	a.m.log.Warn("backup: the archive has a hole; a new snapshot is made", "from", a.at, "to", to, "why", why)
	a.headed = "" // the head tells of it before anything else is put
	a.small = nil
	a.progress(func(p *archived) { p.at, p.since = to, to })
	a.m.shots.wake()
}

// moveHold lets the log go that is archived and waits for no merge. When it was let go, it is held
// again now that the storage takes something.
func (a *archiver) moveHold() error {
	to := a.at
	if len(a.small) > 0 {
		to = min(to, a.small[0].From)
	}
	a.mu.Lock()
	if a.hold != nil && a.holding != a.store { // the store was replaced meanwhile: see Adopt
		a.mu.Unlock()
		return nil
	}
	if a.hold != nil {
		a.hold.Move(to)
		a.mu.Unlock()
		return nil
	}
	a.letGo = ""
	a.mu.Unlock()
	return a.holdOn()
}
