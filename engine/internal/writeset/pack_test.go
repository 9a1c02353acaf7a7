package writeset

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
)

const deleted = "deleted"

// packModel is a set, and the contents that it should have.
type packModel struct {
	Set
	want   map[string]string
	writes int64 // each has a delta of one byte
}

var metaPrefix = keys.AppendKind(nil, 0, keys.KindMeta)

func (m *packModel) write(rng *rand.Rand) {
	key := fmt.Appendf(slices.Clip(metaPrefix), "%02d", rng.IntN(80))
	kind, value := OpDelete, []byte(nil)
	if m.want[string(key)] = deleted; rng.IntN(3) > 0 {
		sizes := []int{0, 1, 5, 200, 200, 3000, 3000, chunkBytes}
		kind, value = OpSet, bytes.Repeat([]byte{byte(m.writes)}, sizes[rng.IntN(len(sizes))])
		m.want[string(key)] = string(value)
	}
	o := m.Add(kind, 0, Hash(key), key, value)
	o.Meta, o.Delta.Bytes = true, 1
	m.writes++
}

func describe(kind Kind, value []byte) string {
	if kind == OpDelete {
		return deleted
	}
	return string(value)
}

// views returns the contents of the set by each way to read it, and the sum of its deltas.
func (m *packModel) views(t *testing.T) (views map[string]map[string]string, writes int64) {
	views = map[string]map[string]string{"Get": {}, "All": {}, "range": {}, "log": {}}
	add := func(view string, key []byte, kind Kind, value []byte) {
		if _, twice := views[view][string(key)]; twice {
			t.Fatalf("%s has %q twice", view, key)
		}
		views[view][string(key)] = describe(kind, value)
	}
	for i := range 80 {
		key := fmt.Appendf(slices.Clip(metaPrefix), "%02d", i)
		if value, exists, written := m.Get(Hash(key), key); exists {
			add("Get", key, OpSet, value)
		} else if written {
			add("Get", key, OpDelete, nil)
		}
	}
	for _, o := range m.All(0) {
		if writes += o.Delta.Bytes; !o.Superseded {
			add("All", o.Key, o.Kind, o.Val)
		}
	}
	end := keys.AppendKindEnd(nil, 0, keys.KindMeta)
	for _, i := range m.WritesIn(0, metaPrefix, metaPrefix, end) {
		o := &m.Ops()[i]
		add("range", o.Key, o.Kind, o.Val)
		add("log", o.Key, o.Kind, o.Val)
	}
	for o := range m.LivePacked(metaPrefix, end) {
		add("range", o.Key, o.Kind, o.Val)
	}
	encoded := m.EncodePacked(func(o *Op) bool {
		if len(o.Val) == 200 {
			add("log", o.Key, o.Kind, o.Val)
		}
		return len(o.Val) != 200
	})
	for r := batchrepr.Reader(slices.Concat(encoded...)); len(r) > 0; {
		kind, key, value, _, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		if kind == pebble.InternalKeyKindDelete {
			add("log", key, OpDelete, nil)
		} else {
			add("log", key, OpSet, value)
		}
	}
	return views, writes
}

func TestPackedSetMatchesModel(t *testing.T) {
	t.Parallel()
	type savepoint struct {
		mark   int
		want   map[string]string
		writes int64
	}
	rng, never := rand.New(rand.NewPCG(seeds.Next(t), 0)), func(*Op) bool { return false }
	for range seeds.Cases(4) {
		m, stack := packModel{want: map[string]string{}}, []savepoint{{want: map[string]string{}}}
		for step := range 200 {
			top := stack[len(stack)-1]
			switch n := rng.IntN(20); {
			case n < 3:
				stack = append(stack, savepoint{m.Len(), maps.Clone(m.want), m.writes})
			case n < 5:
				stack = stack[:max(len(stack)-1, 1)]
			case n < 6:
				for m.Len() > top.mark {
					m.Pop()
				}
				m.want, m.writes = maps.Clone(top.want), top.writes
			case n < 8 && !m.PackedSince(top.mark):
				m.Compact(top.mark, never)
			case n < 10:
				m.Pack(top.mark, never, never)
			default:
				for range 1 + rng.IntN(10) {
					m.write(rng)
				}
			}
			views, writes := m.views(t)
			for name, got := range views {
				if !maps.Equal(got, m.want) || writes != m.writes {
					t.Fatalf("step %d: %s differs; the deltas are %d, want %d", step, name, writes, m.writes)
				}
			}
		}
		got := map[string]string{}
		m.Consume(func(ops []Op) {
			for _, o := range ops {
				if !o.Superseded {
					got[string(o.Key)] = describe(o.Kind, o.Val)
				}
			}
		})
		if !maps.Equal(got, m.want) {
			t.Fatal("Consume differs")
		}
	}
}

func TestPackOrdersOps(t *testing.T) {
	t.Parallel()
	var w, part Set
	sub := func(id uint64, name string) []byte { return keys.AppendSub(nil, 0, id, []byte(name)) }
	put := func(id uint64, name string) { w.Add(OpSet, 0, Hash(sub(id, name)), sub(id, name), nil).InTrees = true }
	under := func(id uint64) func(*Op) bool {
		return func(o *Op) bool { return bytes.HasPrefix(o.Key, sub(id, "")) }
	}
	put(1, "c")
	put(2, "obsolete")
	put(3, "pinned")
	w.AddUnindexed(Op{Kind: OpDeleteRange, Key: sub(1, "a"), Val: sub(1, "c")})
	put(1, "b")
	w.Pack(0, under(2), under(3))
	put(4, "later")
	list := func() string {
		var names []string
		for _, o := range w.All(0) {
			names = append(names, string(o.Key[len(sub(0, "")):]))
		}
		return strings.Join(names, " ")
	}
	if got := list(); got != "a b c pinned later" {
		t.Errorf("got %s", got)
	}
	if w.MoveTo(&part, 0, sub(3, "")); list() != "a b c later" || part.Len() != 1 {
		t.Errorf("got %s, and a part of %d ops", list(), part.Len())
	}
	c := w.PackedIn(sub(1, ""), sub(2, ""))
	if c.Reverse(); !c.Next() || !bytes.Equal(c.Op().Key, sub(1, "c")) || !c.Next() || c.Next() {
		t.Error("a reverse cursor must yield c and b")
	}
	w.AddUnindexed(Op{Kind: OpFlushAll})
	if _, exists, _ := w.Get(Hash(sub(1, "b")), sub(1, "b")); exists || w.PackedIn(sub(1, ""), sub(2, "")) != nil {
		t.Error("a packed write has survived a FLUSHALL")
	}
}
