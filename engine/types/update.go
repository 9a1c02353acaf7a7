package types

import (
	"encoding/binary"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/internal/double"
)

// An update describes the parts of a spread value that have changed, as they are now. It can
// therefore be applied more than once, and to a copy that is newer than the changes.

// EditOp is the kind of an Edit.
type EditOp string

// The kinds of edits, with their arguments. Numbers are decimal, and times are Unix milliseconds.
const (
	// EditSet has a name, a value and an expiry time or 0. The value is empty for a set, and the
	// score for a sorted set. The name is an offset for a string, and an index for a list; see
	// ListHead.
	EditSet EditOp = "set"
	// EditRemove has a field, a member, or the ID of a stream entry.
	EditRemove EditOp = "remove"
	// EditStream has the first ID, the last ID, the greatest deleted ID and the number of entries
	// added. Entries before the first ID have been removed.
	EditStream EditOp = "stream"
	// EditEntry has the ID of a stream entry, followed by its fields and values.
	EditEntry EditOp = "entry"
	// EditGroup has the name of a consumer group, its last delivered ID and its entries read.
	EditGroup EditOp = "group"
	// EditAck has an ID that is no longer pending in the preceding group.
	EditAck EditOp = "ack"
	// EditRemoveConsumer has the name of a former consumer of the preceding group.
	EditRemoveConsumer EditOp = "remove-consumer"
	// EditConsumer has the name of a consumer of the preceding group, and its seen and active times.
	EditConsumer EditOp = "consumer"
	// EditPending has an ID that is pending for the preceding consumer, its delivery time and its
	// number of deliveries.
	EditPending EditOp = "pending"
	// EditIdempotency has no arguments. It reports a change of the idempotency records.
	EditIdempotency EditOp = "idempotency"
)

// Edit is one step of an update.
type Edit struct {
	Op   EditOp
	Args [][]byte
}

// ChangedSubs lists the sub-keys of a value that were written or deleted.
type ChangedSubs struct {
	Keys   [][]byte // ascending, without duplicates
	Ranges []engine.SubRange
}

// HasUpdates reports whether ReadUpdate supports a type.
func HasUpdates(code keys.Type) bool { return updaters[code] != nil }

var updaters = map[keys.Type]func(*updater) error{
	keys.TypeString: (*updater).text, keys.TypeList: (*updater).list, keys.TypeSet: (*updater).set,
	keys.TypeZSet: (*updater).zset, keys.TypeHash: (*updater).hash, keys.TypeStream: (*updater).stream,
}

// ReadUpdate returns the update of the spread value at k, and its size in bytes. The edits are nil
// if they would exceed maxBytes, or if only the entire value describes the changes.
func ReadUpdate(t *engine.Txn, k engine.Key, rec engine.Record, changed ChangedSubs, maxBytes int) (edits []Edit, size int, err error) {
	if !HasUpdates(rec.Type) {
		return nil, 0, nil
	}
	u := &updater{txn: t, key: k, rec: rec, ChangedSubs: changed, edits: []Edit{}, maxBytes: maxBytes}
	if err := updaters[rec.Type](u); err != nil || u.needsWhole {
		return nil, 0, err
	}
	return u.edits, u.size, nil
}

// updater is one call of ReadUpdate.
type updater struct {
	txn *engine.Txn
	key engine.Key
	rec engine.Record
	ChangedSubs

	edits          []Edit
	size, maxBytes int
	needsWhole     bool
}

// editBytes is the approximate overhead of an edit, and of each argument.
const editBytes = 32

