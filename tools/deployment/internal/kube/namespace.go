//go:build deployment && linux

package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A Namespace belongs to one test, and runs the pods that are scheduled in it. It enforces the
// restricted Pod Security Standard.
type Namespace struct {
	Name string

	t       *testing.T
	cluster *Cluster
	log     *log.Logger // the commands of the test and the events of its pods
	ctx     context.Context
	tasks   sync.WaitGroup
	images  sync.Map // of Image, by reference

	secretsDelayed atomic.Bool

	mu      sync.Mutex
	pods    map[string]*Pod // by UID
	hookErr error
}

func namespaceDir(name string) string { return stateDir + "/namespaces/" + name }

// NewNamespace creates a namespace. Its pods are killed when the test ends.
func (c *Cluster) NewNamespace(t *testing.T) *Namespace {
	t.Helper()
	name := strings.NewReplacer("Test", "", "/", "-", "_", "-").Replace(t.Name())
	name = fmt.Sprintf("%.40s-%d", strings.ToLower(name), c.serial.Add(1))
	events, err := c.openLog(name + "/events")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { events.Close() })
	metadata := fields{"name": name, "labels": fields{"pod-security.kubernetes.io/enforce": "restricted"}}
	if err := c.api.do(http.MethodPost, "/api/v1/namespaces", fields{"metadata": metadata}, nil); err != nil {
		t.Fatal(err)
	}
	n := &Namespace{Name: name, t: t, cluster: c, log: log.New(events, "", log.Ltime), ctx: t.Context(), pods: map[string]*Pod{}}
	n.tasks.Go(func() { repeat(n.ctx, syncInterval, n.syncPods) })
	t.Cleanup(n.remove)
	return n
}

func (n *Namespace) path() string { return "/api/v1/namespaces/" + n.Name }

func (n *Namespace) remove() {
	n.tasks.Wait()
	if n.t.Failed() {
		n.printLogs()
	}
	err := errors.Join(
		n.cluster.api.do(http.MethodDelete, n.path(), nil, nil),
		n.cluster.api.do(http.MethodDelete, n.path()+"/pods", fields{"gracePeriodSeconds": 0}, nil),
		os.RemoveAll(namespaceDir(n.Name)))
	if err != nil {
		n.t.Error(err)
	}
}

func (n *Namespace) printLogs() {
	paths, _ := filepath.Glob(filepath.Join(n.cluster.LogDir, n.Name, "*.log"))
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		lines := slices.Collect(bytes.Lines(text))
		n.t.Logf("end of %s:\n%s", path, bytes.Join(lines[max(0, len(lines)-20):], nil))
	}
	// Controllers report rejected and unschedulable pods only here.
	var warnings struct{ Items []struct{ Message string } }
	if n.cluster.api.do(http.MethodGet, n.path()+"/events?fieldSelector=type=Warning", nil, into(&warnings)) == nil {
		for _, w := range warnings.Items {
			n.t.Log("warning:", w.Message)
		}
	}
}

// syncPods starts the pods that were scheduled, and passes changes on to the others.
func (n *Namespace) syncPods() {
	n.mu.Lock()
	defer n.mu.Unlock()
	current := map[string]*Pod{}
	for _, o := range n.cluster.pods.list() {
		if o.Metadata.Namespace != n.Name || o.Spec.NodeName == "" {
			continue
		}
		p := n.pods[o.Metadata.UID]
		if p == nil {
			p = n.startPod(&o)
		}
		current[o.Metadata.UID] = p
		p.object.Store(&o)
		if o.Metadata.DeletionGracePeriodSeconds != nil {
			p.markDeleted()
		}
	}
	for uid, p := range n.pods {
		if current[uid] == nil {
			p.markGone()
		}
	}
	n.pods = current
}

func (n *Namespace) addHookError(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hookErr = errors.Join(n.hookErr, err)
}

// TakeHookErrors returns the failures of preStop hooks since the previous call. Kubernetes ignores
// them, and stops the container anyway.
func (n *Namespace) TakeHookErrors() (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	err, n.hookErr = n.hookErr, nil
	return err
}

// Logf writes to the test's log, and to the namespace's event log.
func (n *Namespace) Logf(format string, args ...any) {
	n.t.Helper()
	n.t.Logf(format, args...)
	n.log.Printf(format, args...)
}

// Push makes an image available to the pods of the namespace.
func (n *Namespace) Push(reference string, image Image) { n.images.Store(reference, image) }

// DeleteImage keeps further containers of an image from starting. Running ones continue.
func (n *Namespace) DeleteImage(reference string) { n.images.Delete(reference) }

