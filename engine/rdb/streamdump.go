package rdb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// The maximum number of entries in a listpack of a dumped stream, and the size at which no more are
// added. These are Redis's defaults.
const (
	streamNodeEntries = 100
	streamNodeBytes   = 4096
)

// streamWriter writes a stream.
type streamWriter struct {
	*writer
	nodes   uint64
	base    types.StreamID // ID of the current node's first entry
	shared  [][]byte       // field names of that entry
	entries int64
	body    *listpackWriter // the entries
	node    *listpackWriter
}

func (w *writer) stream(t *engine.Txn, k engine.Key, rec engine.Record) error {
	s, err := types.OpenStream(t, k)
	if err != nil {
		return err
	}
	idempotency, err := openIdempotency(s, t.Now())
	if err != nil {
		return err
	}
	kind := w.streamKind(&idempotency)
	w.kind(kind)
	groups := groupWriter{writer: w, inline: kind >= kindStream3}
	if w.long(&rec) {
		nodes, err := (&writer{file: io.Discard}).entries(s)
		if err != nil {
			return err
		}
		w.length(nodes)
		if _, err = w.entries(s); err != nil {
			return err
		}
	} else {
		at := w.reserveCount()
		nodes, err := w.entries(s)
		if err != nil {
			return err
		}
		w.putCount(at, nodes)
	}
	w.length(s.Len())
	for _, id := range []types.StreamID{s.LastID(), s.FirstID(), s.MaxDeletedID()} {
		w.streamID(id)
	}
	w.length(s.Added())
	w.length(s.GroupCount())
	failed := error(nil)
	err = s.EachGroup(func(g *types.Group) bool {
		failed = groups.group(g)
		return failed == nil && w.fits(0)
	})
	if err = cmp.Or(err, failed); err == nil {
		err = w.idempotency(kind, &idempotency)
	}
	if groups.needsTrailer {
		w.raw(groups.active)
		w.littleEndian(uint64(len(groups.active) / 8))
		w.raw([]byte(activeTrailer))
	}
	return err
}

// groupWriter writes the consumer groups of a stream.
type groupWriter struct {
	*writer
	inline       bool   // the encoding includes active times
	active       []byte // times for the payload's trailer
	needsTrailer bool   // the trailer is needed
}

// entries writes the entries as listpacks and returns the number of listpacks.
func (w *writer) entries(s *types.Stream) (nodes uint64, err error) {
	sw := streamWriter{writer: w, body: newListpack(), node: newListpack()}
	err = s.Range(types.StreamID{}, types.MaxStreamID, false, func(id types.StreamID, f types.Fields) bool {
		sw.entry(id, f)
		return w.fits(sw.body.len())
	})
	sw.flush()
	return sw.nodes, err
}

func (w *writer) streamID(id types.StreamID) {
	w.length(id.Ms)
	w.length(id.Seq)
}

// rawID appends a 16-byte ID.
func (w *writer) rawID(id types.StreamID) { w.raw(streamID{id.Ms, id.Seq}.append(nil)) }

// entry appends an entry to the current node.
func (w *streamWriter) entry(id types.StreamID, f types.Fields) {
	if w.entries >= streamNodeEntries || w.body.len() >= streamNodeBytes {
		w.flush()
	}
	if w.entries == 0 {
		w.base = id
		w.shared = w.shared[:0]
		isField := true
		f.Each(func(p []byte) {
			if isField {
				w.shared = append(w.shared, bytes.Clone(p))
			}
			isField = !isField
		})
	}
	w.entries++
	same := w.sameFields(f)
	flags := int64(0)
	if same {
		flags = flagSameFields
	}
	before := w.body.count
	w.body.int(flags)
	w.body.int(int64(id.Ms - w.base.Ms))
	w.body.int(int64(id.Seq - w.base.Seq))
	if !same {
		w.body.int(int64(f.Len()))
	}
	isField := true
	f.Each(func(p []byte) {
		if !same || !isField {
			w.body.string(p)
		}
		isField = !isField
	})
	w.body.int(int64(w.body.count - before))
}

// sameFields reports whether an entry has the same field names as the node's first entry.
func (w *streamWriter) sameFields(f types.Fields) bool {
	if f.Len() != len(w.shared) {
		return false
	}
	i, same := 0, true
	f.Each(func(p []byte) {
		if i%2 == 0 && !bytes.Equal(p, w.shared[i/2]) {
			same = false
		}
		i++
	})
	return same
}

