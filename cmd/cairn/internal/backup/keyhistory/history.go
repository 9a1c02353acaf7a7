// Package keyhistory shows the earlier values of a key, and lists when it changed. It reads a
// backup and never writes to a cluster.
//
// A history is derived in one pass over the archived log of the shards that held the key's slot.
// Only the key's meta record is read from a snapshot, and memory does not depend on the size of the
// log or of the value.
package keyhistory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// Kind is what happened to a key.
type Kind string

// The kinds of changes.
const (
	Created         Kind = "created"
	Written         Kind = "written"
	ElementsChanged Kind = "elements changed"
	TTLChanged      Kind = "TTL changed"
	Deleted         Kind = "deleted" // also by eviction, or with the last element
	Expired         Kind = "expired"
	Flushed         Kind = "flushed"
	Swapped         Kind = "database swapped"
	Renamed         Kind = "renamed"
	MovedDatabase   Kind = "moved to another database"
	Migrated        Kind = "migrated to another shard"
)

// A State summarizes the value of a key.
type State struct {
	Type string `json:"type"`
	// Bytes is the stored size before compression. Elements is known only for a large collection.
	Bytes    int64 `json:"bytes"`
	Elements int64 `json:"elements,omitempty"`
	ExpireAt int64 `json:"expireAtMS,omitempty"`

	sum     uint32
	arrived int64 // see version
}

// A Change is the net effect of one commit on a key, or its expiry.
type Change struct {
	// Time is the first time whose state includes the change, and Before the last that does not.
	Time   time.Time `json:"time"`
	Before time.Time `json:"before"`
	Kind   Kind      `json:"change"`
	// Old and New are nil if the key does not exist.
	Old       *State  `json:"old"`
	New       *State  `json:"new"`
	RenamedTo *string `json:"-"`

	line string // the shard whose log has the change
}

// MaxLimit is the highest Query.Limit. It bounds the memory of List.
const MaxLimit = 100_000

// A Query selects the changes to list.
type Query struct {
	DB           int
	Key          string
	Since, Until time.Time
	// Limit is the maximum number of changes. The newest are returned.
	Limit int
	// Wait is how long to wait for the archive to reach Until, if it is only slightly behind.
	Wait time.Duration
	// Branch and Scratch are as in restore.ViewOptions.
	Branch, Scratch string
	Progress        io.Writer
}

// A History lists the changes to a key, oldest first.
type History struct {
	Changes []Change
	// Omitted is the number of older changes that exceeded the limit.
	Omitted int64
	// Gaps lists the parts of the time range whose changes are unknown.
	Gaps []restore.TimeSpan
	// Lost is set if missing or corrupt objects have caused a gap.
	Lost bool
}

// List returns the changes to a key. It fails if the backup covers no part of the time range.
func List(ctx context.Context, src *restore.Source, q Query) (*History, error) {
	listing, err := awaitArchive(ctx, src, &q)
	if err != nil {
		return nil, err
	}
	var intact *repo.Trace // the plan before any object turned out to be corrupt
	for {
		trace, err := q.plan(listing)
		if err != nil {
			return nil, err
		}
		if len(trace.Segments) == 0 {
			return nil, q.uncovered(trace)
		}
		intact = cmp.Or(intact, trace)
		// Compare the gaps with those of the first plan, because a backup that loses its first or
		// last object merely looks shorter.
		trace.Lost = trace.Lost || gapTime(trace) > gapTime(intact)
		h, err := read(ctx, src, &q, trace)
		// Other objects may cover the same time. If none do, the next plan reports a gap.
		var piece *repo.CorruptPieceError
		var snapshot *snapshotError
		less := listing
		switch {
		case errors.As(err, &piece):
			less = listing.WithoutPiece(piece.Piece)
		case errors.As(err, &snapshot):
			less = listing.Without(snapshot.ref)
		}
		if len(less.Pieces) == len(listing.Pieces) && len(less.Snapshots) == len(listing.Snapshots) {
			return h, restore.Explain(err)
		}
		fmt.Fprintf(q.Progress, "%v; continuing without this object\n", err)
		listing = less
	}
}

func gapTime(t *repo.Trace) (total time.Duration) {
	for _, g := range t.Gaps {
		total += g.To.Sub(g.From) + time.Millisecond
	}
	return total
}

func (q *Query) plan(l *repo.Listing) (*repo.Trace, error) {
	return repo.PlanTrace(l, q.Branch, keys.Slot([]byte(q.Key)), q.Since.Add(-time.Millisecond), q.Until)
}

func (q *Query) uncovered(t *repo.Trace) error {
	text := fmt.Sprintf("the backup has no history from %s to %s", repo.FormatTime(q.Since), repo.FormatTime(q.Until))
	if len(t.Gaps) > 0 {
		text += ": " + t.Gaps[0].Why
	}
	if !t.Newest.IsZero() && t.Newest.Before(q.Since) {
		text += "; it ends at " + repo.FormatTime(t.Newest)
	}
	return errors.New(text)
}

