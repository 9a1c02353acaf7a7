package engine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/evict"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// keyCursor reads the keys that a policy may evict, slot by slot and in all databases. Unlike a
// scan it may miss or repeat a key that is being written, so it needs no ordered view of the record
// cache.
type keyCursor struct {
	s    *Store
	slot int
	from []byte // resume key within the slot; empty if the slot has not been entered
	// indexed is set if the slot's keys are found through its expiry index.
	indexed bool
	// storedOnly skips unsaved records. Their older versions in Pebble are then visited instead.
	storedOnly bool

	scanner   tables.Scanner
	iter      *pebble.Iterator // for ranges that the scanner does not support
	saves     uint64           // the record cache's save count when iter was opened
	unsaved   []writeset.Op
	arena     arena.Arena
	txn       *Txn // reads the expiry index
	header    keys.Header
	end, last []byte
}

// visitFunc receives a key and its header, which are valid during the call. It returns false to
// stop after that key.
type visitFunc func(v victim, h *keys.Header) bool

// sparseShare selects how keys with an expiry time are found. If fewer than one in sparseShare keys
// of a slot has an expiry time, reading the expiry index is cheaper than reading all records.
const sparseShare = 8

// enter moves to the next slot with candidates, unless the current one is unfinished. After the
// last slot it returns false and starts over.
func (c *keyCursor) enter(a *activeLimit, preferIndex bool) bool {
	for ; len(c.from) == 0; c.slot++ {
		slot, counts := c.s.counters.NextLiveSlot(c.slot, &c.s.dbs.Load().IsLive, a.policy.Volatile)
		if slot == keys.Slots {
			c.slot = 0
			return false
		}
		if c.slot = slot; a.Guard.ProtectsSlot(uint16(slot)) {
			continue
		}
		kind := keys.KindMeta
		if c.indexed = a.policy.Volatile && (preferIndex || counts.Expires*sparseShare < counts.Keys); c.indexed {
			kind = keys.KindExpiry
		}
		c.from = keys.AppendKind(c.from, uint16(slot), kind)
		break
	}
	return true
}

// read visits the candidates of the current slot until visit returns false. It moves to the next
// slot when it reaches the end of this one, or after an error. cutoff and wanted limit how many
// keys are read ahead from the expiry index.
func (c *keyCursor) read(a *activeLimit, cutoff int64, wanted int, visit visitFunc) (err error) {
	var stopped bool
	if c.indexed {
		stopped, err = c.readIndex(a, cutoff, wanted, visit)
	} else {
		stopped, err = c.readRecords(a, visit)
	}
	if !stopped || err != nil {
		c.slot, c.from = c.slot+1, c.from[:0]
	}
	return err
}

// stopAfter makes the next read continue after key.
func (c *keyCursor) stopAfter(key []byte) { c.from = append(append(c.from[:0], key...), 0) }

// readRecords merges the slot's stored and unsaved records.
func (c *keyCursor) readRecords(a *activeLimit, visit visitFunc) (stopped bool, err error) {
	s, slot, dbs := c.s, uint16(c.slot), c.s.dbs.Load()
	round := s.records.SavedRound(slot) // must be loaded before any record is read
	c.arena.Reset()
	saves := s.records.SaveCount()
	if c.unsaved = c.unsaved[:0]; !c.storedOnly {
		c.unsaved, saves = s.records.Unsaved(c.unsaved, &c.arena, slot)
	}
	unsaved := c.unsaved
	for len(unsaved) > 0 && bytes.Compare(unsaved[0].Key, c.from) < 0 {
		unsaved = unsaved[1:]
	}
	emit := func(key, rec []byte) bool {
		p, ok := keys.Parse(key)
		if !ok || len(rec) == 0 || !dbs.Live(p.DB) {
			return true
		}
		if _, decodeErr := c.header.Decode(rec); decodeErr != nil || a.policy.Volatile && c.header.ExpireAt == 0 {
			return true
		}
		v := victim{Slot: slot, DB: p.DB, Name: p.Name, hash: writeset.Hash(key), stored: rec, round: round}
		if stopped = !visit(v, &c.header); stopped {
			c.stopAfter(key)
		}
		return !stopped
	}
	err = c.readStored(saves, func(key, rec []byte) bool {
		for len(unsaved) > 0 {
			o := &unsaved[0]
			order := bytes.Compare(o.Key, key)
			if order > 0 {
				break
			}
			unsaved = unsaved[1:]
			if more := emit(o.Key, o.Val); !more || order == 0 {
				return more
			}
		}
		return emit(key, rec)
	})
	for i := 0; i < len(unsaved) && !stopped; i++ {
		emit(unsaved[i].Key, unsaved[i].Val)
	}
	return stopped, err
}

