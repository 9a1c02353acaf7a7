package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// targetTimeout is how long a failed target may take to recover.
	targetTimeout = 30 * time.Second
	// maxAttempts bounds the consecutive copies that fail before they are complete. Each one makes
	// the source fork and send all of its keys.
	maxAttempts = 3
	// offsetUpdateInterval is the maximum number of commands between two updates of the applied
	// offset.
	offsetUpdateInterval = 4096
)

// errSource marks data from the source that is neither an RDB file nor a command.
var errSource = errors.New("failed to read the source's replication stream")

// follower copies one primary of the source.
type follower struct {
	session     *Session
	replication *replication
	link        *link
	shard       *wire.Shard // nil unless the source is a cluster
	loader      atomic.Pointer[Loader]

	applying sync.Mutex // held by stream, except while it reads
	applier  *applier   // nil unless stream is running

	history  string // the replication ID of the copy that the target has; "" before the first
	filled   bool   // that copy has written to the target
	attempts int    // see maxAttempts
}

// run follows the source until ctx ends or an error cannot be overcome. After a failure of the
// target, the outcome of the commands in flight is unknown, so the copy starts again.
func (f *follower) run(ctx context.Context, l *Loader) error {
	for {
		f.attempts++
		err := f.follow(ctx, l)
		switch {
		case ctx.Err() != nil:
			return nil
		case isFatal(err):
			return err
		case f.attempts >= maxAttempts:
			return fmt.Errorf("the target has failed during %d copies in a row: %w", maxAttempts, err)
		}
		f.session.Log("the target has failed: %v; the copy restarts when it recovers", err)
		for deadline := time.Now().Add(targetTimeout); ; {
			if wake.Sleep(ctx, time.Second) != nil {
				return nil
			}
			if l, err = f.session.openTarget(ctx); err == nil {
				break
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("the target has been down for %v: %w", targetTimeout, err)
			}
		}
	}
}

// isFatal reports whether a new copy would fail in the same way, or would not be correct.
func isFatal(err error) bool {
	return errors.Is(err, errSource) || errors.Is(err, errSlotsMoved) || errors.Is(err, errNoStream) ||
		errors.Is(err, errSnapshots) || errors.Is(err, errSpool) || errors.Is(err, errSourceLostData) ||
		errors.As(err, new(*missingDatabase)) || errors.Is(err, compare.ErrCollision) || errors.Is(err, remote.ErrAmbiguousName)
}

// follow loads the link's copies with l until something fails, and closes l.
func (f *follower) follow(ctx context.Context, l *Loader) error {
	f.loader.Store(l)
	copies, linked := make(chan *sourceCopy), make(chan error, 1)
	// The link runs with l.ctx, so that a failure of the target also ends the link.
	go func() { linked <- f.link.run(l.ctx, copies) }()
	for c := range copies {
		if err := f.load(l, c); !errors.Is(err, errNewCopy) {
			l.cancel(err)
		}
		_ = l.awaitAll() // a failure has canceled l
		f.filled = f.filled || l.loaded.Load() > 0
	}
	if err := <-linked; err != nil {
		l.cancel(err)
	}
	return l.Close(context.Cause(ctx))
}

// reset prepares the target for the first record of a copy, or for a copy that is empty.
func (f *follower) reset(l *Loader, c *sourceCopy, empty bool) (err error) {
	if f.history != "" || f.session.Replace && slices.ContainsFunc(l.Primaries(), l.mayHaveKeys) {
		if err := f.awaitSnapshot(l.ctx, c); err != nil {
			return err
		}
	}
	if err := f.checkSourceLoss(l, c, empty); err != nil {
		return err
	}
	if f.history == "" {
		err = f.replication.emptyOnce(l)
	} else {
		f.session.Log("%s is sending a new snapshot; deleting the previous copy from the target", f.link.state().addr)
		err = f.deleteCopy(l)
	}
	if err == nil {
		f.history, f.filled = c.id, false
		l.loaded.Store(0)
	}
	return err
}

