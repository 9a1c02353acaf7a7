package helm

import (
	"reflect"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// parseValues parses YAML, and adds the required values.
func parseValues(t *testing.T, text string) map[string]any {
	t.Helper()
	values := map[string]any{"password": "p", "busSecret": "s"}
	if err := yaml.Unmarshal([]byte(text), &values); err != nil {
		t.Fatal(err)
	}
	return values
}

func render(t *testing.T, values string) objects {
	t.Helper()
	all, err := decode(t, parseValues(t, values))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestProxyIsSeparate checks that enabling the proxy changes no other object, that scaling does not
// change the proxy, and that no selector matches two kinds of pod.
func TestProxyIsSeparate(t *testing.T) {
	without, all := render(t, "{}"), render(t, "proxy: {enabled: true}")
	if len(all) != len(without)+3 {
		t.Fatalf("%d objects with the proxy, and %d without", len(all), len(without))
	}
	for name, object := range without {
		if !reflect.DeepEqual(object, all[name]) {
			t.Errorf("the proxy changes %s", name)
		}
	}
	nodes, proxies := all["StatefulSet db"].(*apps.StatefulSet), all["Deployment db-proxy"].(*apps.Deployment)
	if !reflect.DeepEqual(proxies, render(t, "{shards: 4, proxy: {enabled: true}}")["Deployment db-proxy"]) {
		t.Error("scaling restarts the proxies")
	}
	for name, object := range all {
		var selector map[string]string
		switch o := object.(type) {
		case *core.Service:
			selector = o.Spec.Selector
		case *policy.PodDisruptionBudget:
			selector = o.Spec.Selector.MatchLabels
		case *apps.StatefulSet:
			selector = o.Spec.Selector.MatchLabels
		case *apps.Deployment:
			selector = o.Spec.Selector.MatchLabels
		default:
			continue
		}
		forProxy, forReconciler := strings.HasSuffix(name, "-proxy"), strings.HasSuffix(name, "-reconciler")
		if selects(selector, proxies.Spec.Template.Labels) != forProxy || selects(selector, all.reconciler().Labels) != forReconciler ||
			selects(selector, nodes.Spec.Template.Labels) == (forProxy || forReconciler) {
			t.Errorf("%s selects %v", name, selector)
		}
	}
}

func selects(selector, labels map[string]string) bool {
	for key, value := range selector {
		if labels[key] != value {
			return false
		}
	}
	return true
}

func TestProxyCommand(t *testing.T) {
	const (
		base = "proxy db.data.svc.cluster.local:6379 db-nodes.data.svc.cluster.local:6379 --listen=:6379 --user=default"
		tls  = " --tls-cert-file=/etc/cairn/tls/tls.crt --tls-key-file=/etc/cairn/tls/tls.key"
	)
	for values, want := range map[string]string{
		`config: "# protected-mode no"`:                           "",
		`config: "protected-mode no\nprotected-mode yes"`:         "",
		`config: "requirepass ''\n Protected-Mode  'no'"`:         " --protected-mode=no",
		`metrics: {enabled: true}`:                                " --metrics-address=:9121",
		`tls: {secretName: c}`:                                    tls + " --tls-ca-cert-file=/etc/cairn/tls/ca.crt",
		`tls: {secretName: c}, config: tls-auth-clients no`:       tls,
		`tls: {secretName: c}, config: tls-auth-clients optional`: tls,
	} {
		all := render(t, "{proxy: {enabled: true, flags: [--memory=1gb]}, "+values+"}")
		proxy := all["Deployment db-proxy"].(*apps.Deployment).Spec.Template.Spec.Containers[0]
		if got := strings.Join(proxy.Args, " "); got != base+want+" --memory=1gb" {
			t.Errorf("with %s, the command is %s", values, got)
		}
		if proxy.LivenessProbe.Exec != nil || proxy.ReadinessProbe.Exec != nil {
			t.Errorf("with %s, a probe may depend on the nodes", values)
		}
	}
}

func TestProxyOptionalFlags(t *testing.T) {
	for values, want := range map[string]string{
		"namespaces: null, splitTransactions: null, spillLimit: null": "",
		"namespaces: {rq: jobs, celery: 'a:'}":                        " --namespace=celery=a: --namespace=rq=jobs",
		"splitTransactions: [web, default]":                           " --split-transactions=web --split-transactions=default",
		"spillLimit: 4gb":                                             " --spill-limit=4gb",
		"spillLimit: 0":                                               " --spill-limit=0",
		"spillLimit: 2000000000":                                      " --spill-limit=2000000000",
	} {
		pod := render(t, "proxy: {enabled: true, "+values+"}")["Deployment db-proxy"].(*apps.Deployment).Spec.Template.Spec
		if _, got, _ := strings.Cut(strings.Join(pod.Containers[0].Args, " "), "--user=default"); got != want {
			t.Errorf("with %s, the flags are %q", values, got)
		}
	}
}

func TestProxyPod(t *testing.T) {
	all := render(t, `{zones: true, tls: {secretName: c}, metrics: {enabled: true},
  proxy: {enabled: true, replicas: 0, resources: {limits: {memory: 320Mi}}}}`)
	spec := all["Deployment db-proxy"].(*apps.Deployment).Spec
	pod := spec.Template.Spec
	if *spec.Replicas != 0 || spec.Template.Annotations["prometheus.io/port"] != "9121" ||
		len(pod.TopologySpreadConstraints) != 2 || len(pod.Volumes) != 3 || pod.Volumes[2].EmptyDir == nil || !*pod.SecurityContext.RunAsNonRoot {
		t.Errorf("the Deployment is %v", &spec)
	}
	for _, c := range []core.Container{pod.InitContainers[0], pod.Containers[0]} {
		if c.Env[0].Name != "CAIRN_PASSWORD" || c.Env[2].Name != "CAIRN_TLS" || len(c.VolumeMounts) != 3 ||
			c.VolumeMounts[2].MountPath != "/tmp" || c.VolumeMounts[2].ReadOnly ||
			c.Resources.Limits.Memory().String() != "320Mi" || !*c.SecurityContext.ReadOnlyRootFilesystem {
			t.Errorf("the container is %v", &c)
		}
	}
}

func TestProxyInvalidValues(t *testing.T) {
	for name, value := range map[string]string{
		"enable": "true", "replicas": "-1", "flags": "--memory=1gb",
		"namespaces": "{rq: '{jobs}'}", "splitTransactions": "web", "spillLimit": "1Gi",
	} {
		if _, err := decode(t, parseValues(t, "proxy: {"+name+": "+value+"}")); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("with proxy.%s=%s: %v", name, value, err)
		}
	}
}