// readStored calls fn for the slot's records in Pebble, as of the given save count or later. It
// bypasses the block cache where it can.
func (c *keyCursor) readStored(saves uint64, fn func(key, rec []byte) bool) (err error) {
	s := c.s
	from := c.arena.Copy(c.from) // fn changes c.from
	c.end = keys.AppendKindEnd(c.end[:0], uint16(c.slot), keys.KindMeta)
	if s.tables != nil {
		c.scanner.AllDatabases = true
		c.last = c.last[:0]
		more := true
		if c.scanner.Scan(s.tables, 0, from, c.end, func(key, rec []byte) bool {
			c.last, more = append(c.last[:0], key...), fn(key, rec)
			return more
		}) || !more {
			return nil
		}
		if len(c.last) > 0 {
			from = append(slices.Clip(c.last), 0)
		}
	}
	if c.iter == nil || c.saves != saves {
		c.release()
		if c.iter, err = s.db.NewIter(nil); err != nil {
			return storeerr.Wrap(err)
		}
		c.saves = saves
	}
	c.iter.SetBounds(from, c.end)
	for ok := c.iter.First(); ok; ok = c.iter.Next() {
		rec, err := c.iter.ValueAndErr()
		if err != nil || !fn(c.iter.Key(), rec) {
			return storeerr.Wrap(err)
		}
	}
	return storeerr.Wrap(c.iter.Error())
}

// release closes the Pebble iterator, which would keep deleted files on disk.
func (c *keyCursor) release() {
	if c.iter != nil {
		_ = c.iter.Close() // readStored has returned its error
		c.iter = nil
	}
}

// readIndex visits the keys in the slot's expiry index. Their records are read into the record
// cache, so that deleting them does not wait for the disk.
func (c *keyCursor) readIndex(a *activeLimit, cutoff int64, wanted int, visit visitFunc) (stopped bool, err error) {
	if c.txn == nil {
		c.txn = c.s.NewTxn()
		c.txn.background = true
	}
	t := c.txn
	found, times, err := c.listIndex(a, cutoff, wanted)
	if err != nil || len(found) == 0 {
		return false, err
	}
	c.s.Preload(found)
	t.Lock([]uint16{uint16(c.slot)}, false)
	defer t.Discard()
	for i, k := range found {
		r, seekErr := t.seek(k)
		err = errors.Join(err, seekErr)
		more := r == nil || r.ExpireAt == 0 || visit(victim{Key: k, hash: t.memo.hash}, &r.Header)
		if !more || i == wanted-1 {
			c.stopAfter(keys.AppendExpiry(nil, k.Slot, times[i], keys.ExpireKey, k.DB, k.Name))
			return true, err
		}
	}
	return false, err
}

// listIndex returns up to n keys from the expiry index, with their expiry times.
func (c *keyCursor) listIndex(a *activeLimit, cutoff int64, n int) (found []Key, times []int64, err error) {
	t, slot := c.txn, uint16(c.slot)
	t.Lock([]uint16{slot}, false)
	defer t.Discard()
	c.arena.Reset()
	var w expiryIter
	if err := w.open(t, slot, c.from); err != nil {
		return nil, nil, err
	}
	for ok := w.First(); ok && len(found) < n; ok = w.Next() {
		p, ok := w.entry()
		if !ok || p.Expiry != keys.ExpireKey || !c.s.dbs.Load().Live(p.DB) {
			continue
		}
		if a.policy.Order == evict.TTL && a.policy.Score(nil, 0, 0, p.ExpireAt) > cutoff {
			break // the index is sorted by score, so no later key qualifies
		}
		found = append(found, Key{Slot: slot, DB: p.DB, Name: c.arena.Copy(p.Name)})
		times = append(times, p.ExpireAt)
	}
	return found, times, w.close()
}
