package engine

import (
	"bytes"
	"errors"
	"time"

	"github.com/cairndb/cairn/engine/keys"
)

// A record whose value lies in a damaged blob file can be replaced and deleted, and counters and
// expiry index stay exact: its key and length are in a table, and its expiry is in the index. It
// names no id: records that do are shorter than what is separated.

// retireUnread is retire for a record that could not be read for cause. The error is the cause if
// what is known of the record is not enough.
func (t *Txn) retireUnread(k Key, old *retired, cause error) error {
	if !errors.Is(cause, ErrCorrupt) {
		return cause
	}
	key := keys.AppendMeta(nil, k.Slot, k.DB, k.Name)
	size, err := t.s.storedLen(key)
	if err != nil || size <= keys.MaxHeaderLen {
		return cause
	}
	var h keys.Header
	if err = t.findExpiries(k, &h); err != nil {
		return cause
	}
	if t.s.troubles.due("unreadable", time.Now()) {
		t.s.o.Logger.Warn("store: unreadable records are replaced, deleted or expire", "slot", k.Slot, "err", cause)
	}
	t.noteRetired(old, &h, int64(len(key)+size))
	t.keyBuf = append(t.keyBuf[:0], key...)
	t.remember(hashKey(key), nil)
	return nil
}

// storedLen returns the length of the value of a stored key without reading it, 0 if there is none.
func (s *Store) storedLen(key []byte) (n int, err error) {
	it, err := s.db.NewIter(&pointReads)
	if err != nil {
		return 0, storeError(err)
	}
	if it.SeekPrefixGE(key) && bytes.Equal(it.Key(), key) {
		v := it.LazyValue()
		n = v.Len()
	}
	return n, storeErrorOrNil(it.Close())
}
