//go:build deployment && linux

package kubernetes

import (
	"slices"
	"testing"

	"github.com/cairndb/cairn/tools/deployment/internal/kube"
)

// scalingPath changes each number in both directions. Its third step reuses the volumes of nodes
// that were removed.
var scalingPath = []shape{{2, 1}, {3, 1}, {2, 1}, {2, 2}, {2, 1}}

func TestScaleByUpgrade(t *testing.T) {
	r, w := deploy(t, scalingPath[0])
	for _, s := range scalingPath[1:] {
		r.scale(s)
		w.checkOnline(s.String())
	}
}

func TestScaleByTemplate(t *testing.T) {
	r := newRelease(t, newNamespace(t), "db")
	r.apply(scalingPath[0])
	r.awaitShape(scalingPath[0])
	w := r.startWriter()
	for _, s := range scalingPath[1:] {
		r.apply(s)
		r.awaitShape(s)
		w.checkOnline(s.String())
	}
}

// TestScaleByRollback changes both numbers at once.
func TestScaleByRollback(t *testing.T) {
	first, second := shape{1, 1}, shape{2, 2}
	r, w := deploy(t, first)
	r.scale(second)
	w.checkOnline(second.String())
	for _, s := range []shape{first, second} {
		must(t, r.helm("rollback"))
		r.awaitShape(s)
		w.checkOnline("rollback to " + s.String())
	}
}

// A stalledScaleIn is a scale-in from four shards to three whose reconciler cannot start. Without
// replicas, the surplus pod has the only copy of its slots.
type stalledScaleIn struct {
	*release
	writer  *writer
	surplus *kube.Pod
}

func stallScaleIn(t *testing.T) stalledScaleIn {
	t.Helper()
	r, w := deploy(t, shape{4, 0})
	s := stalledScaleIn{r, w, r.nodes()[3]}
	r.ns.DeleteImage("cairn:latest")
	r.ns.Must("kubectl", "delete", "pod", r.pods("cairn-reconciler")[0].Name)
	r.ns.Must("helm", "upgrade", r.name, chart, "--reuse-values", set("shards=3"))
	until(t, "the surplus pod is terminating", s.surplus.Terminating)
	return s
}

func (s stalledScaleIn) resume() {
	s.t.Helper()
	if slices.ContainsFunc(s.pods("cairn-reconciler"), (*kube.Pod).Running) {
		s.t.Fatal("the reconciler is already running")
	}
	s.ns.Push("cairn:latest", images.Current)
	s.awaitShape(shape{3, 0})
}

func TestScaleInWithoutReconciler(t *testing.T) {
	s := stallScaleIn(t)
	// These checks outlast stopWaitSeconds, after which an ordinary restart would proceed.
	for range 15 {
		s.writer.checkOnline("reconciler down")
		if !s.surplus.Running() {
			t.Fatal("the surplus pod stopped before it was drained")
		}
	}
	s.resume()
	s.writer.checkOnline("scale-in")
}

func TestScaleInWithKilledPod(t *testing.T) {
	s := stallScaleIn(t)
	s.surplus.Kill()
	until(t, "the surplus pod is gone", s.surplus.Gone)
	s.resume()
	s.writer.check("scale-in")

	// The reconciler has changed the StatefulSet, which must not conflict with Helm's next change.
	s.scale(shape{4, 0})
	s.writer.checkOnline("scale-out")
}

// A deletion cannot be undone, so the surplus pods must restart, but not all at once.
func TestCancelScaleIn(t *testing.T) {
	r, w := deploy(t, shape{2, 2})
	surplus := r.nodes()[3:]
	r.upgrade("reconciler.paused=true")
	r.ns.Must("helm", "upgrade", r.name, chart, "--reuse-values", set("shards=1"))
	for _, p := range surplus {
		until(t, p.Name+" is terminating", p.Terminating)
	}
	w.checkOnline("paused scale-in")
	must(t, r.helm("rollback", "1"))
	for _, p := range surplus {
		until(t, p.Name+" is replaced", p.Gone)
	}
	r.awaitShape(shape{2, 2})
	w.checkOnline("canceled scale-in")
}
