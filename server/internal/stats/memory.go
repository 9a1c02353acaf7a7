package stats

import (
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync/atomic"
)

// MemoryUse is the process's memory usage, in bytes.
type MemoryUse struct {
	Used      uint64 // by the Go runtime, less its free memory, and by the caches outside its heap
	Allocated uint64 // live and not yet collected objects
	Active    uint64 // heap pages in use
	Resident  uint64 // not returned to the operating system by the runtime
	RSS       uint64 // as reported by the operating system
}

var memoryMetrics = []string{
	"/memory/classes/total:bytes",
	"/memory/classes/heap/released:bytes",
	"/memory/classes/heap/free:bytes",
	"/memory/classes/heap/objects:bytes",
	"/memory/classes/heap/unused:bytes",
}

// goMemory reads the Go runtime's memory statistics.
func goMemory() (m MemoryUse) {
	samples := make([]metrics.Sample, len(memoryMetrics))
	for i, name := range memoryMetrics {
		samples[i].Name = name
	}
	metrics.Read(samples)
	v := func(i int) uint64 { return samples[i].Value.Uint64() }
	m.Resident = v(0) - v(1)
	m.Used = m.Resident - v(2)
	m.Allocated = v(3)
	m.Active = v(3) + v(4)
	return m
}

// Memory returns the memory usage, including the resident set size.
func (s *Counters) Memory() MemoryUse {
	m := goMemory()
	m.RSS = residentSetSize(m.Resident)
	s.notePeak(m.Used)
	return m
}

// notePeak updates the peak memory usage. It caps used at the resident set size, to exclude address
// space that the process has merely reserved for its heap.
func (s *Counters) notePeak(used uint64) {
	if used > s.PeakMemory.Load() {
		s.PeakMemory.Raise(min(used, residentSetSize(used)))
	}
}

// Peak is an atomic maximum.
type Peak struct{ atomic.Uint64 }

// Raise stores v if it exceeds the current value.
func (p *Peak) Raise(v uint64) {
	for old := p.Load(); v > old; old = p.Load() {
		if p.CompareAndSwap(old, v) {
			return
		}
	}
}

// residentSetSize returns the RSS reported by Linux. If that is unavailable, it returns its
// argument.
func residentSetSize(otherwise uint64) uint64 {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return otherwise
	}
	fields := strings.Fields(string(b))
	if len(fields) < 2 {
		return otherwise
	}
	pages, err := strconv.ParseUint(fields[1], 10, 64)
	if err != nil {
		return otherwise
	}
	return pages * uint64(os.Getpagesize())
}
