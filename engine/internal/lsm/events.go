package lsm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/wake"
)

// events returns a listener that logs Pebble's events and wakes the goroutines that wait for a
// flush.
func (d *DB) events() *pebble.EventListener {
	return &pebble.EventListener{
		BackgroundError: func(err error) {
			d.backgroundErrors.Add(1)
			if d.ShouldLog("") {
				d.o.Logger.Warn("store: background job failed; retrying", "err", err)
			}
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			d.noteCorrupt(i.Path, i.Details)
		},
		FlushEnd: func(i pebble.FlushInfo) {
			d.changes.Add(1)
			d.o.Logger.Debug("store: flush", "err", i.Err, "took", i.TotalDuration)
			if i.Err == nil {
				d.fs.Succeeded()
				if d.tables != nil {
					d.tables.Flushed(i)
				}
				wake.Notify(d.flushed)
			}
		},
		CompactionEnd: func(i pebble.CompactionInfo) {
			d.changes.Add(1)
			d.filesChanged()
			d.noteCompaction(i.Err)
			d.o.Logger.Debug("store: compaction", "reason", i.Reason, "from", levelSizes(i.Input),
				"to", levelSizes{i.Output}, "err", i.Err, "took", i.TotalDuration)
			if i.Err == nil {
				d.fs.Succeeded()
			}
		},
		BlobFileRewriteBegin: d.onRewriteBegin,
		BlobFileRewriteEnd:   d.onRewriteEnd,
		WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
			d.o.Logger.Warn("store: write stall", "reason", i.Reason)
		},
	}
}

// levelSizes formats the tables of a compaction for the log.
type levelSizes []pebble.LevelInfo

// LogValue implements slog.LogValuer.
func (levels levelSizes) LogValue() slog.Value {
	var parts []string
	for _, level := range levels {
		var size uint64
		for i := range level.Tables {
			size += level.Tables[i].Size
		}
		parts = append(parts, fmt.Sprintf("L%d (%d tables, %d MiB)", level.Level, len(level.Tables), size>>20))
	}
	return slog.StringValue(strings.Join(parts, " + "))
}

// rewritePause is how long blob file rewrites are suspended after one hits an unreadable file.
// Otherwise Pebble would immediately pick the same file again.
const rewritePause = time.Hour

func (d *DB) onRewriteBegin(i pebble.BlobFileRewriteInfo) {
	d.fs.BeginRewrite(d.fs.PathJoin(d.o.Dir, i.Input.DiskFileNum.String()+storefs.BlobSuffix))
}

func (d *DB) onRewriteEnd(i pebble.BlobFileRewriteInfo) {
	d.filesChanged()
	d.fs.EndRewrite()
	if i.Err == nil {
		d.fs.Succeeded()
	}
	if errors.Is(i.Err, storeerr.ErrCorrupt) {
		d.rewriteAfter.Store(wake.Nanos() + int64(rewritePause))
	} else if diskio.IsMediaError(i.Err) && d.fs.Unwritable() == nil { // storefs delays write errors
		d.rewriteAfter.Store(wake.Nanos() + int64(compactionPause))
	}
}

// RewritesPaused reports whether blob file rewrites are suspended because one has hit corruption.
func (d *DB) RewritesPaused() bool { return wake.Nanos() < d.rewriteAfter.Load() }

func (d *DB) filesChanged() {
	if d.tables != nil {
		d.tables.Changed()
	}
}

// logInterval is the minimum time between two messages about the same subject.
const logInterval = time.Minute

// logLimiter rate-limits error messages. Readers of corrupt files and Pebble's compactions may
// retry immediately and indefinitely.
type logLimiter struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// ShouldLog reports whether an error message about subject should be logged, which is at most once
// a minute.
func (d *DB) ShouldLog(subject string) bool {
	l, now := &d.logLimiter, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, ok := l.last[subject]; ok && now.Sub(last) < logInterval {
		return false
	}
	if l.last == nil {
		l.last = map[string]time.Time{}
	}
	l.last[subject] = now
	return true
}

// noteTableError logs an error of the table set. Except for corruption, a cause usually affects
// many files, so its messages share one limit.
func (d *DB) noteTableError(path string, cause tables.Cause, err error) {
	var message string
	switch cause {
	case tables.Corrupt:
		d.noteCorrupt(d.o.FS.PathJoin(d.o.Dir, d.o.FS.PathBase(path)), err)
		return
	case tables.Unreadable:
		d.readFailed(path)
		message = "store: the table reader failed to read a file; falling back to Pebble"
	case tables.Undecodable:
		message = "store: the table reader failed to decode a file; falling back to Pebble"
	case tables.Busy:
		message = "store: the table reader is out of file descriptors; raise store-open-files and ulimit -n"
	}
	if d.ShouldLog(message) {
		d.o.Logger.Warn(message, "path", path, "err", err)
	}
}

// pebbleLogger forwards Pebble's log messages. After a fatal error, neither Pebble nor the store
// modifies Pebble's files. The log holds all committed data, so the next start loses nothing.
type pebbleLogger struct{ db *DB }

func (l pebbleLogger) Infof(format string, args ...any) {
	if l.db.o.Logger.Enabled(context.Background(), slog.LevelDebug) {
		l.db.o.Logger.Debug("pebble: " + fmt.Sprintf(format, args...))
	}
}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.db.o.Logger.Warn("pebble: " + fmt.Sprintf(format, args...))
}

func (l pebbleLogger) Fatalf(format string, args ...any) {
	err := fmt.Errorf("pebble: "+format, args...)
	for _, a := range args {
		if cause, ok := a.(error); ok {
			err = fmt.Errorf("pebble: %w", cause)
		}
	}
	l.db.o.Failure.Set(err)
}
