// Package audit writes the audit log (audit-file): logins, denials and administrative commands.
package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/server/config"
)

// Class is a category of audit log entries.
type Class string

// Audit classes, as named in the audit-classes directive.
const (
	Admin  Class = "admin"  // administrative commands that were run
	Denied Class = "denied" // permission denials
	Login  Class = "login"  // successful and failed logins
	Write  Class = "write"  // all other writes
)

// Log records user actions as one JSON object per line. It never blocks a command: entries that
// arrive faster than they can be written are dropped and counted. A nil Log records nothing.
type Log struct {
	conf   *config.Config
	logger *slog.Logger
	node   func() string
	lost   atomic.Uint64
	ended  sync.WaitGroup

	mu     sync.RWMutex // held exclusively to close lines
	closed bool
	lines  chan []byte
}

// maxQueue is the number of requests whose lines may be queued for writing.
const maxQueue = 4096

// Result is the outcome of an event.
type Result string

// Values of Result.
const (
	OK         Result = "ok"
	Failed     Result = "error"
	Rejected   Result = "denied"
	RolledBack Result = "rolled-back" // undone with its script or transaction
	Started    Result = "started"     // a later event has the result
	Unknown    Result = "unknown"     // the client disconnected before the command ended
)

// Event is a user's action. No field may contain a stored value or a secret.
type Event struct {
	Class   Class    `json:"class"`
	User    string   `json:"user"`
	Client  string   `json:"client"`
	DB      int      `json:"db"`
	Command string   `json:"command"`
	Args    []string `json:"args,omitempty"`
	Result  Result   `json:"result"`
	// Error is the code of the error reply.
	Error string `json:"error,omitempty"`
	// Reason is the cause of a denial: command, database, key, channel or auth.
	Reason string `json:"reason,omitempty"`
	// Object is the denied key, channel or database.
	Object string `json:"object,omitempty"`
	// Reported is set if the client has described the operation, and not the node.
	Reported bool `json:"reported,omitempty"`
}

// entry is one line of the log.
type entry struct {
	Time string `json:"time"`
	Node string `json:"node"`
	Event
	// Lost is the number of lines dropped before this one.
	Lost uint64 `json:"lost,omitempty"`
}

// Text returns a name for an event, truncated, and quoted if JSON cannot represent it.
func Text(name []byte) string {
	const maxBytes = 256
	text := string(name[:min(len(name), maxBytes)])
	if !utf8.ValidString(text) {
		text = strconv.Quote(text)
	}
	if len(name) > maxBytes {
		text += fmt.Sprintf("... (%d more bytes)", len(name)-maxBytes)
	}
	return text
}

// Start returns the log that conf specifies, or nil if audit-file is not set. id returns the
// node's ID, and is nil in standalone mode.
func Start(conf *config.Config, id func() string, logger *slog.Logger) *Log {
	if conf.AuditFile() == "" {
		return nil
	}
	a := &Log{conf: conf, logger: logger, node: nodeName(conf, id), lines: make(chan []byte, maxQueue)}
	a.ended.Go(a.write)
	return a
}

// nodeName returns a function that identifies the node in merged logs. A cluster node's ID can
// change while it runs. A standalone node has no ID that survives a restart.
func nodeName(conf *config.Config, id func() string) func() string {
	if id != nil {
		return id
	}
	host, _ := os.Hostname() // the port alone still distinguishes the nodes of one machine
	return func() string { return net.JoinHostPort(host, strconv.Itoa(cmp.Or(conf.Port(), conf.TLSPort()))) }
}

// Enabled reports whether events of a class are to be recorded.
func (a *Log) Enabled(class Class) bool {
	return a != nil && slices.Contains(a.conf.AuditClasses(), string(class))
}

// Record logs events, for which the caller has checked Enabled.
func (a *Log) Record(events ...Event) {
	if len(events) == 0 {
		return
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // ACL rules contain & and >
	lost, now, node := a.lost.Swap(0), time.Now().Format(time.RFC3339Nano), a.node()
	for i, e := range events {
		line := entry{Time: now, Node: node, Event: e}
		if i == 0 {
			line.Lost = lost
		}
		_ = encoder.Encode(line) // cannot fail for strings and integers
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	if a.closed {
		return
	}
	select {
	case a.lines <- text.Bytes():
	default:
		a.lost.Add(lost + uint64(len(events))) // the dropped line carried the count of earlier drops
	}
}

// write appends the queued lines to the file. It reopens the file for each batch, so that the log
// can be rotated at any time.
func (a *Log) write() {
	failing := false
	for line := range a.lines {
		for more := len(a.lines); more > 0; more-- {
			line = append(line, <-a.lines...)
		}
		err := appendFile(a.conf.AuditFile(), line)
		if err != nil {
			a.lost.Add(uint64(bytes.Count(line, []byte{'\n'})))
		}
		if err != nil && !failing {
			a.logger.Error("failed to write the audit log", "err", err)
		}
		failing = err != nil
	}
}

func appendFile(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_ = fsutil.Restrict(f) // fails for another user's file, which is no reason to lose events
	_, err = f.Write(text)
	if closed := f.Close(); err == nil {
		err = closed
	}
	return err
}

// Close writes the remaining lines. Later events are dropped.
func (a *Log) Close() {
	if a != nil {
		a.mu.Lock()
		a.closed = true
		close(a.lines)
		a.mu.Unlock()
		a.ended.Wait()
	}
}
