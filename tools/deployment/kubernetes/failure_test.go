//go:build deployment && linux

package kubernetes

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/cairndb/cairn/tools/deployment/internal/kube"
)

// These tests use two replicas or none. With one, the chart replicates asynchronously, and a
// failover may lose acknowledged writes.

func TestLoseVolume(t *testing.T) {
	s := shape{1, 2}
	r, w := deploy(t, s)
	r.loseVolume(r.nodeWithRole("slave"))
	r.awaitShape(s)
	w.checkOnline("loss of a replica's volume")
	r.loseVolume(r.nodeWithRole("master"))
	r.awaitShape(s)
	w.check("loss of the primary's volume")
}

func (r *release) loseVolume(p *kube.Pod) {
	r.t.Helper()
	p.PowerOff()
	r.ns.Must("kubectl", "delete", "--wait=false", "persistentvolumeclaim", "data-"+p.Name)
	r.ns.Must("kubectl", "delete", "--force", "pod", p.Name)
	until(r.t, "the pod is gone", p.Gone)
}

func TestLoseEachHost(t *testing.T) {
	s := shape{2, 2}
	r, w := deploy(t, s)
	for _, host := range kube.Hosts {
		pods := slices.DeleteFunc(r.ns.Pods(), func(p *kube.Pod) bool { return p.Host != host })
		if len(pods) == 0 {
			t.Fatalf("no pod runs on %s", host)
		}
		powerOff(pods)
		w.check("loss of " + host)
		for _, p := range pods {
			p.PowerOn(r.ns.NewIP())
		}
		r.awaitShape(s)
		w.checkOnline("return of " + host)
	}
}

// TestDrainAllHosts deletes all pods at once, as a drain that bypasses the disruption budget does.
func TestDrainAllHosts(t *testing.T) {
	s := shape{1, 2}
	r, w := deploy(t, s)
	pods := r.nodes()
	r.ns.Must("kubectl", "delete", "pods", "--wait=false", "--selector="+r.selector())
	for _, p := range pods {
		until(t, p.Name+" is replaced", p.Gone)
	}
	r.awaitShape(s)
	w.checkOnline("drain of all hosts")
}

func TestSwapAddresses(t *testing.T) {
	r, w := deploy(t, shape{1, 2})
	ips := powerOff(r.nodes())
	powerOn(r.nodes(), append(ips[1:], ips[0]))
	r.awaitShape(shape{1, 2})
	w.check("address swap")
}

// The releases share their password and bus secret, so only the cluster ID distinguishes them.
func TestSwapAddressesBetweenReleases(t *testing.T) {
	ns, s := newNamespace(t), shape{2, 0}
	start := func(name string) *writer {
		r := newRelease(t, ns, name)
		r.install(s, "proxy.enabled=true", "proxy.replicas=1")
		r.useProxy()
		return r.startWriter()
	}
	resume := func(w *writer, ips []netip.Addr) {
		powerOn(w.r.nodes(), ips)
		w.r.awaitShape(s)
		w.check("address swap, through the proxy of " + w.r.name)
		w.readBack(newRelease(t, ns, w.r.name)) // bypasses the proxy
	}
	blue, green := start("blue"), start("green")
	blueIPs, greenIPs := powerOff(blue.r.nodes()), powerOff(green.r.nodes())
	// Until its own nodes return, the green proxy finds a healthy cluster at all their addresses.
	resume(blue, greenIPs)
	resume(green, blueIPs)
}

// powerOff returns the addresses that the pods had.
func powerOff(pods []*kube.Pod) (ips []netip.Addr) {
	for _, p := range pods {
		ips = append(ips, p.IP())
		p.PowerOff()
	}
	return ips
}

func powerOn(pods []*kube.Pod, ips []netip.Addr) {
	for i, p := range pods {
		p.PowerOn(ips[i])
	}
}
