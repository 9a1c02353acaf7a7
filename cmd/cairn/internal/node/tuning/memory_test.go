package tuning

import (
	"errors"
	"math"
	"testing"
)

func TestMinMemory(t *testing.T) {
	is := func(n uint64, err error) func() (uint64, error) { return func() (uint64, error) { return n, err } }
	none := is(0, errors.New("no limit"))
	if n := minMemory(is(math.MaxUint64, nil), is(1<<30, nil)); n != 1<<30 {
		t.Errorf("machine smaller than its cgroup limit: got %d bytes", n)
	}
	if n := minMemory(is(1<<20, nil), is(1<<30, nil)); n != 1<<20 {
		t.Errorf("cgroup limit: got %d bytes", n)
	}
	if n := minMemory(none, is(1<<30, nil)); n != 1<<30 {
		t.Errorf("no cgroup: got %d bytes", n)
	}
	if n := minMemory(none, none); n != 0 {
		t.Errorf("no known limit: got %d bytes, want 0", n)
	}
}
