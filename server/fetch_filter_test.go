package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// TestColdFilterReadsOverlap checks that the event loop fetches the pages for a pipeline together,
// and serves other clients meanwhile.
func TestColdFilterReadsOverlap(t *testing.T) {
	withDrivers(t, func(t *testing.T, s setup) {
		each := func(format string, from, n int) (words []string) {
			for i := range n {
				words = append(words, fmt.Sprintf(format, from+i))
			}
			return words
		}
		// Smaller filters would stay in memory.
		items := strings.Join(each("%d", 0, 10_000), " ")
		srv, disk := startCold(t, s, "threads", "BF.INSERT bf CAPACITY 1000000 ITEMS "+items, "CF.INSERT cf CAPACITY 1000000 ITEMS "+items)
		c, other := srv.dial(), srv.dial()
		expect(t, other, "SET hot 1", "+OK")
		expect(t, other, "EXISTS bf cf", ":2")
		for _, step := range []struct {
			format string
			from   int
			reply  string
		}{
			{"BF.EXISTS bf %d", 100_000, ":0"},
			{"BF.EXISTS bf %d", 0, ":1"},
			{"BF.ADD bf %d", 200_000, ":1"},
			{"CF.EXISTS cf %d", 0, ":1"},
			{"CF.ADD cf %d", 100_000, ":1"},
			{"CF.DEL cf %d", 100, ":1"},
		} {
			const n = 30
			disk.hold.Lock()
			sendLines(t, c, each(step.format, step.from, n)...)
			func() {
				defer disk.hold.Unlock()
				poll.Until(t, step.format+" has several reads in flight", func() bool { return disk.reading.Load() >= 3 })
				expect(t, other, "GET hot", `$"1"`)
			}()
			if got, want := receiveAll(t, c, n)+" ", strings.Repeat(step.reply+" ", n); got != want {
				t.Errorf("%s: got %s, want %s", step.format, got, want)
			}
		}
	}, soak.Size([]string{"loops"}, []string{"loop", "loops"})...)
}
