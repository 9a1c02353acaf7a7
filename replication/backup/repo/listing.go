package repo

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Listing describes a bucket, excluding file data: it holds object names and the contents of
// metadata objects. It is immutable.
type Listing struct {
	Identity  Identity
	Snapshots []ListedSnapshot // sorted by line, term and offsets
	Pieces    []ListedPiece
	Heads     []*Head
	Maps      []*Map
	Moves     []*Moves
	Cuts      []*Cut
	Kept      []*Kept
	Horizons  []*Horizon
	// Resolutions is sorted by line and time.
	Resolutions []*Resolution
	// Times maps the name of each metadata object to its upload time.
	Times map[string]time.Time
	// Problems lists the unreadable objects. The other fields do not depend on them.
	Problems []Problem
	// Unrecognized lists object names that are not valid in this format.
	Unrecognized []string
	// cold lists the pieces whose storage class may prevent reading them.
	cold []bucket.Object
	// superseded lists the heads that are neither the first nor the last of their term.
	superseded []string
}

// ListedSnapshot is a snapshot with its upload time by the storage's clock.
type ListedSnapshot struct {
	SnapshotRef
	Put time.Time
}

// ListedPiece is a log piece with the upload time and size that the storage reports.
type ListedPiece struct {
	Piece
	Put    time.Time
	Stored int64
}

// Problem describes a corrupt, missing or unreadable object.
type Problem struct {
	Name string
	Err  error
}

const (
	loaders = 16 // concurrent requests
	// maxUnrecognized limits the number of unrecognized objects that are reported.
	maxUnrecognized = 100
)

// Load reads a bucket's listing. It returns ErrNoBackups, ErrVersion or a storage error on failure.
func Load(ctx context.Context, b bucket.Bucket) (*Listing, error) {
	return load(ctx, b, snapshotDir, logDir, headDir, mapDir, openDir, cutDir, keptDir, prunedDir, resolvedDir)
}

// LoadLine reads the part of a listing that Conflicts and Dismiss need for one line.
func LoadLine(ctx context.Context, b bucket.Bucket, line string) (*Listing, error) {
	return load(ctx, b, SnapshotDir(line), LogDir(line, ""), HeadDir(line), mapDir, prunedDir, ResolutionDir(line))
}

func load(ctx context.Context, b bucket.Bucket, prefixes ...string) (*Listing, error) {
	id, err := GetIdentity(ctx, b)
	if err != nil {
		return nil, err
	}
	l := &loader{b: b, names: map[string]string{}, Listing: &Listing{Identity: *id, Times: map[string]time.Time{}}}
	if err := l.list(ctx, prefixes); err != nil {
		return nil, err
	}
	l.skipSupersededHeads()
	if err := l.read(ctx); err != nil {
		return nil, err
	}
	err = l.relistGaps(ctx)
	l.correctPutTimes()
	return l.Listing, err
}

type loader struct {
	b bucket.Bucket

	mu sync.Mutex
	*Listing
	metadata []string          // names of metadata objects to read
	names    map[string]string // interned line and term IDs
}

func (l *loader) list(ctx context.Context, prefixes []string) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(loaders)
	for _, prefix := range prefixes {
		dir := prefix[:strings.IndexByte(prefix, '/')+1]
		g.Go(func() error {
			return l.b.List(ctx, prefix, "", func(o bucket.Object) error {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.add(dir, o)
				return nil
			})
		})
	}
	return g.Wait()
}

// add records a listed object. The caller holds mu, and adds each directory's objects in order.
func (l *loader) add(dir string, o bucket.Object) {
	var err error
	switch dir {
	case snapshotDir:
		var s SnapshotRef
		if s, err = ParseSnapshot(o.Name); err == nil {
			s.Line, s.Term, s.Run = l.intern(s.Line), l.intern(s.Term), string([]byte(s.Run))
			l.Snapshots = append(l.Snapshots, ListedSnapshot{s, o.Time})
		}
	case logDir:
		var p Piece
		if p, err = ParsePiece(o.Name); err == nil {
			p.Line, p.Term = l.intern(p.Line), l.intern(p.Term)
			l.Pieces = append(l.Pieces, ListedPiece{p, o.Time, o.Size})
			if o.MayBeArchived() {
				l.cold = append(l.cold, o)
			}
		}
	default:
		l.metadata = append(l.metadata, o.Name)
		l.Times[o.Name] = o.Time
	}
	if err != nil && len(l.Unrecognized) < maxUnrecognized {
		l.Unrecognized = append(l.Unrecognized, o.Name)
	}
}

