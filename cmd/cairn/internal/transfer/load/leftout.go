package load

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// LeftOut counts the contents of a file that are not loaded.
type LeftOut struct {
	Snapshot       bool  // the file has an RDB snapshot
	mayBeTruncated bool  // the current file may end in a partly written command
	Failed         int64 // items that are lost, as opposed to expired
	Skipped        int64 // records of a Dataset that did not become keys
	kinds          []*leftOutKind

	Export       bool     // the file is an export or a Dataset
	Keys         int64    // the keys of such a file that were sent
	AllowPartial bool     // an export may lack its last line
	remarks      []string // how the file was interpreted, and lines about search indexes

	Chunks   bool              // the target accepts replaceCommand, and the commands of rdb.File.Chunks
	Commands bool              // the user has stated that a text consists of commands
	Encoding textfile.Encoding // of a text without a byte-order mark
	verifier *Loader           // see VerifySnapshots

	// Loss has the losses that the user accepts.
	Loss *loss.Policy
	// Occupied, if set, reports in which databases the target has keys; allDatabases stands for
	// any. It is called before the first record. Without it, flushes run as written.
	Occupied func() func(db int) bool
	// indexes, if set, returns the search indexes that a flush can drop on the target.
	indexes      func() []indexdef.Definition
	skipsScripts bool         // the load leaves out EVAL and FCALL
	scope        remote.Scope // the loader's
	// interrupted, if set, returns an error once the load has been canceled.
	interrupted func() error

	fork *logPosition // set for a rollback file, before its first record

	replay bool                          // commands follow the snapshot, and may renew keys that have expired
	onFail func(description, key string) // if set, called immediately for each failure
	// onRemark, if set, is called immediately for each remark.
	onRemark func(text string, failed bool)

	now      time.Time     // reference time for a snapshot's expiries; zero uses the clock
	position func() string // returns the position of the last record, for messages
}

type leftOutKind struct {
	description string // in the plural
	count       int64
	keys        []string // the first few keys
}

// hasExpired reports whether an expiry time, in unix milliseconds, has passed.
func (l *LeftOut) hasExpired(at int64) bool { return at <= l.clock().UnixMilli() }

func (l *LeftOut) clock() time.Time {
	if l.now.IsZero() {
		return time.Now()
	}
	return l.now
}

// note counts an item whose omission is not a failure.
func (l *LeftOut) note(description string) *leftOutKind {
	for _, k := range l.kinds {
		if k.description == description {
			k.count++
			return k
		}
	}
	k := &leftOutKind{description: description, count: 1}
	l.kinds = append(l.kinds, k)
	return k
}

// fail counts an item that should have been loaded. key may be empty.
func (l *LeftOut) fail(description, key string) {
	if key != "" && !l.scope.Selects(key) {
		return
	}
	l.Failed++
	if l.onFail != nil {
		l.onFail(description, key)
	}
	if k := l.note(description); key != "" && len(k.keys) < maxSamples {
		k.keys = append(k.keys, quoted(key))
	}
}

// skip counts a record of a Dataset that did not become a key.
func (l *LeftOut) skip(description, sample string) {
	l.Skipped++
	if k := l.note(description); len(k.keys) < maxSamples {
		k.keys = append(k.keys, sample)
	}
}

// failWith counts a failure that has its own line.
func (l *LeftOut) failWith(text string) {
	l.Failed++
	l.addRemark(text, true)
}

func (l *LeftOut) addRemark(text string, failed bool) {
	if l.onRemark != nil {
		l.onRemark(text, failed)
	}
	if len(l.remarks) < maxReports && !slices.Contains(l.remarks, text) {
		l.remarks = append(l.remarks, text)
	}
}

// Causes returns the description of each kind of item.
func (l *LeftOut) Causes() (all []string) {
	for _, k := range l.kinds {
		all = append(all, k.description)
	}
	return all
}

// Lines returns a line for each kind of item.
func (l *LeftOut) Lines() []string {
	lines := slices.Clone(l.remarks)
	for _, k := range l.kinds {
		line := fmt.Sprintf("left out: %s: %d", k.description, k.count)
		if len(k.keys) > 0 {
			line += " (" + strings.Join(k.keys, ", ")
			if int64(len(k.keys)) < k.count {
				line += ", …"
			}
			line += ")"
		}
		lines = append(lines, line)
	}
	return lines
}

// quoted formats a key for a message.
func quoted(key string) string {
	const maxLen = 100 // bytes
	if len(key) > maxLen {
		return strconv.Quote(key[:maxLen]) + "…"
	}
	return strconv.Quote(key)
}

// remark reports a remark about the snapshot of a running source.
func (l *Loader) remark(text string, failed bool) {
	if failed {
		l.failed.Add(1)
	}
	l.report(text)
}

// leftOut counts and reports data of a running source that is not copied. key may be empty.
func (l *Loader) leftOut(description, key string) {
	if key != "" && !l.Scope.Selects(key) {
		return
	}
	l.failed.Add(1)
	if key != "" {
		description += ": " + quoted(key)
	}
	l.note("left out: " + description)
}