// add appends an edit with copies of args.
func (u *updater) add(op EditOp, args ...[]byte) {
	n := 0
	for _, arg := range args {
		n += len(arg)
	}
	if u.size += n + editBytes*(1+len(args)); u.size > u.maxBytes {
		u.needsWhole = true
		return
	}
	buf, copies := make([]byte, 0, n), make([][]byte, len(args))
	for i, arg := range args {
		buf = append(buf, arg...)
		copies[i] = buf[len(buf)-len(arg):]
	}
	u.edits = append(u.edits, Edit{op, copies})
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// addElement adds the edit for a named element, which may no longer exist.
func (u *updater) addElement(name, value []byte, expireAt int64, found bool) {
	if found {
		u.add(EditSet, name, value, decimal(expireAt))
	} else {
		u.add(EditRemove, name)
	}
}

// each calls fn for each changed sub-key.
func (u *updater) each(fn func(sub []byte) error) (err error) {
	for i := 0; i < len(u.Keys) && err == nil && !u.needsWhole; i++ {
		err = fn(u.Keys[i])
	}
	return err
}

// eachNamed calls fn with the name in each changed sub-key of the form "kind hash(4) name".
func (u *updater) eachNamed(kind byte, fn func(name []byte) error) error {
	return u.each(func(sub []byte) error {
		if len(sub) < fieldPrefix || sub[0] != kind {
			return nil
		}
		return fn(sub[fieldPrefix:])
	})
}

func (u *updater) hash() error {
	h, err := openHash(u.txn, u.key, u.rec, true)
	if err != nil {
		return err
	}
	return u.eachNamed(hashField, func(field []byte) error {
		f, found, err := h.find(field, engine.NeedValue)
		u.addElement(field, f.value, f.expireAt, found)
		return err
	})
}

func (u *updater) set() error {
	if u.rec.Timed {
		return u.hash()
	}
	s, err := OpenSet(u.txn, u.key)
	if err != nil {
		return err
	}
	return u.each(func(sub []byte) error {
		if len(sub) < setHashLen {
			return errSet
		}
		found, err := s.Has(sub[setHashLen:])
		u.addElement(sub[setHashLen:], nil, 0, found)
		return err
	})
}

func (u *updater) zset() error {
	z, err := OpenZSet(u.txn, u.key)
	if err != nil {
		return err
	}
	return u.eachNamed(zsetMembers, func(member []byte) error {
		score, found, err := z.Score(member)
		u.addElement(member, double.AppendShortest(nil, score), 0, found)
		return err
	})
}

func (u *updater) text() error {
	return u.each(func(sub []byte) error {
		chunk, found, err := u.txn.PeekSub(u.key.Slot, u.rec.ID, sub)
		if found && len(sub) == 4 {
			u.addElement(decimal(int64(binary.BigEndian.Uint32(sub))*ChunkSize), chunk, 0, true)
		}
		return err
	})
}

// list omits the removed elements, which follow from the head and the length.
func (u *updater) list() error {
	l, err := OpenList(u.txn, u.key)
	if u.needsWhole = !l.regular(); err != nil {
		return err
	}
	return u.each(func(sub []byte) error {
		if len(sub) != positionLen {
			return nil
		}
		at := binary.BigEndian.Uint64(sub)
		if at < l.head || at > l.tail || at%listStep != 0 {
			return nil
		}
		e, err := l.get(at)
		u.addElement(decimal(stableIndex(at)), e, 0, true)
		return err
	})
}

// stableIndex numbers the grid points of a list.
func stableIndex(position uint64) int64 { return int64(position-listMiddle) / listStep }

// ListHead returns the index of a list's first element, in a numbering that pushes and pops do not
// change. ok is false unless rec is a spread and regular list.
func ListHead(rec engine.Record) (head int64, ok bool) {
	var s listState
	if rec.Type != keys.TypeList || rec.ID == 0 || s.decode(rec.Value, rec.Count) != nil || !s.regular() {
		return 0, false
	}
	return stableIndex(s.head), true
}

// ReadListPage returns the consecutive elements of a list whose ListHead is head. They start at the
// index from, or at the head if that is later, and end once they exceed maxBytes.
func ReadListPage(t *engine.Txn, k engine.Key, head, from int64, maxBytes int) ([]Edit, error) {
	l, err := OpenList(t, k)
	u := &updater{edits: []Edit{}, maxBytes: 2 * engine.MaxElement}
	if from = max(from, head); err != nil || from >= head+l.Len() {
		return u.edits, err
	}
	err = l.Each(from-head, head+l.Len()-from, false, func(e []byte) bool {
		u.addElement(decimal(from), e, 0, true)
		from++
		return u.size < maxBytes
	})
	return u.edits, err
}
