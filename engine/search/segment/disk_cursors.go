package segment

import (
	"cmp"

	"github.com/cockroachdb/pebble/v2"
)

// The cursors through which Build reads a disk segment. Its documents are in order of key name, as
// are those of the new segment, so renumbering preserves their order.

func (d *Disk) valueCursor(field int, remap []uint32) valueCursor {
	var from []byte
	var block []valueEntry
	return func() (live []valueEntry, err error) {
		err = d.scanField(valuesKind, field, from, func(suffix, value []byte) (_ bool, err error) {
			from = append(append(from[:0], suffix...), 0)
			block, err = decodeValuesBlock(block, value, d.docs)
			live = block[:0]
			for _, e := range block {
				if doc := remap[e.doc]; doc != Dropped {
					live = append(live, valueEntry{e.key, doc})
				}
			}
			return len(live) == 0, err
		})
		return live, err
	}
}

func (d *Disk) termCursor(field int, remap []uint32) (termCursor, error) {
	it, err := d.db.newIter(&pebble.IterOptions{
		LowerBound: fieldKey(d.id, termKind, field, ""),
		UpperBound: fieldKey(d.id, termKind, field+1, ""),
	})
	if err != nil {
		return nil, err
	}
	return &diskTermCursor{it: it, remap: remap, postings: diskPostings{disk: d, seeker: new(Seeker)}}, nil
}

type diskTermCursor struct {
	it       *pebble.Iterator
	started  bool
	remap    []uint32
	postings diskPostings
	target   uint32
	err      error
}

func (c *diskTermCursor) nextTerm() (term []byte, ok bool) {
	if c.err != nil || c.postings.err != nil {
		return nil, false
	}
	if c.started {
		ok = c.it.Next()
	} else {
		ok, c.started = c.it.First(), true
	}
	if !ok {
		return nil, false
	}
	value, err := c.it.ValueAndErr()
	if c.err = c.postings.disk.db.readError(err); err == nil {
		c.err, c.target = c.postings.reset(value), 0
	}
	key := c.it.Key()
	return key[min(len(key), fieldPrefixLen):], c.err == nil
}

func (c *diskTermCursor) nextDoc() uint32 {
	for {
		doc, ok := c.postings.Seek(c.target)
		if !ok {
			return Dropped
		}
		if c.target = doc + 1; c.remap[doc] != Dropped {
			return c.remap[doc]
		}
	}
}

func (c *diskTermCursor) positions() []uint32 { return c.postings.Positions() }

func (c *diskTermCursor) close() error {
	c.postings.disk.db.closeIter(c.it, &c.err)
	return cmp.Or(c.err, c.postings.err)
}
