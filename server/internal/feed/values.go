package feed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
)

// valueReader reads the keys of a Batch from the store.
type valueReader struct {
	*Request
	store *engine.Store
	txn   *engine.Txn
	keys  []Key
	bytes int    // of keys
	spare []byte // the capacity after the last payload, which saves an allocation for each key
}

func newValueReader(s *engine.Store, r *Request) *valueReader {
	v := &valueReader{Request: r, store: s, txn: s.NewTxn()}
	v.txn.SetNoTouch(true)
	v.txn.IgnoreExpiry(true)
	return v
}

// get returns the record of a key whose slot is locked, or the zero Record.
func (v *valueReader) get(k engine.Key) (engine.Record, error) {
	rec, _, err := v.txn.Get(k)
	return rec, keyError(k, err)
}

func keyError(k engine.Key, err error) error {
	if err != nil {
		return fmt.Errorf("key %.100q: %w", k.Name, err)
	}
	return nil
}

// add appends a key. It has an update if changed is not nil and the type can describe the changes.
// Otherwise it has a payload, if that fits.
func (v *valueReader) add(db int, k engine.Key, rec engine.Record, changed *types.ChangedSubs) (err error) {
	key := Key{DB: db, Slot: k.Slot, Name: k.Name, Header: rec.Header}
	if v.bytes += len(k.Name) + changeBytes; v.Values && rec.Type != keys.TypeNone {
		if head, ok := types.ListHead(rec); ok {
			key.Head = &head
		}
		size, free := 0, overshoot*v.MaxBytes-v.bytes
		if changed != nil {
			key.Edits, size, err = types.ReadUpdate(v.txn, k, rec, *changed, free)
		}
		if err == nil && key.Edits == nil && int64(rec.Spread()) <= int64(min(maxPayload, free)) {
			key.Payload, err = v.dump(k, rec)
		}
		v.bytes += size + len(key.Payload)
	}
	v.keys = append(v.keys, key)
	return keyError(k, err)
}

// dump returns the payload of a value, or nil if it is much larger than its stored form.
func (v *valueReader) dump(k engine.Key, rec engine.Record) (payload []byte, err error) {
	const chunk = 64 << 10
	if cap(v.spare) < changeBytes {
		v.spare = make([]byte, 0, min(v.bytes, chunk))
	}
	payload, err = rdb.Dump(v.spare, v.txn, k, rec, 2*maxPayload)
	if errors.Is(err, rdb.ErrTooLarge) {
		return nil, nil
	}
	v.spare = payload[len(payload):]
	return slices.Clip(payload), err
}

// ReadList returns one key, with a page of its elements as Key.Edits if it has a Key.Head. The page
// starts at an index, or at the head if that is later. Unlike with LRANGE, pushes and pops between
// two pages do not shift the elements.
func ReadList(s *engine.Store, at Position, r *Request, db int, name []byte, from int64) (*Batch, error) {
	if err := validate(s, &at); err != nil {
		return nil, err
	}
	v, slot := newValueReader(s, r), keys.Slot(name)
	v.txn.Lock([]uint16{slot}, false)
	defer v.txn.Discard()
	k := engine.Key{Slot: slot, DB: s.DB(db), Name: name}
	rec, err := v.get(k)
	key := Key{DB: db, Slot: slot, Name: name, Header: rec.Header}
	if head, ok := types.ListHead(rec); ok {
		key.Head = &head
		key.Edits, err = types.ReadListPage(v.txn, k, head, from, min(r.MaxBytes, maxPayload))
	}
	if err != nil {
		return nil, err
	}
	return &Batch{Position: reaching(s, at, v.txn.Barrier()), Keys: []Key{key}, LagBytes: s.End() - at.Offset}, nil
}
