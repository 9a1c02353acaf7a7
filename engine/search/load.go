package search

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/engine/search/vector"
)

// stored is one state of a key.
type stored struct {
	found bool       // the key exists, and an index can read it
	raw   schema.Raw // the indexed values
	row   expr.Row
	// fingerprint replaces raw, if that is nil.
	fingerprint uint64
}

// maxIdleBytes is the document size above which a transaction drops its buffers after the read.
// Each open aggregation has a transaction, even while it waits.
const maxIdleBytes = 64 << 10

func (doc *stored) bytes() int {
	n := doc.row.Bytes()
	for _, values := range doc.raw {
		for _, v := range values {
			n += len(v)
		}
	}
	return n
}

// read returns the indexed values of a key and, if loader is not nil, the values to return to the
// client. Both are from the snapshot, if there is one.
func (x *run) read(name []byte, loader *source.Loader) (stored, error) {
	values, rowBytes := x.readLimits()
	x.profile.Loaded++
	if !x.mayReadLarge() {
		doc, err := x.readWithin(name, loader, min(values, x.smallBytes()), min(rowBytes, x.smallBytes()))
		if !errors.Is(err, source.ErrTooLarge) {
			return doc, err
		}
		if err := x.awaitTurn(); err != nil {
			return stored{}, err
		}
	}
	doc, err := x.readWithin(name, loader, values, rowBytes)
	switch {
	case !errors.Is(err, source.ErrTooLarge):
	case !doc.found:
		err = x.omitKey(name, err)
	case rowBytes < source.MaxBytes:
		err = x.memory.Exceeded()
	}
	return doc, err
}

// readWithin is like read, with limits for the indexed and the returned values.
func (x *run) readWithin(name []byte, loader *source.Loader, values, rowBytes int) (doc stored, err error) {
	t, k := x.txn, engine.Key{Slot: keys.Slot(name), Name: name}
	if x.ownTxn {
		t.SetNoTouch(loader == nil) // for eviction, only results count as accessed
		t.Lock([]uint16{k.Slot}, false)
		defer func() {
			if t.Discard(); doc.bytes() > maxIdleBytes {
				t.ReleaseBuffers()
			}
		}()
	}
	k.DB = x.shard.store.DB(x.q.DB)
	saved, err := x.findSaved(name)
	if err != nil {
		return stored{}, err
	}
	if saved != nil {
		return x.snapshot.state(saved, loader != nil)
	}
	if x.mayReadLarge() {
		doc.raw, doc.found, err = source.ExtractWithin(t, k, x.schema, values)
	} else {
		doc.raw, doc.found, err = source.ExtractSmall(t, k, x.schema, values)
	}
	if err != nil {
		return stored{}, err
	}
	if doc.found && loader != nil {
		doc.row, err = loader.LoadWithin(t, k, rowBytes)
	}
	return doc, err
}

// findSaved returns the snapshot's copy of a key whose slot is locked. If there is none, x.txn reads
// the key as of the snapshot.
func (x *run) findSaved(name []byte) (*savedKey, error) {
	saved, err := x.snapshot.find(name)
	if x.snapshot == nil {
		x.barrier = max(x.barrier, x.txn.Barrier())
	} else { // the view's barrier covers the snapshot
		x.txn.SetNow(x.snapshot.now)
	}
	return saved, err
}

func (doc *stored) has(fingerprint uint64) bool {
	if doc.raw == nil {
		return doc.found && doc.fingerprint == fingerprint
	}
	return doc.found && doc.raw.Fingerprint() == fingerprint
}

// analyze returns the document for one state of a key, or nil if the index would exclude it.
func (x *run) analyze(name []byte, doc stored) (*schema.Document, error) {
	if !doc.found {
		return nil, nil
	}
	if !x.mayReadLarge() {
		if d, err := x.schema.AnalyzeWithin(name, doc.raw, x.smallBytes()); !errors.Is(err, schema.ErrTooLarge) {
			return d, nil
		}
		if err := x.awaitTurn(); err != nil {
			return nil, err
		}
	}
	_, memory := x.shard.indexes.DocumentLimits()
	d, err := x.schema.AnalyzeWithin(name, doc.raw, memory)
	if errors.Is(err, schema.ErrTooLarge) {
		return nil, x.omitKey(name, err)
	}
	return d, nil // an invalid value excludes the key
}

