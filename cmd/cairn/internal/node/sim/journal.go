package sim

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// journal is the merged log of a simulation, in the order of events.
type journal struct {
	start time.Time

	mu    sync.Mutex
	lines []line
}

type line struct {
	at           time.Duration
	source, text string
}

func (j *journal) add(source, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, line{time.Since(j.start), source, text})
}

// text returns the lines of one source, or of all if source is empty.
func (j *journal) text(source string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var b strings.Builder
	for _, l := range j.lines {
		if source == "" || l.source == source {
			fmt.Fprintf(&b, "%8.4f %s %s", l.at.Seconds(), l.source, l.text)
		}
	}
	return b.String()
}

// logger returns a logger for one source. It discards its output once alive is done.
func (j *journal) logger(alive context.Context, source string) *slog.Logger {
	return slog.New(slog.NewTextHandler(journalWriter{alive, j, source}, &slog.HandlerOptions{
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	}))
}

type journalWriter struct {
	alive   context.Context
	journal *journal
	source  string
}

func (w journalWriter) Write(b []byte) (int, error) {
	if w.alive.Err() == nil {
		w.journal.add(w.source, string(b))
	}
	return len(b), nil
}
