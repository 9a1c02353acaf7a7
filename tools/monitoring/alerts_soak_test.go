//go:build soak

package monitoring

import (
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestRollingRestartPagesNobody keeps each node down for two virtual minutes, in which its shard
// rejects writes for lack of a replica.
func TestRollingRestartPagesNobody(t *testing.T) {
	testnode.Parallel(t)
	d := deploy(t, layout{2, 1, acks})
	history := []samples{d.scrape()}
	for _, m := range d.members {
		d.stop(m)
		for range 4 {
			for _, other := range d.members {
				_, _ = other.Do("SET", "a", "1") // a and b are on different shards
				_, _ = other.Do("SET", "b", "1")
			}
			history = append(history, d.scrape())
		}
		d.start(m)
		history = append(history, d.scrape())
		d.awaitHealthy()
		history = append(history, d.scrape())
	}
	history = append(history, slices.Repeat([]samples{d.scrape()}, 60)...)
	if got := replay(t, history, 30*time.Second, "last_over_time("+firing+"[1d])"); pages(got) {
		t.Errorf("got %v", got)
	}
}
