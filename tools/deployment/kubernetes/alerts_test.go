//go:build deployment && linux

package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/deployment/internal/kube"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	prometheusAddr = "127.0.0.1:9090" // in the private network
	firingPages    = `ALERTS{severity="page", alertstate="firing"}`
)

func TestAlerts(t *testing.T) {
	r, w := deploy(t, shape{1, 2}, "metrics.enabled=true")
	startPrometheus(t, r.ns)
	const allScraped = "count(up) == 4 and sum(up) == 4" // the nodes and the reconciler
	awaitSeries(t, allScraped)

	r.restart()
	w.checkOnline("rolling restart")
	awaitSeries(t, allScraped)
	// A pending alert could still fire.
	awaitSeries(t, `absent_over_time(ALERTS{severity="page"}[1m])`)
	if pages, err := query(t, "last_over_time("+firingPages+"[1d])"); err != nil || len(pages) > 0 {
		t.Errorf("pages during a rolling restart: %v (error: %v)", pages, err)
	}

	// Deleted pods have no "up" series, and no reconciler is left to report their absence.
	r.uninstall()
	r.ns.Logf("pages without pods: %v", awaitSeries(t, firingPages+" and on () absent_over_time(up[30s])"))

	r.install(shape{1, 2}, "metrics.enabled=true")
	w.check("reinstallation")
	awaitSeries(t, "absent("+firingPages+")")
}

func startPrometheus(t *testing.T, ns *kube.Namespace) {
	t.Helper()
	rules, err := filepath.Abs("../../monitoring/alerts.yml")
	must(t, err)
	placeholders := strings.NewReplacer("RULES", rules, "KUBECONFIG", kube.Kubeconfig, "NAMESPACE", ns.Name)
	config := tempFile(t, placeholders.Replace(readFile(t, "testdata/prometheus.yml")))
	ns.StartServer(testnode.Peer(t, "prometheus"),
		"--config.file="+config, "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+prometheusAddr)
}

type series struct{ Metric map[string]string }

func query(t *testing.T, expr string) ([]series, error) {
	body, err := kube.Get(t.Context(), "http://"+prometheusAddr+"/api/v1/query?query="+url.QueryEscape(expr))
	if err != nil {
		return nil, err
	}
	var reply struct{ Data struct{ Result []series } }
	err = json.Unmarshal(body, &reply)
	return reply.Data.Result, err
}

// awaitSeries waits until an expression has a result.
func awaitSeries(t *testing.T, expr string) (result []series) {
	t.Helper()
	eventually(t, func() (err error) {
		if result, err = query(t, expr); err == nil && len(result) == 0 {
			alerts, _ := query(t, "ALERTS")
			return fmt.Errorf("%s has no result; the alerts are %v", expr, alerts)
		}
		return err
	})
	return result
}
