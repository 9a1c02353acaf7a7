package engine

import (
	"bytes"
	"cmp"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/arena"
)

// foldNow is Fold without its thresholds.
func (t *Txn) foldNow(mark int) {
	t.Fold(mark)
	t.foldWrites(t.deadIDs())
}

// A fold keeps one write for each key, and every event. Rollback undoes exactly what follows its
// mark, whether that precedes or follows the fold.
func TestFoldKeepsSavepoints(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	s.SetEventClasses(EventString)
	tx := s.NewTxn()
	defer tx.Discard()
	put := func(name, value string) {
		mustPut(t, tx, name, value, 0)
		tx.NotifyKey(EventString, "set", key(name))
	}
	expect := func(a, b string, writes, events int) {
		t.Helper()
		ra, _, errA := tx.Get(key("a"))
		rb, _, errB := tx.Get(key("b"))
		got := []any{string(ra.Value), string(rb.Value), tx.set.Len(), tx.EventCount(), cmp.Or(errA, errB)}
		if want := []any{a, b, writes, events, nil}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	tx.Lock([]uint16{key("a").Slot, key("b").Slot}, true)
	put("a", "before")
	script := tx.Mark()
	for i := range 1000 {
		put("a", strconv.Itoa(i))
		put("b", strconv.Itoa(i))
	}
	tx.foldNow(script)
	command := tx.Mark()
	put("b", "first")
	put("b", "second")
	tx.foldWrites(nil)
	expect("999", "second", 4, 2003)
	tx.Rollback(command)
	expect("999", "999", 3, 2001)
	tx.Rollback(script)
	expect("before", "", 1, 1)
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	checkStore(t, s)
}

// Writes that remain must not pin the chunks of the arena that they shared with folded ones.
func TestFoldFreesMemory(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	tx, value := s.NewTxn(), bytes.Repeat([]byte("v"), 8<<10)
	defer tx.Discard()
	tx.LockWorld()
	mustPut(t, tx, "small", "v", 0)
	first := weak.Make(&tx.set.Ops()[0].Val[0])
	for range 1000 {
		mustPut(t, tx, "large", string(value), 0)
		tx.Fold(0)
	}
	runtime.GC()
	if _, size := tx.Size(); size > arena.MaxChunk || first.Value() != nil {
		t.Errorf("the transaction uses %d bytes; first chunk retained: %v", size, first.Value() != nil)
	}
}
