//go:build deployment && linux

package kube

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

type container struct {
	pod  *Pod
	spec containerSpec

	mu    sync.Mutex
	state containerState
}

type containerState struct {
	process  *process // nil unless the container is running
	ready    bool
	starts   int
	exitCode int
}

func (c *container) update(change func(*containerState)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.state)
}

func (c *container) snapshot() containerState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

func (c *container) logf(format string, args ...any) {
	c.pod.ns.log.Printf("%s/%s: %s", c.pod.Name, c.spec.Name, fmt.Sprintf(format, args...))
}

// supervise runs the container under a restart policy, and reports whether it has succeeded.
func (c *container) supervise(b *boot, policy string) bool {
	for backoff := time.Duration(0); sleep(b.wanted, backoff); backoff = min(max(2*backoff, 10*time.Second), 5*time.Minute) {
		p := c.startWhenPossible(b)
		if p == nil {
			break
		}
		code := c.monitor(b, p)
		if policy == "Never" || policy == "OnFailure" && code == 0 {
			return code == 0
		}
	}
	return false
}

// startWhenPossible waits for a missing image or Secret. It returns nil if the pod stops first.
func (c *container) startWhenPossible(b *boot) *process {
	for logged := ""; b.wanted.Err() == nil; sleep(b.wanted, time.Second) {
		p, err := c.start(b)
		if err == nil {
			return p
		}
		if err.Error() != logged {
			logged = err.Error()
			c.logf("failed to start; retrying: %v", err)
		}
	}
	return nil
}

func (c *container) start(b *boot) (*process, error) {
	spec, err := c.bundle()
	if err != nil {
		return nil, err
	}
	output, err := c.pod.ns.cluster.openLog(c.pod.ns.Name + "/" + c.pod.Name)
	if err != nil {
		return nil, err
	}
	defer output.Close()
	fmt.Fprintf(output, "--- %s %s: %q\n", time.Now().Format(time.TimeOnly), c.spec.Image, spec.Args)
	return spec.start(b.powered, b.network, output)
}

func (c *container) bundle() (bundle, error) {
	pushed, ok := c.pod.ns.images.Load(c.spec.Image)
	if !ok {
		return bundle{}, fmt.Errorf("image %s not found", c.spec.Image)
	}
	image := pushed.(Image)
	dirs, err := c.pod.volumes.sync()
	if err != nil {
		return bundle{}, err
	}
	env, err := c.environment(image)
	if err != nil {
		return bundle{}, err
	}
	ids := c.pod.object.Load().Spec.SecurityContext
	b := bundle{
		LowerDirs: strings.Join(image.Layers, ":"), ReadOnlyRoot: c.spec.SecurityContext.ReadOnlyRootFilesystem,
		Files: c.pod.resolverFiles(), Mounts: []bindMount{{Source: os.DevNull, Target: os.DevNull}},
		Hostname: c.pod.Name, WorkingDir: image.WorkingDir, UID: ids.RunAsUser, GID: ids.RunAsGroup, FSGroup: ids.FSGroup,
	}
	for _, m := range c.spec.VolumeMounts {
		b.Mounts = append(b.Mounts, bindMount{filepath.Join(dirs[m.Name], m.SubPath), m.MountPath, m.ReadOnly})
	}
	for name, value := range env {
		b.Env = append(b.Env, name+"="+value)
	}
	for _, arg := range c.commandLine(image) {
		b.Args = append(b.Args, env.expand(arg))
	}
	b.Scratch, err = os.MkdirTemp(c.pod.dir, c.spec.Name)
	return b, err
}

func (c *container) commandLine(image Image) []string {
	switch {
	case len(c.spec.Command) > 0:
		return slices.Concat(c.spec.Command, c.spec.Args)
	case len(c.spec.Args) > 0:
		return slices.Concat(image.Entrypoint, c.spec.Args)
	}
	return slices.Concat(image.Entrypoint, image.Cmd)
}

// monitor probes a process, stops it if necessary, and returns its exit code.
func (c *container) monitor(b *boot, p *process) int {
	c.logf("started on %s at %s", c.pod.Host, b.network.ip)
	c.update(func(s *containerState) { s.process, s.starts = p, s.starts+1 })
	running, exited := context.WithCancel(b.powered)
	unhealthy := make(chan *probe, 1)
	var tasks sync.WaitGroup
	tasks.Go(func() { c.runProbes(running, p, unhealthy) })
	tasks.Go(func() {
		select {
		case <-running.Done():
		case <-c.pod.deleted.Done():
			c.stop(running, p, c.pod.gracePeriod(nil))
		case failed := <-unhealthy:
			c.stop(running, p, c.pod.gracePeriod(failed))
		}
	})
	code := p.wait()
	exited()
	tasks.Wait()
	c.update(func(s *containerState) { s.process, s.ready, s.exitCode = nil, false, code })
	c.logf("exited with code %d", code)
	return code
}

// stop runs the preStop hook, sends SIGTERM, and sends SIGKILL at the end of the grace period.
func (c *container) stop(running context.Context, p *process, grace time.Duration) {
	c.logf("stopping within %v", grace)
	ctx, cancel := context.WithTimeout(running, grace)
	defer cancel()
	if hook := c.spec.Lifecycle.PreStop; hook != nil {
		err := c.handle(ctx, p, *hook)
		c.logf("preStop hook returned: %v", err)
		if err != nil {
			c.pod.ns.addHookError(fmt.Errorf("preStop hook of %s: %w", c.pod.Name, err))
		}
	}
	p.signal(syscall.SIGTERM)
	sleep(running, 2*time.Second) // the kubelet's minimum, even if the hook used up the grace period
	<-ctx.Done()
	p.signal(syscall.SIGKILL)
}
