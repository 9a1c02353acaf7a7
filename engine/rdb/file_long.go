package rdb

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
)

// maxPayload is the size above which a value is not extracted as a single payload, because one
// transaction would have to write all of it.
const maxPayload = 4 << 20

// longValue is a value that is read in parts.
type longValue struct {
	text     *longText // set for a string; of the other fields, only expireAt is then used
	kind     byte
	of       keys.Type
	expireAt int64

	captured []byte // most recently read part, valid until the next read
	head     string // bytes that precede the element count
	from     int    // offset of the elements in captured
	n        uint64 // number of elements in captured
	left     uint64 // number of elements not yet read
	form     string // form of an element
	rest     string // form of the data after the elements
	// all is true if captured holds the entire value: either the value is not a counted sequence of
	// elements, or it exceeds the size limit only in the data that follows them.
	all bool
}

// elements reads a value. If it turns out to be long, elements returns the part read so far;
// otherwise it returns nil.
func (f *File) elements(l *layout) (*longValue, error) {
	open := strings.IndexByte(l.form, '[')
	if open < 0 {
		if err := f.walk(l.form); err != nil || f.captured() <= f.maxPayload {
			return nil, err
		}
		return &longValue{all: true}, nil
	}
	if err := f.walk(l.form[:open]); err != nil {
		return nil, err
	}
	end, head := closingBracket(l.form, open), f.captured()
	long := &f.longStorage
	*long = longValue{form: l.form[open+1 : end], rest: l.form[end+1:]}
	var err error
	if long.left, err = f.number(); err != nil {
		return nil, err
	}
	long.from = f.captured()
	if err := f.more(long); err != nil {
		return nil, err
	}
	if long.left > 0 {
		if !f.overLimit {
			long.head = string(f.buf[f.captureStart : f.captureStart+head])
		}
		return long, nil
	}
	if err := f.walk(long.rest); err != nil || f.captured() <= f.maxPayload {
		return nil, err
	}
	long.all = true
	return long, nil
}

// more reads elements until enough are captured for one part, or none remain.
func (f *File) more(long *longValue) error {
	for long.left > 0 && f.captured() <= f.maxPayload {
		if err := f.walk(long.form); err != nil {
			return err
		}
		long.left--
		long.n++
	}
	return nil
}

// skipLong reads past the remainder of a long value that the caller did not consume.
func (f *File) skipLong() error {
	long := f.long
	if f.long = nil; long == nil || long.all {
		return nil
	}
	if long.text != nil {
		return f.take(long.text.stored)
	}
	if long.kind == kindModule2 {
		_, err := f.fields()
		return err
	}
	for ; long.left > 0; long.left-- {
		if err := f.walk(long.form); err != nil {
			return err
		}
	}
	return f.walk(long.rest)
}

// Rename sets the key name that Commands uses for the current value.
func (f *File) Rename(key string) { f.key = key }

// Commands calls yield with commands that recreate the PartLong value most recently returned by
// Next, replacing any existing value.
func (f *File) Commands(yield func(args []string) error) error {
	long := f.long
	f.long = nil
	if long == nil {
		return errors.New("rdb: no long value was read")
	}
	var failed error
	c := &emitter{key: f.key, version: sharedVersion, yield: func(args ...string) error {
		failed = yield(args)
		return failed
	}}
	err := c.yield("DEL", f.key)
	if err == nil {
		err = f.emitLong(long, c)
	}
	if err == nil && long.expireAt != 0 {
		err = c.yield("PEXPIREAT", f.key, strconv.FormatInt(long.expireAt, 10))
	}
	if err != nil && failed == nil {
		return f.withPosition(err)
	}
	return err
}

