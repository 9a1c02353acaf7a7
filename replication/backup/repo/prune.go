package repo

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Pruned tells what Prune has deleted.
type Pruned struct {
	Objects int
	Bytes   int64 // of files' data
	// UploadsUnchecked is why incomplete uploads could not be removed, or empty. They cost storage,
	// but no restore depends on them.
	UploadsUnchecked string
}

const deleteBatch = 1000

// horizonPatience is how long a full storage is asked to take the note of what is deleted before
// that makes room.
const horizonPatience = 10 * time.Second

// Prune deletes what is older than keep and what no moment since needs: see Garbage. It may run
// while backups are made, while others restore, and more than once at a time. A keep of Promised is
// what the nodes say. The cluster is whose bucket it has to be, "" for anybody's.
func Prune(ctx context.Context, b bucket.Bucket, cluster string, keep time.Duration, now time.Time) (*Pruned, error) {
	l, err := Load(ctx, b)
	if err != nil {
		return nil, err
	}
	if cluster != "" && l.Identity.Cluster != cluster {
		return nil, fmt.Errorf("%s has the backups of another cluster: nothing was deleted", b)
	}
	if keep == Promised {
		keep = l.promised()
	}
	p := &Pruned{}
	w := Garbage(l, keep, now)
	// Storage that rejects deletions must not record that moments were given up. So one object is
	// deleted before the horizon is put.
	probe := w.takeProbe(l)
	if err := p.remove(ctx, b, probe); err != nil {
		return nil, fmt.Errorf("nothing was deleted: %w", err)
	}
	noted := len(probe) == 0
	if noted {
		w.Then = nil // only older horizons, which stay until there is a new one
	}
	if !noted {
		try, cancel := context.WithTimeout(ctx, horizonPatience)
		err := Put(try, b, &w.Horizon)
		cancel()
		if noted = err == nil; err != nil && !errors.Is(err, bucket.ErrFull) {
			return nil, err
		}
	}
	for _, names := range [][]string{w.First, w.Then} {
		if err := p.remove(ctx, b, names); err != nil {
			return p, err
		}
	}
	before := l.clock(now).Add(-Grace)
	if err := p.data(ctx, b, before); err != nil {
		return p, err
	}
	n, err := bucket.Sweep(ctx, b, before)
	p.Objects += n
	if errors.Is(err, bucket.ErrDenied) || errors.Is(err, errors.ErrUnsupported) {
		p.UploadsUnchecked, err = err.Error(), nil
	}
	if err == nil && !noted {
		err = Put(ctx, b, &w.Horizon) // there is room for it now
	}
	return p, err
}

// takeProbe removes one object from the waste and returns it, or nothing if all are horizons. It
// prefers the youngest manifest: storage with a minimum retention protects that longest, and older
// snapshots restore its moments until the horizon is put.
func (w *Waste) takeProbe(l *Listing) []string {
	names, probe := &w.First, -1
	index := make(map[string]int, len(w.First))
	for i, name := range w.First {
		index[name] = i
	}
	var youngest time.Time
	for _, s := range l.Snapshots {
		if i, ok := index[s.Name()]; ok && !s.Put.Before(youngest) {
			probe, youngest = i, s.Put
		}
	}
	if len(w.First) == 0 {
		names = &w.Then
		probe = slices.IndexFunc(w.Then, func(name string) bool { return !strings.HasPrefix(name, prunedFolder) })
	} else {
		probe = max(probe, 0)
	}
	if probe < 0 {
		return nil
	}
	name := (*names)[probe]
	*names = slices.Delete(*names, probe, probe+1)
	return []string{name}
}

// Promised stands for the time for which the nodes promise that any moment can be restored.
const Promised time.Duration = -1

// defaultKeep is what is promised where no head says it.
const defaultKeep = 30 * 24 * time.Hour

// promised is for how long the nodes say that any moment can be restored.
func (l *Listing) promised() time.Duration {
	keep := time.Duration(0)
	for _, h := range l.Heads {
		keep = max(keep, time.Duration(h.Keep)*time.Second)
	}
	return cmp.Or(keep, defaultKeep)
}

func (p *Pruned) remove(ctx context.Context, b bucket.Bucket, names []string) error {
	for len(names) > 0 {
		n := min(len(names), deleteBatch)
		if err := b.Delete(ctx, names[:n]...); err != nil {
			return err
		}
		p.Objects += n
		names = names[n:]
	}
	return nil
}

