package btree

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

type modelEntry struct {
	value string
	mark  uint32
}

// TestTree applies random operations to a tree and a map and compares them, as well as earlier
// clones of both.
func TestTree(t *testing.T) {
	t.Parallel()
	names := map[string]func(rng *rand.Rand, n int) string{
		"short": func(rng *rand.Rand, n int) string { return fmt.Sprint(rng.IntN(n)) },
		"long":  func(rng *rand.Rand, n int) string { return fmt.Sprintf("a common beginning %d", rng.IntN(n)) },
		"binary": func(rng *rand.Rand, n int) string {
			return strings.Repeat("\x00", rng.IntN(12)) + fmt.Sprint(rng.IntN(n/12+1))
		},
	}
	for name, key := range names {
		for _, size := range []int{10, 1000, 10_000} {
			t.Run(fmt.Sprint(name, size), func(t *testing.T) {
				t.Parallel()
				rng := rand.New(rand.NewPCG(seeds.Next(t), uint64(size)))
				tree, model := &Tree{}, map[string]modelEntry{}
				clone, cloned := tree.Clone(), map[string]modelEntry{}
				var hints [8]Hint // hints for arbitrary keys and times: a wrong one must be harmless
				for i := range 4 * size {
					k := key(rng, size)
					at := hints[rng.IntN(len(hints))]
					if rng.IntN(3) == 0 {
						at = tree.LocateFrom(at, []byte(k))
						if all := tree.LocateAll(nil, [][]byte{[]byte(key(rng, size)), []byte(k)}); len(all) > 0 && rng.IntN(2) == 0 {
							at = all[1]
						}
						if rng.IntN(2) == 0 {
							at.Fetch()
						}
						hints[rng.IntN(len(hints))] = at
					}
					was, exists := model[k]
					if rng.IntN(3*size) < i { // deletions become more frequent over time
						mark, found := tree.DeleteFrom(at, []byte(k))
						if delete(model, k); found != exists || mark != was.mark {
							t.Fatalf("Delete(%q) = %d, %v; want %v, %v", k, mark, found, was, exists)
						}
					} else {
						e := modelEntry{strings.Repeat("v", rng.IntN(100)), uint32(i)}
						if rng.IntN(500) == 0 {
							e.value = strings.Repeat("w", rng.IntN(3*leafBytes))
						}
						mark, replaced := tree.PutFrom(at, []byte(k), []byte(e.value), e.mark, e.mark)
						if model[k] = e; replaced != exists || mark != was.mark {
							t.Fatalf("Put(%q) = %d, %v; want %v, %v", k, mark, replaced, was, exists)
						}
					}
					if rng.IntN(size) == 0 {
						from, to := key(rng, size), key(rng, size)
						if rng.IntN(10) == 0 {
							tree.DeleteRange([]byte(from), nil)
							to = "\xff"
						}
						tree.DeleteRange([]byte(from), []byte(to))
						for k := range model {
							if from <= k && k < to {
								delete(model, k)
							}
						}
					}
					if rng.IntN(size) == 0 {
						check(t, clone, cloned, rng, uint32(i/2))
						clone, cloned = tree.Clone(), map[string]modelEntry{}
						maps.Copy(cloned, model)
					}
				}
				check(t, tree, model, rng, uint32(3*size))
				check(t, clone, cloned, rng, 0)
				for k := range model {
					tree.Delete([]byte(k))
				}
				check(t, tree, nil, rng, 0)
				if tree.bytes != 0 {
					t.Errorf("an empty tree takes %d bytes", tree.bytes)
				}
			})
		}
	}
}