// emitLong reads a long value and emits commands for it.
func (f *File) emitLong(long *longValue, c *emitter) error {
	if long.text != nil {
		return f.emitText(long.text, c)
	}
	v := Value{Type: long.of, kind: long.kind, version: uint16(f.Version), maxLen: int64(f.limit)}
	if long.all {
		v.body = long.captured
		return c.value(&v)
	}
	if v.kind == kindModule2 || v.kind == kindArray {
		v.body = long.captured
		return c.registered(&v, f)
	}
	if v.Type == keys.TypeStream {
		return f.emitStream(long, c)
	}
	err := f.eachPart(long, func(elements []byte) error {
		v.body = append(appendLength([]byte(long.head), long.n), elements...)
		return c.value(&v)
	})
	if err != nil {
		return err
	}
	return f.walk(long.rest)
}

// eachPart reads a long value and calls fn for each part, which has long.n elements.
func (f *File) eachPart(long *longValue, fn func(elements []byte) error) error {
	for {
		if err := fn(long.captured[long.from:]); err != nil || long.left == 0 {
			return err
		}
		f.beginCapture(f.limit)
		long.n, long.from = 0, 0
		err := f.more(long)
		long.captured = f.endCapture()
		if err != nil {
			return err
		}
		if f.overLimit {
			return errors.New("element exceeds the size limit")
		}
	}
}

// emitter batches elements into commands.
type emitter struct {
	key     string
	yield   func(args ...string) error
	args    []string
	bytes   int
	version int // newest RDB version that the receiver of the commands can read
}

// Limits on the size of an emitted command.
const (
	maxCommandArgs  = 512
	maxCommandBytes = 256 << 10
)

// add appends an element's arguments to the current command, and flushes the command if it is full.
func (c *emitter) add(name string, element ...string) error {
	if len(c.args) == 0 {
		c.args = append(c.args, name, c.key)
	}
	for _, e := range element {
		c.args = append(c.args, e)
		c.bytes += len(e)
	}
	if len(c.args) < maxCommandArgs && c.bytes < maxCommandBytes {
		return nil
	}
	return c.flush()
}

func (c *emitter) flush() error {
	args := c.args
	if c.args, c.bytes = nil, 0; len(args) == 0 {
		return nil
	}
	return c.yield(args...)
}

// value emits commands that add the elements of v.
func (c *emitter) value(v *Value) error {
	add := codecOf(v.Type).commands
	if add == nil {
		return fmt.Errorf("rdb: cannot convert a value of type %d to commands", v.Type)
	}
	if err := add(c, v); err != nil {
		return err
	}
	return c.flush()
}

func (c *emitter) list(v *Value) error {
	return v.eachListElement(func(e []byte) error { return c.add("RPUSH", string(e)) })
}

func (c *emitter) set(v *Value) error {
	var expiring [][2]string
	err := v.eachMember(func(m []byte, expireAt int64) error {
		if expireAt != 0 {
			expiring = append(expiring, [2]string{string(m), strconv.FormatInt(expireAt, 10)})
		}
		return c.add("SADD", string(m))
	})
	return c.expire("SPEXPIREAT", "MEMBERS", expiring, err)
}

// expire emits commands that set the expiries of the added elements. If err is not nil, it only
// returns err.
func (c *emitter) expire(command, word string, elements [][2]string, err error) error {
	if err == nil {
		err = c.flush()
	}
	for i := 0; i < len(elements) && err == nil; i++ {
		err = c.yield(command, c.key, elements[i][1], word, "1", elements[i][0])
	}
	return err
}

func (c *emitter) zset(v *Value) error {
	return v.eachScored(func(m []byte, score float64) error { return c.add("ZADD", scoreText(score), string(m)) })
}

func (c *emitter) hash(v *Value) error {
	var expiring [][2]string
	err := v.eachField(func(field, value []byte, expireAt int64) error {
		if expireAt != 0 {
			expiring = append(expiring, [2]string{string(field), strconv.FormatInt(expireAt, 10)})
		}
		return c.add("HSET", string(field), string(value))
	})
	return c.expire("HPEXPIREAT", "FIELDS", expiring, err)
}

func scoreText(score float64) string {
	switch {
	case math.IsInf(score, 1):
		return "inf"
	case math.IsInf(score, -1):
		return "-inf"
	}
	return strconv.FormatFloat(score, 'g', 17, 64)
}
