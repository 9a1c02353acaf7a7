package engine

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

func TestUpdate(t *testing.T) {
	t.Parallel()
	s, err := Open("data", Options{FS: vfs.NewMem(), FreeSpaceReserve: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	a, b := s.Key("a"), s.Key("b")
	put := func(k Key) func(*Txn) error {
		return func(t *Txn) error { return t.Put(k, keys.Header{Type: keys.TypeString}, []byte("x")) }
	}
	if err := s.Update(put(a), a); err != nil {
		t.Fatal(err)
	}
	undone := errors.New("undone")
	if err := s.Update(func(txn *Txn) error { return errors.Join(put(b)(txn), undone) }, b); !errors.Is(err, undone) {
		t.Errorf("got %v, want the callback's error", err)
	}
	if err := s.Update(put(b), a); err == nil || !strings.Contains(err.Error(), "Store.Update") {
		t.Errorf("writing an undeclared key: got %v, want an error", err)
	}
	if err := s.View(put(a), a); err == nil {
		t.Error("View allowed a write")
	}
	found := 0
	for name, err := range s.Names() {
		if found++; err != nil || name != "a" {
			t.Errorf("%q, %v", name, err)
		}
	}
	if found != 1 {
		t.Errorf("%d keys", found)
	}
	for _, err := range s.Names() {
		noError(t, err)
		break
	}
}

func TestUpdatePanics(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	a, b := s.Key("a"), s.Key("b")
	func() {
		defer func() {
			if p := recover(); p != "bug" {
				t.Errorf("got the panic %v, want the callback's", p)
			}
		}()
		_ = s.Update(func(tx *Txn) error {
			mustPut(t, tx, "a", "abandoned", 0)
			panic("bug")
		}, a)
	}()
	if err := s.Update(func(tx *Txn) error { return tx.Put(b, stringHeader, nil) }, a, b); err != nil {
		t.Fatal(err)
	}
	if v, ok := get(t, s, "a"); ok {
		t.Errorf("got %q, want no key", v)
	}
	checkStore(t, s)
}

func TestUndeclaredReadsAreLocked(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	mustSet(t, s, "a", "v")
	a, writer := s.Key("a"), s.NewTxn()
	defer writer.Discard()
	read := func(tx *Txn) error {
		r, _, err := tx.Get(a)
		if err == nil && (string(r.Value) != "v" || !tx.Locked(a.Slot)) {
			t.Errorf("got %q with locked=%v, want v under the lock", r.Value, tx.Locked(a.Slot))
		}
		return err
	}
	if err := errors.Join(s.View(read), s.Update(read, s.Key("b"))); err != nil {
		t.Fatal(err)
	}
	writer.Lock([]uint16{a.Slot}, true)
	if err := s.View(read); !errors.Is(err, errUndeclared) {
		t.Errorf("got %v, want errUndeclared", err)
	}
}