// TestJoin joins trees with disjoint and with overlapping key ranges.
func TestJoin(t *testing.T) {
	t.Parallel()
	for round := range 20 {
		rng := rand.New(rand.NewPCG(seeds.Next(t), 6))
		tree, model, next := &Tree{}, map[string]modelEntry{}, 0
		clone, cloned := tree.Clone(), map[string]modelEntry{}
		for mark := range uint32(1 + rng.IntN(6)) {
			other := &Tree{}
			for range rng.IntN([]int{3, 100, 3000, soak.Size(20_000, 60_000)}[rng.IntN(3+round/19)]) {
				if next++; round%4 == 0 {
					next = rng.IntN(10_000)
				}
				k, e := fmt.Sprintf("%08d", next), modelEntry{strings.Repeat("v", rng.IntN(30)), mark}
				other.Put([]byte(k), []byte(e.value), 7, 7)
				model[k] = e
			}
			tree.Join(other, mark)
			if rng.IntN(3) == 0 {
				clone, cloned = tree.Clone(), maps.Clone(model)
			}
			for k := range model {
				if tree.Delete([]byte(k)); len(model) > 1000 || rng.IntN(2) == 0 {
					tree.Put([]byte(k), nil, mark, mark)
					model[k] = modelEntry{"", mark}
				} else {
					delete(model, k)
				}
				if rng.IntN(20) == 0 {
					break
				}
			}
		}
		check(t, tree, model, rng, 2)
		check(t, clone, cloned, rng, 1)
	}
}

// TestTakeLeaf copies trees leaf by leaf, then checks that writes to the originals, the copies and
// copies of the copies do not affect each other.
func TestTakeLeaf(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for i := range soak.Size(4, 20) {
		rng := rand.New(rand.NewPCG(seeds.Next(t), 7))
		size := []int{1, 70, 1000, soak.Size(5000, 40_000)}[i%4]
		trees, models := []*Tree{{}}, []map[string]modelEntry{{}}
		change := func(i int, mark uint32) {
			for range 1 + rng.IntN(size) {
				k := fmt.Sprintf("%08d", rng.IntN(2*size))
				if rng.IntN(3) == 0 {
					trees[i].Delete([]byte(k))
					delete(models[i], k)
					continue
				}
				e := modelEntry{strings.Repeat("v", rng.IntN(100)), mark}
				trees[i].Put([]byte(k), []byte(e.value), mark, mark)
				models[i][k] = e
			}
		}
		change(0, 3)
		for mark := range uint32(6) { // includes marks lower than the existing ones
			from := rng.IntN(len(trees))
			c, taken := trees[from].Clone().Cursor(), &Tree{}
			for ok := c.First(); ok; ok = c.NextLeaf() {
				taken.TakeLeaf(&c)
			}
			tree, model := &Tree{}, maps.Clone(models[from])
			tree.Join(taken, mark)
			for k, e := range model {
				model[k] = modelEntry{e.value, mark}
			}
			trees, models = append(trees, tree), append(models, model)
			check(t, tree, model, rng, mark)
			for i := range trees {
				if rng.IntN(2) == 0 {
					change(i, mark+1)
				}
			}
		}
		for i := range trees {
			check(t, trees[i], models[i], rng, 3)
		}
	}
}

