package rdb

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// Set encodings, by kind:
//
//	2   count, strings
//	11  an intset
//	20  a listpack                                    since Redis 7.2
//	34  earliest(8), a listpack of member, expiry     since Redis 8.12
//	35  earliest(8), count, [expiry, member]          expiries as in hash kind 24
//	24  Valkey: count, [member, expiry(8)]            all bits set means no expiry

// eachMember calls fn with each member and its expiry in Unix milliseconds, or 0. The members
// remain valid as long as the payload does.
func (v *Value) eachMember(fn func(member []byte, expireAt int64) error) error {
	r := v.reader()
	forever := func(member []byte) error { return fn(member, 0) }
	switch v.kind {
	case kindSet:
		n, err := r.count()
		if err != nil {
			return err
		}
		return eachText(&plain{&r, n}, v.digits(), forever)
	case kindSetListpack:
		return r.listpack(v.digits(), forever)
	case valkeySetExpiring:
		return r.times(func() error {
			member, err := r.string()
			if err != nil {
				return err
			}
			at, err := r.valkeyExpiry()
			if err != nil {
				return err
			}
			return fn(member, at)
		})
	case kindSetExpiring:
		p, err := r.take(8)
		if err != nil {
			return err
		}
		return r.expiring(binary.LittleEndian.Uint64(p), func(expireAt int64) error {
			member, err := r.string()
			if err != nil {
				return err
			}
			return fn(member, expireAt)
		})
	case kindSetPackedExpiring:
		if _, err := r.take(8); err != nil {
			return err
		}
		d := v.digits()
		return r.pairs(asElements(openListpack), func(member, at element) error {
			n, ok := at.int()
			if !ok || n < 0 || n > maxFieldExpiry {
				return ErrFormat
			}
			return fn(d.text(&member), n)
		})
	}
	p, err := r.string()
	if err != nil {
		return err
	}
	it, err := openIntset(p)
	if err != nil {
		return err
	}
	return eachText(it, v.digits(), forever)
}

// maxIntsetLen is the maximum number of members that are sorted and dumped as an intset.
const maxIntsetLen = 1 << 16

func (w *writer) set(t *engine.Txn, k engine.Key, rec engine.Record) error {
	s, err := types.OpenSet(t, k)
	if err != nil {
		return err
	}
	switch {
	case rec.FieldExpireAt != 0:
		return w.expiringSet(&s, rec.FieldExpireAt)
	case s.Len() <= maxIntsetLen && types.SetEncoding(rec) == "intset":
		return w.intset(&s)
	}
	w.kind(kindSet)
	w.length(uint64(s.Len()))
	return s.Each(func(m []byte) bool {
		w.string(m)
		return w.fits(0)
	})
}

// expiringSet writes kind 35 or Valkey's equivalent; see expiringHash.
func (w *writer) expiringSet(s *types.Set, earliest int64) error {
	w.version = max(w.version, redisVersion)
	if s.Len() == 0 {
		return w.allExpired()
	}
	if isValkey(int(w.version)) {
		w.kind(storedKind(valkeySetExpiring))
		w.length(uint64(s.Len()))
		return s.EachWithExpiry(func(member []byte, at int64) bool {
			w.string(member)
			w.valkeyExpiry(at)
			return w.fits(0)
		})
	}
	w.kind(kindSetExpiring)
	w.littleEndian(uint64(earliest))
	w.length(uint64(s.Len()))
	return s.EachWithExpiry(func(member []byte, at int64) bool {
		w.length(fieldExpiry(at, earliest))
		w.string(member)
		return w.fits(0)
	})
}

func (w *writer) intset(s *types.Set) error {
	ints := make([]int64, 0, s.Len())
	ok := true
	err := s.Each(func(m []byte) bool {
		var n int64
		n, ok = types.ParseInt(m)
		ints = append(ints, n)
		return ok
	})
	if err == nil && !ok {
		err = fmt.Errorf("%w: set of integers has a non-integer member", engine.ErrCorrupt)
	}
	if err != nil {
		return err
	}
	slices.Sort(ints)
	w.kind(kindSetIntset)
	w.string(appendIntset(nil, ints))
	return nil
}

func storeSet(t *engine.Txn, k engine.Key, v *Value) error {
	s, err := types.OpenSet(t, k)
	if err != nil {
		return err
	}
	b := batch{flush: func(members [][]byte) error {
		added, err := s.Insert(members)
		if err == nil && added < int64(len(members)) {
			err = ErrFormat
		}
		return err
	}}
	var expiring [][]byte
	var times []int64
	err = v.eachMember(func(member []byte, expireAt int64) error {
		if expireAt != 0 {
			expiring, times = append(expiring, member), append(times, expireAt)
		}
		return b.add(member)
	})
	if err != nil {
		return err
	}
	if err := b.close(); err != nil {
		return err
	}
	if err := s.Store(); err != nil {
		return err
	}
	for i, member := range expiring {
		if _, err := s.SetExpiry(member, times[i], types.Always); err != nil {
			return err
		}
	}
	return s.Save()
}
