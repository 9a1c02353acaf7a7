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
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// objects holds the chart's rendered objects, keyed by kind and name.
type objects map[string]any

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
			"Job": &batch.Job{}, "PodDisruptionBudget": &policy.PodDisruptionBudget{}, "Deployment": &apps.Deployment{},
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
	for _, name := range []string{"Service db", "Service db-nodes", "PodDisruptionBudget db"} {
		if all[name] == nil {
			t.Errorf("there is no %s", name)
		}
	}
	if all["Job db-add-1"] != nil || all["Job db-remove"] != nil {
		t.Error("an installation scales the cluster")
	}
	set := all["StatefulSet db"].(*apps.StatefulSet)
	pod := set.Spec.Template
	if *set.Spec.Replicas != 3 || len(pod.Annotations) != 0 || len(pod.Spec.TopologySpreadConstraints) != 1 {
		t.Errorf("%d pods, annotations %v, spread over %v", *set.Spec.Replicas, pod.Annotations, pod.Spec.TopologySpreadConstraints)
	}
	node := pod.Spec.Containers[0]
	if !slices.Contains(node.Args, "$(POD_NAME).db-nodes.data.svc.cluster.local") {
		t.Errorf("a node is started with %v", node.Args)
	}
	if timeout := node.StartupProbe.FailureThreshold * node.StartupProbe.PeriodSeconds; timeout < 3600 {
		t.Errorf("the startup probe kills a node that replays its log after %d s", timeout)
	}
	conf := all["Secret db-conf"].(*core.Secret).StringData["cairn.conf"]
	for _, line := range []string{`requirepass "a \"quoted\" one"`, "cluster-seeds db-nodes.data.svc.cluster.local:6379", "port 6379", "replication-acks 1"} {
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
	// Primaries are listed first, and each shard has consecutive pods.
	want := []string{"cluster", "create"}
	for _, i := range []int{0, 2, 4, 1, 3, 5} {
		want = append(want, fmt.Sprintf("db-%d.db-nodes.data.svc.cluster.local:6379", i))
	}
	job := all["Job db-form"].(*batch.Job).Spec.Template.Spec
	if args := job.Containers[0].Args; !slices.Equal(args[:len(want)], want) || len(job.Volumes) != 1 || len(job.Containers[0].VolumeMounts) != 1 {
		t.Errorf("the cluster is formed by %v", args)
	}
}

// TestSecuritySettings checks that the service account and security context apply to both the nodes
// and the Job.
func TestSecuritySettings(t *testing.T) {
	all, err := decode(t, map[string]any{
		"password": "p", "busSecret": "s", "serviceAccountName": "backups",
		"podSecurityContext": map[string]any{"runAsUser": 1234, "fsGroup": nil},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, pod := range []core.PodSpec{
		all["StatefulSet db"].(*apps.StatefulSet).Spec.Template.Spec, all["Job db-form"].(*batch.Job).Spec.Template.Spec,
	} {
		s := pod.SecurityContext
		if pod.ServiceAccountName != "backups" || *s.RunAsUser != 1234 || s.FSGroup != nil ||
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
	if hook != "/usr/bin/cairn ping --safe-to-stop --wait=60s" || *pod.TerminationGracePeriodSeconds != 180 {
		t.Errorf("preStop is %q, with a grace period of %d s", hook, *pod.TerminationGracePeriodSeconds)
	}
	job := all["Job db-form"].(*batch.Job).Spec.Template.Spec.Containers[0]
	if !slices.Contains(node.Args, "$(ZONE)") || node.Env[0].Name != "ZONE" || !slices.Contains(job.Args, "--separate-zones") {
		t.Errorf("nodes start with %v, and the cluster is formed by %v", node.Args, job.Args)
	}
}

// TestScaling checks the Jobs that add and remove nodes when the number of pods changes.
func TestScaling(t *testing.T) {
	for before, want := range map[int]struct{ job, hook, args string }{
		2: {"Job db-add-1", "", "cluster add db-0 db-0 db-1 db-2 db-3 --replicas=1 --yes --wait=10m"},
		6: {"Job db-remove", "pre-upgrade", "cluster remove db-0 db-4 db-5 --keep-shards --ignore-missing --yes --wait=10m"},
	} {
		all, err := decode(t, map[string]any{
			"password": "p", "busSecret": "s", "shards": 2, "replicas": 1, "scaleFrom": before, "tls": map[string]any{"secretName": "certificates"},
		})
		job, ok := all[want.job].(*batch.Job)
		if err != nil || !ok {
			t.Fatalf("from %d pods, there is no %s: %v", before, want.job, err)
		}
		pod := job.Spec.Template.Spec
		args := strings.ReplaceAll(strings.Join(pod.Containers[0].Args, " "), ".db-nodes.data.svc.cluster.local:6379", "")
		if hook := job.Annotations["helm.sh/hook"]; args != want.args || hook != want.hook || len(pod.Volumes) != 1 {
			t.Errorf("from %d pods: %q as hook %q, with volumes %v", before, args, hook, pod.Volumes)
		}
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