// awaitSnapshot waits until all of a copy's snapshot is in its spool. If the source is lost during
// the transfer, the data on the target may be the last copy.
func (f *follower) awaitSnapshot(ctx context.Context, c *sourceCopy) error {
	for {
		switch state := f.link.state(); {
		case state.copy != c:
			return errNewCopy
		case state.received.id != "":
			return nil
		}
		if wake.Sleep(ctx, 10*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
}

// deleteCopy deletes the data that an earlier copy of this primary has left on the target.
func (f *follower) deleteCopy(l *Loader) error {
	if f.shard != nil || l.isConfined() {
		return l.wipe(f.shard, allDatabases)
	}
	var err error
	if len(f.session.indexes) > 0 {
		err = l.flushExcept(allDatabases, f.session.indexes)
	} else {
		err = l.callAll(0, "FLUSHALL")
	}
	if err != nil {
		return err
	}
	return l.flushFunctionsExcept(f.session.libraries)
}

// load applies a copy's snapshot and then its commands. It returns only with an error.
func (f *follower) load(l *Loader, c *sourceCopy) error {
	l.failed.Store(0)
	a := &applier{l: l, live: true, shard: f.shard, ownLibraries: f.session.libraries, ownIndexes: f.session.indexes}
	a.refetcher = newRefetcher(f.session.Source, func() string { return f.link.state().addr })
	defer a.refetcher.close()
	file, err := rdb.OpenFile(c, MaxArgument)
	if err != nil {
		return readError(c, err)
	}
	var applyErr error
	empty := true
	err = liveSnapshot(l, file).Keys(func(args []string) error {
		if empty {
			if empty, applyErr = false, f.reset(l, c, false); applyErr != nil {
				return applyErr
			}
		}
		err := a.apply(args)
		applyErr = ignoreErr(err, errValueSkipped)
		return err
	})
	if applyErr != nil {
		return applyErr
	}
	in := bufio.NewReaderSize(file.Rest(), 1<<16)
	if err == nil {
		_, err = io.CopyN(io.Discard, in, int64(len(c.mark)))
	}
	if err != nil {
		return readError(c, err)
	}
	if empty {
		if err := f.reset(l, c, true); err != nil {
			return err
		}
	}
	a.dialect = dialectOf(file)
	// A replica passes on its primary's stream, which does not start with a SELECT.
	if err := a.selectDatabase(fmt.Sprint(file.StreamDB)); err != nil {
		return err
	}
	if err := l.awaitAll(); err != nil {
		return err
	}
	f.attempts = 0
	return f.stream(a, c, in)
}

// liveSnapshot reads the RDB file of a full sync, and reports its problems to l.
func liveSnapshot(l *Loader, file *rdb.File) *Snapshot {
	return &Snapshot{Name: "the snapshot", File: file, live: true, Left: &LeftOut{Chunks: l.ReplacesKeys(), replay: true, onFail: l.leftOut, onRemark: l.remark}}
}

func readError(c *sourceCopy, err error) error {
	if c.hasEnded() {
		return errNewCopy
	}
	return fmt.Errorf("%w: %w", errSource, err)
}

// framingCommands are the commands that accompany writes, including deletionCommands.
var framingCommands = []string{"SELECT", "MULTI", "EXEC"}

// recopy gives keys their current values on the source, between two commands of the stream.
func (f *follower) recopy(stale []staleKey) error {
	f.applying.Lock()
	defer f.applying.Unlock()
	if f.applier == nil {
		return errIncomplete
	}
	return f.applier.rereader.recopy(f.applier, stale)
}

// stream applies the commands after a snapshot.
func (f *follower) stream(a *applier, c *sourceCopy, in *bufio.Reader) error {
	commands := &commandReader{name: "the source", in: in, sawRESP: true}
	a.rereader = newRereader(f.session.Source, func() string { return f.link.state().addr })
	defer a.rereader.pool.Close()
	f.applying.Lock()
	defer f.applying.Unlock()
	f.applier = a
	defer func() { f.applier = nil }()
	verifier, swapped := f.session.verifier, false
	for sinceUpdate := offsetUpdateInterval; ; sinceUpdate++ {
		at := c.from + commands.offset
		update := (in.Buffered() == 0 || sinceUpdate >= offsetUpdateInterval) && !a.multi
		if update && a.rereader.postpones() { // wait for the next round only if there is no backlog
			update = in.Buffered() == 0 && at >= f.link.state().received.offset
		}
		if update {
			a.rereader.release(at)
			if err := a.rereader.refresh(a); err != nil {
				return err
			}
			outdates := swapped
			err := a.l.afterReplies(func() {
				if outdates { // SWAPDB names no keys, and moves them past a running comparison
					verifier.outdated.Store(true)
				}
				f.link.reached(c, at)
			})
			if err != nil {
				return err
			}
			sinceUpdate, swapped = 0, false
		}
		f.applying.Unlock()
		args, err := commands.next()
		f.applying.Lock()
		if err != nil {
			return readError(c, err)
		}
		if len(args) == 3 && strings.EqualFold(args[0], "REPLCONF") && strings.EqualFold(args[1], "GETACK") {
			f.link.ackRequested.Store(true)
		} else if !slices.Contains(framingCommands, args[0]) && !hasOption(nonDataCommands, args[0]) {
			f.observe(args)
			swapped = swapped || verifier != nil && strings.EqualFold(args[0], "SWAPDB")
		}
		if err := a.apply(args); err != nil {
			return err
		}
	}
}

// observe records a write of the replication stream, before it is applied.
func (f *follower) observe(args []string) {
	s, idx := f.session, keysOf(args)
	selected := len(idx) == 0
	for _, i := range idx {
		if s.Scope.Selects(args[i]) {
			if selected = true; s.verifier != nil {
				s.verifier.sourceWrote(args[i])
			}
		}
	}
	if slices.Contains(deletionCommands, args[0]) {
		s.noteDeletion(selected)
	} else if selected {
		s.noteWrite()
	}
}
