package replication

import (
	"context"
	"errors"
	"strings"

	"github.com/cairndb/cairn/engine"
)

var errMayNotReopen = errors.New("replication: the store is too damaged to be reopened; only a whole copy can repair it")

// scrubStore verifies those of Pebble's files whose names have a prefix. It stops at the first
// error other than tolerated.
func scrubStore(ctx context.Context, store *engine.Store, prefix string, tolerated error) error {
	files, err := store.ScrubFiles("")
	for i := 0; i < len(files) && err == nil; i++ {
		if !strings.HasPrefix(files[i].Name, "store/"+prefix) {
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
	err := scrubStore(ctx, store, "", engine.ErrCorrupt)
	if err == nil && store.MayFailToReopen() {
		return errMayNotReopen
	}
	return err
}

// mayFailToReopen is a quick checkReopens for a rewind, which must not wait for a read of all data.
func mayFailToReopen(ctx context.Context, store *engine.Store) bool {
	for _, prefix := range []string{"MANIFEST", "OPTIONS"} {
		_ = scrubStore(ctx, store, prefix, engine.ErrCorrupt) // the store records any damage
	}
	return store.MayFailToReopen()
}