// intern returns a canonical copy of s that does not retain the string that s was sliced from.
func (l *loader) intern(s string) string {
	known, ok := l.names[s]
	if !ok {
		known = string([]byte(s))
		l.names[known] = known
	}
	return known
}

// read fetches the metadata objects, skipping those deleted since the listing.
func (l *loader) read(ctx context.Context) error {
	objects := make([]Object, len(l.metadata))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(loaders)
	for i, name := range l.metadata {
		g.Go(func() error {
			o, err := getAny(ctx, l.b, name)
			switch {
			case err == nil:
				objects[i] = o
			case errors.Is(err, bucket.ErrNotFound):
			case errors.Is(err, ErrCorrupt):
				l.mu.Lock()
				defer l.mu.Unlock()
				l.Problems = append(l.Problems, Problem{name, err})
			case errors.Is(err, ErrName):
				l.mu.Lock()
				defer l.mu.Unlock()
				l.Unrecognized = append(l.Unrecognized, name)
			default:
				return err
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, o := range objects {
		switch o := o.(type) {
		case *Head:
			l.addHead(o)
		case *Map:
			l.Maps = append(l.Maps, o)
		case *Moves:
			l.Moves = append(l.Moves, o)
		case *Cut:
			l.Cuts = append(l.Cuts, o)
		case *Kept:
			l.Kept = append(l.Kept, o)
		case *Resolution:
			l.Resolutions = append(l.Resolutions, o)
		case *Horizon:
			l.Horizons = append(l.Horizons, o)
		}
	}
	return nil
}

// relistGaps repeats the listing for terms whose log has gaps. During the first listing, small
// pieces may have been merged into one whose name the listing had already passed.
func (l *loader) relistGaps(ctx context.Context) error {
	type termKey struct{ line, term string }
	ends, gaps := map[termKey]uint64{}, map[termKey]bool{}
	for i := range l.Pieces { // ascending within each term
		p := &l.Pieces[i]
		at := termKey{p.Line, p.Term}
		end, known := ends[at]
		gaps[at] = gaps[at] || known && p.From > end
		ends[at] = max(end, p.To)
	}
	for _, h := range l.Heads {
		at := termKey{h.Line, h.Terms.Last()}
		gaps[at] = gaps[at] || ends[at] < h.Offset && h.Offset > h.Terms[len(h.Terms)-1].Start
	}
	maps.DeleteFunc(gaps, func(_ termKey, gap bool) bool { return !gap })
	seen := map[Piece]bool{}
	for i := range l.Pieces {
		if p := &l.Pieces[i]; gaps[termKey{p.Line, p.Term}] {
			seen[p.Piece] = true
		}
	}
	for at := range gaps {
		err := l.b.List(ctx, LogDir(at.line, at.term), "", func(o bucket.Object) error {
			if p, err := ParsePiece(o.Name); err == nil && !seen[p] {
				l.Pieces = append(l.Pieces, ListedPiece{p, o.Time, o.Size})
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// getAny reads an object of the type that its directory implies.
func getAny(ctx context.Context, b bucket.Bucket, name string) (Object, error) {
	dir, err := metadataDir(name)
	if err != nil {
		return nil, err
	}
	switch dir {
	case headDir:
		return get[Head](ctx, b, name)
	case mapDir:
		return get[Map](ctx, b, name)
	case openDir:
		return get[Moves](ctx, b, name)
	case cutDir:
		return get[Cut](ctx, b, name)
	case resolvedDir:
		return get[Resolution](ctx, b, name)
	case keptDir:
		return get[Kept](ctx, b, name)
	}
	return get[Horizon](ctx, b, name)
}

// get is like Get, but returns an untyped nil on error.
func get[T any, P interface {
	*T
	Object
}](ctx context.Context, b bucket.Bucket, name string) (Object, error) {
	o, err := Get[T, P](ctx, b, name)
	if err != nil {
		return nil, err
	}
	return P(o), nil
}
