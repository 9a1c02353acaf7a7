package monitoring

import (
	"context"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestStatusMetrics loses one node after the other, starting with the exporter's seed.
func TestStatusMetrics(t *testing.T) {
	testnode.Parallel(t)
	d := deploy(t, oneShard)
	verdicts := func(health string, voters, replicas, serves, survives float64) samples {
		return samples{
			`cairn_status_health{state="` + health + `"}`:    1,
			"cairn_status_nodes{}":                           3,
			"cairn_status_reachable_voters{}":                voters,
			"cairn_status_quorum{}":                          serves,
			"cairn_status_unserved_slots{}":                  (1 - serves) * testnode.Slots,
			`cairn_status_shard_available{shard="0"}`:        serves,
			`cairn_status_shard_healthy_replicas{shard="0"}`: replicas,
			`cairn_status_survives_host_loss{host="2"}`:      survives,
			`cairn_status_survives_zone_loss{zone="2"}`:      survives,
		}
	}
	d.awaitSamples(d.exporter, verdicts("healthy", 3, 2, 1, 1))
	before := d.scrape()
	kill(d.members[0])
	d.awaitSamples(d.exporter, verdicts("degraded", 2, 1, 1, 0))
	t.Run("alerts", func(t *testing.T) {
		sub := *d
		sub.t = t // only this part is skipped without promtool
		sub.awaitAlerts(before, time.Hour, "NodeAbsent StatusDegraded")
	})
	kill(d.members[1])
	d.awaitSamples(d.exporter, verdicts("unusable", 1, 0, 0, 0))
	kill(d.members[2])
	d.awaitSamples(d.exporter, samples{"cairn_status_up{}": 0, `cairn_status_health{state="unusable"}`: 1})
	if _, ok := fetch(d.exporter)["cairn_status_nodes{}"]; ok {
		t.Error("the verdicts of an earlier poll are still exported")
	}
}

func TestStatusRejectsBadMetricsFlags(t *testing.T) {
	testnode.Parallel(t)
	binary := testnode.Binary(t)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer busy.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for flags, want := range map[string]string{
		"nonsense":                  "expected host:port",
		busy.Addr().String():        "choose another address",
		freeAddress(t) + " --watch": "cannot be combined",
		freeAddress(t) + " --json":  "cannot be combined",
	} {
		args := append([]string{"cluster", "status", busy.Addr().String(), "--metrics-address"}, strings.Fields(flags)...)
		if out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %s (%v), want %q", flags, out, err, want)
		}
	}
}
