package repo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/internal/timescale"
	"github.com/cairndb/cairn/replication/backup/bucket"
)

// PruneResult summarizes the objects that Prune deleted.
type PruneResult struct {
	Objects int
	Bytes   int64 // bytes of file data
	// UploadsUnchecked is the reason why incomplete uploads could not be removed, or empty. They
	// consume storage, but no restore depends on them.
	UploadsUnchecked string
	// Unusable describes a snapshot because of which expired objects were retained, or is empty.
	Unusable string
}

const deleteBatch = 1000

// horizonTimeout is how long Prune tries to write the horizon to full storage before it deletes
// objects to free space.
const horizonTimeout = 10 * time.Second

// Prune deletes the objects that are older than keep and not needed to restore any later time; see
// Garbage. It may run concurrently with backups, restores and other calls to Prune. If keep is
// ConfiguredRetention, the nodes' setting is used. Unless cluster is empty, the bucket must belong
// to that cluster.
func Prune(ctx context.Context, b bucket.Bucket, cluster string, keep time.Duration, now time.Time) (*PruneResult, error) {
	w, err := planPrune(ctx, b, cluster, keep, now)
	if err != nil {
		return nil, fmt.Errorf("nothing was deleted: %w", err)
	}
	l, p := w.listing, &PruneResult{Unusable: w.unusable}
	// The horizon must not advance on storage that rejects deletions, so delete one object before
	// writing it.
	probe := w.takeProbe(l)
	if err := p.remove(ctx, b, probe); err != nil {
		return nil, fmt.Errorf("nothing was deleted: %w", err)
	}
	if len(probe) == 0 {
		w.Then = nil // only older horizons, which remain until there is a new one
	}
	horizonWritten := len(probe) == 0 || slices.ContainsFunc(l.Horizons, func(h *Horizon) bool { return h.Wall == w.Horizon.Wall })
	if !horizonWritten {
		try, cancel := context.WithTimeout(ctx, horizonTimeout)
		err := Put(try, b, &w.Horizon)
		cancel()
		if horizonWritten = err == nil; err != nil && !errors.Is(err, bucket.ErrFull) {
			return nil, err
		}
	}
	if err := p.remove(ctx, b, w.First); err != nil {
		return p, err
	}
	// These steps are independent. Storage may reject even the deletion of a head that has reached
	// its version limit, which must not retain everything else.
	before := l.clock(now).Add(-timescale.Period(GracePeriod))
	err = cmp.Or(p.remove(ctx, b, w.Then), p.pruneData(ctx, b, w, before), p.remove(ctx, b, l.supersededHeads(before)), p.sweep(ctx, b, before))
	if err == nil && !horizonWritten {
		err = Put(ctx, b, &w.Horizon) // there is space for it now
	}
	return p, err
}

// prunePlan is a set of objects for which there is evidence that no backup needs them.
type prunePlan struct {
	*GarbageSet
	listing   *Listing
	garbage   map[string]bool // the names in the set
	manifests *references     // the retained ones
	unusable  string          // see PruneResult
}

func planPrune(ctx context.Context, b bucket.Bucket, cluster string, keep time.Duration, now time.Time) (*prunePlan, error) {
	l, err := Load(ctx, b)
	if err != nil {
		return nil, err
	}
	if cluster != "" && l.Identity.Cluster != cluster {
		return nil, fmt.Errorf("%s holds the backups of another cluster", b)
	}
	if keep == ConfiguredRetention {
		keep = l.retention()
	}
	p := &prunePlan{listing: l}
	if p.GarbageSet, p.unusable, err = verifiedGarbage(ctx, b, l, keep, now); err != nil {
		return nil, err
	}
	p.garbage = p.names()
	if p.manifests, err = retainedReferences(ctx, b, l, p.garbage); err != nil {
		return nil, err
	}
	return p, p.checkEvidence(ctx, b)
}

// sweep removes incomplete uploads, if the storage allows that.
func (p *PruneResult) sweep(ctx context.Context, b bucket.Bucket, before time.Time) error {
	n, err := bucket.Sweep(ctx, b, before)
	p.Objects += n
	if errors.Is(err, bucket.ErrDenied) || errors.Is(err, bucket.ErrRejected) || errors.Is(err, errors.ErrUnsupported) {
		p.UploadsUnchecked, err = err.Error(), nil
	}
	return err
}

// takeProbe removes one object from the set and returns it, or returns nothing if only horizons
// remain. It prefers the newest manifest: storage with a minimum retention period protects it the
// longest, and older snapshots can restore the same points in time until the horizon is written.
func (w *GarbageSet) takeProbe(l *Listing) []string {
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
		probe = slices.IndexFunc(w.Then, func(name string) bool { return !strings.HasPrefix(name, prunedDir) })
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

// ConfiguredRetention selects the retention period that the nodes have recorded in their heads.
const ConfiguredRetention time.Duration = -1

// defaultKeep is the retention period if no head specifies one.
const defaultKeep = 30 * 24 * time.Hour

// retention returns the longest retention period recorded in the heads.
func (l *Listing) retention() time.Duration {
	keep := time.Duration(0)
	for _, h := range l.Heads {
		keep = max(keep, time.Duration(h.Keep)*time.Second)
	}
	return cmp.Or(keep, defaultKeep)
}

func (p *PruneResult) remove(ctx context.Context, b bucket.Bucket, names []string) error {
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

// pruneData deletes file data that no manifest references and that was uploaded before the given
// time, and likewise its markers. A snapshot in progress may reference newer objects, and those of
// its predecessor.
func (p *PruneResult) pruneData(ctx context.Context, b bucket.Bucket, plan *prunePlan, before time.Time) error {
	if plan.Horizon.Wall == 0 {
		return nil // the listing shows no restorable time, so it is no evidence of what restores need
	}
	if err := plan.manifests.addUnread(ctx, b, plan.garbage); err != nil {
		return fmt.Errorf("skipped deleting file data: %w", err)
	}
	unlisted := plan.unlistedManifests()
	var names []string
	err := b.List(ctx, dataDir, "", func(o bucket.Object) error {
		key, ok := dataKeyOf(strings.TrimSuffix(o.Name, markerSuffix))
		put := o.Time.UnixMilli()
		mayBeNeeded := plan.manifests.data[key] || slices.ContainsFunc(unlisted, func(s span) bool { return s.from <= put && put <= s.to })
		if !ok || mayBeNeeded || !o.Time.Before(before) {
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

// DryRun wraps b so that writes are discarded and deletions only hide objects from listings. Prune
// then reports what it would delete.
func DryRun(b bucket.Bucket) bucket.Bucket { return &dryRunBucket{b, map[string]bool{}} }

type dryRunBucket struct {
	bucket.Bucket
	gone map[string]bool
}

func (r *dryRunBucket) Put(context.Context, string, io.Reader, int64) (time.Time, error) {
	return time.Time{}, nil
}

func (r *dryRunBucket) Delete(_ context.Context, names ...string) error {
	for _, name := range names {
		r.gone[name] = true
	}
	return nil
}

func (r *dryRunBucket) List(ctx context.Context, prefix, after string, fn func(bucket.Object) error) error {
	return r.Bucket.List(ctx, prefix, after, func(o bucket.Object) error {
		if r.gone[o.Name] {
			return nil
		}
		return fn(o)
	})
}
