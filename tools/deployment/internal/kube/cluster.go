//go:build deployment && linux

// Package kube runs a Kubernetes cluster without a container engine. The control plane is real.
// This package stands in for the kubelet, cluster DNS, kube-proxy and a volume provisioner; see
// docs/internals/deployment-tests.md.
//
// A cluster exists only in a process that Isolate has started, and ends with that process.
package kube

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// Hosts names the Kubernetes nodes. Each is in its own zone.
var Hosts = []string{"worker-1", "worker-2", "worker-3"}

// syncInterval is how often the stand-ins compare their state with the cached API objects.
const syncInterval = 250 * time.Millisecond

// Options configures a Cluster.
type Options struct {
	// LogDir receives the logs of the control plane, and a directory for each namespace.
	LogDir string
	// Slowdown multiplies timeouts, and the interval after a successful probe. It is at least 1.
	Slowdown int
}

// Stretch applies Slowdown to d.
func (o Options) Stretch(d time.Duration) time.Duration { return d * time.Duration(o.Slowdown) }

// A Cluster is a control plane with its stand-ins. Tests share it, each with its own Namespace.
type Cluster struct {
	Options
	api *apiClient
	log *log.Logger

	pods       cache[podObject]
	claims     cache[claim]
	secrets    cache[secret]
	configMaps cache[configMap]
	services   cache[service]
	slices     cache[endpointSlice]

	dnsCache sync.Map      // of dnsAnswer, by name
	serial   atomic.Uint32 // makes names and addresses unique
}

// Start starts the cluster, and makes its DNS server the resolver of this process.
func Start(o Options) (*Cluster, error) {
	if !Isolated() {
		return nil, errors.New("a cluster changes mounts and routes, so it must run under Isolate")
	}
	c := &Cluster{Options: o}
	file, err := c.openLog("stand-ins")
	if err != nil {
		return nil, err
	}
	c.log = log.New(file, "", log.Ltime)
	for _, step := range []func() error{
		mountPrivateDirs, createBridge, c.startControlPlane, c.registerHosts, c.createStorageClass, c.serveDNS,
	} {
		if err := step(); err != nil {
			return nil, fmt.Errorf("failed to start Kubernetes (logs are in %s): %w", o.LogDir, err)
		}
	}
	go c.pods.follow(c, "/api/v1/pods")
	go c.claims.follow(c, "/api/v1/persistentvolumeclaims")
	go c.secrets.follow(c, "/api/v1/secrets")
	go c.configMaps.follow(c, "/api/v1/configmaps")
	go c.services.follow(c, "/api/v1/services")
	go c.slices.follow(c, "/apis/discovery.k8s.io/v1/endpointslices")
	listeners := map[string]net.Listener{}
	go repeat(context.Background(), syncInterval, func() { c.syncServices(listeners) })
	go repeat(context.Background(), time.Second, c.syncClaims)
	return c, nil
}

func (c *Cluster) openLog(name string) (*os.File, error) {
	path := filepath.Join(c.LogDir, name+".log")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
}

// sleep reports whether d elapsed before ctx was done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func repeat(ctx context.Context, interval time.Duration, fn func()) {
	for sleep(ctx, interval) {
		fn()
	}
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
