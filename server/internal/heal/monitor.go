package heal

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
)

const (
	monitorPeriod = 500 * time.Millisecond
	// writableAfter is how long a disk must work before its fault counts as over. A full disk seems
	// writable for a moment whenever a failed compaction deletes its output.
	writableAfter = 2 * time.Second
	// requestedAttempts lets a requested repair outlast a failover that has just preceded it.
	requestedAttempts = 3
)

// ErrNotReplica is returned by RequestRepair on a primary.
var ErrNotReplica = errors.New("only a replica can be repaired; fail over first")

var errNoLink = errors.New("this node does not follow a primary yet")

// RequestRepair starts to replace this replica's store with a copy of its primary's, regardless of
// the policy. It does nothing if a repair is running.
func (h *Healer) RequestRepair() error {
	if !h.isReplica() {
		return ErrNotReplica
	}
	h.locked(func() {
		h.requested = requestedAttempts
		if !h.recovery.Running() {
			h.recovery = Recovery{State: StateFetching}
		}
	})
	wake.Notify(h.wakeMonitor)
	return nil
}

func (h *Healer) isReplica() bool {
	if h.o.Shard == nil {
		return h.o.Store().Following() // Replication.Status would take the log's lock
	}
	self, _ := h.o.Shard.Members()
	return self.Primary != ""
}

// monitor is the state of the goroutine that applies the policy. It runs one attempt at a time.
type monitor struct {
	h *Healer
	// unwritableSince and unwritableAt are the first and last observation of a write fault.
	unwritableSince, unwritableAt time.Time

	running *attempt
	// failed is the last attempt if it has failed. It is not repeated before retryAt.
	failed   *attempt
	failures int
	retryAt  time.Time
	// undecided is a failed handover whose grant may still be committed.
	undecided *Event
}

// An attempt is one run of an action. Its goroutine owns Event and err until done is closed.
type attempt struct {
	Event
	err    error
	cancel context.CancelFunc
	done   chan struct{}
}

// postponed reports whether the attempt has had no effect, and can be repeated at little cost.
func (a *attempt) postponed() bool {
	return errors.Is(a.err, cluster.ErrNoSuccessor) || errors.Is(a.err, replication.ErrRepairPreempted) || errors.Is(a.err, errNoLink)
}

func (m *monitor) run(ctx context.Context) {
	for ok := true; ok; ok = sleep(ctx, monitorPeriod, m.h.wakeMonitor) {
		m.step(ctx)
	}
	if m.running != nil {
		if <-m.running.done; m.running.err == nil {
			m.finish()
		}
	}
}

func (m *monitor) step(ctx context.Context) {
	h := m.h
	if m.running != nil {
		select {
		case <-m.running.done:
			m.finish()
		default:
		}
	}
	s, replica := m.observe(), h.isReplica()
	m.resolveHandover(s)
	state, reason := s.decide()

	h.mu.Lock()
	defer h.mu.Unlock()
	if !replica {
		h.requested = 0
	}
	e := Event{Action: Repair, Automatic: true, Cause: s.cause()}
	switch {
	case m.running != nil:
		if h.requested == 0 && (!s.autoRepair || s.differs && m.running.Action == Repair) {
			m.running.cancel()
		}
		return
	case h.requested > 0:
		state, e.Automatic, e.Cause = StateFetching, false, "requested by an operator"
	case state == StateHandingOver:
		e.Action = Handover
	case state != StateFetching:
		h.recovery = Recovery{State: state, Reason: reason}
		// The backoff outlasts an intermittent fault, but does not delay an operator's next request.
		if m.failed != nil && (!m.failed.Automatic || time.Since(m.retryAt) > handoverWindow) {
			m.failed = nil
		}
		return
	}
	if m.failed == nil || m.failed.Action != e.Action || m.failed.Automatic != e.Automatic {
		m.failed, m.failures, m.retryAt = nil, 0, time.Time{}
	}
	due := !time.Now().Before(m.retryAt)
	h.recovery = Recovery{State: state}
	// A postponed attempt repeats constantly, and must not look like progress.
	if m.failed != nil && (!due || m.failed.postponed()) {
		h.recovery = Recovery{State: StateWaiting, Reason: m.failed.Error}
	}
	if due {
		m.start(ctx, e)
	}
}

// resolveHandover records the undecided handover as a success if its replica has become the primary.
func (m *monitor) resolveHandover(s *situation) {
	if m.undecided == nil || m.running != nil || s.primary() == nil {
		return
	}
	e := *m.undecided
	m.undecided = nil
	if address(s.primary()) == e.Peer && recent(e.Time, handoverWindow) {
		e.Time, e.Duration, e.Error = time.Now(), e.Duration+time.Since(e.Time), ""
		m.h.recordEvent(e)
	}
}

