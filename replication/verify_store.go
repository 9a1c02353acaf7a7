package replication

import (
	"context"
	"errors"
	"strings"

	"github.com/cairndb/cairn/engine"
)

var errMayNotReopen = errors.New("replication: the store is too damaged to be reopened; only a whole copy can repair it")

// scrubStore verifies Pebble's files. It stops at the first error other than tolerated.
func scrubStore(ctx context.Context, store *engine.Store, tolerated error) error {
	files, err := store.ScrubFiles("")
	for i := 0; i < len(files) && err == nil; i++ {
		if !strings.HasPrefix(files[i].Name, "store/") {
			continue
		}
		if err = store.Scrub(ctx, files[i].Name, nil); errors.Is(err, tolerated) {
			err = nil
		}
	}
	return err
}

// checkReopens must succeed before a store is closed to have ranges replaced. Caches can hide damage
// that would keep it from opening again, and it may have the only intact copy of other slots.
func checkReopens(ctx context.Context, store *engine.Store) error {
	err := scrubStore(ctx, store, engine.ErrCorrupt)
	if err == nil && store.MayFailToReopen() {
		return errMayNotReopen
	}
	return err
}
