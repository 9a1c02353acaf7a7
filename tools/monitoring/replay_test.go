package monitoring

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// Alerts wait for minutes or days, so real scrapes are replayed in promtool's virtual time.

// samples maps series, written as in the exposition format, to their values.
type samples map[string]float64

var sampleLine = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? (\S+)$`)

// fetch scrapes an address. It returns nil if that fails.
func fetch(address string) samples {
	client := http.Client{Timeout: 5 * time.Second}
	r, err := client.Get("http://" + address + "/metrics")
	if err != nil {
		return nil
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		return nil
	}
	s := samples{"up{}": 1}
	for _, m := range sampleLine.FindAllStringSubmatch(string(text), -1) {
		s[m[1]+"{"+m[2]+"}"], _ = strconv.ParseFloat(m[3], 64)
	}
	return s
}

// addTarget adds a scrape with its target's labels. Timestamps move to promtool's clock, which
// starts at 0.
func (s samples) addTarget(address, labels string) {
	scraped := fetch(address)
	if scraped == nil {
		scraped = samples{"up{}": 0}
	}
	for series, value := range scraped {
		if strings.Contains(series, "_timestamp_seconds{") {
			value -= float64(time.Now().Unix())
		}
		s[strings.Replace(series, "{", "{"+labels+",", 1)] = value
	}
}

// inputSeries converts consecutive scrapes to promtool's notation, omitting unused metrics.
func inputSeries(t *testing.T, history []samples) (input []map[string]string) {
	used, seen := read(t, rules), make(map[string]bool)
	for _, s := range history {
		for series := range s {
			seen[series] = true
		}
	}
	for series := range seen {
		if name, _, _ := strings.Cut(series, "{"); !strings.Contains(used, name) {
			continue
		}
		values := make([]string, len(history))
		for i, s := range history {
			values[i] = "stale"
			if v, ok := s[series]; ok {
				values[i] = strconv.FormatFloat(v, 'f', -1, 64)
			}
		}
		input = append(input, map[string]string{"series": series, "values": strings.Join(values, " ")})
	}
	return input
}

// firing selects the alerts that do not depend on the disk of the test's machine.
const firing = `ALERTS{alertstate="firing",alertname!~"CairnDiskFillsUp|CairnSlowDisk|CairnDiskStalled"}`

// replay evaluates the rules over scrapes that are step apart. It returns the severities, by name,
// of the alerts that query selects at the end.
func replay(t *testing.T, history []samples, step time.Duration, query string) map[string]string {
	t.Helper()
	type object = map[string]any
	steps := func(n int) string { return fmt.Sprint(n*int(step.Seconds()), "s") }
	path, err := filepath.Abs(rules)
	must(t, err)
	// The test expects no samples, so that promtool prints those that there are.
	test, err := json.Marshal(object{"rule_files": []string{path}, "evaluation_interval": steps(1), "tests": []object{{
		"interval": steps(1), "input_series": inputSeries(t, history),
		"promql_expr_test": []object{{"expr": "count by (alertname, severity) (" + query + ")", "eval_time": steps(len(history) - 1)}},
	}}})
	must(t, err)
	file := filepath.Join(t.TempDir(), "test.yml")
	must(t, os.WriteFile(file, test, 0o644))
	out, err := exec.Command(testnode.Peer(t, "promtool"), "test", "rules", file).CombinedOutput()
	alerts := make(map[string]string)
	for _, m := range regexp.MustCompile(`\{alertname="(\w+)", severity="(\w+)"\}`).FindAllStringSubmatch(string(out), -1) {
		alerts[m[1]] = m[2]
	}
	if err != nil && len(alerts) == 0 {
		t.Fatalf("promtool: %v\n%s", err, out)
	}
	return alerts
}
