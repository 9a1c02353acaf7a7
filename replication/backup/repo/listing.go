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

// Listing is what a bucket has, but for the files' data: names, and the content of small objects.
// Nobody changes it.
type Listing struct {
	Identity  Identity
	Snapshots []ListedSnapshot // ascending by line, term and offsets
	Pieces    []ListedPiece
	Heads     []*Head
	Maps      []*Map
	Moves     []*Moves
	Cuts      []*Cut
	Kept      []*Kept
	Horizons  []*Horizon
	// Resolutions are ascending by line and time.
	Resolutions []*Resolution
	// Times are when the objects were put that have neither wall nor offset to tell their age: by
	// name.
	Times map[string]time.Time
	// Damage are objects that can't be read. Nothing else depends on them.
	Damage []Damage
	// Strange are names that are not of this format.
	Strange []string
	// cold are the pieces whose storage class may keep them from being read.
	cold []bucket.Object
}

// ListedSnapshot is a snapshot, and when it was put by the storage's clock.
type ListedSnapshot struct {
	SnapshotRef
	Put time.Time
}

// ListedPiece is a piece of log, when it was put by the storage's clock, and how large the storage
// says that it is.
type ListedPiece struct {
	Piece
	Put    time.Time
	Stored int64
}

// Damage is something in a bucket that is not as it should be.
type Damage struct {
	Name string
	Err  error
}

const (
	loaders = 16 // requests at a time
	// maxStrange bounds what is told of foreign objects.
	maxStrange = 100
)

// Load reads a bucket's listing. Errors: ErrNoBackups, ErrVersion, and those of the storage.
func Load(ctx context.Context, b bucket.Bucket) (*Listing, error) {
	return load(ctx, b, snapshotFolder, logFolder, headFolder, mapFolder, openFolder, cutFolder, keptFolder, prunedFolder, resolvedDir)
}

// LoadLine reads the part of a listing that Conflicts and Dismiss need for one line.
func LoadLine(ctx context.Context, b bucket.Bucket, line string) (*Listing, error) {
	return load(ctx, b, SnapshotFolder(line), LogFolder(line, ""), HeadFolder(line), mapFolder, prunedFolder, ResolutionDir(line))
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
	if err := l.read(ctx); err != nil {
		return nil, err
	}
	err = l.again(ctx)
	l.correctPutTimes()
	return l.Listing, err
}

type loader struct {
	b bucket.Bucket

	mu sync.Mutex
	*Listing
	small []string          // names of objects to read
	names map[string]string // lines and terms, each once in memory
}

func (l *loader) list(ctx context.Context, prefixes []string) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(loaders)
	for _, prefix := range prefixes {
		folder := prefix[:strings.IndexByte(prefix, '/')+1]
		g.Go(func() error {
			return l.b.List(ctx, prefix, "", func(o bucket.Object) error {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.add(folder, o)
				return nil
			})
		})
	}
	return g.Wait()
}

// add files an object. Under mu; the objects of one folder come in their order.
func (l *loader) add(folder string, o bucket.Object) {
	var err error
	switch folder {
	case snapshotFolder:
		var s SnapshotRef
		if s, err = ParseSnapshot(o.Name); err == nil {
			s.Line, s.Term, s.Run = l.intern(s.Line), l.intern(s.Term), string([]byte(s.Run))
			l.Snapshots = append(l.Snapshots, ListedSnapshot{s, o.Time})
		}
	case logFolder:
		var p Piece
		if p, err = ParsePiece(o.Name); err == nil {
			p.Line, p.Term = l.intern(p.Line), l.intern(p.Term)
			l.Pieces = append(l.Pieces, ListedPiece{p, o.Time, o.Size})
			if o.MayBeArchived() {
				l.cold = append(l.cold, o)
			}
		}
	default:
		l.small = append(l.small, o.Name)
		l.Times[o.Name] = o.Time
	}
	if err != nil && len(l.Strange) < maxStrange {
		l.Strange = append(l.Strange, o.Name)
	}
}

// intern returns an equal text that keeps no longer one alive.
func (l *loader) intern(s string) string {
	known, ok := l.names[s]
	if !ok {
		known = string([]byte(s))
		l.names[known] = known
	}
	return known
}

// read gets the small objects. What was deleted since the listing is left out.
func (l *loader) read(ctx context.Context) error {
	objects := make([]Object, len(l.small))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(loaders)
	for i, name := range l.small {
		g.Go(func() error {
			o, err := getAny(ctx, l.b, name)
			switch {
			case err == nil:
				objects[i] = o
			case errors.Is(err, bucket.ErrNotFound):
			case errors.Is(err, ErrDamaged):
				l.mu.Lock()
				defer l.mu.Unlock()
				l.Damage = append(l.Damage, Damage{name, err})
			case errors.Is(err, ErrName):
				l.mu.Lock()
				defer l.mu.Unlock()
				l.Strange = append(l.Strange, name)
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
			l.Heads = append(l.Heads, o)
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

// again lists terms once more whose log has gaps: while they were listed, small pieces may have
// been made one whose name had been passed already.
func (l *loader) again(ctx context.Context) error {
	type place struct{ line, term string }
	ends, gaps := map[place]uint64{}, map[place]bool{}
	for i := range l.Pieces { // ascending, of each term
		p := &l.Pieces[i]
		at := place{p.Line, p.Term}
		end, known := ends[at]
		gaps[at] = gaps[at] || known && p.From > end
		ends[at] = max(end, p.To)
	}
	for _, h := range l.Heads {
		at := place{h.Line, h.Terms.Last()}
		gaps[at] = gaps[at] || ends[at] < h.Offset && h.Offset > h.Terms[len(h.Terms)-1].Start
	}
	maps.DeleteFunc(gaps, func(_ place, gap bool) bool { return !gap })
	seen := map[Piece]bool{}
	for i := range l.Pieces {
		if p := &l.Pieces[i]; gaps[place{p.Line, p.Term}] {
			seen[p.Piece] = true
		}
	}
	for at := range gaps {
		err := l.b.List(ctx, LogFolder(at.line, at.term), "", func(o bucket.Object) error {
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

// getAny reads an object of whatever kind its folder has.
func getAny(ctx context.Context, b bucket.Bucket, name string) (Object, error) {
	folder, err := smallFolder(name)
	if err != nil {
		return nil, err
	}
	switch folder {
	case headFolder:
		return get[Head](ctx, b, name)
	case mapFolder:
		return get[Map](ctx, b, name)
	case openFolder:
		return get[Moves](ctx, b, name)
	case cutFolder:
		return get[Cut](ctx, b, name)
	case resolvedDir:
		return get[Resolution](ctx, b, name)
	case keptFolder:
		return get[Kept](ctx, b, name)
	}
	return get[Horizon](ctx, b, name)
}

// get is Get without a typed nil.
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