func check(t *testing.T, tree *Tree, model map[string]modelEntry, rng *rand.Rand, mark uint32) {
	t.Helper()
	var want, marked, got []string
	for k, e := range model {
		want = append(want, k)
		if e.mark >= mark {
			marked = append(marked, k)
		}
		if v, m, found := tree.Get([]byte(k)); !found || string(v) != e.value || m != e.mark {
			t.Fatalf("Get(%q) = %q, %d, %v; want %v", k, v, m, found, e)
		}
	}
	slices.Sort(want)
	slices.Sort(marked)
	c := tree.Cursor()
	for ok := c.First(); ok; ok = c.Next() {
		got = append(got, string(c.Key()))
	}
	if !slices.Equal(got, want) || tree.Len() != len(want) {
		t.Fatalf("got %d entries, want %d; Len() = %d", len(got), len(want), tree.Len())
	}
	got = nil
	for ok := c.Last(); ok; ok = c.Prev() {
		got = append(got, string(c.Key()))
	}
	slices.Reverse(got)
	if !slices.Equal(got, want) {
		t.Fatalf("got %d entries in reverse, want %d", len(got), len(want))
	}
	got = nil
	for ok := c.First() && c.NextMarked(mark); ok; ok = c.Next() && c.NextMarked(mark) {
		got = append(got, string(c.Key()))
	}
	if !slices.Equal(got, marked) {
		t.Fatalf("got %d entries with mark %d, want %d", len(got), mark, len(marked))
	}
	for range min(100, len(want)) {
		seek := want[rng.IntN(len(want))]
		if cut := rng.IntN(len(seek) + 1); rng.IntN(2) == 0 {
			seek = seek[:cut] + "5"
		}
		i, _ := slices.BinarySearch(want, seek)
		if ok := c.SeekGE([]byte(seek)); ok != (i < len(want)) || ok && string(c.Key()) != want[i] {
			t.Fatalf("SeekGE(%q) = %v, or is at the wrong key", seek, ok)
		}
		if ok := c.SeekLT([]byte(seek)); ok != (i > 0) || ok && string(c.Key()) != want[i-1] {
			t.Fatalf("SeekLT(%q) = %v, or is at the wrong key", seek, ok)
		}
	}
	checkWalks(t, tree, want, rng)
	size := int64(0)
	if tree.only != nil {
		size = tree.only.size()
	}
	for at, b := range tree.branches {
		for i, l := range b.leaves {
			size += l.size()
			if b.heads[i] != headOf(l.key(0)) {
				t.Fatalf("leaf %d of branch %d has a first key that does not match the branch's head", i, at)
			}
		}
		if tree.heads[at] != b.heads[0] {
			t.Fatalf("branch %d has a first head that does not match the tree's", at)
		}
	}
	if size != tree.Bytes() {
		t.Fatalf("Bytes() = %d, but the leaves take %d", tree.Bytes(), size)
	}
}

// checkWalks checks Walk on random key ranges.
func checkWalks(t *testing.T, tree *Tree, keys []string, rng *rand.Rand) {
	t.Helper()
	for range min(20, len(keys)) {
		first, last := rng.IntN(len(keys)), rng.IntN(len(keys)+1)
		from, to := []byte(keys[first]), []byte(nil)
		if last < len(keys) {
			to = []byte(keys[last])
		}
		if rng.IntN(4) == 0 {
			first, from = 0, nil
		}
		for _, reverse := range []bool{false, true} {
			want, got := slices.Clone(keys[min(first, last):last]), []string(nil)
			if reverse {
				slices.Reverse(want)
			}
			limit := rng.IntN(2 * len(keys))
			want = want[:min(len(want), limit+1)]
			tree.Walk(from, to, reverse, func(key, value []byte) bool {
				if v, _, _ := tree.Get(key); string(v) != string(value) {
					t.Fatalf("%q: got %q, want %q", key, value, v)
				}
				got = append(got, string(key))
				return len(got) <= limit
			})
			if !slices.Equal(got, want) {
				t.Fatalf("from %q to %q, reverse %v: got %d entries, want %d", from, to, reverse, len(got), len(want))
			}
		}
	}
}

func BenchmarkTree(b *testing.B) {
	for _, n := range []int{1000, 100_000, 1_000_000} {
		keys := make([][]byte, n)
		for i := range keys {
			keys[i] = binary.BigEndian.AppendUint32([]byte("m"), rand.Uint32())
			keys[i] = fmt.Appendf(keys[i], "member:%012d", i)
		}
		tree := &Tree{}
		b.Run(fmt.Sprint("put/", n), func(b *testing.B) {
			for i := range b.N {
				if i%n == 0 {
					tree = &Tree{}
				}
				tree.Put(keys[i%n], nil, 1, 1)
			}
		})
		b.Run(fmt.Sprint("get/", n), func(b *testing.B) {
			for i := range b.N {
				tree.Get(keys[i*7919%n])
			}
		})
		b.Run(fmt.Sprint("next/", n), func(b *testing.B) {
			c := tree.Cursor()
			ok := c.First()
			for range b.N {
				if !ok {
					c.First()
				}
				_ = c.Key()
				ok = c.Next()
			}
		})
	}
}
