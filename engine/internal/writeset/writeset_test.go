package writeset

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/tools/seeds"
)

func set(w *Set, key, value string) *Op {
	return w.Add(OpSet, 0, Hash([]byte(key)), []byte(key), []byte(value))
}

// TestSetMatchesModel compares lookups and ordered listings with a map, across writes, rollbacks
// and compactions.
func TestSetMatchesModel(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	var w Set
	history := []map[string]string{{}} // the contents after each op
	for i := range 20_000 {
		switch n := rng.IntN(1000); {
		case n == 0:
			w.Reset()
			history = history[:1]
		case n < 300 && w.Len() > 0:
			w.Pop()
			history = history[:len(history)-1]
		default:
			key, next := fmt.Sprintf("k%02d", rng.IntN(60)), maps.Clone(history[w.Len()])
			next[key] = fmt.Sprint(i)
			set(&w, key, next[key]).Meta = true
			history = append(history, next)
			w.Compact(max(w.Len()-2, 0), func(*Op) bool { return false })
			history = append(history[:w.Len()], next)
		}
		got := map[string]string{}
		list := w.WritesIn(0, []byte("k"), []byte("k"), []byte("l"))
		for j, at := range list {
			o := &w.Ops()[at]
			got[string(o.Key)] = string(o.Val)
			if w.find(o.Hash, o.Key) != int(at) || j > 0 && bytes.Compare(w.Ops()[list[j-1]].Key, o.Key) >= 0 {
				t.Fatalf("step %d: %s is out of order, or is not the key's last write", i, o.Key)
			}
		}
		if want := history[w.Len()]; !maps.Equal(got, want) {
			t.Fatalf("step %d: got %v, want %v", i, got, want)
		}
	}
}

func TestFlushAllCancelsEarlierOps(t *testing.T) {
	t.Parallel()
	var w Set
	set(&w, "ka", "1")
	w.AddUnindexed(Op{Kind: OpDeleteRange, Key: []byte("kb"), Val: []byte("kc")})
	visible := func() int {
		return len(w.WritesIn(0, []byte("k"), []byte("k"), []byte("l"))) + len(w.RangesIn([]byte("k"), []byte("l")))
	}
	if w.AddUnindexed(Op{Kind: OpFlushAll}); !w.Flushed() || len(w.Effective()) != 0 || visible() != 0 {
		t.Error("ops from before the FLUSHALL are visible")
	}
	if w.Pop(); w.Flushed() || visible() != 2 {
		t.Error("rolling back the FLUSHALL did not restore the ops")
	}
}

func TestMergedIter(t *testing.T) {
	t.Parallel()
	db, err := pebble.Open("d", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, key := range []string{"a", "b", "c"} {
		err = errors.Join(err, db.Set([]byte(key), []byte("stored"), nil))
	}
	for complete, want := range map[bool]string{false: "a=stored c=last d=new ", true: "c=last d=new "} {
		it, iterErr := db.NewIter(nil)
		m := MergedIter{Store: it}
		m.Overlay([]*Op{
			{Key: []byte("d"), Val: []byte("new")}, {Key: []byte("c"), Val: []byte("first")},
			{Key: []byte("b"), Kind: OpDelete}, {Key: []byte("c"), Val: []byte("last")},
		}, complete)
		entries, _, readErr := m.Read(nil, new(arena.Arena), m.Seek(nil), 10)
		got := ""
		for _, o := range entries {
			got += fmt.Sprintf("%s=%s ", o.Key, o.Val)
		}
		if err := errors.Join(err, iterErr, readErr, m.Close()); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}
