package acl

import (
	"slices"
	"sync"
	"time"
)

// Log records recently denied requests and logins. Similar entries within a minute of each other
// are merged. The zero value is ready for use.
type Log struct {
	mu      sync.Mutex
	entries []Entry // newest first
	last    int64
}

// Entry is an entry of ACL LOG.
type Entry struct {
	ID, Count        int64
	Reason           Reason
	Context          string // "toplevel", "multi" or "lua"
	Object, Username string
	Client           string // the client's line in CLIENT LIST
	Created, Updated time.Time
}

const (
	// mergeWindow is the maximum time between two entries that are merged.
	mergeWindow = time.Minute
	// mergeSearchDepth is the number of recent entries that are searched for a match.
	mergeSearchDepth = 10
)

// Add records e and truncates the log to the newest maxLen entries.
func (l *Log) Add(e Entry, maxLen int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	e.ID, e.Count, e.Created, e.Updated = l.last, 1, now, now
	among := l.entries[:min(len(l.entries), mergeSearchDepth)]
	i := slices.IndexFunc(among, func(o Entry) bool {
		return o.Reason == e.Reason && o.Context == e.Context && o.Object == e.Object && o.Username == e.Username && now.Sub(o.Updated) <= mergeWindow
	})
	if i >= 0 {
		old := l.entries[i]
		e.ID, e.Count, e.Created = old.ID, old.Count+1, old.Created
		l.entries = slices.Delete(l.entries, i, i+1)
	} else {
		l.last++
	}
	l.entries = slices.Insert(l.entries, 0, e)
	l.entries = l.entries[:min(len(l.entries), maxLen)]
}

// Newest returns up to n entries.
func (l *Log) Newest(n int) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries[:min(len(l.entries), max(n, 0))])
}

// Reset deletes all entries.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}
