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
	a.Drop(all[1]) // shares a chunk
	if a.Drop(all[5]); a.Used() != used-MaxChunk {
		t.Errorf("%d bytes are used, want %d", a.Used(), used-MaxChunk)
	}
}

func TestResetReusesMemory(t *testing.T) {
	var a Arena
	if n := testing.AllocsPerRun(10, func() { a.Reset(); a.Alloc(minChunk) }); n != 0 || a.Used() != minChunk {
		t.Errorf("%v allocations per run, %d bytes used", n, a.Used())
	}
}
