package types

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// TestSketchKeepsMaxima checks that after every change, a sparse or dense sketch holds the maximum
// rank of each register.
func TestSketchKeepsMaxima(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{0, 40, 3000, 1 << 20} {
		rng := rand.New(rand.NewPCG(7, uint64(limit)))
		b := newSketch()
		var want hllMax
		maxRank := hllValMax
		if limit == 40 {
			maxRank = hllRegisterMax
		}
		for i := range 4000 {
			index, rank := rng.IntN(hllRegisters), uint8(1+rng.IntN(1+rng.IntN(maxRank)))
			if rng.IntN(2) == 0 {
				index %= 50 // adjacent registers form runs
				rank = 1 + rank%3
			}
			was := want[index]
			want[index] = max(was, rank)
			var changed bool
			var err error
			if b, changed, err = raise(b, index, rank, limit); err != nil || changed != (rank > was) {
				t.Fatalf("limit %d, %d: register %d from %d to %d: changed %v, %v", limit, i, index, was, rank, changed, err)
			}
			if i%100 != 0 {
				continue
			}
			var got hllMax
			if err := got.union(b); err != nil || got != want {
				t.Fatalf("limit %d: after %d elements the registers differ, %v", limit, i, err)
			}
			sum, err := histogramOf(b)
			if err != nil || sum != want.histogram() {
				t.Fatalf("limit %d: after %d elements the histogram differs, %v", limit, i, err)
			}
		}
		if isDense(b) != (limit <= 3000) {
			t.Errorf("limit %d: isDense = %v at %d bytes", limit, isDense(b), len(b))
		}
	}
}

// TestHLLCounts checks that the estimate is cached if the transaction may write, and that its error
// is within the algorithm's bounds.
func TestHLLCounts(t *testing.T) {
	t.Parallel()
	tx := openStore(t).NewTxn()
	k := key("h")
	tx.Lock([]uint16{k.Slot}, true)
	open := func() HLL {
		t.Helper()
		h, err := OpenHLL(tx, k)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	added := 0
	for _, n := range []int{0, 1, 10, 1000, 30_000} {
		var elements [][]byte
		for ; added < n; added++ {
			elements = append(elements, strconv.AppendInt(nil, int64(added), 10))
		}
		h := open()
		if changed, err := h.Add(elements); err != nil || !changed {
			t.Fatal(changed, err)
		}
		h = open()
		if got, err := h.Count(); err != nil || max(int(got)-n, n-int(got))*25 > n {
			t.Fatalf("Count() = %d, %v for %d elements", got, err, n)
		}
		if h = open(); staleSketch(h.bytes) {
			t.Error("the estimate was not stored")
		}
		if changed, err := h.Add(elements); err != nil || changed || staleSketch(h.bytes) {
			t.Errorf("adding the same elements again: changed = %v, err = %v", changed, err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	tx.Lock([]uint16{k.Slot}, false)
	defer tx.Discard()
	h := open()
	if n, err := h.Count(); err != nil || n < 29_000 {
		t.Errorf("Count() under a read lock = %d, %v", n, err)
	}
}

func TestHLLSelfTest(t *testing.T) {
	t.Parallel()
	if err := HLLSelfTest(1); err != nil {
		t.Error(err)
	}
}

// FuzzSketch checks that any value with a HyperLogLog header is either usable or rejected.
func FuzzSketch(f *testing.F) {
	f.Add([]byte("\x7f\xff"), uint16(3), uint8(2))
	f.Add([]byte("\x00\x80\x81\x7f"), uint16(1), uint8(40))
	f.Add([]byte("\x83\x83\x84\x3f\x7f\xb6"), uint16(5), uint8(1))
	f.Add([]byte("\x7f\xff\x80"), uint16(1), uint8(1))
	f.Fuzz(func(t *testing.T, ops []byte, index uint16, rank uint8) {
		b := append([]byte(hllMagic+"\x01"+strings.Repeat("\x00", 11)), ops...)
		if !isSketch(b, int64(len(b))) {
			t.Fatal("the value is not a sketch")
		}
		before, errBefore := histogramOf(b)
		dense, err := denseSketch(b)
		if !errors.Is(err, errBefore) {
			t.Fatalf("results differ: %v and %v", errBefore, err)
		}
		if err == nil {
			if h, err := histogramOf(dense); err != nil || h != before {
				t.Fatal("the dense encoding differs", err)
			}
		}
		h := HLL{bytes: b}
		h.Runs()
		i, r := int(index)%hllRegisters, rank%(hllHashRest+1)+1
		out, _, err := raise(bytes.Clone(b), i, r, 3000)
		if err != nil {
			if errBefore == nil {
				t.Fatal(err)
			}
			return
		}
		if _, err := histogramOf(out); err != nil && errBefore == nil {
			t.Fatal("raising a register corrupted a valid sketch", err)
		}
	})
}

// TestDenseUnion compares the operations on eight registers at a time with those on one.
func TestDenseUnion(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	var got, want hllMax
	merged, _ := denseSketch(newSketch())
	for range 3 {
		b, _ := denseSketch(newSketch())
		for i := range want {
			v := uint8(rng.IntN(hllRegisterMax + 1))
			denseSet(b[hllHeader:], i, v)
			want[i] = max(want[i], v)
		}
		var one hllMax
		if err := errors.Join(got.union(b), one.union(b)); err != nil || got != want {
			t.Fatalf("the union is wrong: %v", err)
		}
		one.raiseDense(merged)
		var counts hllHistogram
		for i, v := range want {
			if counts[v]++; denseGet(merged[hllHeader:], i) != v {
				t.Fatalf("register %d is %d after a merge, want %d", i, denseGet(merged[hllHeader:], i), v)
			}
		}
		if got.histogram() != counts {
			t.Fatalf("got the histogram %v, want %v", got.histogram(), counts)
		}
	}
}
