//go:build deployment && linux

package kube

import (
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"time"
)

type endpoint struct {
	ip, hostname string
	ports        []namedPort
}

// endpoints returns the ready endpoints of a Service in random order. If there are none, it returns
// the terminating ones that still serve, as kube-proxy does.
func (c *Cluster) endpoints(s service) (ready []endpoint) {
	var serving []endpoint
	for _, slice := range c.slices.list() {
		if (objectKey{slice.Metadata.Namespace, slice.Metadata.Labels["kubernetes.io/service-name"]}) != s.key() {
			continue
		}
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready {
				ready = append(ready, endpoint{e.Addresses[0], e.Hostname, slice.Ports})
			} else if e.Conditions.Serving {
				serving = append(serving, endpoint{e.Addresses[0], e.Hostname, slice.Ports})
			}
		}
	}
	if len(ready) == 0 {
		ready = serving
	}
	rand.Shuffle(len(ready), func(i, j int) { ready[i], ready[j] = ready[j], ready[i] })
	return ready
}

// syncServices stands in for kube-proxy. It keeps a listener for each TCP port of a cluster IP.
func (c *Cluster) syncServices(listeners map[string]net.Listener) {
	wanted := map[string]bool{}
	for _, s := range c.services.list() {
		for _, port := range s.Spec.Ports {
			addr := net.JoinHostPort(s.Spec.ClusterIP, strconv.Itoa(port.Port))
			id := s.Metadata.UID + "/" + port.Name + "/" + addr
			wanted[id] = true
			if s.headless() || port.Protocol != "TCP" || listeners[id] != nil {
				continue
			}
			l, err := net.Listen("tcp", addr)
			if err != nil {
				c.log.Printf("failed to listen for Service %s; retrying: %v", s.Metadata.Name, err)
				continue
			}
			listeners[id] = l
			go func() {
				for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
					go c.forward(conn, s, port.Name)
				}
			}()
		}
	}
	for id, l := range listeners {
		if !wanted[id] {
			l.Close()
			delete(listeners, id)
		}
	}
}

// forward tries only one endpoint, as kube-proxy does.
func (c *Cluster) forward(client net.Conn, s service, portName string) {
	defer client.Close()
	for _, e := range c.endpoints(s) {
		i := slices.IndexFunc(e.ports, func(p namedPort) bool { return p.Name == portName })
		if i < 0 {
			continue
		}
		backend, err := net.DialTimeout("tcp", net.JoinHostPort(e.ip, strconv.Itoa(e.ports[i].Port)), time.Minute)
		if err != nil {
			return
		}
		go func() {
			defer backend.Close()
			_, _ = io.Copy(backend, client)
		}()
		_, _ = io.Copy(client, backend)
		return
	}
}
