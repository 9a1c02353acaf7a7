//go:build deployment && linux

package kube

import (
	"net/http"
	"reflect"
	"time"
)

// A statusReporter publishes the status of a pod, and completes its deletion.
type statusReporter struct {
	pod       *Pod
	published fields
	// The Ready condition and the time of its last change, from which minReadySeconds counts.
	ready, since string
}

func (r *statusReporter) report() {
	p := r.pod
	o, api, finished := p.object.Load(), p.ns.cluster.api, p.finished.Load()
	// The UID keeps a request from affecting a new pod of the same name.
	identity := fields{"uid": o.Metadata.UID}
	var err error
	if status := r.status(finished); !reflect.DeepEqual(status, r.published) {
		if err = api.do(http.MethodPatch, o.path("pods")+"/status", fields{"metadata": identity, "status": status}, nil); err == nil {
			r.published = status
		}
	} else if finished && p.Terminating() {
		err = api.do(http.MethodDelete, o.path("pods"), fields{"preconditions": identity, "gracePeriodSeconds": 0}, nil)
	}
	if err != nil {
		p.ns.cluster.log.Print("failed to update a pod; retrying: ", err)
	}
}

func (r *statusReporter) status(finished bool) fields {
	phase, ready := "Running", "True"
	if finished {
		phase = "Succeeded"
	}
	var containers []fields
	for _, c := range r.pod.containers {
		s := c.snapshot()
		containers = append(containers, containerStatus(c.spec, s, finished))
		if !s.ready {
			ready = "False"
		}
		if finished && (s.starts == 0 || s.exitCode != 0) {
			phase = "Failed"
		} else if s.starts == 0 {
			phase = "Pending"
		}
	}
	if ready != r.ready {
		r.ready, r.since = ready, time.Now().UTC().Format(time.RFC3339)
	}
	ip := r.pod.IP().String()
	return fields{
		"phase": phase, "podIP": ip, "podIPs": []fields{{"ip": ip}}, "containerStatuses": containers,
		"conditions": []fields{
			{"type": "PodScheduled", "status": "True"},
			{"type": "Ready", "status": ready, "lastTransitionTime": r.since},
		},
	}
}

func containerStatus(spec containerSpec, s containerState, finished bool) fields {
	state := fields{"waiting": fields{"reason": "ContainerCreating"}}
	switch {
	case s.process != nil:
		state = fields{"running": fields{}}
	case finished:
		state = fields{"terminated": fields{"exitCode": s.exitCode}}
	case s.starts > 0:
		state = fields{"waiting": fields{"reason": "CrashLoopBackOff"}}
	}
	return fields{"name": spec.Name, "image": spec.Image, "ready": s.ready, "restartCount": max(s.starts-1, 0), "state": state}
}
