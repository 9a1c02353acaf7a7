//go:build deployment && linux

package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// runProbes maintains the container's readiness until ctx is done. If the startup or the liveness
// probe fails, it is sent to unhealthy.
func (c *container) runProbes(ctx context.Context, p *process, unhealthy chan<- *probe) {
	for started := range c.verdicts(ctx, p, "startup", c.spec.StartupProbe) {
		if started {
			break
		}
		unhealthy <- c.spec.StartupProbe
		return
	}
	var liveness sync.WaitGroup
	defer liveness.Wait()
	liveness.Go(func() {
		for alive := range c.verdicts(ctx, p, "liveness", c.spec.LivenessProbe) {
			if !alive {
				unhealthy <- c.spec.LivenessProbe
				return
			}
		}
	})
	for ready := range c.verdicts(ctx, p, "readiness", c.spec.ReadinessProbe) {
		c.update(func(s *containerState) { s.ready = ready })
	}
}

// verdicts runs a probe periodically, and yields its results, except for failures below the
// threshold. An absent probe succeeds once.
func (c *container) verdicts(ctx context.Context, p *process, kind string, spec *probe) iter.Seq[bool] {
	return func(yield func(bool) bool) {
		if spec == nil {
			yield(true)
			return
		}
		stretch := c.pod.ns.cluster.Stretch
		failures, logged := 0, ""
		for pause := max(time.Second, seconds(spec.InitialDelaySeconds)); sleep(ctx, pause); {
			attempt, cancel := context.WithTimeout(ctx, stretch(seconds(spec.TimeoutSeconds)))
			err := c.handle(attempt, p, spec.handler)
			cancel()
			if ctx.Err() != nil {
				return
			}
			result := "succeeded"
			if pause = seconds(spec.PeriodSeconds); err == nil {
				failures, pause = 0, stretch(pause)
			} else {
				failures, result = failures+1, "failed: "+err.Error()
			}
			if result != logged {
				logged = result
				c.logf("%s probe %s", kind, result)
			}
			if (err == nil || failures >= spec.FailureThreshold) && !yield(err == nil) {
				return
			}
		}
	}
}

// handle performs the action of a probe or a hook.
func (c *container) handle(ctx context.Context, p *process, h handler) error {
	switch {
	case h.Exec != nil:
		_, err := p.exec(ctx, h.Exec.Command...)
		return err
	case h.HTTPGet != nil:
		_, err := Get(ctx, "http://"+c.address(h.HTTPGet.Port)+h.HTTPGet.Path)
		return err
	case h.TCPSocket != nil:
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.address(h.TCPSocket.Port))
		if err != nil {
			return err
		}
		return conn.Close()
	case h.Sleep != nil:
		sleep(ctx, seconds(h.Sleep.Seconds))
		return ctx.Err()
	}
	return errors.ErrUnsupported
}

func (c *container) address(nameOrNumber any) string {
	port := fmt.Sprint(nameOrNumber)
	for _, p := range c.spec.Ports {
		if p.Name == port {
			port = strconv.Itoa(p.ContainerPort)
		}
	}
	return net.JoinHostPort(c.pod.IP().String(), port)
}

var directClient = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// Get returns the body of a successful HTTP response. It ignores the user's proxy settings.
func Get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := directClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		return nil, fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(body))
	}
	return body, err
}
