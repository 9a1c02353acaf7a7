package helm

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestRenderingIsStateless checks that a rollback and "helm template" yield what an upgrade does.
func TestRenderingIsStateless(t *testing.T) {
	paths, _ := filepath.Glob("cairn/templates/*")
	for _, path := range paths {
		if use := regexp.MustCompile(`lookup|helm\.sh/hook|Release\.(Is|Revision)`).FindString(readFile(t, path)); use != "" {
			t.Errorf("%s uses %s", path, use)
		}
	}
}

// TestReusedValues renders the chart with the defaults of chart 1.1, as "helm upgrade
// --reuse-values" does.
func TestReusedValues(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("cairn")); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("values.yaml", readFile(t, "testdata/values-1.1.yaml"))
	for _, values := range []string{"{}", "{proxy: {enabled: true}, metrics: {enabled: true}, tls: {secretName: c}, scaleFrom: 6}"} {
		got, err1 := helm(t, parseValues(t, values), "template", "db", dir)
		want, err2 := helm(t, parseValues(t, values), "template", "db", "cairn")
		if err1 != nil || err2 != nil || got != want {
			t.Errorf("with %s: %v, %v\n%s\nwant:\n%s", values, err1, err2, got, want)
		}
	}
	write("Chart.yaml", readFile(t, "cairn/Chart.yaml")+"appVersion: 9.0.0\n")
	if _, err := helm(t, parseValues(t, "reconciler: {paused: true}"), "template", "db", dir); err == nil || !strings.Contains(err.Error(), "image.tag=9.0.0") {
		t.Errorf("with the earlier image: %v", err)
	}
}

func TestChangesThatRestartNoNode(t *testing.T) {
	before := render(t, "{}")["StatefulSet db"].(*apps.StatefulSet).Spec
	all := render(t, "{shards: 2, replicas: 1, password: new, busSecret: new, storage: {resize: 20Gi}}")
	after := all["StatefulSet db"].(*apps.StatefulSet)
	if before.Replicas = new(int32(4)); !reflect.DeepEqual(before, after.Spec) || after.Annotations["cairn/pods"] != "4" {
		t.Errorf("the StatefulSet changes from\n%v\nto\n%v", &before, after)
	}
	args := strings.ReplaceAll(strings.Join(all.reconciler().Spec.Containers[0].Args, " "), ".db-nodes.data.svc.cluster.local:6379", "")
	if !strings.HasPrefix(args, "cluster reconcile db-0 db-1 db-2 db-3 --shards=2 --replicas=1 --replication-acks=0 --statefulset=db --tls-stage=off --volume-size=20Gi") {
		t.Errorf("the reconciler runs %s", args)
	}
}

// A restart during a scale-out must not raise replication-acks before the reconciler does.
func TestAcksHaveOneOwner(t *testing.T) {
	for values, want := range map[string]bool{"{replicas: 0}": true, "{replicas: 2}": true, "{config: replication-acks 2}": false} {
		all := render(t, values)
		managed := strings.Contains(all.nodeArgs(), "--cluster-managed-directives replication-acks")
		reconciled := strings.Contains(strings.Join(all.reconciler().Spec.Containers[0].Args, " "), "--replication-acks=")
		if managed != want || reconciled != want {
			t.Errorf("%s: the nodes ignore edits: %v, the reconciler sets it: %v; want %v", values, managed, reconciled, want)
		}
	}
}

// TestTLSMigration checks each stage's ports, and that pods of the previous stage can still read
// the configuration file.
func TestTLSMigration(t *testing.T) {
	conf := render(t, "{}")["Secret db-conf"]
	for stage, want := range map[string]struct {
		listeners int
		probed    string
	}{"listen": {2, "6379"}, "prefer": {2, "6380"}, "require": {1, "6380"}} {
		all := render(t, "{proxy: {enabled: true}, tls: {secretName: c, migration: "+stage+"}}")
		ports, proxies := all["Service db"].(*core.Service).Spec.Ports, all["Deployment db-proxy"].(*apps.Deployment).Spec.Template.Spec.Containers
		probe := all.nodes().Spec.Containers[0].ReadinessProbe.Exec.Command
		if len(ports) != want.listeners || len(proxies) != want.listeners || probe[2] != want.probed {
			t.Errorf("%s: ports %v, %d proxies per pod, probe %v", stage, ports, len(proxies), probe)
		}
		if !reflect.DeepEqual(conf, all["Secret db-conf"]) || all["ConfigMap db-tls-"+stage] == nil {
			t.Errorf("%s changes the configuration file, or is not guarded", stage)
		}
	}
}
