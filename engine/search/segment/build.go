package segment

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/ann"
	"github.com/cairndb/cairn/engine/search/schema"
)

// MaxDocs is the greatest number of documents in a disk segment.
const MaxDocs = 1 << 26

// Built is a segment in temporary files. It must be committed or discarded.
type Built struct {
	ID    uint64
	Docs  uint32
	Bytes int64
	// Remap holds, by part and old document number, the new number or Dropped.
	Remap [][]uint32

	db    *DB
	paths []string
}

// Discard deletes the segment's files. It does nothing after a successful commit.
func (b *Built) Discard() {
	b.db.removeTemp(b.paths)
	b.paths = nil
}

// Build writes the live documents of parts as a new segment. A part's Live may be nil if all are
// live. If a key is live more than once, the last version of the last part wins.
//
// Build needs 10 bytes of memory for each document, a few MiB of buffers, and up to memory bytes
// for sorting values or clustering vectors. It calls pause, which may be nil, between steps of
// about a millisecond, and fails with its error.
func (db *DB) Build(id uint64, s *schema.Schema, parts []Part, memory int, pause func() error) (*Built, error) {
	if err := db.enterToWrite(); err != nil {
		return nil, err
	}
	defer db.leave()
	b := &builder{db: db, id: id, schema: s, memory: memory, pause: pause, traits: make([]byte, len(s.Fields))}
	b.out.db, b.positions.own.db, b.terms.own.db = db, db, db
	defer b.out.discard()
	defer b.positions.own.discard()
	defer b.terms.own.discard()
	if err := b.numberDocs(parts); err != nil {
		return nil, err
	}
	// Write the parts of the segment in key order.
	for _, write := range []func() error{
		b.writeNorms, b.writeColumns, b.writePresence, b.writeNames, b.writeSortedLists, b.writeValues,
		b.writeTerms, b.writeVectors,
	} {
		if err := write(); err != nil {
			return nil, err
		}
	}
	b.out.set(b.newKey(traitsKind), b.traits)
	b.out.set(b.newKey(headerKind), b.header.append(nil))
	if err := b.out.finish(); err != nil {
		return nil, err
	}
	built := &Built{ID: id, Docs: b.header.docs, Bytes: b.out.size, Remap: b.remap, db: db, paths: b.out.paths}
	b.out.paths = nil
	return built, nil
}

// builder holds the state of one Build.
type builder struct {
	db     *DB
	id     uint64
	schema *schema.Schema
	memory int
	pause  func() error
	work   int // since the last pause

	sources []source
	columns []*columns
	remap   [][]uint32
	// fromPart and fromDoc map each new document number to its part and its old number in that
	// part.
	fromPart []uint16
	fromDoc  []uint32

	header           header
	traits           []byte // by field
	out              tableWriter
	positions, terms deferredWriter
	key, value       []byte
}

// workPerPause is in units of about one posting.
const workPerPause = 16 << 10

// step accounts for work, and returns an error if the build must end.
func (b *builder) step(work int) error {
	if b.work += work; b.work < workPerPause {
		return nil
	}
	return b.yield()
}

func (b *builder) yield() error {
	b.work = 0
	if b.db.closing.Load() {
		return ErrClosed
	}
	if err := cmp.Or(b.out.err, b.positions.own.err, b.terms.own.err); err != nil || b.pause == nil {
		return err
	}
	return b.pause()
}

// newKey returns a key that is valid until the next call.
func (b *builder) newKey(kind byte, numbers ...uint32) []byte {
	b.key = segmentKey(b.key, b.id, kind, numbers...)
	return b.key
}

// nameCursor iterates over the live documents of a part in order of key name.
type nameCursor struct {
	part int
	next func() (doc uint32, ok bool)
	doc  uint32
	key  []byte
}

// liveByName returns the next function of a part's nameCursor.
func (b *builder) liveByName(part int, live *roaring.Bitmap) (func() (uint32, bool), error) {
	s := b.sources[part]
	all := roaring.New()
	all.AddRange(0, uint64(s.Docs()))
	if live != nil {
		all.And(live)
	}
	if s.Ordered() {
		it := all.Iterator()
		return func() (uint32, bool) {
			if !it.HasNext() {
				return 0, false
			}
			return it.Next(), true
		}, nil
	}
	var err error
	key := func(doc uint32) []byte {
		key, keyErr := b.columns[part].Key(doc)
		err = cmp.Or(err, keyErr)
		return key
	}
	docs := all.ToArray()
	slices.SortFunc(docs, func(x, y uint32) int { return cmp.Or(bytes.Compare(key(x), key(y)), cmp.Compare(x, y)) })
	return func() (doc uint32, ok bool) {
		if ok = len(docs) > 0; ok {
			doc, docs = docs[0], docs[1:]
		}
		return doc, ok
	}, err
}

// openParts returns a cursor for each part, before its first document.
func (b *builder) openParts(parts []Part) ([]*nameCursor, error) {
	var cursors []*nameCursor
	var total uint64
	for i, p := range parts {
		s, ok := p.Reader.(source)
		if !ok {
			return nil, fmt.Errorf("search: cannot build a segment from a %T", p.Reader)
		}
		b.sources, b.columns = append(b.sources, s), append(b.columns, s.columns())
		b.remap = append(b.remap, slices.Repeat([]uint32{Dropped}, int(s.Docs())))
		next, err := b.liveByName(i, p.Live)
		if err != nil {
			return nil, err
		}
		cursors = append(cursors, &nameCursor{part: i, next: next})
		if p.Live == nil {
			total += uint64(s.Docs())
		} else {
			total += min(uint64(s.Docs()), p.Live.GetCardinality())
		}
	}
	if total > MaxDocs || len(parts) > math.MaxUint16 {
		return nil, fmt.Errorf("search: %d documents in %d parts are too many for one segment", total, len(parts))
	}
	b.fromPart, b.fromDoc = make([]uint16, 0, total), make([]uint32, 0, total)
	return cursors, nil
}

