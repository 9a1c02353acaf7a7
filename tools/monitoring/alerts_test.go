package monitoring

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// failoverTime exceeds the duration of an automatic failover.
const failoverTime = 8 * time.Second

func TestFaultsRaiseAlerts(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "promtool")
	for name, s := range scenarios {
		if !s.gate && !soak.Enabled {
			continue
		}
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			d := deploy(t, s.layout)
			before := d.scrape()
			s.inject(d)
			if soak.Enabled {
				time.Sleep(failoverTime) // a state that ends automatically must not pass as lasting
			}
			d.awaitAlerts(before, cmp.Or(s.lasts, time.Hour), s.alerts)
		})
	}
}

// awaitAlerts waits for a state that raises the wanted alerts, as scenario.alerts defines them.
func (d *deployment) awaitAlerts(before samples, lasts time.Duration, want string) {
	d.t.Helper()
	var got map[string]string
	poll.Succeeds(d.t, time.Minute, func() error {
		got = d.alertsAfter(before, lasts)
		var severities []string
		for name := range strings.FieldsSeq(want) {
			severities = append(severities, got["Cairn"+name])
		}
		if slices.Contains(severities, "") || pages(got) && !slices.Contains(severities, "page") || want == "" && len(got) > 0 {
			time.Sleep(time.Second) // a replay takes CPU time from the nodes
			return fmt.Errorf("got %v, want %q", got, want)
		}
		return nil
	})
	d.t.Log(got)
}

func pages(alerts map[string]string) bool {
	return slices.Contains(slices.Collect(maps.Values(alerts)), "page")
}
