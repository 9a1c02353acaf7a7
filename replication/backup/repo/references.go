package repo

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// manifestLoaders limits concurrent manifest reads, because each manifest may take megabytes of
// memory.
const manifestLoaders = 4

// references holds the objects that a set of manifests refers to.
type references struct {
	mu      sync.Mutex
	read    map[string]bool // the names of the manifests
	data    map[dataKey]bool
	parents map[string]SnapshotRef // by the name of each parent, its child
}

// dataKey is the compact form of a data object's name.
type dataKey [(sumDigits + runDigits) / 2]byte

func dataKeyOf(name string) (k dataKey, ok bool) {
	sum, run, err := ParseDataKey(name)
	if err != nil {
		return k, false
	}
	_, err = hex.Decode(k[copy(k[:], sum[:]):], []byte(run))
	return k, err == nil
}

// retainedReferences reads the listed manifests that are not garbage. It skips corrupt ones, which
// prevent only the deletion of file data; see addUnread.
func retainedReferences(ctx context.Context, b bucket.Bucket, l *Listing, garbage map[string]bool) (*references, error) {
	r := &references{read: map[string]bool{}, data: map[dataKey]bool{}, parents: map[string]SnapshotRef{}}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(manifestLoaders)
	for i := range l.Snapshots {
		if name := l.Snapshots[i].Name(); !garbage[name] {
			g.Go(func() error {
				if err := r.add(ctx, b, name); !errors.Is(err, ErrCorrupt) {
					return err
				}
				return nil
			})
		}
	}
	return r, g.Wait()
}

// addUnread lists the manifests again, and adds the remaining ones. Only garbage may be missing.
func (r *references) addUnread(ctx context.Context, b bucket.Bucket, garbage map[string]bool) error {
	return b.List(ctx, snapshotDir, "", func(o bucket.Object) error {
		if _, err := ParseSnapshot(o.Name); err != nil {
			return checkStray(ctx, b, o.Name)
		}
		if r.read[o.Name] {
			return nil
		}
		if err := r.add(ctx, b, o.Name); !garbage[o.Name] || !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
		return nil
	})
}

func (r *references) add(ctx context.Context, b bucket.Bucket, manifest string) error {
	s, err := Get[Snapshot](ctx, b, manifest)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.read[manifest] = true
	if _, err := ParseSnapshot(s.Parent); err == nil {
		r.parents[s.Parent] = s.Ref()
	}
	for i := range s.Files {
		if k, ok := dataKeyOf(s.Files[i].Key); ok {
			r.data[k] = true
		}
	}
	return nil
}

// checkStray returns ErrVersion if an unrecognized object among the manifests has a newer format,
// since it may need data that nothing else references. Anything else, such as a file manager's
// Thumbs.db, is ignored.
func checkStray(ctx context.Context, b bucket.Bucket, name string) error {
	r, err := bucket.GetConfirmed(ctx, b, name, 0, 32)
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
