package server

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestColdArrayReadsOverlap checks that the event loop fetches the elements for a pipeline
// together, and serves other clients meanwhile.
func TestColdArrayReadsOverlap(t *testing.T) {
	t.Parallel()
	s := drivers["loops"]
	if s.args = slices.Clone(s.args); runtime.GOOS != "linux" {
		t.Skip("only an event loop fetches the elements of a pipeline")
	}
	const n, stride = 30, 25
	var writes, reads, want []string
	for i := range n * stride {
		writes = append(writes, fmt.Sprintf("ARSET a %d %01000d", i, i))
		if i%stride == 0 {
			reads, want = append(reads, fmt.Sprint("ARGET a ", i)), append(want, fmt.Sprintf(`$"%01000d"`, i))
		}
	}
	srv, disk := startCold(t, s, "threads", writes...)
	c, other := srv.dial(), srv.dial()
	expect(t, other, "SET hot 1", "+OK")
	expect(t, other, "EXISTS a", ":1")
	disk.hold.Lock()
	sendLines(t, c, reads...)
	func() {
		defer disk.hold.Unlock()
		poll.Until(t, "several reads are in flight", func() bool { return disk.reading.Load() >= 3 })
		expect(t, other, "GET hot", `$"1"`)
	}()
	if got := receiveAll(t, c, n); got != strings.Join(want, " ") {
		t.Errorf("got %.200s", got)
	}
}

// TestStreamedArrayReplies checks that many elements and long gaps take little memory while the
// client does not read them, and that they reflect the array as of the request.
func TestStreamedArrayReplies(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	s := drivers["loops"]
	s.args = slices.Clone(s.args)
	srv := start(t, s)
	c := srv.dial()
	value := strings.Repeat("x", 300<<10)
	stored := []int{0, 9000, 9001, 999_998}
	for _, index := range stored {
		expect(t, c, fmt.Sprint("ARSET a ", index, " ", index, value), ":1")
	}
	listed := slices.Repeat([]int{9001, 5, 0, 2_000_000, 999_998}, 12)
	requests := []struct {
		line    string
		n       int
		indexAt func(i int) int
	}{
		{"ARMGET a " + strings.Trim(fmt.Sprint(listed), "[]"), len(listed), func(i int) int { return listed[i] }},
		{"ARGETRANGE a 999999 0", 1_000_000, func(i int) int { return 999_999 - i }},
	}
	var checks []func()
	for i, r := range requests {
		reader := stall(t, srv, r.line, i+1)
		checks = append(checks, func() {
			v, err := reader.Receive()
			if err != nil || len(v.Elems) != r.n {
				t.Fatalf("%.20s: %d elements, %v", r.line, len(v.Elems), err)
			}
			for i, e := range v.Elems {
				want := ""
				if index := r.indexAt(i); slices.Contains(stored, index) {
					want = fmt.Sprint(index, value)
				}
				if e.Text != want {
					t.Fatalf("%.20s: element %d is %.20q", r.line, i, e.Text)
				}
			}
			expect(t, reader, "PING", "+PONG")
		})
	}
	if n := srv.unsent(); n > 2<<20 {
		t.Errorf("%d bytes are pending for two readers", n)
	}
	expect(t, c, "ARSET a 5 new", ":1")
	expect(t, c, "DEL a", ":1")
	for _, check := range checks {
		check()
	}
}
