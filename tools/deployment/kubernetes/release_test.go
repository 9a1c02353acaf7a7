//go:build deployment && linux

package kubernetes

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/deployment/internal/kube"
)

const (
	baseValues      = "--values=testdata/values.yaml"
	initialPassword = "initial-password"
)

// A release is a Helm release with its clients. Methods take values in the syntax of --set.
type release struct {
	t           *testing.T
	ns          *kube.Namespace
	name, chart string
	client      atomic.Pointer[wire.Endpoint] // how clients connect now
}

func newRelease(t *testing.T, ns *kube.Namespace, name string) *release {
	r := &release{t: t, ns: ns, name: name, chart: chart}
	r.client.Store(&wire.Endpoint{Addr: net.JoinHostPort(ns.DNSName(name), "6379"), Password: initialPassword})
	return r
}

// deploy installs the release "db" in a new namespace, and starts a writer.
func deploy(t *testing.T, s shape, values ...string) (*release, *writer) {
	t.Helper()
	r := newRelease(t, newNamespace(t), "db")
	r.install(s, values...)
	return r, r.startWriter()
}

type shape struct{ shards, replicas int }

func (s shape) String() string { return fmt.Sprintf("shards=%d,replicas=%d", s.shards, s.replicas) }

func set(values ...string) string { return "--set=" + strings.Join(values, ",") }

// helm runs a command on the release, and waits for its resources.
func (r *release) helm(command string, args ...string) error {
	r.t.Helper()
	_, err := r.ns.Run("helm", append([]string{command, "--wait", "--timeout=" + stepTimeout().String(), r.name}, args...)...)
	return err
}

func (r *release) install(s shape, values ...string) {
	r.t.Helper()
	must(r.t, r.helm("install", r.chart, baseValues, set(append(values, s.String())...)))
	r.awaitShape(s)
}

func (r *release) upgrade(values ...string) {
	r.t.Helper()
	must(r.t, r.helm("upgrade", r.chart, "--reuse-values", set(values...)))
}

func (r *release) scale(s shape) {
	r.t.Helper()
	r.upgrade(s.String())
	r.awaitShape(s)
}

// wantRejected checks that an upgrade fails with the given advice, and stops no node.
func (r *release) wantRejected(values, advice string) {
	r.t.Helper()
	pods := r.nodes()
	if err := r.helm("upgrade", r.chart, "--reuse-values", set(values)); err == nil || !strings.Contains(err.Error(), advice) {
		r.t.Fatalf("upgrade with %s: got %v, want an error that mentions %s", values, err, advice)
	}
	if slices.ContainsFunc(pods, (*kube.Pod).Terminating) {
		r.t.Fatal("a rejected upgrade stopped a node")
	}
}

// apply deploys as a GitOps tool does: Helm only renders the chart, without access to the cluster.
func (r *release) apply(s shape) {
	r.t.Helper()
	manifests := r.ns.Must("helm", "template", r.name, r.chart, baseValues, set(s.String()))
	r.ns.Must("kubectl", "apply", "--filename="+tempFile(r.t, manifests))
}

func (r *release) uninstall() {
	r.t.Helper()
	must(r.t, r.helm("uninstall"))
	until(r.t, "all pods are gone", func() bool { return len(r.ns.Pods(r.selector())) == 0 })
}

func (r *release) restart() {
	r.t.Helper()
	r.ns.Must("kubectl", "rollout", "restart", "statefulset", r.name)
	r.awaitHealthy()
}

func (r *release) selector() string { return "app.kubernetes.io/instance=" + r.name }

func (r *release) pods(app string) []*kube.Pod {
	return r.ns.Pods(r.selector(), "app.kubernetes.io/name="+app)
}

func (r *release) nodes() []*kube.Pod { return r.pods("cairn") }

func (r *release) nodeAddr(client *wire.Endpoint, p *kube.Pod) string {
	_, port, _ := net.SplitHostPort(client.Addr)
	return net.JoinHostPort(r.ns.DNSName(p.Name+"."+r.name+"-nodes"), port)
}

func (r *release) reconfigureClients(change func(*wire.Endpoint)) {
	e := *r.client.Load()
	change(&e)
	r.client.Store(&e)
}

// useProxy makes the clients connect to the proxies.
func (r *release) useProxy() {
	r.reconfigureClients(func(e *wire.Endpoint) { e.Addr = net.JoinHostPort(r.ns.DNSName(r.name+"-proxy"), "6379") })
}

// do sends a command to one node.
func (r *release) do(p *kube.Pod, args ...string) (wire.Value, error) {
	return r.doAs(r.client.Load(), p, args...)
}

func (r *release) doAs(client *wire.Endpoint, p *kube.Pod, args ...string) (wire.Value, error) {
	conn, err := client.Dial(r.t.Context(), r.nodeAddr(client, p))
	if err != nil {
		return wire.Value{}, fmt.Errorf("%s: %w", p.Name, err)
	}
	defer conn.Close()
	return conn.Must(args...)
}

// nodeWithRole returns a node whose ROLE is "master" or "slave".
func (r *release) nodeWithRole(role string) *kube.Pod {
	r.t.Helper()
	for _, p := range r.nodes() {
		if reply, err := r.do(p, "ROLE"); err == nil && reply.Elems[0].Text == role {
			return p
		}
	}
	r.t.Fatalf("no node has the role %s", role)
	return nil
}

func (r *release) awaitRollout() {
	r.t.Helper()
	eventually(r.t, func() error { return r.ns.RolledOut(r.selector()) })
}

// awaitHealthy waits for the rollout, and for "cairn cluster status" to report no problem.
func (r *release) awaitHealthy() {
	r.t.Helper()
	r.awaitRollout()
	eventually(r.t, func() error {
		first := r.nodes()[0]
		_, err := first.Exec("cairn", "cluster", "status", r.nodeAddr(r.client.Load(), first))
		return err
	})
}

// awaitShape waits until the cluster is healthy, and has exactly the wanted members and pods.
func (r *release) awaitShape(want shape) {
	r.t.Helper()
	eventually(r.t, func() error { return r.checkShape(want) })
	r.awaitHealthy()
}

func (r *release) checkShape(want shape) error {
	pods, size := r.nodes(), want.shards*(want.replicas+1)
	if len(pods) != size {
		return fmt.Errorf("got %d pods, want %d", len(pods), size)
	}
	reply, err := r.do(pods[0], "CLUSTER", "SHARDS")
	if err != nil {
		return err
	}
	incomplete := func(shard wire.Value) bool {
		return len(shard.Field("slots").Elems) == 0 || len(shard.Field("nodes").Elems) != want.replicas+1
	}
	if len(reply.Elems) != want.shards || slices.ContainsFunc(reply.Elems, incomplete) {
		return fmt.Errorf("want %v, but CLUSTER SHARDS returns %v", want, reply)
	}
	return nil
}
