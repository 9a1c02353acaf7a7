package load

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cairndb/cairn/server/wire"
)

// These make a write reply whether its key existed, which saves a second request.
const (
	existedOption = "EXISTED"   // of replaceCommand
	countedSet    = "CAIRN.SET" // replaces SET
)

// KeyCounts divides the distinct keys of a load by whether the target had them before.
type KeyCounts struct {
	New      int64 `json:"new"`
	Replaced int64 `json:"replaced"`
}

func (c KeyCounts) String() string { return fmt.Sprintf("%d new, %d replaced", c.New, c.Replaced) }

// keyCounter counts the keys that a load creates. It checks each key, because the size of a
// database also changes with expiry and with the writes of other clients.
type keyCounter struct {
	l       *Loader
	dryRun  bool
	empty   bool // the target had no keys, so all are new
	probed  bool
	inReply bool // see repliesTo

	created atomic.Int64
	unknown atomic.Bool // the target has rejected a check
}

func newKeyCounter(l *Loader, dryRun bool) *keyCounter {
	return &keyCounter{l: l, dryRun: dryRun, empty: !slices.ContainsFunc(l.Primaries(), l.mayHaveKeys)}
}

// repliesTo reports whether send can count a write. It asks the target only about the first one,
// because a dataset stores either strings or other types. It returns false for a nil counter.
func (c *keyCounter) repliesTo(write []string) bool {
	if c == nil || c.dryRun || c.empty {
		return false
	}
	if !c.probed {
		c.probed, c.inReply = true, c.l.allPrimaries(func(conn *wire.Conn) (bool, error) {
			if write[0] == "SET" { // a node checks the permissions first, then the slot and the syntax
				v, err := conn.Do(countedSet, write[1], "", "PXAT")
				return wire.IsReply(v.Err(), "ERR syntax") || wire.IsReply(v.Err(), "MOVED"), err
			}
			v, err := conn.Do("COMMAND", "DOCS", replaceCommand)
			return strings.Contains(v.String(), existedOption) && c.l.ReplacesKeys(), err
		})
	}
	return c.inReply
}

// send sends a SET or a complete replaceCommand, which it modifies, and counts its key.
func (c *keyCounter) send(request []string) error {
	if request[0] == "SET" {
		request[0] = countedSet
	} else {
		request = append(request, existedOption)
	}
	slot := -1
	if c.l.topology.Cluster {
		slot = slotOf(request[1])
	}
	return c.l.submit(sentCommand{args: request, slot: slot, zeros: &c.created})
}

// beforeWrite counts a key whose write is sent next. A nil counter does nothing.
func (c *keyCounter) beforeWrite(key string) error {
	if c == nil || c.l.unrenamed[key] != nil { // the earlier write is counted, but not yet visible
		return nil
	}
	return c.addIfMissing(key, 1)
}

// repeated corrects the count for a further record with the same key, which is still missing in a
// dry run. A nil counter does nothing.
func (c *keyCounter) repeated(key string) {
	if c != nil && c.dryRun {
		_ = c.addIfMissing(key, -1) // an error has canceled l, so the next wait returns it
	}
}

func (c *keyCounter) addIfMissing(key string, n int64) error {
	if c.empty || c.unknown.Load() || len(key) > c.l.maxBulkLen {
		return nil
	}
	return c.l.enqueue(sentCommand{args: []string{"EXISTS", key}, slot: slotOf(key), replied: func(v wire.Value, _ string) {
		if v.IsError() {
			c.unknown.Store(true)
		} else if v.Text == "0" {
			c.created.Add(n)
		}
	}})
}

// Counts returns the result of a successful load or dry run, or nil if the target denies EXISTS.
func (d *Dataset) Counts() *KeyCounts {
	switch {
	case d.counter.unknown.Load():
		return nil
	case d.counter.empty:
		return &KeyCounts{New: d.left.Keys}
	}
	// A repeated key can expire, or be written by another client, between two of its checks.
	created := min(max(d.counter.created.Load(), 0), d.left.Keys)
	return &KeyCounts{New: created, Replaced: d.left.Keys - created}
}
