package engine

import (
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/offline"
	wal "github.com/cairndb/cairn/engine/log"
)

// LogRepair is a plan to recover a store by discarding part of its log. See PlanLogRepair.
type LogRepair struct {
	// Damage is the error that would prevent a start, or that makes part of the log unreadable. It
	// is nil if the log is intact and needs no repair.
	Damage error
	// Applied is the store's applied offset. The store needs every record from this offset onwards,
	// and none before it.
	Applied Offset
	// Reach is the offset up to which the store may contain partially applied writes. If the
	// repaired log ends before it, the store may be inconsistent; run Check to find out.
	Reach Offset
	// Log describes the repaired log from Applied on. It is nil if the log is intact.
	Log *wal.Repair

	store *offline.Store
	lock  io.Closer
}

// PlanLogRepair determines how much of the log of a store that is not open can be preserved. It
// modifies nothing, and holds the directory's lock until Close.
func PlanLogRepair(dir string, o Options) (p *LogRepair, err error) {
	o.ReadOnly = true
	if err := o.ensureDefaults(); err != nil {
		return nil, err
	}
	p = &LogRepair{store: o.offline(datadir.Dir{FS: o.FS, Path: dir})}
	if p.lock, err = p.store.Dir.OpenReadOnly(); err != nil {
		return nil, err
	}
	if err := p.plan(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func (p *LogRepair) plan() (err error) {
	if p.Applied, p.Reach, err = p.store.Offsets(); err != nil {
		return err
	}
	p.Damage = p.store.CheckLog(p.Applied)
	if p.Damage == nil {
		return nil
	}
	if errors.Is(p.Damage, wal.ErrDropped) {
		// The store is older than the log. If a corrupt MANIFEST is the cause, the repair would
		// discard an intact log, and the next start the tables that the MANIFEST hides.
		if err := lsm.VerifyManifest(p.store.Dir.FS, p.store.Dir.Join(datadir.StoreDir)); err != nil {
			return err
		}
	}
	p.Log, err = wal.PlanRepair(p.store.Dir.FS, p.store.Dir.Join(datadir.LogDir), p.Applied)
	return err
}

// Apply replaces the log with the repaired one. It returns the directory in which the old files are
// preserved.
func (p *LogRepair) Apply() (kept string, err error) {
	if err := p.store.Dir.MarkLogRepaired(); err != nil {
		return "", err
	}
	kept = p.store.Dir.Join(datadir.DamagedLogPrefix + p.store.Now().UTC().Format("20060102T150405"))
	return kept, p.Log.Apply(kept)
}

// Close unlocks the data directory.
func (p *LogRepair) Close() error { return p.lock.Close() }

// NeedsLogRepair reports whether Open has failed because records that the store needs are corrupt
// or missing. It is false for a store that is older than its log, because a truncated MANIFEST can
// be the cause of that. For the server.
func NeedsLogRepair(err error) bool {
	return errors.Is(err, wal.ErrCorrupt) || errors.Is(err, wal.ErrBeyondEnd)
}

// ApplyUnattended is like Apply, but keeps the log before Applied. To bound its disk space, it
// preserves only the segments with lost records, and those only for the last few repairs.
// For the server.
func (p *LogRepair) ApplyUnattended() (kept string, err error) {
	if p.Log == nil || !p.Log.Continues() {
		return "", fmt.Errorf("engine: the log does not contain the store's offset %d", p.Applied)
	}
	dir := p.store.Dir
	if kept, err = dir.NextCutLogDir(); err != nil {
		return "", err
	}
	if err := dir.MarkLogRepaired(); err != nil {
		return "", err
	}
	if err := p.Log.ApplyKeepingLost(kept); err != nil {
		return "", err
	}
	if p.Log.Lost.End <= p.Log.End {
		if err := wal.MarkRedundant(dir.FS, kept); err != nil {
			return "", err
		}
	}
	return kept, dir.PruneCutLogDirs()
}

// UnreplacedLogCuts returns the directories of the automatic log repairs of the store in dir that
// may hold the only copy of a write. A purge keeps them. For the server.
func UnreplacedLogCuts(dir string, fs vfs.FS) ([]string, error) {
	paths, err := datadir.Dir{FS: fs, Path: dir}.CutLogDirs()
	return slices.DeleteFunc(paths, func(path string) bool { return wal.IsRedundant(fs, path) }), err
}

// redundantLogCuts returns the directories of automatic log repairs whose records the log has had
// since.
func (s *Store) redundantLogCuts() ([]string, error) {
	paths, err := s.dir.CutLogDirs()
	return slices.DeleteFunc(paths, func(path string) bool {
		// The server marks the directory before it forgets the cut, so one of the checks sees it.
		if c, err := wal.ReadCut(s.o.FS, path); err == nil {
			if regained, _, _ := c.Compare(s.log); regained {
				return false
			}
		}
		return !wal.IsRedundant(s.o.FS, path)
	}), err
}

// LogCuts returns the parts that repairs have removed from the log of the store in dir, unless they
// have been forgotten. After an error, it returns the readable ones. For the server.
func LogCuts(dir string, fs vfs.FS) (cuts []*wal.Cut, err error) {
	names, err := fs.List(dir)
	for _, name := range names {
		if !strings.HasPrefix(name, datadir.DamagedLogPrefix) {
			continue
		}
		if c, readErr := wal.ReadCut(fs, fs.PathJoin(dir, name)); readErr == nil {
			cuts = append(cuts, c)
		} else if !errors.Is(readErr, iofs.ErrNotExist) {
			err = errors.Join(err, readErr)
		}
	}
	return cuts, err
}

// AheadOfLog reports whether the store contains parts of writes that its log has lost. Nothing
// shows which keys they affect, so a replica in this state needs a full sync. A repair term ends
// the state. For the server.
func (s *Store) AheadOfLog() bool { return s.deltas.unlogged.reach.Load() > s.log.End() }
