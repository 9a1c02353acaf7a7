package types

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

var (
	errZSetOrder   = errors.New("sorted set elements are out of order or duplicated")
	errZSetSub     = errors.New("sorted set has an invalid sub-key")
	errZSetEnds    = errors.New("outermost sort keys in the state do not match the sub-keys")
	errZSetMarkers = errors.New("order markers do not match the sort keys")
)

// verifyZSet checks a packed sorted set, or returns a verifier for the sub-keys of a spread one.
func verifyZSet(rec engine.Record) (engine.Verifier, error) {
	z := ZSet{rec: rec}
	if z.spread() {
		v := &zsetVerifier{count: rec.Count}
		err := z.checkState()
		if err == nil {
			v.ordered = z.flag(zsetOrdered)
			err = v.ends.decode(rec.Value[1:])
		}
		return v, err
	}
	n, _, err := countScored(rec.Value)
	if err == nil && n == 0 {
		err = errZSetOrder
	}
	seen, last := map[string]bool{}, []byte(nil)
	for rest := rec.Value; err == nil && len(rest) > 0; {
		var e Scored
		e, rest, _ = takeScored(rest)
		if last != nil && compareSortKey(e, last) <= 0 || seen[string(e.Member)] {
			err = errZSetOrder
		}
		last, seen[string(e.Member)] = scoreSubKey(e.Score, e.Member)[1:], true
	}
	return nil, err
}

// zsetVerifier checks the sub-keys of a sorted set. They arrive in the order members, markers, sort
// keys.
type zsetVerifier struct {
	count             uint64 // according to the record
	ordered           bool
	ends              zsetEnds
	members, sortKeys uint64
	sum               uint64 // digests of the members minus digests of the sort keys
	markers           []orderGroup
	at                int // index into markers
	last              []byte
}

var zsetSeed = maphash.MakeSeed()

func scoredDigest(e Scored) uint64 {
	const multiplier = 0x9E3779B97F4A7C15
	return (maphash.Bytes(zsetSeed, e.Member) ^ math.Float64bits(e.Score)*multiplier) * multiplier
}

func (v *zsetVerifier) Sub(sub, value []byte) error {
	switch {
	case len(sub) >= memberKeyLen && sub[0] == zsetMembers:
		score, ok := decodeScore(value)
		member := sub[memberKeyLen:]
		if !ok || binary.BigEndian.Uint32(sub[1:]) != keys.Hash(member) {
			return errZSetSub
		}
		v.members++
		v.sum += scoredDigest(Scored{member, score})
	case len(sub) > 0 && sub[0] == zsetMarkers:
		n, used := binary.Uvarint(value)
		if used <= 0 || used != len(value) || (len(v.markers) == 0) != (len(sub) == 1) {
			return errZSetMarkers
		}
		v.markers = append(v.markers, orderGroup{first: string(sub[1:]), count: int64(n)})
	case len(sub) > 0 && sub[0] == zsetScores:
		return v.sortKey(sub[1:], value)
	default:
		return errZSetSub
	}
	return nil
}

func (v *zsetVerifier) sortKey(sortKey, value []byte) error {
	e, ok := decodeSortKey(sortKey, value)
	if !ok {
		return errZSetSub
	}
	v.sum -= scoredDigest(e)
	least := &v.ends[0]
	if v.sortKeys == 0 && len(least.sortKeys) == 0 && least.beyondBound(sortKey) ||
		v.sortKeys < uint64(len(least.sortKeys)) && !bytes.Equal(sortKey, least.sortKeys[v.sortKeys]) {
		return errZSetEnds
	}
	v.sortKeys++
	v.last = append(v.last[:0], sortKey...)
	if len(v.markers) == 0 {
		return nil
	}
	for v.at+1 < len(v.markers) && v.markers[v.at+1].first <= string(sortKey) {
		v.at++
	}
	v.markers[v.at].count--
	return nil
}

func (v *zsetVerifier) End() error {
	if v.members != v.count || v.sortKeys != v.count || v.count == 0 || v.sum != 0 {
		return fmt.Errorf("sorted set has %d members and %d sort keys; its record has a count of %d; digests differ by %x", v.members, v.sortKeys, v.count, v.sum)
	}
	if v.ordered != (len(v.markers) > 0) {
		return errZSetMarkers
	}
	for _, g := range v.markers {
		if g.count != 0 {
			return errZSetMarkers
		}
	}
	greatest := &v.ends[1]
	if len(greatest.sortKeys) == 0 && greatest.beyondBound(v.last) || len(greatest.sortKeys) > 0 && !bytes.Equal(greatest.sortKeys[0], v.last) {
		return errZSetEnds
	}
	return nil
}
