package rdb

import (
	"cmp"
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// Hash encodings, by kind:
//
//	4   count, [field, value]
//	9   a zipmap
//	13  a ziplist of field, value
//	16  a listpack of field, value
//	24  earliest(8), count, [expiry, field, value]        field expiry, since Redis 7.4
//	25  earliest(8), a listpack of field, value, expiry
//	22, 23  like 24 and 25, without earliest, and with expiries in Unix milliseconds
//	29  names, a listpack of an ID and the values         since Redis 8.10
//	31  names, values
//	22  Valkey: count, [field, value, expiry(8)]          all bits set means no expiry
//
// names is either 0 and a listpack, or 1, a count and strings. Kinds 30 and 32, which occur only in
// files, have a template ID instead of names.
//
// earliest is the earliest expiry, in Unix milliseconds, little endian. An expiry of 0 means none.
// Otherwise it is the offset from earliest plus one in kind 24, and Unix milliseconds in kind 25.

// maxFieldExpiry is the maximum expiry of a field, in Unix milliseconds (EB_EXPIRE_TIME_MAX in
// Redis).
const maxFieldExpiry = 1<<48 - 1

// eachField calls fn with each field, its value, and its expiry in Unix milliseconds, or 0. The
// slices remain valid as long as the payload does.
func (v *Value) eachField(fn func(field, value []byte, expireAt int64) error) error {
	r := v.reader()
	d := v.digits()
	pair := func(field, value element) error { return fn(d.text(&field), d.text(&value), 0) }
	switch v.kind {
	case kindHash:
		n, err := r.count()
		if err != nil {
			return err
		}
		return eachPair(&plain{&r, 2 * n}, pair)
	case kindHashZipmap:
		return r.pairs(asElements(openZipmap), pair)
	case kindHashZiplist:
		return r.pairs(asElements(openZiplist), pair)
	case kindHashListpack:
		return r.pairs(asElements(openListpack), pair)
	case kindHashDraft:
		return r.expiringFields(1, fn) // with earliest = 1, expiries are absolute
	case kindHashPackedDraft:
		return r.packedExpiringFields(&d, fn)
	case kindHashPackedNamed, kindHashNamed:
		return r.namedFields(v.kind == kindHashPackedNamed, &d, fn)
	case valkeyHashExpiring:
		return r.valkeyFields(fn)
	}
	p, err := r.take(8)
	if err != nil {
		return err
	}
	if v.kind == kindHashExpiring {
		return r.expiringFields(binary.LittleEndian.Uint64(p), fn)
	}
	return r.packedExpiringFields(&d, fn)
}

// valkeyFields reads Valkey's encoding of a hash with expiring fields.
func (r *reader) valkeyFields(fn func(field, value []byte, expireAt int64) error) error {
	return r.times(func() error {
		field, err := r.string()
		if err != nil {
			return err
		}
		value, err := r.string()
		if err != nil {
			return err
		}
		at, err := r.valkeyExpiry()
		if err != nil {
			return err
		}
		return fn(field, value, at)
	})
}

// valkeyExpiry reads the expiry of an element and returns 0 if it has none. Any value other than -1
// is a time, even if it is zero or negative.
func (r *reader) valkeyExpiry() (int64, error) {
	at, err := r.millis()
	if at == -1 {
		return 0, err
	}
	return min(max(at, 1), maxFieldExpiry), err
}

// namedFields reads a hash whose field names precede its values.
func (r *reader) namedFields(packed bool, d *digits, fn func(field, value []byte, expireAt int64) error) error {
	form, err := r.number()
	if err != nil || form > 1 {
		return ErrFormat
	}
	var names elements
	if form == 1 {
		n, err := r.count()
		if err != nil {
			return err
		}
		all := make([]element, n)
		for i := range all {
			if all[i].s, err = r.string(); err != nil {
				return err
			}
		}
		names = (*queue)(&all)
	} else if names, err = r.listpackElements(); err != nil {
		return err
	}
	values := elements(&plain{r, uint64(len(r.rest))})
	if packed {
		if values, err = r.listpackElements(); err == nil {
			_, err = must(values) // the template's ID
		}
		if err != nil {
			return err
		}
	}
	for {
		name, ok, err := names.next()
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		value, err := must(values)
		if err != nil {
			return err
		}
		if err := fn(d.text(&name), d.text(&value), 0); err != nil {
			return err
		}
	}
	if packed {
		if _, more, err := values.next(); err != nil || more {
			return ErrFormat
		}
	}
	return nil
}

// queue iterates over elements that were already decoded.
type queue []element

func (q *queue) next() (e element, ok bool, err error) {
	if len(*q) == 0 {
		return e, false, nil
	}
	e, *q = (*q)[0], (*q)[1:]
	return e, true, nil
}

func (r *reader) listpackElements() (elements, error) {
	p, err := r.string()
	if err != nil {
		return nil, err
	}
	return openListpack(p)
}

func (r *reader) expiringFields(earliest uint64, fn func(field, value []byte, expireAt int64) error) error {
	return r.expiring(earliest, func(expireAt int64) error {
		field, err := r.string()
		if err != nil {
			return err
		}
		value, err := r.string()
		if err != nil {
			return err
		}
		return fn(field, value, expireAt)
	})
}

// expiring reads a count, then for each item reads its expiry and calls fn, which must read the
// rest of the item.
func (r *reader) expiring(earliest uint64, fn func(expireAt int64) error) error {
	return r.times(func() error {
		after, err := r.number()
		if err != nil {
			return err
		}
		if after == 0 {
			return fn(0)
		}
		if earliest > maxFieldExpiry || after > maxFieldExpiry || earliest+after-1 > maxFieldExpiry {
			return ErrFormat
		}
		return fn(int64(earliest + after - 1))
	})
}

func (r *reader) packedExpiringFields(d *digits, fn func(field, value []byte, expireAt int64) error) error {
	var it elements
	var expireAt int64
	triples := func(p []byte) (elements, error) {
		l, err := openListpack(p)
		it = l
		return l, err
	}
	return r.pairs(triples, func(field, value element) (err error) {
		if expireAt, err = mustInt(it); err != nil {
			return err
		}
		if expireAt < 0 || expireAt > maxFieldExpiry {
			return ErrFormat
		}
		return fn(d.text(&field), d.text(&value), expireAt)
	})
}

// asElements adapts the constructor of a compact encoding to return the elements interface.
func asElements[T elements](open func(p []byte) (T, error)) func(p []byte) (elements, error) {
	return func(p []byte) (elements, error) { return open(p) }
}

// pairs reads a string, decodes it with open, and calls fn for each pair of elements.
func (r *reader) pairs(open func(p []byte) (elements, error), fn func(a, b element) error) error {
	p, err := r.string()
	if err != nil {
		return err
	}
	it, err := open(p)
	if err != nil {
		return err
	}
	return eachPair(it, fn)
}

func eachPair(it elements, fn func(a, b element) error) error {
	for {
		a, ok, err := it.next()
		if err != nil || !ok {
			return err
		}
		b, err := must(it)
		if err != nil {
			return err
		}
		if err := fn(a, b); err != nil {
			return err
		}
	}
}

// fieldExpiry encodes an expiry for kind 24.
func fieldExpiry(expireAt, earliest int64) uint64 {
	if expireAt == 0 {
		return 0
	}
	return uint64(expireAt-earliest) + 1
}

func (w *writer) hash(t *engine.Txn, k engine.Key, rec engine.Record) error {
	h, err := types.OpenHash(t, k)
	if err != nil {
		return err
	}
	if rec.FieldExpireAt != 0 {
		return w.expiringHash(&h, rec.FieldExpireAt)
	}
	if types.HashEncoding(rec) == "listpack" && rec.Spread() <= packedLimit {
		return w.packedHash(&h)
	}
	n, err := h.Len()
	if err != nil {
		return err
	}
	w.kind(kindHash)
	w.length(uint64(n))
	return h.Each(func(field, value []byte) bool {
		w.string(field)
		w.string(value)
		return w.fits(0)
	})
}

func (w *writer) packedHash(h *types.Hash) error {
	lp := newListpack()
	err := h.Each(func(field, value []byte) bool {
		lp.string(field)
		lp.string(value)
		return true
	})
	w.kind(kindHashListpack)
	w.string(lp.finish())
	return err
}

// valkeyExpiry appends the expiry of an element. at is 0 for no expiry.
func (w *writer) valkeyExpiry(at int64) { w.littleEndian(uint64(cmp.Or(at, -1))) }

// expiringHash writes Valkey's encoding in a file for Valkey, and kind 24 otherwise. Kind 24 stores
// times relative to the recorded earliest expiry, which may precede those of all remaining fields.
func (w *writer) expiringHash(h *types.Hash, earliest int64) error {
	w.version = max(w.version, fieldExpiryVersion)
	n, err := h.Live()
	if err != nil {
		return err
	}
	if n == 0 {
		return w.allExpired()
	}
	if isValkey(int(w.version)) {
		w.kind(storedKind(valkeyHashExpiring))
		w.length(uint64(n))
		return h.EachWithExpiry(func(field, value []byte, at int64) bool {
			w.string(field)
			w.string(value)
			w.valkeyExpiry(at)
			return w.fits(0)
		})
	}
	w.kind(kindHashExpiring)
	w.littleEndian(uint64(earliest))
	w.length(uint64(n))
	return h.EachWithExpiry(func(field, value []byte, at int64) bool {
		w.length(fieldExpiry(at, earliest))
		w.string(field)
		w.string(value)
		return w.fits(0)
	})
}

func storeHash(t *engine.Txn, k engine.Key, v *Value) error {
	h, err := types.OpenHash(t, k)
	if err != nil {
		return err
	}
	b := batch{flush: func(pairs [][]byte) error {
		created, err := h.SetAll(pairs)
		if err == nil && created < int64(len(pairs)/2) {
			err = ErrFormat
		}
		return err
	}}
	err = v.eachField(func(field, value []byte, expireAt int64) error {
		if err := cmp.Or(b.add(field), b.add(value)); err != nil || expireAt == 0 {
			return err
		}
		if err := b.end(); err != nil {
			return err
		}
		_, err := h.SetExpiry(field, expireAt, types.Always)
		return err
	})
	if err != nil {
		return err
	}
	if err := b.close(); err != nil {
		return err
	}
	return h.Save()
}
