package main

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/metrics"
)

const metricsIntro = `# Metrics

Made from the code by ` + "`go run ./tools/gendocs`" + `; do not edit.

` + "`metrics-address 9121`" + ` has a node serve its metrics to Prometheus at ` + "`http://127.0.0.1:9121/metrics`" + `; ` + "`metrics-address 10.0.0.1:9121`" + ` also to other machines.
Names, labels and types are those of redis_exporter wherever the meaning is the same, so its dashboards and alerts work; what only Cairn has begins with ` + "`cairn_`" + `.
A scrape reads counters and takes some milliseconds, however large the data are.

- [` + "`alerts.yml`" + `](../tools/monitoring/alerts.yml): alert rules for Prometheus (` + "`rule_files`" + `). Those with ` + "`severity: page`" + ` should wake somebody. ` + "`CairnDown`" + ` matches targets whose job name contains ` + "`cairn`" + `, pods of the Helm chart, and any target that has exported Cairn's metrics in the last day.
- [` + "`dashboard.json`" + `](../tools/monitoring/dashboard.json): a dashboard for Grafana (Dashboards, New, Import).

` + "```" + `
scrape_configs:
  - job_name: cairn
    static_configs:
      - targets: ["10.0.0.1:9121", "10.0.0.2:9121", "10.0.0.3:9121"]
` + "```" + `

## INFO engine

Redis's other sections mean what they mean there. Values of ` + "`*_usec` and `*_msec`" + ` are seconds in the metrics.

| field | metric | what it is | normal | alarm |
|---|---|---|---|---|
`

const metricsOthers = `
## All other metrics

The metrics ` + "`go_*` and `process_*`" + ` are those of every Go program.

| metric | what it is | field of ` + "`INFO` or `CLUSTER INFO`" + ` |
|---|---|---|
`

// renderMetrics is docs/metrics.md.
func renderMetrics() []byte {
	var out bytes.Buffer
	out.WriteString(metricsIntro)
	for _, f := range command.EngineFields() {
		fmt.Fprintf(&out, "| `%s` | %s | %s | %s | %s |\n", f.Name, code(f.Metric), f.Means, f.Normal, f.Alarm)
	}
	out.WriteString(metricsOthers)
	all := metrics.All()
	slices.SortStableFunc(all, func(a, b metrics.Metric) int { return cmp.Compare(a.Name, b.Name) })
	for _, m := range all {
		name := m.Name
		if len(m.Labels) > 0 {
			name += "{" + strings.Join(m.Labels, ", ") + "}"
		}
		fmt.Fprintf(&out, "| `%s` | %s | %s |\n", name, m.Help, code(m.Field))
	}
	return out.Bytes()
}

func code(name string) string {
	if name == "" {
		return ""
	}
	return "`" + name + "`"
}
