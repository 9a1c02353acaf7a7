package testnode

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
)

// TestPortsAreReused allocates more ports than a block has. It is not parallel, because it would
// take the ports of stopped nodes.
func TestPortsAreReused(t *testing.T) {
	var ports []int
	for i := range 2 * blockSize {
		first, err := FreePorts(2)
		if err != nil {
			t.Fatalf("allocation %d: %v", i, err)
		}
		recent := ports[max(0, len(ports)-blockSize/2):]
		if slices.Contains(recent, first) || slices.Contains(recent, first+1) {
			t.Fatalf("got port %d or %d again", first, first+1)
		}
		ports = append(ports, first, first+1)
	}
}

// TestPermits nests more parallel tests than there are permits, which must neither exceed the limit
// nor deadlock.
func TestPermits(t *testing.T) {
	oldPermits, oldDir := permits, permitDir
	permits, permitDir = 1, t.TempDir()
	t.Cleanup(func() { permits, permitDir = oldPermits, oldDir })
	var running atomic.Int32
	for i := range 4 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			Parallel(t)
			for j := range 4 {
				t.Run(fmt.Sprint(j), func(t *testing.T) {
					Parallel(t)
					defer running.Add(-1)
					if n := running.Add(1); n != 1 {
						t.Errorf("got %d running tests, want 1", n)
					}
					// A separate open of the file contends like another process.
					if f, err := lockFile(filepath.Join(permitDir, "0"), false); f != nil || err != nil {
						t.Errorf("got the permit of a running test, or the error %v", err)
					}
				})
			}
		})
	}
}
