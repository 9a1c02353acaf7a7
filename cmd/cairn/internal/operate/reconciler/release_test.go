package reconciler

import (
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/kube"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
)

func TestNeededPods(t *testing.T) {
	r := &Reconciler{Goal: lifecycle.Goal{Nodes: []string{"db-0.db-nodes.data:6379"}}, Release: &Release{StatefulSet: "db"}}
	for name, c := range map[string]struct {
		replicas int
		members  []admin.Peer
		want     int
	}{
		"held by its hook":  {3, []admin.Peer{{Hostname: "db-4.db-nodes.data"}}, 3},
		"stopped too early": {3, []admin.Peer{{Hostname: "db-4.db-nodes.data", Failing: true}}, 5},
		"brought back":      {5, []admin.Peer{{Hostname: "db-4.db-nodes.data"}}, 5},
		"drained":           {5, []admin.Peer{{Hostname: "db-0.db-nodes.data"}}, 3},
		"members unknown":   {5, nil, 5},
		"kubectl scale":     {1, nil, 3},
		"another namespace": {3, []admin.Peer{{Hostname: "db-4.db-nodes.other", Failing: true}}, 3},
	} {
		set := new(kube.StatefulSet)
		set.Metadata.Annotations, set.Spec.Replicas = map[string]string{"cairn/pods": "3"}, c.replicas
		if got := r.neededPods(set, c.members); got != c.want {
			t.Errorf("%s: %d pods, want %d", name, got, c.want)
		}
	}
}
