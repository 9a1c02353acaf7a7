package backup

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	iofs "io/fs"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/internal/timescale"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// These files in DIR/backup explain why the node's history differs from one in the bucket.
const (
	// restoredFile marks a directory that a restore created. It holds restoredMark until the
	// node's first start, and then the time of that start in Unix milliseconds.
	restoredFile = "restored"
	restoredMark = "restored\n"
	// replicaFile marks a standalone node that has been a replica since it last archived.
	replicaFile = "replica"
)

const (
	// checkRounds is the number of log intervals between two checks for conflicts.
	checkRounds = 3
	// reloadInterval bounds how long the result of a check is reused while no head changes.
	reloadInterval = time.Hour
)

// conflictWatcher checks whether the bucket has another history of the line that this node
// archives. See repo.Conflict.
type conflictWatcher struct {
	m        *Manager
	rounds   chan archivedTerm
	conflict atomic.Pointer[repo.Conflict]
	// unfilled is set if the last check has found a hole that no member has filled.
	unfilled atomic.Bool

	// The remaining fields belong to the watcher's goroutine.
	fingerprint uint64
	loaded      time.Time
	holesOf     archivedTerm // the subject of the last checkHoles
	holesLoaded time.Time
}

// archivedTerm describes an archiver round that has just written a head.
type archivedTerm struct {
	line, node, term string
	// previous is the last term of this history that the archiver found in the bucket, and
	// previousWall is the time of its head.
	previous     string
	previousWall int64
	holeEnd      uint64 // of the last hole in the head, or 0
}

// notify schedules a check. It does not block.
func (w *conflictWatcher) notify(t archivedTerm) {
	select {
	case w.rounds <- t:
	default:
	}
}

func (w *conflictWatcher) run() {
	w.m.recordResult(taskConflicts, w.recordFirstStart())
	var checked time.Time
	var last archivedTerm
	for {
		select {
		case <-w.m.work.Done():
			return
		case t := <-w.rounds:
			if t == last && time.Since(checked) < checkRounds*w.m.o.Settings().LogInterval {
				continue
			}
			checked, last = time.Now(), t
			w.m.recordResult(taskConflicts, errors.Join(w.check(w.m.work, t), w.checkHoles(w.m.work, t)))
		}
	}
}

func (w *conflictWatcher) recordFirstStart() error {
	text, err := w.m.stateDir.read(restoredFile)
	if err != nil || text != restoredMark {
		return err
	}
	return w.m.stateDir.write(restoredFile, strconv.FormatInt(w.m.now(), 10)+"\n")
}

// check looks for a conflict. It costs two listings, unless another node has written a head or a
// resolution was added.
func (w *conflictWatcher) check(ctx context.Context, t archivedTerm) error {
	fingerprint, others, err := w.listOthers(ctx, t)
	if err != nil || fingerprint == w.fingerprint && time.Since(w.loaded) < timescale.Period(reloadInterval) {
		return err
	}
	var found *repo.Conflict
	if others > 0 {
		if found, err = w.findConflict(ctx, t); err != nil {
			return err
		}
	}
	switch before := w.conflict.Swap(found); {
	case before == nil && found != nil:
		w.m.log.Error("backup: conflicting histories; restores need --branch until `cairn backup resolve` is run", "conflict", found.Summary())
	case before != nil && found == nil:
		w.m.log.Info("backup: the conflict between histories is resolved")
	}
	w.fingerprint, w.loaded = fingerprint, time.Now()
	return errors.Join(w.m.stateDir.remove(restoredFile), w.m.stateDir.remove(replicaFile))
}

// listOthers counts the line's resolutions and the heads of other terms, and hashes their listing.
func (w *conflictWatcher) listOthers(ctx context.Context, t archivedTerm) (fingerprint uint64, count int, err error) {
	hash, known := fnv.New64a(), w.conflict.Load() != nil
	fmt.Fprint(hash, t.term, known)
	for _, prefix := range []string{repo.HeadDir(t.line), repo.ResolutionDir(t.line)} {
		err := w.m.b.List(ctx, prefix, "", func(o bucket.Object) error {
			if strings.HasPrefix(o.Name, prefix+t.term) {
				return nil
			}
			count++
			fmt.Fprint(hash, o.Name)
			if !known { // further writes cannot end a conflict
				fmt.Fprint(hash, o.Time.UnixNano())
			}
			return nil
		})
		if err != nil {
			return 0, 0, err
		}
	}
	return hash.Sum64(), count, nil
}

// findConflict returns the line's conflict, after it has dismissed the histories that this node is
// known to replace.
func (w *conflictWatcher) findConflict(ctx context.Context, t archivedTerm) (*repo.Conflict, error) {
	replaces, err := w.replaces(t)
	if err != nil {
		return nil, err
	}
	for {
		l, err := repo.LoadLine(ctx, w.m.b, t.line)
		if err != nil {
			return nil, err
		}
		found := repo.Conflicts(l)
		if len(found) == 0 {
			return nil, nil
		}
		if replaces == nil {
			return found[0], nil
		}
		if dismissed, err := repo.Dismiss(ctx, w.m.b, l, t.term, replaces); err != nil || !dismissed {
			return found[0], err
		}
		replaces = nil
	}
}

// replaces returns a predicate for the histories that this node intentionally replaces, or nil if
// there are none.
func (w *conflictWatcher) replaces(t archivedTerm) (func(repo.Branch, bool) bool, error) {
	restored, err := w.m.stateDir.read(restoredFile)
	if err != nil {
		return nil, err
	}
	if started, err := strconv.ParseInt(strings.TrimSpace(restored), 10, 64); err == nil {
		// By restoring, the operator chose this state over every history that had ended before the
		// node's first start.
		started += w.m.archive.skew.Load() + clockError
		return func(other repo.Branch, _ bool) bool { return other.To.UnixMilli() <= started }, nil
	}
	if replica, err := w.m.stateDir.read(replicaFile); err != nil || replica == "" {
		return nil, err
	}
	// A failover, for example by Sentinel, has discarded this node's last writes as a primary: the
	// tail of the last shared term, and the terms that it started before it was demoted.
	return func(other repo.Branch, related bool) bool {
		cutOff := other.Term == t.previous || t.previous != "" && other.To.UnixMilli() >= t.previousWall
		return related && cutOff && other.Node == t.node
	}, nil
}

// markReplica creates replicaFile.
func (f *stateDir) markReplica() error {
	if text, err := f.read(replicaFile); err != nil || text != "" {
		return err
	}
	return f.write(replicaFile, "replica\n")
}

// remove deletes a file durably, if it exists.
func (f *stateDir) remove(name string) error {
	if _, err := f.fs.Stat(f.path(name)); errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	if err := f.fs.Remove(f.path(name)); err != nil {
		return err
	}
	return fsutil.SyncDir(f.fs, f.dir)
}
