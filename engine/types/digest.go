package types

import (
	"crypto/sha1"
	"fmt"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
)

// Digest is the running hash of DEBUG DIGEST-VALUE. It is computed as in Redis, so that digests can
// be compared between the two servers.
type Digest [sha1.Size]byte

// Xor folds in data whose order does not matter.
func (d *Digest) Xor(data []byte) { d.xorSum(sha1.Sum(data)) }

func (d *Digest) xorSum(sum Digest) {
	for i := range d {
		d[i] ^= sum[i]
	}
}

// Mix folds in data whose order matters.
func (d *Digest) Mix(data []byte) { d.mixSum(sha1.Sum(data)) }

func (d *Digest) mixSum(sum Digest) {
	d.xorSum(sum)
	*d = sha1.Sum(d[:])
}

// DigestValue returns the digest of the value at k, or zero if the key is missing. It depends on
// whether the key has an expiry, but not on its time.
func DigestValue(t *engine.Txn, k engine.Key) (d Digest, err error) {
	rec, found, err := t.Get(k)
	if err != nil || !found {
		return d, err
	}
	if err = registry.byCode[rec.Type].Digest(&d, t, k); err != nil {
		return d, err
	}
	if rec.ExpireAt != 0 {
		d.Xor([]byte("!!expire!!"))
	}
	return d, nil
}

// mixType folds in Redis's number for a type.
func (d *Digest) mixType(n byte) { d.Mix([]byte{0, 0, 0, n}) }

func digestString(d *Digest, t *engine.Txn, k engine.Key) error {
	s, err := OpenString(t, k)
	if err != nil {
		return err
	}
	h := sha1.New()
	err = s.Each(0, s.Len(), func(_ int64, p []byte) bool {
		h.Write(p)
		return true
	})
	d.mixType(0)
	d.mixSum(Digest(h.Sum(nil)))
	return err
}

func digestList(d *Digest, t *engine.Txn, k engine.Key) error {
	l, err := OpenList(t, k)
	if err != nil {
		return err
	}
	d.mixType(1)
	return l.Each(0, l.Len(), false, func(e []byte) bool {
		d.Mix(e)
		return true
	})
}

func digestSet(d *Digest, t *engine.Txn, k engine.Key) error {
	s, err := OpenSet(t, k)
	if err != nil {
		return err
	}
	d.mixType(2)
	return s.EachWithExpiry(func(member []byte, at int64) bool {
		if at != 0 {
			var e Digest
			e.Mix(member)
			e.Mix(strconv.AppendInt(nil, at, 10))
			member = e[:]
		}
		d.Xor(member)
		return true
	})
}

func digestHash(d *Digest, t *engine.Txn, k engine.Key) error {
	h, err := OpenHash(t, k)
	if err != nil {
		return err
	}
	d.mixType(4)
	return h.EachWithExpiry(func(field, value []byte, expireAt int64) bool {
		var e Digest
		e.Mix(field)
		e.Mix(value)
		if expireAt != 0 {
			e.Xor([]byte("!!hexpire!!"))
		}
		d.Xor(e[:])
		return true
	})
}

func digestZSet(d *Digest, t *engine.Txn, k engine.Key) error {
	z, err := OpenZSet(t, k)
	if err != nil {
		return err
	}
	d.mixType(3)
	return z.Walk(Span{}, false, 0, -1, func(s Scored) bool {
		var e Digest
		e.Mix(s.Member)
		switch {
		case math.IsInf(s.Score, 1):
			e.Mix([]byte("inf"))
		case math.IsInf(s.Score, -1):
			e.Mix([]byte("-inf"))
		default:
			e.Mix(strconv.AppendFloat(nil, s.Score, 'g', 17, 64))
		}
		d.Xor(e[:])
		return true
	})
}

func digestStream(d *Digest, t *engine.Txn, k engine.Key) error {
	s, err := OpenStream(t, k)
	if err != nil {
		return err
	}
	d.mixType(6)
	return s.Range(StreamID{}, MaxStreamID, false, func(id StreamID, f Fields) bool {
		d.Mix(fmt.Appendf(nil, "%d.%d", id.Ms, id.Seq))
		f.Each(func(p []byte) { d.Mix(p) })
		return true
	})
}
