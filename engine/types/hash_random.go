package types

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/draw"
)

// maxExpiredDraws is the number of expired fields that RandomField draws before it counts them all.
const maxExpiredDraws = 32

// RandomField returns a random unexpired field, or nil if there is none.
func (h *Hash) RandomField() (field []byte, err error) {
	if h.spread() && h.rec.Count > 0 {
		sampler := h.storedSampler()
		for range maxExpiredDraws {
			if field, err = sampler.One(); err != nil || !h.mayHaveExpired() {
				return field, err
			}
			if live, err := h.Has(field); live || err != nil {
				return field, err
			}
		}
	}
	defer h.OmitValues(h.unused)
	h.OmitValues(AllFields)
	field = nil
	err = h.Random(1, func(f, _ []byte) bool {
		field = bytes.Clone(f)
		return false
	})
	return field, err
}

// Random calls fn n times, or until it returns false, with unexpired fields sampled with
// replacement. It does not call fn if there are no such fields.
func (h *Hash) Random(n int64, fn func(field, value []byte) bool) error {
	live, err := h.Live()
	if err != nil {
		return err
	}
	return h.sample(n, live, false, fn)
}

// Sample calls fn for n distinct random fields. live must be the result of Live. If it exceeds n,
// the order of the fields is random too.
func (h *Hash) Sample(n, live int64, fn func(field, value []byte)) error {
	each := func(field, value []byte) bool { fn(field, value); return true }
	if n >= live {
		return h.Each(each)
	}
	return h.sample(n, live, true, each)
}

func (h *Hash) sample(n, live int64, distinct bool, fn func(field, value []byte) bool) (err error) {
	if n == 0 || live == 0 {
		return nil
	}
	if !h.spread() {
		all := make([][2][]byte, 0, live)
		err = h.Each(func(field, value []byte) bool {
			all = append(all, [2][]byte{field, value})
			return true
		})
		if err == nil {
			sampleIndexes(len(all), n, distinct, func(i int) bool { return fn(all[i][0], all[i][1]) })
		}
		return err
	}
	sampled := h.liveSampler(live).Sample(h.txn, n, distinct, func(field []byte) bool {
		if h.unused != nil && h.unused(field) {
			return fn(field, nil)
		}
		var f storedField
		var stored []byte
		if stored, _, err = h.txn.PeekSub(h.key.Slot, h.rec.ID, h.fieldKey(field)); err == nil {
			err = f.decode(stored)
		}
		return err == nil && fn(field, f.value)
	})
	return cmp.Or(err, sampled)
}

// storedSampler returns a sampler of all fields of a spread hash, including expired ones.
func (h *Hash) storedSampler() *draw.Sampler {
	return h.txn.SubSampler(h.key.Slot, h.rec.ID, []byte{hashField}, int64(h.rec.Count))
}

// liveSampler returns a sampler of the unexpired fields of a spread hash. live is their number.
func (h *Hash) liveSampler(live int64) *draw.Sampler {
	sampler := h.storedSampler()
	if live == sampler.Count {
		return sampler
	}
	sampler.Count, sampler.Pick = live, nil // Pick would return expired fields
	sampler.Walk = func(from, to uint64, fn func(uint32, []byte) bool) (err error) {
		var f storedField
		r := engine.SubRange{Substitute: h.substitute(AllFields)}
		r.From, r.To = draw.Bounds([]byte{hashField}, from, to)
		walked := h.txn.WalkSub(h.key.Slot, h.rec.ID, r, false, func(sub, stored []byte) bool {
			if err = f.decodeSub(sub, stored); err != nil {
				return false
			}
			return h.expired(f.expireAt) || fn(binary.BigEndian.Uint32(sub[1:]), sub[fieldPrefix:])
		})
		return cmp.Or(err, walked)
	}
	return sampler
}