// awaitArchive lists the storage. If the archive is only slightly behind the end of the range, it
// waits for the nodes' next upload, because the latest changes are usually the ones of interest.
func awaitArchive(ctx context.Context, src *restore.Source, q *Query) (*repo.Listing, error) {
	for began, waits := time.Now(), false; ; waits = true {
		listing, err := repo.Load(ctx, src.Bucket)
		if err != nil {
			return nil, err
		}
		t, err := q.plan(listing)
		if err != nil || q.Until.UnixMilli() <= t.Newest.UnixMilli() || began.Sub(t.Newest) > q.Wait || time.Since(began) > q.Wait {
			return listing, err
		}
		if !waits {
			fmt.Fprintln(q.Progress, "waiting for the latest changes to be archived; nodes upload them every few seconds")
		}
		if err := wake.Sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}

// snapshotError reports a snapshot that is corrupt or incomplete.
type snapshotError struct {
	ref repo.SnapshotRef
	err error
}

func (e *snapshotError) Error() string { return e.ref.Name() + ": " + e.err.Error() }
func (e *snapshotError) Unwrap() error { return e.err }

func read(ctx context.Context, src *restore.Source, q *Query, trace *repo.Trace) (*History, error) {
	h := &History{Gaps: []restore.TimeSpan{}}
	for _, g := range trace.Gaps {
		if !g.To.Before(q.Since) {
			h.Gaps = append(h.Gaps, restore.TimeSpan{From: later(g.From, q.Since), To: g.To, Why: g.Why})
		}
	}
	h.Lost = trace.Lost && len(h.Gaps) > 0
	var total int64
	for i := range trace.Segments {
		total += int64(trace.Segments[i].Limit.Offset - trace.Segments[i].Snapshot.Start)
	}
	var done atomic.Int64
	if total >= minProgressBytes {
		defer progress.NewBar(q.Progress, "reading the log", "MiB", total>>20).Follow(&done)()
	}
	for i := range trace.Segments {
		seg := &trace.Segments[i]
		var changes []Change
		emit := func(c Change) {
			if c.line = seg.Line; !c.Time.After(seg.From) || c.Time.After(seg.To) {
				return
			}
			if changes = append(changes, c); len(changes) > 2*q.Limit {
				changes = h.keepNewest(changes, q.Limit)
			}
		}
		f := &backup.Fetcher{Bucket: src.Bucket, Opener: src.Opener, Done: &done}
		t := &tracker{name: []byte(q.Key), slot: keys.Slot([]byte(q.Key)), db: q.DB, emit: emit}
		if err := loadStart(ctx, f, seg, t, q.Scratch); err != nil {
			return nil, err
		}
		if err := f.ReadSegment(ctx, seg, t.apply); err != nil {
			return nil, err
		}
		t.expire(seg.To.UnixMilli())
		h.Changes = append(h.Changes, changes...)
		slices.SortStableFunc(h.Changes, func(a, b Change) int { return a.Time.Compare(b.Time) })
		h.Changes = h.keepNewest(joinMigrations(h.Changes, trace.Split), 2*q.Limit)
	}
	h.Changes = h.keepNewest(h.Changes, q.Limit)
	return h, nil
}

// minProgressBytes is the amount of log below which no progress is shown.
const minProgressBytes = 16 << 20

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (h *History) keepNewest(changes []Change, n int) []Change {
	drop := max(len(changes)-n, 0)
	h.Omitted += int64(drop)
	return slices.Delete(changes, 0, drop)
}

// loadStart loads the key's state at the start of a segment.
func loadStart(ctx context.Context, f *backup.Fetcher, seg *repo.Segment, t *tracker, scratch string) (err error) {
	dir, err := os.MkdirTemp(scratch, "cairn-history-")
	if err != nil {
		return fmt.Errorf("failed to create a scratch directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	store, err := f.OpenSegmentStart(ctx, dir, seg, restore.FrozenOptions(time.UnixMilli(1)))
	if err == nil {
		err = errors.Join(t.load(store), store.Close())
	}
	if errors.Is(err, repo.ErrCorrupt) || errors.Is(err, engine.ErrCorrupt) || errors.Is(err, bucket.ErrNotFound) {
		return &snapshotError{seg.Snapshot, err}
	}
	return err
}

const (
	// migrateTime bounds the time from a key's arrival on the target of MIGRATE to its deletion on
	// the source.
	migrateTime = time.Minute
	// clockSkew is how much the clocks of the two nodes may differ.
	clockSkew = 2 * time.Second
)

// joinMigrations merges the two halves of a MIGRATE between shards, which their logs record as a
// creation and a deletion. It also drops an expiry that both shards report.
func joinMigrations(changes []Change, split []repo.Window) []Change {
	for i := 0; i+1 < len(changes); i++ {
		a, b := changes[i], changes[i+1]
		if a.line == b.line {
			continue
		}
		if a.Kind == Expired && b.Kind == Expired && a.Time.Equal(b.Time) {
			changes = slices.Delete(changes, i+1, i+2)
			continue
		}
		if !slices.ContainsFunc(split, func(w repo.Window) bool { return !a.Time.Before(w.From) && !b.Time.After(w.To) }) {
			continue
		}
		apart := b.Time.Sub(a.Time)
		switch {
		case a.Kind == Created && b.Kind == Deleted && apart <= migrateTime && a.New.mayBeCopy(b.Old):
			if b.Old.arrived >= a.Time.UnixMilli() { // the entire slot moved in between
				continue
			}
			changes[i].Kind, changes[i].Old = Migrated, b.Old
		case a.Kind == Deleted && b.Kind == Created && apart <= clockSkew && a.Old.mayBeCopy(b.New) && a.Old.Bytes == b.New.Bytes:
			changes[i].Kind, changes[i].New = Migrated, b.New
		default:
			continue
		}
		changes = slices.Delete(changes, i+1, i+2)
	}
	return changes
}

// mayBeCopy reports whether o may be a copy of s. RESTORE can encode a collection differently, so
// only strings are compared.
func (s *State) mayBeCopy(o *State) bool {
	return s.Type == o.Type && (s.Type != "string" || s.Bytes == o.Bytes && s.sum == o.sum)
}
