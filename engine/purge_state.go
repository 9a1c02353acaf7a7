package engine

import (
	"encoding/json"
	"errors"
	"io"
	iofs "io/fs"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/erase"
	wal "github.com/cairndb/cairn/engine/log"
)

// purgeFile is in Pebble's directory, because it describes those files and must be replaced with
// them. Checkpoints omit it. Without it, the next purge only starts from the beginning.
const purgeFile = "purge.json"

// purgeState is the content of purgeFile. It is immutable.
type purgeState struct {
	Running   *purgeJob `json:"running,omitempty"`
	Completed *purgeJob `json:"completed,omitempty"`
}

// purgeJob is a purge of what the log has deleted before Offset, at which a segment starts.
type purgeJob struct {
	Offset Offset `json:"offset"`
	// Term identifies the history up to Offset, which a repair may replace.
	Term        string      `json:"term"`
	Time        time.Time   `json:"time"`
	Store       erase.State `json:"store"`
	StoreErased bool        `json:"store_erased"`
}

func (s *Store) purgePath() string { return s.o.FS.PathJoin(s.dir.Join(datadir.StoreDir), purgeFile) }

func (s *Store) loadPurgeState() {
	state := new(purgeState)
	f, err := s.o.FS.Open(s.purgePath())
	if err == nil {
		b, readErr := io.ReadAll(f)
		err = errors.Join(readErr, f.Close(), json.Unmarshal(b, state))
	}
	if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		s.o.Logger.Warn("store: failed to read the state of the last purge; the next one starts from the beginning", "err", err)
		state = new(purgeState)
	}
	if !s.covers(state.Completed, 0) {
		state.Completed = nil
	}
	s.purger.state.Store(state)
}

func (s *Store) savePurgeState(state purgeState) error {
	b, err := json.Marshal(state)
	if err == nil {
		err = fsutil.ReplaceFile(s.o.FS, s.purgePath(), append(b, '\n'))
	}
	if err == nil {
		s.purger.state.Store(&state)
	}
	return err
}

func (s *Store) saveRunningPurge(job purgeJob) error {
	return s.savePurgeState(purgeState{Running: &job, Completed: s.purger.state.Load().Completed})
}

// covers reports whether a job, which may be nil, erases what this log has deleted before offset.
func (s *Store) covers(job *purgeJob, offset Offset) bool {
	if job == nil || job.Offset < offset {
		return false
	}
	sameHistory := job.Offset <= s.log.End() && job.Term == s.TermBefore(job.Offset)
	atBoundary := s.log.Start() >= job.Offset ||
		slices.ContainsFunc(s.log.Segments(), func(seg wal.SegmentInfo) bool { return seg.Start == job.Offset })
	return sameHistory && atBoundary
}

// TermBefore returns the ID of the term of the record that ends at off. If the log has reached
// off, that identifies its history up to there. For the server.
func (s *Store) TermBefore(off Offset) (id string) {
	for _, t := range s.log.Terms() {
		if t.Start < off {
			id = t.ID
		}
	}
	return id
}
