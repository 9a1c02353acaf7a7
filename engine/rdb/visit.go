package rdb

import (
	"cmp"
	"errors"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// Visitor receives the contents of a value. Slices are valid only during the call, and times are
// Unix milliseconds. An error ends the visit.
type Visitor interface {
	// Text receives consecutive pieces of a string.
	Text(p []byte) error
	// Element receives an element of a list, set, sorted set or hash. Only a hash has values.
	// expireAt is 0 if the element does not expire.
	Element(name, value []byte, score float64, expireAt int64) error
	StreamVisitor
}

// StreamVisitor receives a stream: its state, its groups, any idempotency state followed by its
// records, and then its entries. A consumer belongs to the preceding group, and a pending entry to
// the preceding consumer.
type StreamVisitor interface {
	Stream(last, maxDeleted types.StreamID, added uint64) error
	Group(name []byte, last types.StreamID, read int64) error
	Consumer(name []byte, seen, active int64) error
	Pending(id types.StreamID, delivered int64, count uint64) error
	Idempotency(m Idempotency) error
	IdempotencyRecord(r types.IdempotencyRecord) error
	Entry(id types.StreamID, fields [][]byte) error
}

// ErrOpaque means that a value has a registered type, whose contents only that type can interpret.
var ErrOpaque = errors.New("rdb: the type has no elements that can be visited")

// Visit passes the contents of v to a visitor.
func (v *Value) Visit(to Visitor) error {
	switch v.Type {
	case keys.TypeString:
		return to.Text(v.String)
	case keys.TypeList:
		return v.eachListElement(func(e []byte) error { return to.Element(e, nil, 0, 0) })
	case keys.TypeSet:
		return v.eachMember(func(m []byte, at int64) error { return to.Element(m, nil, 0, at) })
	case keys.TypeZSet:
		return v.eachScored(func(m []byte, score float64) error { return to.Element(m, nil, score, 0) })
	case keys.TypeHash:
		return v.eachField(func(f, value []byte, at int64) error { return to.Element(f, value, 0, at) })
	case keys.TypeStream:
		return v.visitStream(to)
	}
	return ErrOpaque
}

func (a streamID) public() types.StreamID { return types.StreamID{Ms: a.ms, Seq: a.seq} }

// visitStream reads the payload twice, because its entries precede its groups.
func (v *Value) visitStream(to StreamVisitor) error {
	err := v.eachOfStream(&streamVisitor{
		entry:    func(streamID, [][]byte) error { return nil },
		state:    func(s streamState) error { return to.Stream(s.last.public(), s.maxDeleted.public(), s.added) },
		group:    func(name []byte, last streamID, read int64) error { return to.Group(name, last.public(), read) },
		consumer: to.Consumer,
		pending:  func(d delivery) error { return to.Pending(d.id.public(), d.at, d.count) },

		idempotency: to.Idempotency, idempotencyRecord: to.IdempotencyRecord,
		idempotencyKey: func(producer, name []byte, id streamID) error {
			return to.IdempotencyRecord(types.IdempotencyRecord{
				Key: types.NewIdempotencyKey(producer, name), ID: id.public(), At: int64(min(id.ms, math.MaxInt64)),
			})
		},
	})
	if err != nil {
		return err
	}
	r := streamReader{reader: v.reader(), kind: v.kind, visit: &streamVisitor{
		entry: func(id streamID, fields [][]byte) error { return to.Entry(id.public(), fields) },
	}}
	return r.times(r.node)
}

// VisitKey is like Value.Visit for the stored value at k, whose record is rec. Its memory use does
// not depend on the size of the value.
func VisitKey(t *engine.Txn, k engine.Key, rec engine.Record, to Visitor) error {
	v := storedVisit{to: to}
	err := v.value(t, k, rec.Type)
	return cmp.Or(v.err, err)
}

// storedVisit adapts a Visitor to the iterators of package types, whose callbacks return no error.
type storedVisit struct {
	to  Visitor
	err error
}

// ok records the first error and reports whether to continue.
func (v *storedVisit) ok(err error) bool {
	v.err = cmp.Or(v.err, err)
	return v.err == nil
}

func (v *storedVisit) value(t *engine.Txn, k engine.Key, of keys.Type) error {
	switch of {
	case keys.TypeString:
		s, err := types.OpenString(t, k)
		if err != nil {
			return err
		}
		return s.Each(0, s.Len(), func(_ int64, p []byte) bool { return v.ok(v.to.Text(p)) })
	case keys.TypeList:
		l, err := types.OpenList(t, k)
		if err != nil {
			return err
		}
		return l.Each(0, l.Len(), false, func(e []byte) bool { return v.ok(v.to.Element(e, nil, 0, 0)) })
	case keys.TypeSet:
		s, err := types.OpenSet(t, k)
		if err != nil {
			return err
		}
		return s.EachWithExpiry(func(m []byte, at int64) bool { return v.ok(v.to.Element(m, nil, 0, at)) })
	case keys.TypeZSet:
		z, err := types.OpenZSet(t, k)
		if err != nil {
			return err
		}
		return z.Walk(types.Span{}, false, 0, -1, func(e types.Scored) bool { return v.ok(v.to.Element(e.Member, nil, e.Score, 0)) })
	case keys.TypeHash:
		h, err := types.OpenHash(t, k)
		if err != nil {
			return err
		}
		return h.EachWithExpiry(func(f, value []byte, at int64) bool { return v.ok(v.to.Element(f, value, 0, at)) })
	case keys.TypeStream:
		s, err := types.OpenStream(t, k)
		if err != nil {
			return err
		}
		return v.stream(s, t.Now())
	}
	return ErrOpaque
}

func (v *storedVisit) stream(s *types.Stream, now int64) error {
	if err := v.to.Stream(s.LastID(), s.MaxDeletedID(), s.Added()); err != nil {
		return err
	}
	if !v.ok(s.EachGroup(v.group)) {
		return v.err
	}
	idempotency, err := openIdempotency(s, now)
	if !v.ok(err) || !v.ok(idempotency.visit(v.to)) {
		return v.err
	}
	var fields [][]byte
	return s.Range(types.StreamID{}, types.MaxStreamID, false, func(id types.StreamID, f types.Fields) bool {
		fields = fields[:0]
		f.Each(func(p []byte) { fields = append(fields, p) })
		return v.ok(v.to.Entry(id, fields))
	})
}

func (v *storedVisit) group(g *types.Group) bool {
	pending := func(p types.PendingEntry, _ *types.Consumer) bool {
		return v.ok(v.to.Pending(p.ID, p.Delivered, p.Count))
	}
	return v.ok(v.to.Group(g.Name, g.LastID, g.Read)) && v.ok(g.EachConsumer(func(c *types.Consumer) bool {
		return v.ok(v.to.Consumer(c.Name, c.Seen, c.Active)) &&
			v.ok(g.EachPending(c, types.StreamID{}, types.MaxStreamID, false, pending))
	}))
}
