package segment

import (
	"bytes"
	"cmp"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/search/ann"
)

// vectorCursor implements ann.Cursor. Its iterator keeps the current table and its index blocks,
// which a new iterator would have to look up in the cache again. The keys that it reads are known
// to exist, so it skips the Bloom filters.
type vectorCursor struct {
	db     *DB
	it     *pebble.Iterator // nil while closed
	key    []byte
	prefix int // the length of the part of key that names the field
}

func (kv vectorKV) Cursor() ann.Cursor {
	key := fieldKey(kv.disk.id, vectorKind, kv.field, "")
	return &vectorCursor{db: kv.disk.db, key: key, prefix: len(key)}
}

func (c *vectorCursor) Get(key []byte, fn func(value []byte) error) (found bool, err error) {
	if c.it == nil {
		if c.it, err = c.db.newIter(nil); err != nil {
			return false, err
		}
	}
	c.key = append(c.key[:c.prefix], key...)
	if !c.it.SeekGE(c.key) || !bytes.Equal(c.it.Key(), c.key) {
		return false, c.db.readError(c.it.Error())
	}
	value, err := c.it.ValueAndErr()
	if err = cmp.Or(err, c.it.Error()); err != nil {
		return false, c.db.readError(err)
	}
	return true, fn(value)
}

func (c *vectorCursor) Close() {
	if c.it != nil {
		var reported error // Get has already returned this error
		c.db.closeIter(c.it, &reported)
		c.it = nil
	}
}
