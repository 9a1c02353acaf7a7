//go:build deployment && linux

package kubernetes

import (
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestInstallAndRestart(t *testing.T) {
	r, w := deploy(t, shape{1, 2})
	r.restart()
	w.checkOnline("rolling restart")
}

func TestRepeatFailedInstall(t *testing.T) {
	r, s := newRelease(t, newNamespace(t), "db"), shape{1, 2}
	args := []string{chart, "--install", baseValues, set(s.String(), "image.tag=late")}
	if r.helm("upgrade", append(args, "--timeout=15s")...) == nil {
		t.Fatal("the installation succeeded without an image")
	}
	r.ns.Push("cairn:late", images.Current)
	must(t, r.helm("upgrade", args...))
	// The exit code of "helm --wait" must mean that the cluster exists.
	must(t, r.checkShape(s))
	r.startWriter()
}

func TestUpgradeFromPreviousRelease(t *testing.T) {
	r := newRelease(t, newNamespace(t), "db")
	r.chart = filepath.Join(testnode.LastRelease.Source(t), "tools", "helm", "cairn")
	r.install(shape{1, 2}, "image.tag=previous")
	w := r.startWriter()

	r.chart = chart
	r.upgrade("image.tag=latest")
	r.awaitShape(shape{1, 2})
	w.checkOnline("upgrade")

	r.scale(shape{2, 2})
	w.checkOnline("scale-out after the upgrade")
}

func TestReinstallOnKeptVolumes(t *testing.T) {
	r, w := deploy(t, shape{2, 0})
	r.scale(shape{3, 0})
	w.checkOnline("scale-out")
	r.uninstall()
	r.install(shape{3, 0})
	w.check("reinstallation")
}