// numberDocs merges the key names of the parts, and assigns the new document numbers.
func (b *builder) numberDocs(parts []Part) error {
	cursors, err := b.openParts(parts)
	if err != nil {
		return err
	}
	ended := func(c *nameCursor) bool {
		var ok bool
		if c.doc, ok = c.next(); ok && err == nil {
			c.key, err = b.columns[c.part].Key(c.doc)
		}
		return !ok
	}
	var previous []byte
	for cursors = slices.DeleteFunc(cursors, ended); len(cursors) > 0 && err == nil; {
		least := 0
		for i := 1; i < len(cursors); i++ {
			if bytes.Compare(cursors[i].key, cursors[least].key) < 0 {
				least = i
			}
		}
		c, doc := cursors[least], len(b.fromDoc)
		switch order := bytes.Compare(c.key, previous); {
		case order < 0:
			return corrupt("order of key names")
		case order == 0 && doc > 0:
			doc--
			b.remap[b.fromPart[doc]][b.fromDoc[doc]] = Dropped
		}
		b.fromPart, b.fromDoc = append(b.fromPart[:doc], uint16(c.part)), append(b.fromDoc[:doc], c.doc)
		b.remap[c.part][c.doc], previous = uint32(doc), c.key
		if ended(c) {
			cursors = slices.Delete(cursors, least, least+1)
		}
		err = cmp.Or(err, b.step(2))
	}
	b.header.docs = uint32(len(b.fromDoc))
	return err
}

// eachDoc calls fn for the new documents in order, with their columns and old numbers.
func (b *builder) eachDoc(work int, fn func(doc uint32, c *columns, old uint32) error) error {
	for doc, old := range b.fromDoc {
		if err := fn(uint32(doc), b.columns[b.fromPart[doc]], old); err != nil {
			return err
		}
		if err := b.step(work); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) writeNorms() error {
	var w normsWriter
	return b.eachDoc(1, func(doc uint32, c *columns, old uint32) error {
		m, err := c.Norm(old)
		w.add(m)
		b.header.totalLength += uint64(m.Length)
		if (doc+1)%blockNorms == 0 || doc+1 == b.header.docs {
			b.value = w.appendBlock(b.value[:0])
			b.out.set(b.newKey(normsKind, doc/blockNorms), b.value)
		}
		return err
	})
}

func (b *builder) writeColumns() error {
	var lengths []uint32
	var data []byte
	for column := range sortColumn(len(b.schema.Fields)) {
		err := b.eachDoc(1, func(doc uint32, c *columns, old uint32) error {
			entry, err := c.entry(column, old)
			lengths, data = append(lengths, uint32(len(entry))), append(data, entry...)
			if len(lengths) == blockEntries || len(data) >= blockEntryBytes || doc+1 == b.header.docs {
				if len(data) > 0 {
					b.value = appendColumnBlock(b.value[:0], lengths, data)
					b.out.set(b.newKey(columnKind, uint32(column), doc), b.value)
				}
				b.work += len(data) / 8
				lengths, data = lengths[:0], data[:0]
			}
			return err
		})
		if err != nil {
			return err
		}
		for _, c := range b.columns {
			clear(c.blocks)
		}
	}
	return nil
}

func (b *builder) writePresence() error {
	for field := range b.schema.Fields {
		set := docSet{docs: b.header.docs}
		for part, s := range b.sources {
			present, err := s.Present(field)
			if err != nil {
				return err
			}
			present.Iterate(func(old uint32) bool {
				if doc := b.remap[part][old]; doc != Dropped {
					set.add(doc)
				}
				return true
			})
			if err := b.step(int(s.Docs() / 8)); err != nil {
				return err
			}
		}
		if present := set.bitmap(); !present.IsEmpty() {
			b.out.setBitmap(b.newKey(presentKind, uint32(field)), present)
		}
	}
	return nil
}

func (b *builder) writeNames() error {
	return b.eachDoc(8, func(doc uint32, c *columns, old uint32) error {
		name, fingerprint, err := c.Name(old)
		if err == nil {
			b.key = append(b.newKey(nameKind), name...)
			b.value = binary.AppendUvarint(binary.LittleEndian.AppendUint64(b.value[:0], fingerprint), uint64(doc))
			b.out.set(b.key, b.value)
		}
		return err
	})
}

func (b *builder) writeVectors() error {
	for field := range b.schema.Fields {
		var inputs []ann.Input
		for part, s := range b.sources {
			vectors, err := s.Vectors(field)
			if err != nil {
				return err
			}
			if vectors != nil {
				inputs = append(inputs, ann.Input{Source: vectors, Remap: b.remap[part]})
			}
		}
		if len(inputs) == 0 {
			continue
		}
		written := false
		err := ann.Write(b.schema.Fields[field].ANN(), inputs, b.memory, b.yield, func(key, value []byte) error {
			b.key, written = append(b.newKey(vectorKind, uint32(field)), key...), true
			b.out.set(b.key, value)
			return b.out.err
		})
		if err != nil {
			return err
		}
		if written {
			b.header.vectorFields = append(b.header.vectorFields, field)
		}
	}
	return nil
}
