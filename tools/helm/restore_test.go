package helm

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

func TestRestore(t *testing.T) {
	values := map[string]any{
		"password": "p", "busSecret": "s", "replicas": 1, "config": "cluster-config-file 'Own.conf'",
		"restore": map[string]any{"url": "s3://bucket/old?region=r", "identity": "key", "credentials": "keys"},
	}
	before, err := decode(t, values)
	if err != nil {
		t.Fatal(err)
	}
	pod := before.nodes().Spec
	for _, mount := range pod.InitContainers[0].VolumeMounts {
		if !slices.ContainsFunc(pod.Volumes, func(v core.Volume) bool { return v.Name == mount.Name }) && mount.Name != "data" {
			t.Errorf("there is no volume %s", mount.Name)
		}
	}
	args := strings.Join(pod.InitContainers[0].Args, " ")
	for name, value := range before["ConfigMap db-restore"].(*core.ConfigMap).Data {
		args = strings.ReplaceAll(args, "$("+name+")", value)
	}
	args = strings.ReplaceAll(args, ".db-nodes.data.svc.cluster.local:6379", "")
	if !strings.Contains(args, "old?region=r /var/lib/cairn --nodes=db-0,db-1 --self=$(POD_NAME) --shards=1 --ttl=keep") ||
		!strings.Contains(args, "--cluster-config-file=Own.conf ") {
		t.Errorf("the init container runs %s", args)
	}
	if !slices.Contains(before.reconciler().Spec.Containers[0].Args, "--restored") {
		t.Error("the reconciler may form an empty cluster")
	}
	values["shards"] = 2
	values["restore"].(map[string]any)["partial"] = true
	after, err := decode(t, values)
	if err != nil || !reflect.DeepEqual(after.nodes(), before.nodes()) {
		t.Fatalf("scaling restarts the pods, or fails: %v", err)
	}
	if got := after["ConfigMap db-restore"].(*core.ConfigMap).Data["CAIRN_RESTORE_PARTIAL"]; got != "true" {
		t.Errorf("CAIRN_RESTORE_PARTIAL is %q, want true", got)
	}
	values["backup"] = map[string]any{"url": "s3://bucket/old/"}
	if _, err := decode(t, values); err == nil || !strings.Contains(err.Error(), "new prefix") {
		t.Errorf("backing up to the source: got %v", err)
	}
}
