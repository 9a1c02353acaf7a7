package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
)

// packingScript makes random writes that depend only on its seed, and records what it reads.
type packingScript struct {
	t     *testing.T
	rand  *rand.Rand
	reads []string
	// pack, if not nil, is called between the steps.
	pack func(*Txn)
}

func (p *packingScript) step(tx *Txn) {
	k := key(fmt.Sprintf("{%d}%d", p.rand.IntN(3), p.rand.IntN(40)))
	rec, found, err := tx.Get(k)
	noError(p.t, err)
	p.reads = append(p.reads, fmt.Sprint(string(k.Name), found, rec.ExpireAt, rec.Count, string(rec.Value)))
	switch n := p.rand.IntN(20); {
	case n < 2:
		_, err = tx.Delete(k)
	case n < 5: // large enough for a delta
		h := keys.Header{Type: keys.TypeString, ExpireAt: int64(p.rand.IntN(3)) << 50}
		err = tx.Put(k, h, fmt.Append(nil, largeText(1, 2000), p.rand.Int()))
	case n < 6:
		var names []string
		_, err = tx.Survey(SurveyRange{To: keys.CursorEnd, MaxKeys: 1000, MaxBytes: 1 << 30}, func(k *SurveyedKey) { names = append(names, string(k.Name)) })
		p.reads = append(p.reads, fmt.Sprint(names))
	default:
		p.changeElements(tx, k, rec.Header)
	}
	noError(p.t, err)
}

func (p *packingScript) changeElements(tx *Txn, k Key, h keys.Header) {
	var err error
	if h.ID == 0 {
		h = keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread}
		h.ID, err = tx.NewID(k.Slot)
		noError(p.t, err)
	}
	for range 1 + p.rand.IntN(10) {
		switch sub, n := fmt.Appendf(nil, "%02d", p.rand.IntN(50)), p.rand.IntN(30); {
		case n == 0:
			err = tx.DeleteSubRange(k.Slot, h.ID, SubRange{From: sub[:1], To: []byte{sub[0] + 1}})
		case n < 10:
			err = tx.DeleteSub(k.Slot, h.ID, sub)
		default:
			err = tx.PutSub(k.Slot, h.ID, sub, bytes.Repeat(sub, p.rand.IntN(100)))
		}
		if noError(p.t, err); p.pack != nil {
			p.pack(tx)
		}
	}
	noError(p.t, tx.PutSub(k.Slot, h.ID, []byte("last"), nil))
	h.Count, h.Bytes = 0, 0
	noError(p.t, tx.WalkSub(k.Slot, h.ID, SubRange{}, p.rand.IntN(2) == 0, func(sub, value []byte) bool {
		h.Count, h.Bytes = h.Count+1, h.Bytes+keys.SubBytes(sub, value)
		p.reads = append(p.reads, fmt.Sprint(string(sub), len(value)))
		return true
	}))
	noError(p.t, tx.Put(k, h, nil))
}

func (p *packingScript) run(s *Store) {
	tx := s.NewTxn()
	tx.WriteInParts(1 << 10)
	for range 6 {
		tx.LockWorld()
		marks := []int{tx.Mark()}
		for range 300 {
			switch last, n := len(marks)-1, p.rand.IntN(400); {
			case n < 8:
				marks = append(marks, tx.Mark())
			case n < 16:
				marks = marks[:max(last, 1)]
				tx.Fold(marks[len(marks)-1])
			case n < 20:
				tx.Rollback(marks[last])
			case n < 21:
				noError(p.t, tx.FlushAll())
			default:
				p.step(tx)
			}
		}
		noError(p.t, tx.Commit())
	}
	for range 500 {
		tx.LockWorld()
		p.step(tx)
		tx.Discard()
	}
}

// Packing at arbitrary moments changes neither what a transaction reads nor what it commits.
func TestPackingIsInvisible(t *testing.T) {
	t.Parallel()
	seed := seeds.Next(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	plain := packingScript{t: t, rand: rand.New(rand.NewPCG(seed, 0))}
	plain.run(openTest(t, "d", testOptions(vfs.NewMem())))

	s, replica, _ := openPair(t)
	packed := packingScript{t: t, rand: rand.New(rand.NewPCG(seed, 0)), pack: func(tx *Txn) {
		if n := rng.IntN(40); n < 2 {
			tx.rewriteSet(nil, n == 0 || tx.set.PackedSince(tx.foldStart()))
		}
	}}
	packed.run(s)
	if !slices.Equal(packed.reads, plain.reads) {
		t.Error("the reads differ")
	}
	checkStore(t, s)
	recoverAndCompare(t, s, replica)
}

func TestPackingSavesMemory(t *testing.T) {
	t.Parallel()
	const limit, n = 4 << 20, 50_000
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	tx := s.NewTxn()
	defer tx.Discard()
	tx.LockWorld()
	m := &limitedMeter{testMeter{left: limit}, limit}
	tx.StartMeter(m)
	for i := range n {
		mustPut(t, tx, fmt.Sprint(i), "v", 0)
	}
	if tx.StopMeter(); m.left != limit {
		t.Errorf("%d bytes remain charged", limit-m.left)
	}
	noError(t, tx.Commit())
	if got := s.counters.TotalKeys(); got != n {
		t.Errorf("got %d keys, want %d", got, n)
	}
	checkStore(t, s)
}
