// Package helm tests the Helm chart in this directory. It is a separate module so that Cairn's
// users do not depend on the Kubernetes libraries.
package helm

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

// objects holds the chart's rendered objects, keyed by kind and name.
type objects map[string]any

func (o objects) nodes() core.PodTemplateSpec {
	return o["StatefulSet db"].(*apps.StatefulSet).Spec.Template
}

func (o objects) reconciler() core.PodTemplateSpec {
	return o["Deployment db-reconciler"].(*apps.Deployment).Spec.Template
}

func (o objects) nodeArgs() string { return strings.Join(o.nodes().Spec.Containers[0].Args, " ") }

// helm runs helm with the given values, and returns its output.
func helm(t *testing.T, values map[string]any, args ...string) (string, error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		if os.Getenv("CAIRN_REQUIRE_PEERS") == "1" {
			t.Fatal(err)
		}
		t.Skipf("%v (CAIRN_REQUIRE_PEERS=1 makes this a failure)", err)
	}
	input, err := yaml.Marshal(values)
	if err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "helm", append(args, "--values", "-")...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("helm %s: %w\n%s%s", args[0], err, out, &stderr)
	}
	return string(out), nil
}

// decode renders the chart for the release db in the namespace data, lints it, and strictly decodes
// each object into its type.
func decode(t *testing.T, values map[string]any) (objects, error) {
	t.Helper()
	text, err := helm(t, values, "template", "db", "cairn", "--namespace", "data")
	if err != nil {
		return nil, err
	}
	if _, err := helm(t, values, "lint", "--strict", "cairn"); err != nil {
		t.Error(err)
	}
	out := objects{}
	for part := range strings.SplitSeq(text, "\n---\n") {
		var head struct {
			Kind     string
			Metadata struct{ Name string }
		}
		if err := yaml.Unmarshal([]byte(part), &head); err != nil {
			t.Fatalf("%v\n%s", err, part)
		}
		object := map[string]any{
			"Secret": &core.Secret{}, "Service": &core.Service{}, "StatefulSet": &apps.StatefulSet{},
			"ConfigMap": &core.ConfigMap{}, "ServiceAccount": &core.ServiceAccount{}, "ServiceMonitor": &map[string]any{},
			"Role": &rbac.Role{}, "RoleBinding": &rbac.RoleBinding{},
			"PodDisruptionBudget": &policy.PodDisruptionBudget{}, "Deployment": &apps.Deployment{}, "Lease": &coordination.Lease{},
		}[head.Kind]
		if err := yaml.UnmarshalStrict([]byte(part), object); err != nil {
			t.Fatalf("%v\n%s", err, part)
		}
		out[head.Kind+" "+head.Metadata.Name] = object
	}
	return out, nil
}

// TestOneShard checks the default values, which create one shard with two replicas.
func TestOneShard(t *testing.T) {
	all, err := decode(t, map[string]any{"password": `a "quoted" one`, "busSecret": "secret"})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"Service db", "Service db-nodes", "PodDisruptionBudget db", "Lease db-stop"} {
		if all[name] == nil {
			t.Errorf("there is no %s", name)
		}
	}
	set := all["StatefulSet db"].(*apps.StatefulSet)
	pod := set.Spec.Template
	if *set.Spec.Replicas != 3 || len(pod.Annotations) != 0 || len(pod.Spec.TopologySpreadConstraints) != 1 {
		t.Errorf("%d pods, annotations %v, spread over %v", *set.Spec.Replicas, pod.Annotations, pod.Spec.TopologySpreadConstraints)
	}
	node := pod.Spec.Containers[0]
	if !slices.Contains(node.Args, "$(POD_NAME).db-nodes.data.svc.cluster.local") || !strings.Contains(all.nodeArgs(), "--cluster-host-label $(NODE_NAME)") {
		t.Errorf("a node is started with %v", node.Args)
	}
	if timeout := node.StartupProbe.FailureThreshold * node.StartupProbe.PeriodSeconds; timeout < 3600 {
		t.Errorf("the startup probe kills a node that replays its log after %d s", timeout)
	}
	conf := all["Secret db-conf"].(*core.Secret).StringData["cairn.conf"]
	for _, line := range []string{`requirepass "a \"quoted\" one"`, "cluster-seeds db-nodes.data.svc.cluster.local:6379", "port 6379", "cluster-preferred-endpoint-type hostname", "replication-acks 1"} {
		if !slices.Contains(strings.Split(conf, "\n"), line) {
			t.Errorf("cairn.conf lacks %s:\n%s", line, conf)
		}
	}
}

