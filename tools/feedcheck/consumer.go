// Package feedcheck checks the change feed. Its Consumer keeps a copy of the data from the lines of
// cairn changes, by the rules of docs/reference/changes.md, and shares no code with the feed.
package feedcheck

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Line has the members of a line of the feed or of an export.
type Line struct {
	Op, Type, Reason, Cursor string
	Key                      Bytes
	DB                       *int
	Slot                     int
	Slots                    [][2]int
	Consistent               bool
	Part                     int
	Head                     *int64
	Length                   int64
	Value                    json.RawMessage
	Dump                     string
	Removed                  []Bytes
	ExpiresAt                json.RawMessage            `json:"expires_at"`
	FieldExpiresAt           map[string]json.RawMessage `json:"field_expires_at"`
	MemberExpiresAt          map[string]json.RawMessage `json:"member_expires_at"`
	Stream                   *streamState
	Groups                   []group
	// Size is the length of the line in bytes.
	Size int `json:"-"`
}

// Bytes is a string that may be encoded in base64.
type Bytes string

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bytes) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, (*string)(b))
	}
	var binary struct{ Base64 []byte }
	err := json.Unmarshal(text, &binary)
	*b = Bytes(binary.Base64)
	return err
}

type name struct {
	db  int
	key Bytes
}

// Consumer is an io.Writer for the lines of a feed, or of an export. It is safe for concurrent use,
// and its zero value is empty.
type Consumer struct {
	// OnLine, if set, is called after each line has been applied. An error fails the write.
	OnLine func(*Line) error

	mu     sync.Mutex
	values map[name]*value
	cursor string
	rest   []byte // an incomplete line
}

// From returns the value of --from for the next run. It discards an incomplete line.
func (c *Consumer) From() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rest = nil
	return cmp.Or(c.cursor, "start")
}

// Write implements io.Writer.
func (c *Consumer) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for text := range bytes.Lines(p) {
		if c.rest = append(c.rest, text...); text[len(text)-1] != '\n' {
			break
		}
		text, c.rest = c.rest, nil
		line := &Line{Size: len(text)}
		if err := json.Unmarshal(text, line); err != nil {
			return 0, fmt.Errorf("%w: %.200s", err, text)
		}
		if err := c.apply(line); err != nil {
			return 0, fmt.Errorf("%w: %.200s", err, text)
		}
		if c.OnLine != nil {
			if err := c.OnLine(line); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (c *Consumer) apply(l *Line) error {
	if c.values == nil {
		c.values = map[name]*value{}
	}
	switch l.Op {
	case "checkpoint":
		c.cursor = l.Cursor
	case "resync", "resynced":
		maps.DeleteFunc(c.values, func(k name, v *value) bool {
			covered := (l.DB == nil || *l.DB == k.db) && slices.ContainsFunc(l.Slots, func(r [2]int) bool { return r[0] <= v.slot && v.slot <= r[1] })
			v.stale = v.stale || covered && l.Op == "resync"
			return covered && v.stale && l.Op == "resynced"
		})
	case "delete":
		delete(c.values, name{*l.DB, l.Key})
	case "set", "changed", "": // the lines of an export have no op
		k := name{*l.DB, l.Key}
		if l.Part <= 1 {
			c.values[k] = newValue(l)
		} else if c.values[k] == nil {
			return fmt.Errorf("part %d lacks its predecessor", l.Part)
		}
		return c.values[k].addPart(l)
	case "update":
		if v := c.values[name{*l.DB, l.Key}]; v.accepts(l) {
			return v.update(l)
		}
	}
	return nil
}

// Difference describes a key in which two consumers differ, or returns "".
func (c *Consumer) Difference(want *Consumer) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, v := range c.values {
		if want.values[k] == nil {
			return fmt.Sprintf("the %s %q in database %d should not exist", v.typ, k.key, k.db)
		}
	}
	for k, w := range want.values {
		v := c.values[k]
		if v == nil {
			return fmt.Sprintf("the %s %q in database %d is missing", w.typ, k.key, k.db)
		}
		got, wanted := v.contents(), w.contents()
		for _, part := range slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(wanted))) {
			if got[part] != wanted[part] {
				return fmt.Sprintf("the %s %q in database %d has %.100q for %q instead of %.100q", w.typ, k.key, k.db, got[part], part, wanted[part])
			}
		}
	}
	return ""
}

// Len returns the number of keys.
func (c *Consumer) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.values)
}
