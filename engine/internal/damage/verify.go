package damage

import (
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/wake"
)

// mediaErrorPause is how long an I/O error must persist to count as damage.
const mediaErrorPause = 500 * time.Millisecond

// finding is the result of reading a file.
type finding struct {
	file
	cause error // nil if the file is intact
	slots []SlotRange
	pos   int64 // in a log segment: see wal.SegmentInfo.Verify
}

// read verifies a file on the disk. An error means that the result is unknown.
func (t *Tracker) read(ctx context.Context, f file, pace func(context.Context, int) error) (finding, error) {
	found, lost := finding{file: f}, []tables.KeyRange{tables.AllKeys}
	o := diskio.SequentialOptions{Uncached: true, Limit: f.Size, Pace: pace}
	r, err := diskio.OpenSequential(ctx, t.dir.FS, t.dir.Join(f.name()), o)
	if err == nil {
		defer r.Close()
		switch {
		case f.dir == datadir.LogDir:
			found.pos, found.cause = f.segment.Verify(r)
		case r.Size() < f.Size || r.Size() > f.Size && !strings.HasPrefix(f.Name, storefs.ManifestPrefix):
			found.cause = fmt.Errorf("its size is %d bytes, expected %d", r.Size(), f.Size)
		default:
			lost, found.cause = lsm.VerifyContents(t.dir.FS, f.Name, r)
		}
		err = r.Err()
	}
	if diskio.IsMediaError(err) || errors.Is(err, iofs.ErrNotExist) {
		found.cause = err
	} else if err != nil {
		return finding{}, fmt.Errorf("engine: verifying %s: %w", f.name(), err)
	}
	if found.cause != nil && f.dir == datadir.StoreDir {
		found.slots = commonSlots(lost, f.Keys)
	}
	return found, nil
}

// untilClosed returns a context that Close also cancels.
func (t *Tracker) untilClosed(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(t.ctx, func() { cancel(storeerr.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Scrub implements engine.Store.Scrub.
func (t *Tracker) Scrub(ctx context.Context, name string, pace func(context.Context, int) error) error {
	ctx, release := t.untilClosed(ctx)
	defer release()
	var found finding
	f, live, err := t.lookup(name)
	if live && t.ctx.Err() == nil {
		found, err = t.read(ctx, f, pace)
	}
	switch {
	case t.ctx.Err() != nil:
		return storeerr.ErrClosed
	case err != nil:
		return err
	case found.cause != nil || t.entry(name) != nil:
		return t.Confirm(ctx, name)
	case live && f.dir == datadir.LogDir && f.segment.End == t.o.Log.Written() && t.acquire(ctx) == nil:
		// Only a busy log replaces its state file regularly. The log retries after an error.
		defer t.release()
		_ = t.o.Log.RewriteState()
	}
	return nil
}

// Confirm reads a suspected file from the disk at full speed, and records the result. It returns
// ErrCorrupt if the file is damaged, and nil if it is intact or obsolete.
func (t *Tracker) Confirm(ctx context.Context, name string) error {
	ctx, release := t.untilClosed(ctx)
	defer release()
	if err := t.acquire(ctx); err != nil {
		return err
	}
	defer t.release()
	found, live, err := t.examine(ctx, name)
	if err != nil {
		return err
	}
	defer t.save()
	if live && found.dir == datadir.LogDir {
		t.o.Log.SetVerified(found.segment, found.pos, found.cause)
	}
	if !live || found.cause == nil {
		// The first read may have hit a bad page in the cache. The pages of a damaged file are
		// kept, because they may be its last good copy.
		if live {
			diskio.Evict(t.dir.FS, t.dir.Join(name))
		}
		t.forget(name)
		return nil
	}
	err = lsm.CorruptFileError(found.Name, found.cause)
	t.o.DB.CountCorrupt(t.dir.Join(name))
	t.record(found)
	if found.discard != nil {
		found.discard(err)
	}
	return err
}

// examine reads a file, and reports whether it was live throughout.
func (t *Tracker) examine(ctx context.Context, name string) (found finding, live bool, err error) {
	f, live, err := t.lookup(name)
	if !live || err != nil {
		return found, false, err
	}
	if found, err = t.read(ctx, f, nil); diskio.IsMediaError(found.cause) && t.entry(name) == nil {
		wake.Sleep(ctx, mediaErrorPause)
		found, err = t.read(ctx, f, nil)
	}
	if err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return found, false, err
	}
	obsolete, err := t.obsolete(&f)
	return found, !obsolete, err
}
