package engine

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

var errNoMemory = errors.New("no memory")

type testMeter struct {
	left int
	err  error
}

func (m *testMeter) TryCharge(n int) bool {
	if m.err != nil || n > m.left {
		return false
	}
	m.left -= n
	return true
}

func (m *testMeter) Charge(n int) error {
	if !m.TryCharge(n) {
		m.err = errNoMemory
	}
	return m.err
}

func (m *testMeter) Refund(n int) { m.left += n }
func (m *testMeter) Err() error   { return m.err }

func TestMeter(t *testing.T) {
	t.Parallel()
	const limit = 16 << 20
	s := openTest(t, "data", Options{FS: vfs.NewMem()})
	k, value := key("k"), make([]byte, 8<<10)
	tx := s.NewTxn()
	defer tx.Discard()
	// write makes up to n writes under a meter, and returns how many succeeded.
	write := func(n int, put func(i int) error) (done int) {
		m := &testMeter{left: limit}
		tx.Lock([]uint16{k.Slot}, true)
		tx.StartMeter(m)
		var err error
		for ; err == nil && done < n; done++ {
			err = put(done)
		}
		if !errors.Is(err, m.err) {
			t.Fatalf("got %v, want %v", err, m.err)
		}
		if tx.StopMeter(); m.left != limit {
			t.Errorf("got %d bytes after the refund, want %d", m.left, limit)
		}
		tx.Discard()
		return done
	}
	var id uint64
	putSub := func(i int) (err error) {
		if i == 0 {
			if id, err = tx.NewID(k.Slot); err != nil {
				return err
			}
		}
		return tx.PutSub(k.Slot, id, []byte{byte(i >> 8), byte(i)}, value)
	}
	fit := limit / (1 + commitCopies) / len(value)
	if got := write(2*fit, putSub); got < fit*9/10 || got > fit*11/10 {
		t.Errorf("got %d writes, want about %d", got, fit)
	}
	tx.WriteInParts(64 << 10)
	if got := write(2*fit, putSub); got != 2*fit {
		t.Errorf("got %d writes in parts, want %d", got, 2*fit)
	}
	if got := write(8*fit, func(int) error {
		defer tx.Fold(0)
		return tx.Put(k, keys.Header{Type: keys.TypeString}, value)
	}); got != 8*fit {
		t.Errorf("got %d writes of one record, want %d", got, 8*fit)
	}
}