// observe returns the current situation, and publishes the node's health.
func (m *monitor) observe() *situation {
	h := m.h
	s := &situation{condition: h.condition(), autoRepair: h.o.Config.AutoRepair(), acks: h.o.Config.ReplicationAcks()}
	if s.unwritable != nil {
		if !recent(m.unwritableAt, writableAfter) {
			m.unwritableSince = time.Now()
		}
		s.unwritableSince, m.unwritableAt = m.unwritableSince, time.Now()
	}
	if h.o.Shard == nil {
		return s
	}
	h.o.Shard.SetStorage(s.storage())
	s.self, s.others = h.o.Shard.Members()
	s.stranded = len(s.files) > 0 && h.o.Replication.ReplicasStranded()
	s.differs, s.noIntactCopy = h.Differs(), m.failed != nil && errors.Is(m.failed.err, replication.ErrNoIntactCopy)
	h.locked(func() { s.handedOver, s.repaired = h.record.HandedOver, h.record.Repaired[0] })
	return s
}

// Differs reports whether the node's data is known to differ from another member's.
func (h *Healer) Differs() bool { return !h.DifferentSlots().empty() }

// DifferentSlots returns the slots in which it differs.
func (h *Healer) DifferentSlots() (slots Slots) {
	h.locked(func() { slots = h.owned(h.record.Differences.slots()) })
	return slots
}

func (m *monitor) start(ctx context.Context, e Event) {
	ctx, cancel := context.WithCancel(ctx)
	a, act := &attempt{Event: e, cancel: cancel, done: make(chan struct{})}, m.h.repair
	if e.Action == Handover {
		act = m.h.handOver
	}
	m.running = a
	previous := m.failed
	go func() {
		defer wake.Notify(m.h.wakeMonitor)
		defer close(a.done)
		defer cancel()
		began := time.Now()
		a.Peer, a.err = act(ctx, e)
		a.Time, a.Duration = time.Now(), time.Since(began)
		if a.err == nil {
			return
		}
		if a.Error = a.err.Error(); !errors.Is(a.err, errNoLink) && (previous == nil || previous.Error != a.Error) {
			m.h.o.Logger.Warn("repair: the attempt failed; keeping the current data", "action", e.Action, "cause", e.Cause, "err", a.err)
		}
	}()
}

// finish records the result of the running attempt.
func (m *monitor) finish() {
	a := m.running
	m.running, m.failed = nil, nil
	if a.postponed() {
		m.failed, m.retryAt = a, time.Now().Add(monitorPeriod)
		return
	}
	if a.err != nil {
		m.failed, m.retryAt = a, time.Now().Add(retryDelay(&a.Event, m.failures))
		m.failures++
	}
	if a.err == nil {
		m.undecided = nil
	} else if a.Action == Handover && a.Peer != "" {
		m.undecided = &a.Event
	}
	m.h.recordEvent(a.Event)
}

// recordEvent updates the history, the counters and the rate limits.
func (h *Healer) recordEvent(e Event) {
	h.update(func(r *record) {
		r.add(e)
		switch {
		case e.Action == Handover && e.Error == "":
			h.counters.Handovers++
			r.HandedOver = e.Time
		case e.Action == Repair && e.Error != "":
			h.counters.FailedRepairs++
			h.requested = max(0, h.requested-1)
		case e.Action == Repair:
			h.counters.Repairs++
			h.requested, r.Differences = 0, nil
			if e.Automatic {
				r.Repaired = [maxRepairs]time.Time(append(r.Repaired[1:], e.Time))
			}
		}
	})
}

func (h *Healer) handOver(ctx context.Context, e Event) (peer string, err error) {
	to, err := h.o.Shard.HandOverForStorage(ctx)
	if to != nil {
		peer = address(to)
	}
	if err == nil {
		h.o.Logger.Warn("repair: handed over to a replica because of a disk fault", "to", peer, "cause", e.Cause)
	}
	return peer, err
}

func (h *Healer) repair(ctx context.Context, e Event) (peer string, err error) {
	link := h.o.Replication.Status().Link
	if link == nil {
		return "", errNoLink
	}
	peer = net.JoinHostPort(link.Host, strconv.Itoa(link.Port))
	started := sync.OnceFunc(func() { notice.Log(h.o.Logger, "repair: fetching a new copy", "primary", peer, "cause", e.Cause) })
	repair := h.o.Replication.Repair
	if e.Automatic {
		if _, others := h.o.Shard.Members(); !canAcknowledge(others, h.o.Config.ReplicationAcks()) {
			repair = h.o.Replication.RepairWhileStreaming
		}
	}
	err = repair(ctx, func(done, total int64) {
		started()
		h.locked(func() { h.recovery = Recovery{State: StateFetching, Progress: Progress{done, total}} })
	})
	if err == nil {
		notice.Log(h.o.Logger, "repair: replaced the store with a verified copy", "primary", peer)
	}
	return peer, err
}

func address(n *cluster.Node) string {
	return net.JoinHostPort(n.IP, strconv.Itoa(cmp.Or(n.Port, n.TLSPort)))
}
