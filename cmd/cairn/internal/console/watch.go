package console

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// pollInterval is the time between polls while the page is open, and idlePollInterval applies
	// otherwise. Polling takes at most 1/pollDutyDivisor of the time, so large clusters are polled
	// less often.
	pollInterval     = time.Second
	idlePollInterval = historyStep
	pollDutyDivisor  = 10
	// activeWindow is how long after a request the page counts as open.
	activeWindow = 5 * time.Second
)

// watcher polls the cluster continuously as one account, and records the last hour.
type watcher struct {
	client admin.Client
	end    context.CancelFunc
	done   chan struct{}
	wake   chan struct{} // signaled when the page is opened

	mu      sync.Mutex
	opened  time.Time // time of the page's last request
	newest  clusterView
	report  *admin.Report
	events  events
	history history
	load    slotLoad
}

// clusterView is the cluster state that the page displays.
type clusterView struct {
	At int64 `json:"at"` // in ms; 0 until the first poll has finished
	// Lost is the error if no node responds. The other fields are then from the last successful
	// poll.
	Lost       string             `json:"lost,omitempty"`
	Standalone bool               `json:"alone"` // a standalone node
	Report     *admin.Report      `json:"report"`
	Problems   []problem          `json:"problems"`
	Nodes      map[string]metrics `json:"nodes"` // by address
	Commands   []commandRate      `json:"commands"`
	Events     []event            `json:"events"`
	Jobs       []jobState         `json:"jobs"`
}

// problem is a warning and its remedy.
type problem struct {
	Text    string `json:"text"`
	Advice  string `json:"advice,omitempty"`
	Command string `json:"command,omitempty"`
	Bad     bool   `json:"bad"` // needs immediate attention
}

// watch starts polling the cluster as account, until its credentials are rejected.
func (c *Console) watch(account Account) *watcher {
	ctx, cancel := context.WithCancel(context.Background())
	w := &watcher{end: cancel, done: make(chan struct{}), wake: make(chan struct{}, 1), client: admin.Client{
		Access: account.Apply(c.Access), Timeout: c.Timeout, Extra: metricsCommands, AllowStandalone: true, Pool: &remote.Pool{},
	}}
	go func() {
		refused := c.pollLoop(ctx, w)
		w.client.Pool.Close()
		close(w.done)
		if refused {
			c.sessions.revoke(w)
		}
	}()
	return w
}

// pollLoop polls until ctx is done or the nodes reject the credentials. It does not retry rejected
// credentials, because nodes throttle all logins from an address that keeps failing.
func (c *Console) pollLoop(ctx context.Context, w *watcher) (refused bool) {
	for {
		began := time.Now()
		if err := c.poll(ctx, w); isAuthError(err) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(w.pause(time.Since(began))):
		case <-w.wake:
		}
	}
}

func (w *watcher) stop() {
	w.end()
	<-w.done
}

// pause returns the time until the next poll, given the duration of the last one.
func (w *watcher) pause(took time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.opened) > activeWindow {
		return idlePollInterval - took%idlePollInterval
	}
	return max(pollInterval, took*pollDutyDivisor) - min(took, pollInterval/2)
}

// poll queries all nodes once. It returns an error if none responded.
func (c *Console) poll(ctx context.Context, w *watcher) error {
	w.mu.Lock()
	before := w.report
	w.mu.Unlock()
	report, answers, err := w.client.Poll(ctx, c.addresses(), before)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		if w.newest.Lost == "" && w.report != nil {
			w.events.add(now, eventBad, "no node is responding")
		}
		w.newest.At, w.newest.Lost = now.UnixMilli(), err.Error()
		return err
	}
	if w.newest.Lost != "" && w.report != nil {
		w.events.add(now, eventGood, "nodes are responding again")
	}
	c.rememberAddresses(report, answers)
	w.events.compare(now, w.report, report)
	w.report = report
	w.update(now, report, answers)
	return nil
}

// update builds the clusterView from the nodes' states. w.mu must be held.
func (w *watcher) update(now time.Time, report *admin.Report, answers []admin.NodeState) {
	p := clusterView{At: now.UnixMilli(), Report: report, Problems: []problem{}, Nodes: map[string]metrics{}}
	for _, warning := range report.Warnings {
		remedy := report.Remedy(warning)
		if remedy.Afterward != "" {
			warning += " " + remedy.Afterward
		}
		p.Problems = append(p.Problems, problem{warning, remedy.Advice, remedy.Command, remedy.Urgent || report.Health == admin.Unusable})
	}
	readings := map[string]*reading{}
	for i := range answers {
		n := &answers[i]
		if n.Err != nil {
			continue
		}
		p.Standalone = p.Standalone || n.Standalone()
		r := readingOf(now, n)
		readings[n.Addr] = r
		p.Problems = append(p.Problems, alarms(n.Addr, r.info)...)
	}
	p.Nodes, p.Commands = w.history.add(now, readings)
	w.newest = p
}

// state returns the current clusterView. The page polls it.
func (c *Console) state(s *session, _ *http.Request) (any, error) {
	w := s.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.opened) > activeWindow {
		wake.Notify(w.wake)
	}
	w.opened = time.Now()
	p := w.newest
	p.Events = w.events.last()
	p.Jobs = c.jobs.of(s.account.User)
	return p, nil
}

// addresses returns the addresses to try: the nodes that have responded, in case the seeds are
// lost, and then the seeds.
func (c *Console) addresses() []string {
	c.knownMu.Lock()
	defer c.knownMu.Unlock()
	return append(append([]string{}, c.known...), c.Seeds...)
}

// maxKnown limits the number of addresses that are tried if no node responds.
const maxKnown = 20

// rememberAddresses records the members that have responded. Nodes with slots come first, because
// the others can be removed at any time.
func (c *Console) rememberAddresses(report *admin.Report, answers []admin.NodeState) {
	members := map[string]bool{}
	for _, m := range report.Members() {
		members[m.ID] = true
	}
	var known, others []string
	for i := range answers {
		switch self := answers[i].Self(); {
		case answers[i].Err != nil || !members[self.ID]:
		case len(self.Slots) > 0:
			known = append(known, answers[i].Addr)
		default:
			others = append(others, answers[i].Addr)
		}
	}
	known = append(known, others...)
	c.knownMu.Lock()
	defer c.knownMu.Unlock()
	c.known, c.knownAt = known[:min(len(known), maxKnown)], time.Now()
}

// addressesAreStale reports whether the nodes may have moved since the last successful poll.
func (c *Console) addressesAreStale() bool {
	c.knownMu.Lock()
	defer c.knownMu.Unlock()
	return c.Access.Pin.Bound() && time.Since(c.knownAt) > 2*idlePollInterval
}

// checkAddress rejects an address that is not a node's, because the account's password would be
// sent there.
func (c *Console) checkAddress(s *session, addr string) error {
	s.watcher.mu.Lock()
	defer s.watcher.mu.Unlock()
	for _, m := range s.watcher.report.Members() {
		if m.Address == addr {
			return nil
		}
	}
	return httpError{http.StatusBadRequest, "no node of this cluster has the address " + addr}
}
