package engine

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
)

// spillModel applies random commands to a value, and to a map.
type spillModel struct {
	t    *testing.T
	rand *rand.Rand
	want map[string]string
}

// run runs n commands after a savepoint, and returns the ids that the value has had.
func (m *spillModel) run(tx *Txn, mark, n int, ranges bool) (ids map[uint64]bool) {
	k, ids := key("k"), map[uint64]bool{}
	for i := range n {
		rec, found, err := tx.Get(k)
		if noError(m.t, err); !found {
			rec.Header = keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread}
			rec.ID, err = tx.NewID(k.Slot)
			noError(m.t, err)
		}
		switch sub := fmt.Sprintf("%04d", m.rand.IntN(4000)); {
		case ranges && i%100 == 99:
			err = tx.DeleteSubRange(k.Slot, rec.ID, SubRange{From: []byte(sub[:2]), To: []byte(sub[:2] + "~")})
			maps.DeleteFunc(m.want, func(s, _ string) bool { return s[:2] == sub[:2] })
		case i%3 == 2:
			err = tx.DeleteSub(k.Slot, rec.ID, []byte(sub))
			delete(m.want, sub)
		default:
			m.want[sub] = fmt.Sprintf("%0200d", m.rand.Int())
			err = tx.PutSub(k.Slot, rec.ID, []byte(sub), []byte(m.want[sub]))
		}
		noError(m.t, err)
		rec.Count = uint64(len(m.want))
		rec.Bytes = rec.Count * keys.SubBytes(make([]byte, 4), make([]byte, 200))
		noError(m.t, tx.Put(k, rec.Header, nil))
		ids[rec.ID] = true
		tx.Fold(mark)
	}
	return ids
}

func (m *spillModel) check(s *Store, want map[string]string) {
	m.t.Helper()
	k, got := key("k"), map[string]string{}
	inTxn(m.t, s, k.Slot, func(tx *Txn) error {
		rec, _, err := tx.Get(k)
		noError(m.t, err)
		return tx.ScanSub(k.Slot, rec.ID, nil, func(sub, value []byte) bool {
			got[string(sub)] = string(value)
			return true
		})
	})
	if !maps.Equal(got, want) {
		m.t.Errorf("the value differs: got %d elements, want %d", len(got), len(want))
	}
	checkStore(m.t, s)
}

func TestSpillIsAtomic(t *testing.T) {
	t.Parallel()
	const limit, commands = 768 << 10, 5000
	for _, ending := range []string{"commit", "ranges", "savepoint", "discard", "crash"} {
		t.Run(ending, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			o := testOptions(fs)
			o.LogBacklogBytes = 1 << 30
			s := openTest(t, "d", o)
			m := spillModel{t, rand.New(rand.NewPCG(seeds.Next(t), 0)), map[string]string{}}
			inTxn(t, s, key("k").Slot, func(tx *Txn) error { m.run(tx, 0, commands, false); return nil })
			want := maps.Clone(m.want)
			tx := s.NewTxn()
			tx.WriteInParts(PartBytes)
			tx.Lock([]uint16{key("k").Slot}, true)
			defer tx.Discard()
			tx.StartMeter(&limitedMeter{testMeter{left: limit}, limit})
			if ids := m.run(tx, 0, commands, ending == "ranges"); len(ids) != 2 {
				t.Errorf("the value was copied %d times, want once", len(ids)-1)
			}
			switch ending {
			case "discard":
				tx.Discard()
			case "crash":
			case "savepoint":
				for tx.set.Len() > 20 { // until the next spill
					m.run(tx, 0, 1, false)
				}
				want = maps.Clone(m.want)
				mark := tx.Mark()
				m.run(tx, mark, commands, false)
				tx.Rollback(mark)
				noError(t, tx.Commit())
			default:
				want = m.want
				noError(t, tx.Commit())
			}
			if ending != "crash" {
				m.check(s, want)
			}
			if ending == "ranges" {
				o.FS, o.Follow = vfs.NewMem(), true
				replica := openTest(t, "d", o)
				catchUp(t, m.rand, s, replica)
				noError(t, replica.Promote())
				m.check(replica, want)
			}
			noError(t, s.log.Sync())
			m.check(openTest(t, "d", testOptions(fs.CrashClone(vfs.CrashCloneCfg{}))), want)
		})
	}
}

