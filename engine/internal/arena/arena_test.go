package arena

import (
	"bytes"
	"testing"
)

func TestAllocationsDoNotOverlap(t *testing.T) {
	t.Parallel()
	var a Arena
	var all [][]byte
	used := 0
	for i, size := range []int{0, 1, minChunk, 100, MaxChunk / 4, MaxChunk, 7} {
		p := a.Copy(bytes.Repeat([]byte{byte(i)}, size))
		if p == nil || cap(p) != size {
			t.Errorf("%d bytes: nil = %v, capacity %d", size, p == nil, cap(p))
		}
		all, used = append(all, p), used+size
	}
	for i, p := range all {
		if bytes.Count(p, []byte{byte(i)}) != len(p) {
			t.Errorf("allocation %d was overwritten", i)
		}
	}
	a.Release(used)
	small, large := a.Move(all[1]), a.Move(all[5])
	if &small[0] == &all[1][0] || &large[0] != &all[5][0] || a.Move(nil) != nil {
		t.Error("Move must copy small allocations only")
	}
	if a.Used() != 1+MaxChunk {
		t.Errorf("%d bytes are used, want %d", a.Used(), 1+MaxChunk)
	}
}

func TestResetReusesMemory(t *testing.T) {
	var a Arena
	if n := testing.AllocsPerRun(10, func() { a.Reset(); a.Alloc(minChunk) }); n != 0 || a.Used() != minChunk {
		t.Errorf("%v allocations per run, %d bytes used", n, a.Used())
	}
}
