// Package logging writes the server's log: lines of key=value with Redis's level names, to standard
// output or a file, and optionally to syslog.
package logging

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"sync"

	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server/config"
)

// Log is an open log and its destinations.
type Log struct {
	*slog.Logger
	level  slog.LevelVar
	file   *logFile      // nil for standard output
	syslog *syslogWriter // nil unless enabled
}

// Open opens the configured log, and tracks changes to loglevel. Lines reach the log file or stdout
// through the writer that wrap returns for it.
func Open(conf *config.Config, stdout io.Writer, wrap func(io.Writer) io.Writer) (*Log, error) {
	l := &Log{}
	w := stdout
	if path := conf.LogFile(); path != "" {
		l.file = &logFile{path: path}
		if err := l.file.reopen(); err != nil {
			return nil, fmt.Errorf("log file: %w", err)
		}
		w = l.file
	}
	w = wrap(w)
	var syslogErr error
	if ident, facility, enabled := conf.Syslog(); enabled {
		l.syslog, syslogErr = newSyslogWriter("", ident, facility)
		w = io.MultiWriter(l.syslog, w) // first, so that it gets the line even if the disk is full
	}
	l.level.Set(conf.LogLevel())
	conf.OnChange([]string{"loglevel"}, func() error {
		l.level.Set(conf.LogLevel())
		return nil
	})
	l.Logger = slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: &l.level, ReplaceAttr: formatAttr}))
	if syslogErr != nil {
		l.Warn("failed to connect to syslog; retrying with each message", "err", syslogErr)
	}
	return l, nil
}

// formatAttr renders levels with Redis's names, and errors without their stack traces.
func formatAttr(groups []string, a slog.Attr) slog.Attr {
	if err, ok := a.Value.Any().(error); ok {
		return slog.String(a.Key, err.Error())
	}
	if a.Key != slog.LevelKey || len(groups) > 0 {
		return a
	}
	level, _ := a.Value.Any().(slog.Level)
	name := "error"
	switch {
	case level < slog.LevelInfo:
		name = "debug"
	case level < notice.Level:
		name = "verbose"
	case level < slog.LevelWarn:
		name = "notice"
	case level < slog.LevelError:
		name = "warning"
	}
	return slog.String(a.Key, name)
}

// Reopen reopens the log file by name, for log rotation.
func (l *Log) Reopen() {
	if l.file == nil {
		return
	}
	if err := l.file.reopen(); err != nil {
		l.Warn("failed to reopen the log file; still writing to the old one", "err", err)
	}
}

// CaptureCrashes copies the runtime's crash reports to the log file, if there is one, for a process
// without standard error.
func (l *Log) CaptureCrashes() error {
	if l.file == nil {
		return nil
	}
	return l.file.captureCrashes()
}

// Close flushes the lines that wait for syslog, and closes the log file.
func (l *Log) Close() {
	if l.syslog != nil {
		l.syslog.close()
	}
	if l.file != nil {
		l.file.close()
	}
}

// logFile is a file that can be reopened concurrently with writes.
type logFile struct {
	path    string
	mu      sync.Mutex
	f       *os.File
	opened  os.FileInfo // identifies f
	crashes bool        // see Log.CaptureCrashes
}

// Write appends to the file that has the configured path now. Redis opens its log for each message,
// so rotation rules that were written for it send no signal.
func (l *logFile) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if current, err := os.Stat(l.path); err != nil || !os.SameFile(current, l.opened) {
		_ = l.reopenLocked() // the old file is better than none, and the next line tries again
	}
	return l.f.Write(p)
}

func (l *logFile) reopen() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reopenLocked()
}

func (l *logFile) reopenLocked() error {
	f, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	opened, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	if l.f != nil {
		_ = l.f.Close() // writes are unbuffered
	}
	l.f, l.opened = f, opened
	if l.crashes {
		return debug.SetCrashOutput(f, debug.CrashOptions{})
	}
	return nil
}

func (l *logFile) captureCrashes() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.crashes = true
	return debug.SetCrashOutput(l.f, debug.CrashOptions{})
}

func (l *logFile) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.f.Close()
}