// flush writes the current node if it is not empty.
func (w *streamWriter) flush() {
	if w.entries == 0 {
		return
	}
	w.node.reset()
	w.node.int(w.entries)
	w.node.int(0)
	w.node.int(int64(len(w.shared)))
	for _, field := range w.shared {
		w.node.string(field)
	}
	w.node.int(0)
	w.node.append(w.body)
	w.string(streamID{w.base.Ms, w.base.Seq}.append(nil))
	w.string(w.node.finish())
	w.body.reset()
	w.entries = 0
	w.nodes++
}

func (w *groupWriter) group(g *types.Group) error {
	w.string(g.Name)
	w.streamID(g.LastID)
	w.length(uint64(g.Read))
	w.length(g.Pending())
	err := g.EachPending(nil, types.StreamID{}, types.MaxStreamID, false, func(p types.PendingEntry, _ *types.Consumer) bool {
		w.rawID(p.ID)
		w.littleEndian(uint64(p.Delivered))
		w.length(p.Count)
		return w.fits(0)
	})
	if err != nil {
		return err
	}
	w.length(g.Consumers())
	failed := error(nil)
	err = g.EachConsumer(func(c *types.Consumer) bool {
		w.string(c.Name)
		w.littleEndian(uint64(c.Seen))
		if w.inline {
			w.littleEndian(uint64(c.Active))
		} else if w.file == nil {
			w.active = binary.LittleEndian.AppendUint64(w.active, uint64(c.Active))
			w.needsTrailer = w.needsTrailer || c.Active != c.Seen
		}
		w.length(c.Pending())
		failed = g.EachPending(c, types.StreamID{}, types.MaxStreamID, false, func(p types.PendingEntry, _ *types.Consumer) bool {
			w.rawID(p.ID)
			return w.fits(0)
		})
		return failed == nil && w.fits(0)
	})
	if err == nil {
		err = failed
	}
	return err
}

// streams is a pool of types.Stream values, which are large. A file may contain many streams.
var streams = sync.Pool{New: func() any { return new(types.Stream) }}

func storeStream(t *engine.Txn, k engine.Key, v *Value) error {
	s := streams.Get().(*types.Stream)
	defer func() {
		*s = types.Stream{} // the pool must not keep the transaction and the record
		streams.Put(s)
	}()
	err := s.Open(t, k)
	if err != nil {
		return err
	}
	if err := s.Create(0); err != nil {
		return err
	}
	var group *types.Group
	var consumer *types.Consumer
	var table *types.IdempotencyTable
	var totals Idempotency
	saveTable := false // the table has keys or non-default limits
	save := func() error {
		if group == nil {
			return nil
		}
		return group.Save()
	}
	err = v.eachOfStream(&streamVisitor{
		entry: func(id streamID, fields [][]byte) error {
			err := s.Add(types.StreamID{Ms: id.ms, Seq: id.seq}, fields)
			if errors.Is(err, types.ErrIDTooSmall) { // 0-0
				err = ErrFormat
			}
			return err
		},
		state: func(state streamState) error {
			s.SetIDs(types.StreamID{Ms: state.last.ms, Seq: state.last.seq}, types.StreamID{Ms: state.maxDeleted.ms, Seq: state.maxDeleted.seq}, state.added)
			return nil
		},
		group: func(name []byte, last streamID, read int64) (err error) {
			if err := save(); err != nil {
				return err
			}
			group, err = s.CreateGroup(name, types.StreamID{Ms: last.ms, Seq: last.seq}, read)
			return err
		},
		consumer: func(name []byte, seen, active int64) (err error) {
			if consumer, _, err = group.CreateConsumer(name); err == nil {
				group.SetTimes(consumer, seen, active)
			}
			return err
		},
		pending: func(d delivery) error {
			return group.AddPending(consumer, types.StreamID{Ms: d.id.ms, Seq: d.id.seq}, d.at, d.count)
		},
		idempotency: func(m Idempotency) (err error) {
			totals = m
			if table, _, err = s.OpenIdempotency(); err == nil && m.valid() {
				saveTable = m.Seconds != table.Seconds || m.Most != table.Most
				err = table.SetLimits(m.Seconds, m.Most)
			}
			return err
		},
		idempotencyRecord: func(r types.IdempotencyRecord) error {
			saveTable = true
			return table.Add(r.Key, r.ID, min(t.Now(), r.At))
		},
		idempotencyKey: func(producer, name []byte, id streamID) error {
			at := min(t.Now(), int64(min(id.ms, math.MaxInt64)))
			saveTable = true
			return table.Add(types.NewIdempotencyKey(producer, name), types.StreamID{Ms: id.ms, Seq: id.seq}, at)
		},
	})
	if err == nil {
		err = save()
	}
	if err == nil && saveTable {
		table.Added, table.Repeated = max(table.Added, totals.Added), totals.Repeated
		err = table.Save()
	}
	if err != nil {
		return err
	}
	return s.Save()
}