func TestSpreadingIsAtomic(t *testing.T) {
	t.Parallel()
	const limit, records, size = 2 << 20, 100, 12 << 10
	for ending, want := range map[string]byte{"commit": 2, "failure": 2, "savepoint": 1, "crash": 1} {
		t.Run(ending, func(t *testing.T) {
			fs, fail := vfs.NewCrashableMem(), ending == "failure"
			o := testOptions(fs)
			o.Spread = func(tx *Txn, k Key, r Record) error {
				id, err := tx.NewID(k.Slot)
				if noError(t, err); fail {
					fail = false
					return cmp.Or(tx.PutSub(k.Slot, id, []byte("orphan"), nil), ErrReadOnly)
				}
				r.Encoding, r.ID, r.Count = keys.EncodingSpread, id, size
				return cmp.Or(tx.PutSub(k.Slot, id, []byte("v"), r.Value), tx.Put(k, r.Header, nil))
			}
			s, slot := openTest(t, "d", o), key("k").Slot
			write := func(tx *Txn, n int, version byte) (mark int) {
				mark = tx.Mark()
				for i := range n {
					tx.Fold(mark)
					noError(t, tx.Put(key(fmt.Sprint("{k}", i)), keys.Header{Type: keys.TypeString}, bytes.Repeat([]byte{version}, size)))
				}
				return mark
			}
			inTxn(t, s, slot, func(tx *Txn) error { write(tx, records, 1); return nil })
			tx := s.NewTxn()
			tx.WriteInParts(PartBytes)
			tx.Lock([]uint16{slot}, true)
			defer tx.Discard()
			tx.StartMeter(&limitedMeter{testMeter{left: limit}, limit})
			write(tx, 5, 1)
			if mark := write(tx, records, 2); ending == "savepoint" {
				tx.Rollback(mark)
			}
			if ending != "crash" {
				noError(t, tx.Commit())
			}
			noError(t, s.log.Sync())
			s = openTest(t, "d", testOptions(fs.CrashClone(vfs.CrashCloneCfg{})))
			inTxn(t, s, slot, func(tx *Txn) error {
				for i := range records {
					r, _, err := tx.Get(key(fmt.Sprint("{k}", i)))
					if r.ID != 0 {
						r.Value, _, err = tx.GetSub(slot, r.ID, []byte("v"))
					}
					if err != nil || !bytes.Equal(r.Value, bytes.Repeat([]byte{want}, size)) {
						t.Errorf("record %d: got %.4q, %v", i, r.Value, err)
					}
				}
				return nil
			})
			checkStore(t, s)
		})
	}
}

// beginSpilling returns a metered transaction, and a function that rewrites a stored value with
// seven eighths of its memory and reports whether the next Fold spills.
func beginSpilling(t *testing.T, size uint64) (tx *Txn, m *limitedMeter, rewrite func(mark int) bool) {
	const limit = 2 << 20
	s, k := openTest(t, "d", testOptions(vfs.NewMem())), key("k")
	inTxn(t, s, k.Slot, func(tx *Txn) error {
		id, err := tx.NewID(k.Slot)
		noError(t, err)
		return tx.Put(k, keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: id, Count: 1, Bytes: size}, nil)
	})
	tx, m = s.NewTxn(), &limitedMeter{testMeter{left: limit}, limit}
	tx.WriteInParts(PartBytes)
	tx.Lock([]uint16{k.Slot}, true)
	t.Cleanup(tx.Discard)
	tx.StartMeter(m)
	return tx, m, func(mark int) bool {
		rec, _, err := tx.Get(k)
		noError(t, err)
		for i := 0; tx.writeMemory() < limit*7/8; i++ {
			noError(t, tx.PutSub(k.Slot, rec.ID, fmt.Append(nil, i), make([]byte, 2000)))
		}
		noError(t, tx.Put(k, rec.Header, nil))
		tx.Fold(mark)
		return tx.writeMemory() < limit/2
	}
}

func TestSpillRefundsMemory(t *testing.T) {
	t.Parallel()
	tx, m, rewrite := beginSpilling(t, 1<<20)
	if spilled := rewrite(0); !spilled || !tx.TryCharge(m.limit/2) {
		t.Errorf("spilled: %v; %d bytes are free", spilled, m.left)
	}
	if tx.StopMeter(); m.left != m.limit {
		t.Errorf("%d bytes remain charged", m.limit-m.left)
	}
}

func TestSpillLimitsRepeatedCopies(t *testing.T) {
	t.Parallel()
	tx, _, rewrite := beginSpilling(t, 12<<20)
	for i, want := range []bool{true, true, true, false} {
		if got := rewrite(tx.Mark()); got != want {
			t.Fatalf("copy %d: got %v, want %v", i+1, got, want)
		}
	}
}

func TestAttemptDoesNotSpill(t *testing.T) {
	t.Parallel()
	tx, _, rewrite := beginSpilling(t, 1<<20)
	rewrite(0) // the next spill would need no reads
	var g FetchGroup
	tx.BeginAttempt(&g)
	defer tx.EndAttempt(&g, nil)
	if rewrite(0) {
		t.Error("an attempt has committed parts")
	}
}