// NewIP returns a pod address that has never been used.
func (n *Namespace) NewIP() netip.Addr {
	i := n.cluster.serial.Add(1)
	return netip.AddrFrom4([4]byte{10, 244, byte(1 + i/250), byte(1 + i%250)})
}

// DNSName returns the fully qualified form of SERVICE or POD.SERVICE.
func (n *Namespace) DNSName(name string) string { return name + "." + n.Name + serviceDomain }

// Pods returns the scheduled pods that have all the labels, given as KEY=VALUE, sorted by name.
func (n *Namespace) Pods(labels ...string) (pods []*Pod) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pods {
		lacks := func(label string) bool {
			key, value, _ := strings.Cut(label, "=")
			return p.object.Load().Metadata.Labels[key] != value
		}
		if !slices.ContainsFunc(labels, lacks) {
			pods = append(pods, p)
		}
	}
	slices.SortFunc(pods, func(a, b *Pod) int { return strings.Compare(a.Name, b.Name) })
	return pods
}

// Run runs helm or kubectl in the namespace, and returns its standard output.
func (n *Namespace) Run(program string, args ...string) (string, error) {
	n.t.Helper()
	n.Logf("$ %s %s", program, strings.Join(args, " "))
	cmd := exec.CommandContext(n.ctx, program, append([]string{"--namespace", n.Name}, args...)...)
	var stderr bytes.Buffer
	cmd.Env, cmd.Stderr = toolEnv(), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", program, args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), err
}

// Must is like Run, but fails the test if the program fails.
func (n *Namespace) Must(program string, args ...string) string {
	n.t.Helper()
	out, err := n.Run(program, args...)
	if err != nil {
		n.t.Fatal(err)
	}
	return out
}

// StartServer runs a program outside of any pod until the test ends.
func (n *Namespace) StartServer(program string, args ...string) {
	n.t.Helper()
	output, err := n.cluster.openLog(n.Name + "/" + filepath.Base(program))
	if err != nil {
		n.t.Fatal(err)
	}
	defer output.Close()
	cmd := exec.CommandContext(n.ctx, program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = toolEnv(), output, output
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	var exited sync.WaitGroup
	n.t.Cleanup(exited.Wait)
	exited.Go(func() {
		if err := cmd.Wait(); n.ctx.Err() == nil {
			text, _ := os.ReadFile(output.Name())
			n.t.Errorf("%s exited (%v):\n%s", program, err, text)
		}
	})
}

// SetSecret creates or replaces a Secret.
func (n *Namespace) SetSecret(name string, data map[string]string) {
	n.t.Helper()
	n.Logf("setting Secret %s", name)
	body := fields{"metadata": fields{"name": name}, "stringData": data}
	if n.cluster.api.do(http.MethodPut, n.path()+"/secrets/"+name, body, nil) == nil {
		return
	}
	if err := n.cluster.api.do(http.MethodPost, n.path()+"/secrets", body, nil); err != nil {
		n.t.Fatal(err)
	}
}

// DelaySecrets keeps changes of Secrets from running pods for the given time.
func (n *Namespace) DelaySecrets(d time.Duration) {
	n.secretsDelayed.Store(true)
	time.AfterFunc(d, func() { n.secretsDelayed.Store(false) })
}

// ClaimSizes returns the capacity of each PersistentVolumeClaim, by name.
func (n *Namespace) ClaimSizes() map[string]string {
	sizes := map[string]string{}
	for _, cl := range n.cluster.claims.list() {
		if cl.Metadata.Namespace == n.Name {
			sizes[cl.Metadata.Name] = cl.Status.Capacity.Storage
		}
	}
	return sizes
}

// RolledOut returns an error unless all StatefulSets and Deployments that match the label selector
// have exactly their number of pods, all of them up to date and ready.
func (n *Namespace) RolledOut(selector string) error {
	for _, resource := range []string{"statefulsets", "deployments"} {
		var list struct{ Items []workload }
		path := "/apis/apps/v1/namespaces/" + n.Name + "/" + resource + "?labelSelector=" + selector
		if err := n.cluster.api.do(http.MethodGet, path, nil, into(&list)); err != nil {
			return err
		}
		for _, w := range list.Items {
			s, want := w.Status, w.Spec.Replicas
			if s.ObservedGeneration != w.Metadata.Generation || s.Replicas != want || s.UpdatedReplicas != want || s.ReadyReplicas != want {
				return fmt.Errorf("%s wants %d pods of generation %d, but has %+v", w.Metadata.Name, want, w.Metadata.Generation, s)
			}
		}
	}
	return nil
}