// TestAllOptions checks three shards across zones with all options enabled.
func TestAllOptions(t *testing.T) {
	all, err := decode(t, map[string]any{
		"password": "p", "busSecret": "s", "shards": 3, "replicas": 1, "zones": true,
		"tls":          map[string]any{"secretName": "certificates"},
		"backup":       map[string]any{"url": "s3://bucket/prefix", "credentials": "keys"},
		"metrics":      map[string]any{"enabled": true},
		"image":        map[string]any{"pullSecrets": []any{"registry"}},
		"storage":      map[string]any{"className": "fast"},
		"resources":    map[string]any{"requests": map[string]any{"memory": "2Gi"}},
		"nodeSelector": map[string]any{"disk": "ssd"},
		"tolerations":  []any{map[string]any{"key": "database", "operator": "Exists"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	set := all["StatefulSet db"].(*apps.StatefulSet)
	pod := set.Spec.Template
	if *set.Spec.Replicas != 6 || pod.Annotations["prometheus.io/port"] != "9121" || len(pod.Spec.TopologySpreadConstraints) != 2 {
		t.Errorf("%d pods, annotations %v, spread over %v", *set.Spec.Replicas, pod.Annotations, pod.Spec.TopologySpreadConstraints)
	}
	conf := all["Secret db-conf"].(*core.Secret).StringData["cairn.conf"]
	for _, line := range []string{"port 0", "tls-port 6379", "tls-cluster yes", `backup-url "s3://bucket/prefix"`, "metrics-address 0.0.0.0:9121"} {
		if !slices.Contains(strings.Split(conf, "\n"), line) {
			t.Errorf("cairn.conf lacks %s:\n%s", line, conf)
		}
	}
}

// TestSecuritySettings checks that the reconciler shares the nodes' security context, but not their
// service account.
func TestSecuritySettings(t *testing.T) {
	all, err := decode(t, map[string]any{
		"password": "p", "busSecret": "s", "serviceAccountName": "backups",
		"podSecurityContext": map[string]any{"runAsUser": 1234, "fsGroup": nil},
	})
	if err != nil {
		t.Fatal(err)
	}
	for account, pod := range map[string]core.PodSpec{"backups": all.nodes().Spec, "db-reconciler": all.reconciler().Spec} {
		s := pod.SecurityContext
		if pod.ServiceAccountName != account || *s.RunAsUser != 1234 || s.FSGroup != nil || *s.FSGroupChangePolicy != core.FSGroupChangeOnRootMismatch ||
			s.SeccompProfile.Type != core.SeccompProfileTypeRuntimeDefault || !*pod.Containers[0].SecurityContext.ReadOnlyRootFilesystem {
			t.Errorf("service account %q, security context %v", pod.ServiceAccountName, s)
		}
	}
}

// TestAvailability checks that the preStop hook waits until stopping is safe, and that shards are
// formed with zone awareness.
func TestAvailability(t *testing.T) {
	all, err := decode(t, map[string]any{"password": "p", "busSecret": "s", "zones": true, "stopWaitSeconds": 60})
	if err != nil {
		t.Fatal(err)
	}
	pod := all["StatefulSet db"].(*apps.StatefulSet).Spec.Template.Spec
	node := pod.Containers[0]
	hook := strings.Join(node.Lifecycle.PreStop.Exec.Command, " ")
	if hook != "/usr/bin/cairn cluster pre-stop 6379 --user=default --service=db-nodes.data.svc.cluster.local --wait=60s --dns-cache=35s" ||
		*pod.TerminationGracePeriodSeconds < 86400 ||
		*node.LivenessProbe.TerminationGracePeriodSeconds != 180 {
		t.Errorf("preStop is %q, with a grace period of %d s", hook, *pod.TerminationGracePeriodSeconds)
	}
	reconciler := all.reconciler().Spec.Containers[0]
	if !slices.Contains(node.Args, "$(ZONE)") || node.Env[0].Name != "ZONE" || !slices.Contains(reconciler.Args, "--separate-zones") {
		t.Errorf("nodes start with %v, and the cluster is formed by %v", node.Args, reconciler.Args)
	}
}

// TestMissingSecrets checks that the error names the missing value.
func TestMissingSecrets(t *testing.T) {
	for missing, values := range map[string]map[string]any{
		"password:": {"busSecret": "s"}, "busSecret:": {"password": "p"},
	} {
		if _, err := decode(t, values); err == nil || !strings.Contains(err.Error(), missing) {
			t.Errorf("without %s %v", missing, err)
		}
	}
}
