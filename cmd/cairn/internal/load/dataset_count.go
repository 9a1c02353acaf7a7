package load

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cairndb/cairn/server/wire"
)

// existedOption makes replaceCommand reply whether the key existed, which saves a second lookup.
const existedOption = "EXISTED"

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
	inReply bool // the writes can have existedOption

	created atomic.Int64
	unknown atomic.Bool // the target has rejected a check
}

func newKeyCounter(l *Loader, dryRun bool) *keyCounter {
	c := &keyCounter{l: l, dryRun: dryRun, empty: !slices.ContainsFunc(l.Primaries(), l.mayHaveKeys)}
	c.inReply = !dryRun && !c.empty && l.allPrimaries(func(conn *wire.Conn) (bool, error) {
		v, err := conn.Do("COMMAND", "DOCS", replaceCommand)
		return strings.Contains(v.String(), existedOption), err
	})
	return c
}

// replace sends a complete replaceCommand, and counts its key. It requires c.inReply.
func (c *keyCounter) replace(request []string) error {
	return c.l.submit(sentCommand{args: append(request, existedOption), slot: slotOf(request[1]), replied: func(v wire.Value, _ string) {
		if c.l.count(request, v); v.Text == "0" {
			c.created.Add(1)
		}
	}})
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
