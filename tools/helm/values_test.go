package helm

import (
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

func TestMemory(t *testing.T) {
	for values, want := range map[string]string{
		"{}":                                     "1024mb",
		"resources: {requests: {memory: 1.5Gi}}": "1536mb",
		"resources: {requests: {memory: 4294967296}}": "4096mb",
		"resources: {requests: {memory: 100M}}":       "256mb",
		"resources: {limits: {memory: 8Gi}}":          "",
		"config: null":                                "1024mb",
		"config: total-memory 8gb":                    "",
	} {
		if _, got, _ := strings.Cut(render(t, values).nodeArgs(), "--total-memory "); got != want {
			t.Errorf("with %s, total-memory is %q, want %q", values, got, want)
		}
	}
}

func TestInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"password: 48151623":                         "password: Helm would change",
		"busSecret: 1000000":                         "busSecret: Helm would change",
		"image: {tag: 20270101}":                     "image.tag: Helm would change",
		"drainSeconds: 1h":                           "drainSeconds",
		"image: {pullSecrets: [{name: a}]}":          "pullSecrets",
		"backup: {recipients: [a, b]}":               "recipients",
		"shards: 0":                                  "shards",
		"storage: {resize: large}":                   "resize",
		"tls: {migration: listen}":                   "needs tls.secretName",
		"metrics: {serviceMonitor: {enabled: true}}": "needs metrics.enabled",
	} {
		if _, err := decode(t, parseValues(t, values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: %v", values, err)
		}
	}
}

func TestExistingSecret(t *testing.T) {
	all := render(t, `{existingSecret: mine, password: "", busSecret: "", config: masterauth other}`)
	for _, v := range slices.Concat(all.nodes().Spec.Volumes, all.reconciler().Spec.Volumes) {
		if v.Secret != nil && v.Name != "conf" && (v.Secret.SecretName != "mine" || v.Secret.Items[0].Key != v.Name) {
			t.Errorf("the volume %s is %v", v.Name, v.Secret)
		}
	}
	if args := all.nodeArgs(); !strings.Contains(args, "--requirepass-file") || strings.Contains(args, "--masterauth-file") {
		t.Errorf("a node is started with %s", args)
	}
}

func TestPodValues(t *testing.T) {
	all := render(t, `{podAnnotations: {a: marker}, podLabels: {a: marker, app.kubernetes.io/name: other}, priorityClassName: marker,
  affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: marker}]}},
  extraEnv: [{name: marker}], extraVolumes: [{name: marker, emptyDir: {}}], extraVolumeMounts: [{name: marker, mountPath: /m}],
  metrics: {enabled: true, serviceMonitor: {enabled: true}}}`)
	text, _ := yaml.Marshal(all.nodes())
	if strings.Count(string(text), "marker") != 7 || all.nodes().Labels["app.kubernetes.io/name"] != "cairn" {
		t.Errorf("the pod is:\n%s", text)
	}
	selector := all["Service db-metrics"].(*core.Service).Spec.Selector
	if all["ServiceMonitor db"] == nil || !selects(selector, all.nodes().Labels) || !selects(selector, all.reconciler().Labels) {
		t.Errorf("the ServiceMonitor is missing, or selects only %v", selector)
	}
}

func TestPermissionsNameTheirObjects(t *testing.T) {
	all := render(t, "storage: {resize: 20Gi}")
	for _, rule := range slices.Concat(all["Role db-reconciler"].(*rbac.Role).Rules, all["Role db-nodes"].(*rbac.Role).Rules) {
		if len(rule.ResourceNames) == 0 || slices.Contains(rule.Resources, "secrets") {
			t.Errorf("the rule is too broad: %v", &rule)
		}
	}
}

func TestInvalidReleaseNames(t *testing.T) {
	for _, name := range []string{"my.db", strings.Repeat("a", 53)} {
		if _, err := helm(t, parseValues(t, "{}"), "template", name, "cairn"); err == nil || !strings.Contains(err.Error(), "at most 52") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestReconcilerFlags checks that a flag replaces the chart's default: cairn rejects a repeated
// one.
func TestReconcilerFlags(t *testing.T) {
	args := render(t, "reconciler: {flags: [--wait=5m]}").reconciler().Spec.Containers[0].Args
	if text := strings.Join(args, " "); strings.Count(text, "--wait") != 1 || !strings.Contains(text, "--timeout") {
		t.Errorf("the reconciler runs %s", text)
	}
}
