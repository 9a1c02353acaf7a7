package stats

import (
	"strings"
	"testing"
	"time"
)

func TestHistogramBuckets(t *testing.T) {
	t.Parallel()
	for _, ns := range []uint64{0, 1, 127, 128, 129, 1023, 1024, 1031, 1032, 12345, 1 << 20, 1<<30 - 1} {
		i := histogramBucket(ns)
		if end := BucketEnd(i); ns > end {
			t.Errorf("%d ns is in bucket %d, which ends at %d", ns, i, end)
		}
		if i > 0 && BucketEnd(i-1) >= ns {
			t.Errorf("%d ns is in bucket %d, but the one before ends at %d", ns, i, BucketEnd(i-1))
		}
	}
	for _, ns := range []uint64{1 << 30, 1 << 40, 1 << 63} {
		if i := histogramBucket(ns); i != histogramOctaves<<histogramShift-1 {
			t.Errorf("%d ns is in bucket %d, not in the last", ns, i)
		}
	}
}

func TestHistogramPercentiles(t *testing.T) {
	t.Parallel()
	var h Histogram
	for i := range 1000 {
		h.add(time.Duration(i+1) * time.Microsecond)
	}
	for p, want := range map[float64]float64{50: 500, 99: 990, 99.9: 999, 100: 1000} {
		got := float64(h.Percentile(p)) / 1000
		if got < want || got > want*1.01 {
			t.Errorf("p%v: got %.3f µs, want %v or up to 1%% more", p, got, want)
		}
	}
	if empty := new(Histogram); empty.Percentile(50) != 0 {
		t.Error("an empty histogram has a nonzero percentile")
	}
}

func TestErrorCodesAreBounded(t *testing.T) {
	t.Parallel()
	s := New(0)
	s.CountError([]byte("WRONGTYPE Operation against …"))
	s.CountError([]byte("WRONGTYPE\r\n"))
	for i := range 500 {
		s.CountError([]byte(strings.Repeat("E", i+1) + " text"))
	}
	codes, counts := s.ErrorCounts()
	if counts["WRONGTYPE"] != 2 {
		t.Errorf("WRONGTYPE was counted %d times", counts["WRONGTYPE"])
	}
	if len(codes) != maxErrorKinds+1 || counts["ERRORSTATS_OVERFLOW"] == 0 {
		t.Errorf("%d distinct codes, overflow %d", len(codes), counts["ERRORSTATS_OVERFLOW"])
	}
	if s.ErrorReplies.Load() != 502 {
		t.Errorf("%d error replies", s.ErrorReplies.Load())
	}
}

func TestRecordingAllocatesOnce(t *testing.T) {
	var s Calls
	s.Record(time.Microsecond, false, true)
	if n := testing.AllocsPerRun(100, func() { s.Record(time.Microsecond, false, true) }); n != 0 {
		t.Fatalf("got %v allocations per call, want 0", n)
	}
	if s.Total.Load() != 102 || s.Nanos.Load() != 102_000 {
		t.Fatalf("%d calls, %d ns", s.Total.Load(), s.Nanos.Load())
	}
}

func TestRate(t *testing.T) {
	t.Parallel()
	var r rate
	at := time.Unix(1000, 0)
	for i := range 17 {
		r.sample(at.Add(time.Duration(i)*100*time.Millisecond), uint64(i)*50)
	}
	if got := r.PerSecond(); got < 499 || got > 501 {
		t.Errorf("got rate %v, want 500", got)
	}
	r.sample(at.Add(2*time.Second), 0) // the counter was reset
	if got := r.PerSecond(); got < 0 || got > 501 {
		t.Errorf("after a reset the rate is %v", got)
	}
}
