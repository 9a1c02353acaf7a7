package tuning

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"unsafe"
)

// TestHeapPrefersHugePages checks that the heap grows into addresses marked for huge pages. This
// depends on how the Go runtime allocates addresses.
func TestHeapPrefersHugePages(t *testing.T) {
	if !mayReserve() {
		t.Skip("this system limits the address space")
	}
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip(err)
	}
	reserve(8 * reserveChunk)
	grown := make([]byte, 2*reserveChunk)
	at := uintptr(unsafe.Pointer(&grown[len(grown)-1]))
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Skip(err)
	}
	inside := false
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x ", &from, &to); n == 2 {
			inside = from <= at && at < to
		} else if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && inside {
			if !strings.Contains(flags, " hg") {
				t.Errorf("the heap is not backed with huge pages:%s", flags)
			}
			return
		}
	}
	t.Fatalf("address %x not found in /proc/self/smaps", at)
}
