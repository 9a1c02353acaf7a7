package rdb

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
)

// longestPayload is from how many bytes on a value is not cut out as a payload, because a
// transaction would have to write it whole.
const longestPayload = 4 << 20

// longValue is a value that is read part by part.
type longValue struct {
	text     *longText // of a string, and then nothing below but expireAt counts
	kind     byte
	layout   *layout
	expireAt int64

	kept []byte // what was read of it last, valid until more is read
	head string // what stands before the count of elements
	from int    // where the elements begin in kept
	n    uint64 // elements kept
	left uint64 // elements not read
	form string // of an element
	rest string // the form of what stands behind them
	// all: everything is kept, as the value is not a count and elements, or is long behind them.
	all bool
}

// elements reads a value. When that becomes too long, it returns what there is of it.
func (f *File) elements(l *layout) (*longValue, error) {
	open := strings.IndexByte(l.form, '[')
	if open < 0 {
		if err := f.walk(l.form); err != nil || f.kept() <= f.longest {
			return nil, err
		}
		return &longValue{all: true}, nil
	}
	if err := f.walk(l.form[:open]); err != nil {
		return nil, err
	}
	end, head := closing(l.form, open), f.kept()
	long := &f.room
	*long = longValue{form: l.form[open+1 : end], rest: l.form[end+1:]}
	var err error
	if long.left, err = f.number(); err != nil {
		return nil, err
	}
	long.from = f.kept()
	if err := f.more(long); err != nil {
		return nil, err
	}
	if long.left > 0 {
		if !f.over {
			long.head = string(f.buf[f.mark : f.mark+head])
		}
		return long, nil
	}
	if err := f.walk(long.rest); err != nil || f.kept() <= f.longest {
		return nil, err
	}
	long.all = true
	return long, nil
}

// more reads elements until so many are kept that they are written.
func (f *File) more(long *longValue) error {
	for long.left > 0 && f.kept() <= f.longest {
		if err := f.walk(long.form); err != nil {
			return err
		}
		long.left--
		long.n++
	}
	return nil
}

// skipLong reads past what is left of a long value that nobody wanted.
func (f *File) skipLong() error {
	long := f.long
	if f.long = nil; long == nil || long.all {
		return nil
	}
	if long.text != nil {
		return f.take(long.text.stored)
	}
	for ; long.left > 0; long.left-- {
		if err := f.walk(long.form); err != nil {
			return err
		}
	}
	return f.walk(long.rest)
}

// Rename has Commands make the value under another name.
func (f *File) Rename(key string) { f.key = key }

// Commands calls yield for commands that make the value which Next has returned last as a PartLong,
// whatever was there.
func (f *File) Commands(yield func(args []string) error) error {
	long := f.long
	f.long = nil
	if long == nil {
		return errors.New("rdb: no long value was read")
	}
	var failed error
	c := &maker{key: f.key, version: sharedVersion, yield: func(args ...string) error {
		failed = yield(args)
		return failed
	}}
	err := c.yield("DEL", f.key)
	if err == nil {
		err = f.make(long, c)
	}
	if err == nil && long.expireAt != 0 {
		err = c.yield("PEXPIREAT", f.key, strconv.FormatInt(long.expireAt, 10))
	}
	if err != nil && failed == nil {
		return f.explain(err)
	}
	return err
}

// make reads a long value and makes commands of it.
func (f *File) make(long *longValue, c *maker) error {
	if long.text != nil {
		return f.makeText(long.text, c)
	}
	v := Value{Type: long.layout.Type, kind: long.kind, maxLen: int64(f.limit)}
	if long.all {
		v.body = long.kept
		return c.value(&v)
	}
	if v.Type == keys.TypeStream {
		return f.makeStream(long, c)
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
		if err := fn(long.kept[long.from:]); err != nil || long.left == 0 {
			return err
		}
		f.begin(f.limit)
		long.n, long.from = 0, 0
		err := f.more(long)
		long.kept = f.taken()
		if err != nil {
			return err
		}
		if f.over {
			return errors.New("an element is longer than the limit")
		}
	}
}

// maker makes commands of elements.
type maker struct {
	key     string
	yield   func(args ...string) error
	args    []string
	bytes   int
	version int // the newest RDB version that the receiver of the commands reads
}

// Limits of a command that a maker makes.
const (
	makerElements = 512
	makerBytes    = 256 << 10
)

// add gathers what a command gets for an element.
func (c *maker) add(name string, element ...string) error {
	if len(c.args) == 0 {
		c.args = append(c.args, name, c.key)
	}
	for _, e := range element {
		c.args = append(c.args, e)
		c.bytes += len(e)
	}
	if len(c.args) < makerElements && c.bytes < makerBytes {
		return nil
	}
	return c.flush()
}

func (c *maker) flush() error {
	args := c.args
	if c.args, c.bytes = nil, 0; len(args) == 0 {
		return nil
	}
	return c.yield(args...)
}

// value makes commands that add the elements of a value.
func (c *maker) value(v *Value) error {
	add := codecs[v.Type].commands
	if add == nil {
		return fmt.Errorf("rdb: no commands make a value of type %d", v.Type)
	}
	if err := add(c, v); err != nil {
		return err
	}
	return c.flush()
}

func (c *maker) list(v *Value) error {
	return v.eachListElement(func(e []byte) error { return c.add("RPUSH", string(e)) })
}

func (c *maker) set(v *Value) error {
	var expiring [][2]string
	err := v.eachMember(func(m []byte, expireAt int64) error {
		if expireAt != 0 {
			expiring = append(expiring, [2]string{string(m), strconv.FormatInt(expireAt, 10)})
		}
		return c.add("SADD", string(m))
	})
	return c.expire("SPEXPIREAT", "MEMBERS", expiring, err)
}

// expire makes elements expire that were added, unless that has failed.
func (c *maker) expire(command, word string, elements [][2]string, err error) error {
	if err == nil {
		err = c.flush()
	}
	for i := 0; i < len(elements) && err == nil; i++ {
		err = c.yield(command, c.key, elements[i][1], word, "1", elements[i][0])
	}
	return err
}

func (c *maker) zset(v *Value) error {
	return v.eachScored(func(m []byte, score float64) error { return c.add("ZADD", scoreText(score), string(m)) })
}

func (c *maker) hash(v *Value) error {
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
