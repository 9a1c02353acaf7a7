//go:build deployment && linux

package kube

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A Pod is the kubelet's side of one pod object. A pod that is created again is a different Pod.
type Pod struct {
	Name, Host string

	ns                         *Namespace
	dir                        string
	initContainers, containers []*container
	volumes                    podVolumes

	object   atomic.Pointer[podObject] // the latest version
	boot     atomic.Pointer[boot]      // the latest boot
	finished atomic.Bool               // no container will run again

	// deleted is done once the deletion is requested, and exists once the object is gone.
	deleted, exists       context.Context
	markDeleted, markGone context.CancelFunc
}

// A boot is the life of a pod between two power failures.
type boot struct {
	network sandbox
	// When powered is done, containers are killed. When wanted is done, none is started any more.
	powered, wanted context.Context
	cutPower        context.CancelFunc
	ended           chan struct{}
}

func (n *Namespace) startPod(o *podObject) *Pod {
	p := &Pod{Name: o.Metadata.Name, Host: o.Spec.NodeName, ns: n, dir: namespaceDir(n.Name) + "/pod-" + o.Metadata.UID}
	p.object.Store(o)
	p.volumes = podVolumes{pod: p, published: map[string]map[string]string{}}
	p.exists, p.markGone = context.WithCancel(n.ctx)
	p.deleted, p.markDeleted = context.WithCancel(context.Background())
	for _, spec := range o.Spec.InitContainers {
		p.initContainers = append(p.initContainers, &container{pod: p, spec: spec})
	}
	for _, spec := range o.Spec.Containers {
		p.containers = append(p.containers, &container{pod: p, spec: spec})
	}
	p.PowerOn(n.NewIP())
	reporter := statusReporter{pod: p}
	n.tasks.Go(func() { repeat(p.exists, syncInterval, reporter.report) })
	return p
}

// PowerOn starts a pod at the given address after PowerOff.
func (p *Pod) PowerOn(ip netip.Addr) {
	b := &boot{network: p.ns.cluster.newSandbox(ip), ended: make(chan struct{})}
	b.powered, b.cutPower = context.WithCancel(p.exists)
	wanted, cancel := context.WithCancel(b.powered)
	context.AfterFunc(p.deleted, cancel)
	b.wanted = wanted
	p.boot.Store(b)
	p.ns.tasks.Go(func() {
		defer close(b.ended)
		defer cancel()
		if err := p.run(b); err != nil {
			p.ns.t.Errorf("pod %s: %v", p.Name, err)
		}
		p.finished.Store(b.powered.Err() == nil)
	})
}

// PowerOff stops the pod as the failure of its host would: peers get no response, not even a TCP
// reset. The pod object remains, and becomes unready.
func (p *Pod) PowerOff() {
	b := p.boot.Load()
	if err := b.network.disconnect(); err != nil {
		p.ns.t.Error(err)
	}
	b.cutPower()
	<-b.ended
}

func (p *Pod) run(b *boot) error {
	if err := errors.Join(os.MkdirAll(p.dir, 0o755), b.network.create()); err != nil {
		return err
	}
	// The kubelet does not update the volumes of a terminating pod either.
	p.ns.tasks.Go(func() { repeat(b.wanted, volumeSyncInterval, p.syncVolumes) })
	p.runContainers(b)
	return b.network.remove()
}

func (p *Pod) runContainers(b *boot) {
	policy := p.object.Load().Spec.RestartPolicy
	initPolicy := policy
	if policy == "Always" {
		initPolicy = "OnFailure"
	}
	for _, c := range p.initContainers {
		if !c.supervise(b, initPolicy) {
			return
		}
	}
	var running sync.WaitGroup
	for _, c := range p.containers {
		running.Go(func() { c.supervise(b, policy) })
	}
	running.Wait()
}

func (p *Pod) syncVolumes() {
	if p.ns.secretsDelayed.Load() {
		return
	}
	if _, err := p.volumes.sync(); err != nil {
		p.ns.log.Printf("%s: failed to update volumes: %v", p.Name, err)
	}
}

func (p *Pod) resolverFiles() map[string]string {
	names := p.Name
	if subdomain := p.object.Load().Spec.Subdomain; subdomain != "" {
		names = p.ns.DNSName(p.Name+"."+subdomain) + "\t" + p.Name
	}
	return map[string]string{
		"/etc/hosts":       fmt.Sprintf("127.0.0.1\tlocalhost\n::1\tlocalhost\n%s\t%s\n", p.IP(), names),
		"/etc/resolv.conf": fmt.Sprintf("search %s svc.cluster.local cluster.local\nnameserver %s\noptions ndots:5\n", p.ns.Name+serviceDomain, HostIP),
	}
}

// gracePeriod returns the time that a container has to stop. The failed probe may be nil.
func (p *Pod) gracePeriod(failed *probe) time.Duration {
	o := p.object.Load()
	switch {
	case o.Metadata.DeletionGracePeriodSeconds != nil:
		return seconds(*o.Metadata.DeletionGracePeriodSeconds)
	case failed != nil && failed.TerminationGracePeriodSeconds > 0:
		return seconds(failed.TerminationGracePeriodSeconds)
	}
	return seconds(o.Spec.TerminationGracePeriodSeconds)
}

// IP returns the pod's latest address.
func (p *Pod) IP() netip.Addr { return p.boot.Load().network.ip }

// Terminating reports whether the pod's deletion has been requested.
func (p *Pod) Terminating() bool { return p.deleted.Err() != nil }

// Gone reports whether the pod object has been removed.
func (p *Pod) Gone() bool { return p.exists.Err() != nil }

// Running reports whether the first container is running.
func (p *Pod) Running() bool { return p.containers[0].snapshot().process != nil }

// Kill sends SIGKILL to the first container, as the out-of-memory killer would.
func (p *Pod) Kill() {
	if process := p.containers[0].snapshot().process; process != nil {
		process.signal(syscall.SIGKILL)
	}
}

// Exec replaces "kubectl exec". It runs a command in the first container and returns the output.
func (p *Pod) Exec(args ...string) (string, error) {
	process := p.containers[0].snapshot().process
	if process == nil {
		return "", fmt.Errorf("pod %s is not running", p.Name)
	}
	ctx, cancel := context.WithTimeout(p.exists, p.ns.cluster.Stretch(2*time.Minute))
	defer cancel()
	return process.exec(ctx, args...)
}