// data deletes the files' data that no manifest names, if it was put before a time: a snapshot that
// is being made may name what is younger, and what the one before it names.
func (p *Pruned) data(ctx context.Context, b bucket.Bucket, before time.Time) error {
	named, err := namedData(ctx, b)
	if err != nil {
		return fmt.Errorf("files' data is left as it is: %w", err)
	}
	var names []string
	err = b.List(ctx, dataFolder, "", func(o bucket.Object) error {
		key, ok := dataKeyOf(o.Name)
		if !ok || named[key] || !o.Time.Before(before) {
			return nil
		}
		p.Bytes += o.Size
		names = append(names, o.Name)
		return nil
	})
	if err != nil {
		return err
	}
	return p.remove(ctx, b, names)
}

// dataKey is the name of a file's data without what all of them have.
type dataKey [(sumDigits + runDigits) / 2]byte

func dataKeyOf(name string) (k dataKey, ok bool) {
	sum, run, err := ParseDataKey(name)
	if err != nil {
		return k, false
	}
	_, err = hex.Decode(k[copy(k[:], sum[:]):], []byte(run))
	return k, err == nil
}

// namedData reads all manifests, a few at a time.
func namedData(ctx context.Context, b bucket.Bucket) (map[dataKey]bool, error) {
	named := map[dataKey]bool{}
	var mu sync.Mutex
	err := eachManifest(ctx, b, func(s *Snapshot) error {
		mu.Lock()
		defer mu.Unlock()
		for i := range s.Files {
			if k, ok := dataKeyOf(s.Files[i].Key); ok {
				named[k] = true
			}
		}
		return nil
	})
	return named, err
}

// eachManifest calls fn for every manifest, from several goroutines. Those that are deleted
// meanwhile may be left out.
func eachManifest(ctx context.Context, b bucket.Bucket, fn func(*Snapshot) error) error {
	g, inner := errgroup.WithContext(ctx)
	g.SetLimit(manifestLoaders)
	err := b.List(ctx, snapshotFolder, "", func(o bucket.Object) error {
		if _, err := ParseSnapshot(o.Name); err != nil {
			return checkStray(inner, b, o.Name)
		}
		g.Go(func() error {
			s, err := Get[Snapshot](inner, b, o.Name)
			if errors.Is(err, bucket.ErrNotFound) {
				return nil
			}
			if err != nil {
				return err
			}
			return fn(s)
		})
		return inner.Err()
	})
	return errors.Join(err, g.Wait())
}

// checkStray returns ErrVersion if an object with an unknown name among the manifests is of a newer
// format, since that may need data that nothing else names. Anything else, such as a file manager's
// Thumbs.db, is ignored.
func checkStray(ctx context.Context, b bucket.Bucket, name string) error {
	r, err := b.Get(ctx, name, 0, 32)
	if errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrDenied) || errors.Is(err, bucket.ErrArchived) {
		return nil
	}
	if err != nil {
		return err
	}
	start, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	var version int
	if _, err := fmt.Sscanf(string(start), `{"version":%d`, &version); err == nil && version > Version {
		return fmt.Errorf("%w: %s has format version %d", ErrVersion, name, version)
	}
	return nil
}

// manifestLoaders bounds the memory for manifests, each of which may have megabytes.
const manifestLoaders = 4

// Rehearse returns a bucket in which deletions and puts have no effect but on its listings, so that
// Prune tells what it would do.
func Rehearse(b bucket.Bucket) bucket.Bucket { return &rehearsal{b, map[string]bool{}} }

type rehearsal struct {
	bucket.Bucket
	gone map[string]bool
}

func (r *rehearsal) Put(context.Context, string, io.Reader, int64) (time.Time, error) {
	return time.Time{}, nil
}

func (r *rehearsal) Delete(_ context.Context, names ...string) error {
	for _, name := range names {
		r.gone[name] = true
	}
	return nil
}

func (r *rehearsal) List(ctx context.Context, prefix, after string, fn func(bucket.Object) error) error {
	return r.Bucket.List(ctx, prefix, after, func(o bucket.Object) error {
		if r.gone[o.Name] {
			return nil
		}
		return fn(o)
	})
}
