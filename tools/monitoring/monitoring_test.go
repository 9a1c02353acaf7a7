// Package monitoring tests the dashboard and alert rules in this directory against real nodes.
package monitoring

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	rules     = "alerts.yml"
	dashboard = "dashboard.json"
)

// TestMetricsExist checks that a node, a proxy or the status exports every metric that the
// dashboard and the rules use, and that Prometheus accepts both files.
func TestMetricsExist(t *testing.T) {
	testnode.Parallel(t)
	targets := startShard(t)
	asked := make(map[string]bool)
	for _, file := range []string{rules, dashboard} {
		for _, name := range regexp.MustCompile(`\b(redis|cairn)_[a-z0-9_]+`).FindAllString(read(t, file), -1) {
			asked[name] = true
		}
	}
	delete(asked, "cairn_cluster_peer_unreachable") // exists only during a fault; see scenarios
	delete(asked, "cairn_standby_lag_seconds")      // exists only on a standby; cmd/cairn tests it
	maps.DeleteFunc(asked, func(name string, _ bool) bool { return strings.HasPrefix(name, "cairn_reconcile_") })
	if len(asked) < 30 {
		t.Fatalf("the files use only %d metrics", len(asked))
	}
	var missing []string
	defer func() {
		if len(missing) > 0 {
			t.Errorf("no node exports %v", missing)
		}
	}()
	poll.Within(t, "the nodes export all metrics", time.Minute, func() bool {
		there := make(map[string]bool)
		for _, target := range targets {
			for line := range strings.Lines(get(t, "http://"+target+"/metrics")) {
				name, _, _ := strings.Cut(line, " ")
				name, _, _ = strings.Cut(name, "{")
				there[name] = true
			}
		}
		missing = missing[:0]
		for name := range asked {
			if !there[name] {
				missing = append(missing, name)
			}
		}
		slices.Sort(missing)
		return len(missing) == 0
	})
	t.Run("prometheus", func(t *testing.T) { scrape(t, targets) })
}

// startShard starts a primary and its replica with backups enabled, a status exporter and a proxy.
// It returns their metrics addresses in that order.
func startShard(t *testing.T) (targets []string) {
	t.Helper()
	dir, storage := t.TempDir(), t.TempDir()
	ca := testnode.NewAuthority(t)
	cert, key := ca.Issue(t, "node")
	var nodes []*testnode.Node
	for i := range 2 {
		port, err := testnode.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		n, err := testnode.New(testnode.CairnOptions(testnode.Binary(t), filepath.Join(dir, strconv.Itoa(i)), "--cluster-enabled", "yes",
			"--availability-zone", "zone", "--cluster-host-label", "host"+strconv.Itoa(i),
			"--tls-cluster", "yes", "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca.File,
			"--metrics-address", strconv.Itoa(port), "--backup-url", "file://"+storage, "--backup-recipients", "none", "--backup-log-interval", "1"))
		if err != nil {
			t.Fatal(err)
		}
		testnode.Register(t, n)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		nodes, targets = append(nodes, n), append(targets, fmt.Sprintf("127.0.0.1:%d", port))
	}
	if err := testnode.FormCluster(nodes[:1], time.Minute); err != nil {
		t.Fatal(err)
	}
	id := do(t, nodes[0], "CLUSTER", "MYID")
	do(t, nodes[0], "CLUSTER", "MEET", nodes[1].Host(), strconv.Itoa(nodes[1].Port))
	poll.Within(t, "the replica follows", time.Minute, func() bool {
		v, err := nodes[1].Do("CLUSTER", "REPLICATE", id)
		return err == nil && !v.IsError()
	})
	_, _ = nodes[0].Do("NO-SUCH-COMMAND")
	proxy := freeAddress(t)
	testnode.StartProxy(t, nodes[0], "--metrics-address", proxy)
	return append(targets, startExporter(t, nodes[0]), proxy)
}

func do(t *testing.T, n *testnode.Node, args ...string) string {
	t.Helper()
	v, err := n.Do(args...)
	if err != nil || v.IsError() {
		t.Fatal(args, v, err)
	}
	return v.Text
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func get(t *testing.T, address string) string {
	t.Helper()
	r, err := http.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v\n%.2000s", address, r.Status, err, b)
	}
	return string(b)
}

// scrape runs a real Prometheus against the nodes and evaluates the dashboard's queries.
func scrape(t *testing.T, targets []string) {
	if out, err := exec.Command(testnode.Peer(t, "promtool"), "test", "rules", "alerts_test.yml", "alerts_hours_test.yml").CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
	dir := t.TempDir()
	path, err := filepath.Abs(rules)
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("global: {scrape_interval: 500ms, evaluation_interval: 500ms}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: cairn, static_configs: [{targets: [%s]}]}]\n", path, strings.Join(targets, ", "))
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	address := freeAddress(t)
	cmd := exec.Command(testnode.Peer(t, "prometheus"), "--config.file="+filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+address, "--log.level=error")
	testnode.DieWithParent(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}()
	api := "http://" + address + "/api/v1/"
	// A rate needs two scrapes, so the rules have been evaluated for the proxy once it has data.
	queries := append(expressions(t), "rate(cairn_proxy_requests_total[1m])")
	proxy := targets[len(targets)-1]
	defer func() {
		if len(queries) > 0 {
			t.Errorf("no data for %q", queries)
		}
	}()
	poll.Within(t, "every panel has data", time.Minute, func() bool {
		queries = slices.DeleteFunc(queries, func(expr string) bool {
			r, err := http.Get(api + "query?query=" + url.QueryEscape(expr))
			if err != nil {
				return false // Prometheus is still starting
			}
			defer r.Body.Close()
			b, err := io.ReadAll(r.Body)
			if r.StatusCode == http.StatusBadRequest {
				t.Fatalf("%s: %s", expr, b)
			}
			return err == nil && strings.Contains(string(b), `"value":`)
		})
		return len(queries) == 0
	})
	// A late scrape or a replica that is still syncing makes an alert pending for a moment.
	poll.Succeeds(t, time.Minute, func() error {
		var alerts struct {
			Data struct {
				Alerts []struct{ Labels map[string]string }
			}
		}
		if err := json.Unmarshal([]byte(get(t, api+"alerts")), &alerts); err != nil {
			t.Fatal(err)
		}
		for _, a := range alerts.Data.Alerts {
			if a.Labels["severity"] == "page" || a.Labels["instance"] == proxy {
				return fmt.Errorf("a healthy shard has the alert %v", a.Labels)
			}
		}
		return nil
	})
}

// expressions returns the dashboard's queries with Grafana's variables substituted.
func expressions(t *testing.T) (all []string) {
	t.Helper()
	var board struct {
		Panels []struct {
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, dashboard)), &board); err != nil {
		t.Fatal(err)
	}
	for _, p := range board.Panels {
		for _, target := range p.Targets {
			all = append(all, strings.NewReplacer("$instance", ".*", "$__rate_interval", "1m", "$__range", "1h").Replace(target.Expr))
		}
	}
	if len(all) < 20 {
		t.Fatalf("the dashboard has only %d queries", len(all))
	}
	return all
}

func TestEveryAlertIsDocumented(t *testing.T) {
	manual := read(t, "../../docs/reference/alerts.md")
	for _, m := range regexp.MustCompile(`(?s)- alert: (\w+).*?severity: (\w+)`).FindAllStringSubmatch(read(t, rules), -1) {
		if row := fmt.Sprintf("| `%s` | %s |", m[1], m[2]); !strings.Contains(manual, row) {
			t.Errorf("alerts.md lacks the row %s", row)
		}
	}
}
