package record

import (
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
)

// PartSize returns the approximate number of bytes at which a value is split. A spreadsheet's cell
// holds 32,767 characters, which must leave space for base64.
func (f Format) PartSize() int {
	if f == CSV {
		return 24_000
	}
	return 1 << 20
}

// Builder is an rdb.Visitor that divides one value into records. Elements are never split.
type Builder struct {
	r     *Record
	emit  func(*Record) error
	limit int
	size  int    // approximate encoded size of r; for a document, only of the repeated prefix
	text  []byte // the bytes of a string, document or payload that have not been emitted

	splitter splitter
	opaque   bool // text is a payload

	group       Group // the current group and consumer, without their contents
	consumer    Consumer
	idempotency rdb.Idempotency
}

// NewBuilder starts the value of head, which has the database, key, type and expiry. emit may keep
// the records.
func NewBuilder(head Record, partSize int, emit func(*Record) error) *Builder {
	return &Builder{r: &head, emit: emit, limit: partSize}
}

// End emits the last record. It emits nothing for a collection without elements, whose key does
// not exist.
func (b *Builder) End() error {
	switch r := b.r; {
	case b.opaque:
		r.Dump = string(b.text)
	case r.Type == TypeString, r.Type == TypeJSON:
		r.Text = string(b.text)
	case r.Type != TypeStream && r.Series == nil && len(r.Elements) == 0:
		return nil
	}
	return b.emit(b.r)
}

// split emits the current record as a part, and starts the next.
func (b *Builder) split() error {
	r := b.r
	r.Part, r.More = max(r.Part, 1), true
	b.r, b.size = &Record{DB: r.DB, Key: r.Key, Type: r.Type, ExpireAt: r.ExpireAt, Part: r.Part + 1}, 0
	return b.emit(r)
}

// reserve accounts for n more bytes. If they do not fit, it first starts a new part.
func (b *Builder) reserve(n int) (err error) {
	if b.size > 0 && b.size+n > b.limit {
		err = b.split()
	}
	b.size += n
	return err
}

// Text implements rdb.Visitor.
func (b *Builder) Text(p []byte) error {
	for len(b.text)+len(p) > b.limit {
		n := b.limit + 1 - len(b.text)
		b.text, p = append(b.text, p[:n]...), p[n:]
		// Cut at the start of a character, so that the parts of a text remain readable.
		cut := b.limit
		for cut > max(b.limit-utf8.UTFMax, 1) && !utf8.RuneStart(b.text[cut]) {
			cut--
		}
		b.r.Text = string(b.text[:cut])
		b.text = append(b.text[:0], b.text[cut:]...)
		if err := b.split(); err != nil {
			return err
		}
	}
	b.text = append(b.text, p...)
	return nil
}

// Write receives consecutive pieces of the DUMP payload of a value without a readable form.
func (b *Builder) Write(p []byte) (int, error) {
	b.opaque = true
	for rest := p; len(rest) > 0; {
		if len(b.text) >= b.limit {
			b.r.Dump, b.text = string(b.text), b.text[:0]
			if err := b.split(); err != nil {
				return 0, err
			}
		}
		n := min(len(rest), b.limit-len(b.text))
		b.text, rest = append(b.text, rest[:n]...), rest[n:]
	}
	return len(p), nil
}

// Approximate sizes of the syntax around the data, in bytes.
const (
	textOverhead   = 8
	objectOverhead = 48
	timeOverhead   = 32
	scoreOverhead  = 20
)

// Element implements rdb.Visitor.
func (b *Builder) Element(name, value []byte, score float64, expireAt int64) error {
	n := len(name) + len(value) + textOverhead
	if b.r.Type == TypeZSet {
		n += objectOverhead
	} else if b.r.Type == TypeSeries {
		n += scoreOverhead
	}
	if expireAt != 0 {
		n += len(name) + timeOverhead
	}
	err := b.reserve(n)
	b.r.Elements = append(b.r.Elements, Element{Name: string(name), Value: string(value), Score: score, ExpireAt: expireAt})
	return err
}

// Stream implements rdb.Visitor.
func (b *Builder) Stream(last, maxDeleted types.StreamID, added uint64) error {
	b.r.Stream = &Stream{LastID: last, MaxDeletedID: maxDeleted, EntriesAdded: added}
	return nil
}

// Group implements rdb.Visitor.
func (b *Builder) Group(name []byte, last types.StreamID, read int64) error {
	err := b.reserve(len(name) + 2*objectOverhead)
	b.group = Group{Name: string(name), LastID: last, EntriesRead: read}
	b.r.Groups = append(b.r.Groups, b.group)
	return err
}

// currentGroup returns the current group, which it repeats at the start of a new part.
func (b *Builder) currentGroup() *Group {
	if len(b.r.Groups) == 0 {
		b.r.Groups = append(b.r.Groups, b.group)
	}
	return &b.r.Groups[len(b.r.Groups)-1]
}

// Consumer implements rdb.Visitor.
func (b *Builder) Consumer(name []byte, seen, active int64) error {
	err := b.reserve(len(name) + objectOverhead + 2*timeOverhead)
	b.consumer = Consumer{Name: string(name), Seen: seen, Active: active}
	g := b.currentGroup()
	g.Consumers = append(g.Consumers, b.consumer)
	return err
}

// Pending implements rdb.Visitor.
func (b *Builder) Pending(id types.StreamID, delivered int64, count uint64) error {
	err := b.reserve(objectOverhead + timeOverhead)
	g := b.currentGroup()
	if len(g.Consumers) == 0 {
		g.Consumers = append(g.Consumers, b.consumer)
	}
	c := &g.Consumers[len(g.Consumers)-1]
	c.Pending = append(c.Pending, Pending{ID: id, Delivered: delivered, Deliveries: count})
	return err
}

// Idempotency implements rdb.Visitor.
func (b *Builder) Idempotency(m rdb.Idempotency) error {
	err := b.reserve(2 * objectOverhead)
	b.idempotency, b.r.Idempotency = m, &Idempotency{Idempotency: m}
	return err
}

// IdempotencyRecord implements rdb.Visitor.
func (b *Builder) IdempotencyRecord(r types.IdempotencyRecord) error {
	err := b.reserve(2*objectOverhead + timeOverhead)
	if b.r.Idempotency == nil {
		b.r.Idempotency = &Idempotency{Idempotency: b.idempotency}
	}
	b.r.Idempotency.Records = append(b.r.Idempotency.Records, r)
	return err
}

// Entry implements rdb.Visitor.
func (b *Builder) Entry(id types.StreamID, fields [][]byte) error {
	e, n := Entry{ID: id.String(), Fields: make([]string, len(fields))}, objectOverhead
	for i, f := range fields {
		e.Fields[i] = string(f)
		n += len(f) + textOverhead
	}
	err := b.reserve(n)
	b.r.Entries = append(b.r.Entries, e)
	return err
}
