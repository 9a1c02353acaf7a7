package rdb

import (
	"strconv"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// Most collections are small, and a file contains many of them. A small collection in one of the
// encodings that Redis currently writes is decoded entirely and stored with a single write. Values
// that are too large or malformed fall back to the codecs, which report the error.

// small holds the elements of a small collection. Its buffers are reused.
type small struct {
	elements [][]byte // for a hash, alternating fields and values
	scored   []types.Scored
	digits   []byte // formatted integers
	scratch  []byte // decompression buffer
	packer   types.Packer
}

const (
	// smallValue is the maximum serialized size of a small collection, in bytes.
	smallValue   = 8 << 10
	smallScratch = 16 << 10
)

var smallPool = sync.Pool{New: func() any { return &small{scratch: make([]byte, smallScratch)} }}

// storeSmall implements Store for a small collection. done is false if v does not qualify.
func storeSmall(t *engine.Txn, k engine.Key, v *Value, expireAt int64) (done bool, err error) {
	if len(v.body) > smallValue {
		return false, nil
	}
	s := smallPool.Get().(*small)
	if s.gather(v) {
		switch v.Type {
		case keys.TypeList:
			done, err = s.packer.List(t, k, s.elements, expireAt)
		case keys.TypeSet:
			done, err = s.packer.Set(t, k, s.elements, expireAt)
		case keys.TypeHash:
			done, err = s.packer.Hash(t, k, s.elements, expireAt)
		case keys.TypeZSet:
			done, err = s.packer.ZSet(t, k, s.scored, expireAt)
		}
	}
	clear(s.elements) // release the payload
	clear(s.scored)
	s.elements, s.scored, s.digits = s.elements[:0], s.scored[:0], s.digits[:0]
	smallPool.Put(s)
	return done, err
}

// gather decodes the elements of v. It returns false if it fails for any reason.
func (s *small) gather(v *Value) bool {
	r := v.reader()
	r.scratch = s.scratch
	switch v.kind {
	case kindQuicklist2:
		return r.times(func() error { return s.node(&r) }) == nil
	case kindSetListpack:
		return s.listpack(&r) == nil
	case kindHashListpack:
		return s.listpack(&r) == nil && len(s.elements)%2 == 0
	case kindZSetListpack:
		return s.scoredListpack(&r) == nil
	case kindSetIntset:
		return s.intset(&r) == nil
	case kindList, kindSet, kindHash:
		n, err := r.count()
		if v.kind == kindHash {
			n *= 2
		}
		for ; n > 0 && err == nil; n-- {
			var e []byte
			e, err = r.string()
			s.elements = append(s.elements, e)
		}
		return err == nil
	case kindZSet2:
		n, err := r.count()
		for ; n > 0 && err == nil; n-- {
			var e types.Scored
			if e.Member, err = r.string(); err == nil {
				e.Score, err = r.double()
			}
			s.scored = append(s.scored, e)
		}
		return err == nil
	}
	return false
}

// text returns an element as a string, valid as long as the other elements are.
func (s *small) text(e *element) []byte {
	if !e.isInt {
		return e.s
	}
	at := len(s.digits)
	s.digits = strconv.AppendInt(s.digits, e.n, 10)
	return s.digits[at:len(s.digits):len(s.digits)]
}

// node reads a quicklist node.
func (s *small) node(r *reader) error {
	container, err := r.number()
	if err == nil && container == containerPacked {
		return s.listpack(r)
	}
	if err != nil || container != containerPlain {
		return ErrFormat
	}
	p, err := r.string()
	s.elements = append(s.elements, p)
	return err
}

func (s *small) listpack(r *reader) error {
	p, err := r.string()
	if err != nil {
		return err
	}
	l, err := openListpack(p)
	if err != nil {
		return err
	}
	return s.all(l.next)
}

// all collects the elements that next returns.
func (s *small) all(next func() (element, bool, error)) error {
	for {
		e, ok, err := next()
		if !ok || err != nil {
			return err
		}
		s.elements = append(s.elements, s.text(&e))
	}
}

// scoredListpack reads a listpack of alternating members and scores.
func (s *small) scoredListpack(r *reader) error {
	p, err := r.string()
	if err != nil {
		return err
	}
	l, err := openListpack(p)
	for err == nil {
		member, ok, failed := l.next()
		if !ok || failed != nil {
			return failed
		}
		score, ok, failed := l.next()
		if !ok {
			return ErrFormat
		}
		if err = failed; err == nil {
			e := types.Scored{Member: s.text(&member)}
			e.Score, err = score.score()
			s.scored = append(s.scored, e)
		}
	}
	return err
}

func (s *small) intset(r *reader) error {
	p, err := r.string()
	if err != nil {
		return err
	}
	l, err := openIntset(p)
	if err != nil {
		return err
	}
	return s.all(l.next)
}
