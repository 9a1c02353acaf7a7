package console

import (
	"math"
	"net/http"
	"time"
)

const (
	historyStep  = 10 * time.Second
	historySteps = 360 // an hour
	// maxSeries limits the number of nodes with their own history.
	maxSeries = 1000
)

// point holds the metrics of one step. It uses float32 because there are many points.
type point [len(pointNames)]float32

var pointNames = [...]string{"ops", "p50", "p99", "memory", "disk", "in", "out", "cpu", "clients", "sync", "maxDisk", "maxDiskUsed", "evictions"}

func pointOf(s sample) point {
	micros := func(t *float64) float32 {
		if t == nil {
			return float32(math.NaN())
		}
		return float32(*t)
	}
	return point{
		float32(s.Ops), micros(s.P50), micros(s.P99), float32(s.Memory), float32(s.Disk), float32(s.In), float32(s.Out), float32(s.CPU),
		float32(s.Clients), micros(s.Sync), float32(s.MaxDisk), float32(s.MaxDiskUsed), float32(s.Evictions),
	}
}

// series is a ring buffer of the last hour's points, indexed by step number modulo its length.
type series struct {
	points [historySteps]point
	steps  [historySteps]int64
}

// history holds the last hour of metrics for each node, and the totals under the empty name.
// Current values compare the last two polls, and recorded values compare two steps.
type history struct {
	last, atLastStep map[string]*reading // readings of the last poll and of the last step
	lastStep         int64               // the last step
	series           map[string]*series
	commands         []commandRate
}

// add records a poll, and returns the activity since the previous one.
func (h *history) add(now time.Time, readings map[string]*reading) (map[string]metrics, []commandRate) {
	nodes := map[string]metrics{}
	for addr, r := range readings {
		nodes[addr] = r.since(h.last[addr]).metrics
	}
	h.last = readings
	if step := now.UnixNano() / int64(historyStep); step != h.lastStep {
		h.record(step, readings)
	}
	return nodes, h.commands
}

func (h *history) record(step int64, readings map[string]*reading) {
	if h.series == nil {
		h.series = map[string]*series{}
	}
	var all sample
	for addr, r := range readings {
		s := r.since(h.atLastStep[addr])
		all.add(s)
		if h.atLastStep[addr] != nil {
			h.put(addr, step, pointOf(s))
		}
	}
	all.summarize()
	if h.lastStep != 0 {
		h.put("", step, pointOf(all))
	}
	h.atLastStep, h.lastStep, h.commands = readings, step, all.rates()
	for addr, s := range h.series {
		if s.newest() < step-historySteps {
			delete(h.series, addr)
		}
	}
}

func (h *history) put(addr string, step int64, p point) {
	s := h.series[addr]
	if s == nil {
		if len(h.series) >= maxSeries {
			return
		}
		s = &series{}
		h.series[addr] = s
	}
	s.points[step%historySteps], s.steps[step%historySteps] = p, step
}

func (s *series) newest() (step int64) {
	for _, n := range s.steps {
		step = max(step, n)
	}
	return step
}

// hour is the history as sent to the page: one value per step, or nil if unknown.
type hour struct {
	End    int64                 `json:"end"`  // of the last step, in ms
	Step   int64                 `json:"step"` // in ms
	Values map[string][]*float32 `json:"values"`
}

func (h *history) hour(addr string) hour {
	out := hour{End: h.lastStep * historyStep.Milliseconds(), Step: historyStep.Milliseconds(), Values: map[string][]*float32{}}
	s := h.series[addr]
	for i, name := range pointNames {
		values := make([]*float32, historySteps)
		for at := range values {
			step := h.lastStep - historySteps + 1 + int64(at)
			if s == nil || step < 0 || s.steps[step%historySteps] != step {
				continue
			}
			if v := s.points[step%historySteps][i]; !math.IsNaN(float64(v)) {
				values[at] = &v
			}
		}
		out.Values[name] = values
	}
	return out
}

// history returns the last hour of one node, or of all nodes.
func (c *Console) history(s *session, r *http.Request) (any, error) {
	var req struct{ Node string }
	if err := read(r, &req); err != nil {
		return nil, err
	}
	s.watcher.mu.Lock()
	defer s.watcher.mu.Unlock()
	return s.watcher.history.hour(req.Node), nil
}
