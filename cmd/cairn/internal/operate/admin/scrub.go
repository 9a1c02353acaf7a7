package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
)

// The interval between polls doubles, so that a short pass is reported promptly.
const (
	firstScrubPoll = 25 * time.Millisecond
	maxScrubPoll   = 500 * time.Millisecond
)

// Scrub runs a scrub pass on all nodes of a cluster, or on a standalone node and its replicas.
type Scrub struct {
	Client Client
	Seeds  []string
	// Bandwidth overrides scrub-max-bandwidth if it is set. 0 is unlimited.
	Bandwidth *int64
	// Wait is how long a node may be unreachable, or its disk may hang, before it is skipped.
	Wait time.Duration
	// Progress receives the bytes of all nodes, and the time that the slowest one still needs, which
	// is 0 if it is unknown.
	Progress func(done, total int64, left time.Duration)
}

// scrubPass tracks the pass of one node.
type scrubPass struct {
	ScrubbedNode
	first, last NodeState // before the pass, and at the latest successful poll
	seen        time.Time // of last
	done, total int64
	pollErr     error // of the latest poll
	running     bool
	abandoned   bool // the node is no longer polled
	corrupt     bool // it has reported corruption, possibly without naming a file
}

// Run starts the passes and waits for them. If ctx ends first, the passes continue, and the result
// is partial. It returns an error only if no seed responds.
func (s *Scrub) Run(ctx context.Context) (*ScrubResult, error) {
	s.Client.Pool = new(remote.Pool)
	defer s.Client.Pool.Close()
	passes, err := s.discover(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	eachPass(passes, func(p *scrubPass) { s.start(ctx, p) })
	for pause := firstScrubPoll; slices.ContainsFunc(passes, func(p *scrubPass) bool { return p.running }); pause = min(2*pause, maxScrubPoll) {
		if wake.Sleep(ctx, pause) != nil {
			break
		}
		eachPass(passes, func(p *scrubPass) { s.poll(ctx, p) })
		s.report(passes, time.Since(began))
	}
	// A replica learns the verdict of a comparison when its primary's pass ends.
	eachPass(passes, func(p *scrubPass) { s.poll(ctx, p) })
	return newScrubResult(passes, time.Since(began)), nil
}

// Stop ends the running passes, and returns the addresses of their nodes.
func (s *Scrub) Stop(ctx context.Context) (stopped []string, err error) {
	passes, err := s.discover(ctx)
	eachPass(passes, func(p *scrubPass) {
		if n := &p.last; n.Err == nil {
			_, n.Err = s.Client.Call(ctx, p.Address, scrubCommand, "STOP")
		}
	})
	stopped = []string{}
	for _, p := range passes {
		if n := &p.last; n.Err != nil {
			err = errors.Join(err, fmt.Errorf("failed to stop the scrub on %s: %w", p.Address, n.Err))
		} else if n.reportsStorage() && n.fields["scrub_state"] != scrubIdle {
			stopped = append(stopped, p.Address)
		}
	}
	return stopped, err
}

func eachPass(passes []*scrubPass, fn func(*scrubPass)) {
	var wg sync.WaitGroup
	for _, p := range passes {
		wg.Go(func() { fn(p) })
	}
	wg.Wait()
}

// discover returns a pass for each member, including those that do not respond.
func (s *Scrub) discover(ctx context.Context) (passes []*scrubPass, err error) {
	s.Client.AllowStandalone = true
	answers, err := s.Client.Cluster(ctx, s.Seeds)
	if err != nil {
		return nil, err
	}
	if answers[0].standalone {
		answers = s.addUnlisted(ctx, answers)
	}
	s.Client.queryStorage(ctx, answers)
	for _, n := range assess(answers).allNodes() {
		state := NodeState{Addr: n.displayName(), Err: errors.New(n.Error)}
		if i := slices.IndexFunc(answers, func(x NodeState) bool { return x.Err == nil && x.Self().ID == n.ID }); i >= 0 {
			state = answers[i]
		}
		passes = append(passes, &scrubPass{ID: n.ID, Address: state.Addr, Role: n.Role, first: state, last: state})
	}
	return passes, nil
}

// addUnlisted adds the standalone nodes that the first answer does not list: the seed if it is a
// disconnected replica, and the other links of a chain of replicas.
func (s *Scrub) addUnlisted(ctx context.Context, answers []NodeState) []NodeState {
	add := func(n NodeState) {
		if !slices.ContainsFunc(answers, func(known NodeState) bool {
			return known.Addr == n.Addr || n.Err == nil && known.fields["run_id"] == n.fields["run_id"]
		}) {
			answers = append(answers, n)
		}
	}
	if seed := s.Client.Node(ctx, s.Seeds[0]); seed.Err == nil {
		add(seed)
	}
	for i := 0; i < min(len(answers), maxNodes); i++ {
		n := answers[i]
		if !slices.ContainsFunc(answers[0].nodes, func(e NodeEntry) bool { return e.ID == n.Addr }) {
			answers[0].nodes = append(answers[0].nodes, NodeEntry{ID: n.Addr, addr: n.Addr, Primary: n.Self().Primary})
		}
		if n.Self().Primary != "" {
			for _, line := range n.followers() {
				add(s.Client.Node(ctx, net.JoinHostPort(line["ip"], line["port"])))
			}
		}
	}
	return answers
}

func (s *Scrub) start(ctx context.Context, p *scrubPass) {
	command := []string{scrubCommand, "START"}
	if s.Bandwidth != nil {
		command = append(command, "BANDWIDTH", strconv.FormatInt(*s.Bandwidth, 10))
	}
	p.addKnownDamage(&p.first)
	switch n := &p.first; {
	case n.Err != nil:
		p.abandon("it is unreachable: %v", n.Err)
	case n.fields["run_id"] == "":
		p.abandon("this user may not run INFO")
	case len(n.scrub.Elems) == 0:
		p.abandon("CAIRN.SCRUB STATUS failed: %s", cmp.Or(n.scrub.Text, "no answer"))
	default:
		p.running, p.seen = true, time.Now()
		p.checkLink(n)
		if _, err := s.Client.Call(ctx, p.Address, command...); err != nil {
			p.abandon("failed to start the pass: %v", err)
		}
	}
}

// poll also queries a node whose pass has ended, because its primary may still be comparing it.
func (s *Scrub) poll(ctx context.Context, p *scrubPass) {
	if p.abandoned {
		return
	}
	answers := []NodeState{s.Client.Node(ctx, p.Address)}
	s.Client.queryStorage(ctx, answers)
	if ctx.Err() == nil {
		p.observe(&answers[0], time.Now(), s.Wait)
	}
}

// observe updates the pass from the result of a poll.
func (p *scrubPass) observe(n *NodeState, now time.Time, wait time.Duration) {
	if p.pollErr = n.Err; n.Err == nil && len(n.scrub.Elems) == 0 {
		p.pollErr = errors.New(cmp.Or(n.scrub.Text, "no answer to CAIRN.SCRUB STATUS"))
	} else if n.Err == nil && trimRejectionReason(n.fields[writeRejectionField]) == "closed" {
		p.pollErr = errors.New("its store is closed") // the pass waits until it is replaced
	}
	if p.pollErr != nil {
		if now.Sub(p.seen) >= wait {
			p.abandon("it stopped responding: %v", p.pollErr)
		}
		return
	}
	before, d := p.first.storage(), n.storage()
	p.last, p.seen, p.DifferentSlots = *n, now, d.DifferentSlots
	p.addKnownDamage(n)
	p.addFiles(d.found)
	p.Repairs = slices.DeleteFunc(d.History, func(r RepairRecord) bool { return slices.Contains(before.History, r) })
	if n.fields["run_id"] != p.first.fields["run_id"] {
		p.abandon("it restarted during the scrub")
		return
	}
	p.checkLink(n)
	if !p.running {
		return
	}
	if total := n.scrub.Field("total-bytes").Int(); total > 0 {
		p.done, p.total = min(n.scrub.Field("done-bytes").Int(), total), total
	}
	if d.ScrubState != scrubIdle {
		if stall, _ := strconv.ParseFloat(n.fields["engine_disk_stall_seconds"], 64); stall > wait.Seconds() {
			p.abandon("its disk has not responded for %.0f s", stall)
		}
		return
	}
	p.running, p.Uncompared = false, d.Uncompared
	switch {
	case d.ScrubError != "":
		p.incomplete("%s", d.ScrubError)
	case d.Uncompared > 0:
		p.incomplete("%s not compared with its replicas", human.Count(d.Uncompared, "slot was", "slots were"))
	case *d.LastScrubMS == *before.LastScrubMS:
		p.incomplete("the pass was stopped")
	default:
		p.done = p.total
	}
}

// checkLink detects a comparison that was omitted: a primary compares only connected replicas.
func (p *scrubPass) checkLink(n *NodeState) {
	switch primary := n.Self().Primary; {
	case primary != p.first.Self().Primary:
		p.incomplete("its shard failed over, so its members may not have been compared")
	case primary != "" && n.fields["master_link_status"] != "up":
		p.incomplete("it was disconnected from its primary, so they may not have been compared")
	}
}

func (p *scrubPass) addKnownDamage(n *NodeState) {
	p.corrupt = p.corrupt || n.storageProblem() == corrupt
	if d := n.storage(); d != nil {
		p.addFiles(d.CorruptFiles)
		p.DamagedSlots = cmp.Or(d.DamagedSlots, p.DamagedSlots)
	}
}

func (p *scrubPass) addFiles(names []string) {
	p.CorruptFiles = append(p.CorruptFiles, names...)
	slices.Sort(p.CorruptFiles)
	p.CorruptFiles = slices.Compact(p.CorruptFiles)
}

// incomplete records the first reason why the node was not fully verified.
func (p *scrubPass) incomplete(format string, args ...any) {
	p.Incomplete = cmp.Or(p.Incomplete, fmt.Sprintf(format, args...))
}

func (p *scrubPass) abandon(format string, args ...any) {
	p.running, p.abandoned, p.Incomplete = false, true, fmt.Sprintf(format, args...)
}

func (s *Scrub) report(passes []*scrubPass, elapsed time.Duration) {
	var done, total int64
	var left time.Duration
	for _, p := range passes {
		done, total = done+p.done, total+p.total
		if p.running && p.done > 0 {
			left = max(left, time.Duration(float64(elapsed)*float64(p.total-p.done)/float64(p.done)))
		}
	}
	s.Progress(done, total, left)
}
