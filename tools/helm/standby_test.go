package helm

import (
	"reflect"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

func TestStandby(t *testing.T) {
	without := render(t, "metrics: {enabled: true}")
	all := render(t, "{metrics: {enabled: true}, standby: {of: 'east:6379', credentials: east, flags: [--replace]}}")
	for name, object := range without {
		if !reflect.DeepEqual(object, all[name]) {
			t.Errorf("the standby changes %s", name)
		}
	}
	pod := all["Deployment db-standby"].(*apps.Deployment).Spec.Template
	c := pod.Spec.Containers[0]
	if args := strings.Join(c.Args, " "); !strings.HasPrefix(args, "standby run east:6379 db.") || !strings.HasSuffix(args, " --replace") {
		t.Errorf("the arguments are %s", args)
	}
	if len(c.EnvFrom) != 1 || c.EnvFrom[0].SecretRef.Name != "east" {
		t.Errorf("the credentials are %v", c.EnvFrom)
	}
	if len(pod.Annotations) > 0 || selects(all["Service db"].(*core.Service).Spec.Selector, pod.Labels) {
		t.Errorf("the pod is scraped, or passes for a node: %v", pod.ObjectMeta)
	}
}
