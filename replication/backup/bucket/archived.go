package bucket

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
)

// ErrArchived means that an object is in an archive storage class, and cannot be read until the
// storage has been asked to restore it.
var ErrArchived = errors.New("the object is archived, and must be restored in the storage before it can be read")

// onlineClasses are the storage classes whose objects can always be read.
var onlineClasses = map[string]bool{
	"": true, "STANDARD": true, "STANDARD_IA": true, "ONEZONE_IA": true, "REDUCED_REDUNDANCY": true,
	"GLACIER_IR": true, "EXPRESS_ONEZONE": true, "NEARLINE": true, "COLDLINE": true,
}

// MayBeArchived reports whether the object's storage class may make it unreadable.
func (o Object) MayBeArchived() bool { return !onlineClasses[strings.ToUpper(o.Class)] }

// probeRequests is the number of objects that FindArchived probes concurrently.
const probeRequests = 16

// FindArchived returns an ErrArchived for each of the objects that cannot be read now, by name. The
// storage class alone does not show whether an object is readable: an archived object may have a
// restored copy, and an INTELLIGENT_TIERING object may or may not be archived. FindArchived
// therefore reads one byte of each object for which MayBeArchived is true.
func FindArchived(ctx context.Context, b Bucket, objects []Object) (map[string]error, error) {
	var mu sync.Mutex
	archived := map[string]error{}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(probeRequests)
	for _, o := range objects {
		if !o.MayBeArchived() {
			continue
		}
		g.Go(func() error {
			r, err := b.Get(ctx, o.Name, 0, 1)
			switch {
			case err == nil:
				return r.Close()
			case errors.Is(err, ErrArchived):
				mu.Lock()
				defer mu.Unlock()
				archived[o.Name] = fmt.Errorf("%w (storage class %q)", ErrArchived, o.Class)
			case !errors.Is(err, ErrNotFound):
				return err
			}
			return nil
		})
	}
	return archived, g.Wait()
}
