package infocmd

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/internal/commandtest"
)

// Two nodes in the same process count their calls separately.
func TestCallsAreCountedByNode(t *testing.T) {
	t.Parallel()
	a, b := commandtest.Connect(t, commandtest.StartNode(t, commands)), commandtest.Connect(t, commandtest.StartNode(t, commands))
	for range 3 {
		a.Do("SET", "k", "v")
	}
	a.Do("CONFIG", "GET", "port")
	a.Do("GET")
	info := a.Do("INFO", "commandstats", "latencystats").Text
	for _, want := range []string{"cmdstat_set:calls=3,", "cmdstat_config|get:calls=1,", "cmdstat_get:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1", "latency_percentiles_usec_set:"} {
		if !strings.Contains(info, want) {
			t.Errorf("%s is missing from:\n%s", want, info)
		}
	}
	if info := b.Do("INFO", "commandstats", "latencystats").Text; strings.Contains(info, "set:") {
		t.Errorf("the other node's calls are counted:\n%s", info)
	}
	b.Do("SET", "k", "v")
	a.Do("CONFIG", "RESETSTAT")
	if info := a.Do("INFO", "commandstats", "latencystats").Text; strings.Contains(info, "set:") {
		t.Errorf("after a reset:\n%s", info)
	}
	if h := a.Do("LATENCY", "HISTOGRAM", "set", "config"); len(h.Elems) != 2 || h.Elems[0].Text != "config|resetstat" {
		t.Errorf("after a reset the histograms are %v", h)
	}
	if info := b.Do("INFO", "commandstats").Text; !strings.Contains(info, "cmdstat_set:calls=1,") {
		t.Errorf("the other node was reset, too:\n%s", info)
	}
}
