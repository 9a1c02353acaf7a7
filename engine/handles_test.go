package engine

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

// testHandle buffers a string.
type testHandle struct {
	txn   *Txn
	key   Key
	value string
	err   error
}

func (h *testHandle) Save() error {
	h.txn.MarkClean(h.key)
	return errors.Join(h.txn.Put(h.key, keys.Header{Type: keys.TypeString}, []byte(h.value)), h.err)
}

func TestDirtyHandles(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	defer s.Close()
	failure := errors.New("failure")
	for name, c := range map[string]struct {
		run     func(tx *Txn, change func(value string, err error))
		want    string
		wantErr error
	}{
		"commit": {want: "a", run: func(_ *Txn, change func(string, error)) { change("a", nil) }},
		"rollback": {want: "a", run: func(tx *Txn, change func(string, error)) {
			change("a", nil)
			mark := tx.Mark()
			change("b", nil)
			tx.Rollback(mark)
		}},
		"failure": {wantErr: failure, run: func(_ *Txn, change func(string, error)) { change("a", failure) }},
		"failure before the savepoint": {wantErr: failure, run: func(tx *Txn, change func(string, error)) {
			change("a", failure)
			tx.Rollback(tx.Mark())
		}},
		"failure after the savepoint": {want: "a", run: func(tx *Txn, change func(string, error)) {
			change("a", nil)
			mark := tx.Mark()
			change("b", failure)
			if tx.SaveDirty() != nil {
				tx.Rollback(mark)
			}
		}},
	} {
		k := s.Key(name)
		err := s.Update(func(tx *Txn) error {
			c.run(tx, func(value string, err error) { tx.MarkDirty(k, &testHandle{tx, k, value, err}) })
			return nil
		}, k)
		var got string
		if err := s.View(func(tx *Txn) error {
			rec, _, err := tx.Get(k)
			got = string(rec.Value)
			return err
		}, k); err != nil {
			t.Fatal(err)
		}
		if got != c.want || !errors.Is(err, c.wantErr) {
			t.Errorf("%s: got %q and the error %v, want %q and %v", name, got, err, c.want, c.wantErr)
		}
	}
}