// load reads a candidate. If its document predates FT.ALTER, it evaluates the query on the key,
// updates c and returns the new document. ok is false if that does not match, or if the key's slot
// has been dropped.
func (x *run) load(ctx context.Context, c *plan.Candidate, loader *source.Loader, o plan.Order) (row expr.Row, changed *schema.Document, ok bool, err error) {
	if err = ctx.Err(); err != nil {
		return nil, nil, false, err
	}
	doc, err := x.read(c.Key, loader)
	if err != nil || doc.has(c.Fingerprint) {
		return doc.row, nil, err == nil, err
	}
	if changed, err = x.analyze(c.Key, doc); changed != nil {
		whole := c.Sort
		ok, err = x.matches.Reevaluate(ctx, c, changed, o)
		c.Sort = whole // that of the document may be truncated
	}
	return doc.row, changed, ok, err
}

// preload reads the keys of candidates in parallel, if reads have to wait for the disk.
func (x *run) preload(candidates []plan.Candidate) {
	store := x.shard.store
	if len(candidates) < 2 || !x.ownTxn || !store.DiskBound() {
		return
	}
	list := make([]engine.Key, len(candidates))
	for i, c := range candidates {
		list[i] = engine.Key{Slot: keys.Slot(c.Key), DB: store.DB(x.q.DB), Name: c.Key}
	}
	store.Preload(list)
}

// warmVectors implements plan.Config.Warm.
func (x *run) warmVectors(name []byte, field int) {
	if !x.ownTxn {
		return // a transaction or script holds the locks
	}
	t, k := x.shard.txns.Get().(*engine.Txn), engine.Key{Slot: keys.Slot(name), Name: name}
	defer x.shard.txns.Put(t)
	t.SetNoTouch(true)
	t.Lock([]uint16{k.Slot}, false)
	defer t.Discard()
	k.DB = x.shard.store.DB(x.q.DB)
	source.Warm(t, k, x.schema, field)
}

// storedVectors implements plan.Config.Vectors. The result is valid until the next call.
func (x *run) storedVectors(name []byte, fingerprint uint64, field int) ([][]float32, error) {
	doc, err := x.read(name, nil)
	if err != nil {
		return nil, err
	}
	unchanged := doc.has(fingerprint)
	if unchanged && x.schema.On == schema.OnHash && len(doc.raw[field]) == 1 {
		x.decoded[0], err = vector.Decode(x.decoded[0][:0], x.schema.Fields[field].Vector.Type, doc.raw[field][0])
		return x.decoded[:], err
	}
	d, err := x.analyze(name, doc)
	ok := d != nil
	if ok && !unchanged {
		ok, err = plan.Evaluate(x.ctx, x.parsed, d, &x.memory)
	}
	if !ok {
		return nil, err
	}
	return d.Fields[field].Vectors, nil
}

// sortValue implements plan.Config.SortValue.
func (x *run) sortValue(name []byte, field int) (expr.Value, error) {
	doc, err := x.read(name, nil)
	if err != nil || !doc.found {
		return expr.Value{}, err
	}
	return x.schema.SortValue(doc.raw, field), x.ctx.Err()
}

// storedPayload implements plan.Config.StoredPayload.
func (x *run) storedPayload(name []byte) ([]byte, error) {
	if !x.mayReadLarge() {
		if payload, err := x.payloadWithin(name, x.smallBytes()); !errors.Is(err, source.ErrTooLarge) {
			return payload, err
		}
		if err := x.awaitTurn(); err != nil {
			return nil, err
		}
	}
	return x.payloadWithin(name, math.MaxInt)
}

func (x *run) payloadWithin(name []byte, limit int) ([]byte, error) {
	t, k := x.txn, engine.Key{Slot: keys.Slot(name), Name: name}
	if x.ownTxn {
		t.SetNoTouch(true)
		t.Lock([]uint16{k.Slot}, false)
		defer func() {
			if t.Discard(); x.hasTurn {
				t.ReleaseBuffers()
			}
		}()
	}
	k.DB = x.shard.store.DB(x.q.DB)
	saved, err := x.findSaved(name)
	if err != nil {
		return nil, err
	}
	if saved != nil {
		_, err = x.snapshot.state(saved, false)
		return saved.payload, err
	}
	return source.Payload(t, k, x.schema, len(x.q.Payload), limit)
}

// appendNew appends the columns whose names row does not have yet.
func appendNew(row, columns expr.Row) expr.Row {
	if len(row) == 0 {
		return columns
	}
	have := row
	row = slices.Grow(row, len(columns))
	for _, c := range columns {
		if _, dup := have.Get(c.Name); !dup {
			row = append(row, c)
		}
	}
	return row
}
