package durability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// ScrubStatus is a reply to CAIRN.SCRUB STATUS.
type ScrubStatus struct{ wire.Value }

// ReadScrubStatus returns the status of the node at addr.
func ReadScrubStatus(c lincheck.Cluster, addr string) (ScrubStatus, error) {
	v, err := c.Query(addr, "CAIRN.SCRUB", "STATUS")
	return ScrubStatus{v}, err
}

// Idle reports whether no pass is running.
func (s ScrubStatus) Idle() bool { return s.Field("state").Text == "idle" }

// Complete reports whether the last pass has ended without skipping anything.
func (s ScrubStatus) Complete() bool {
	return s.Idle() && s.Field("last-error").Text == "" && s.Field("uncompared-slots").Int() == 0
}

// CorruptFiles returns the files that the node knows to be corrupt.
func (s ScrubStatus) CorruptFiles() []string { return s.Field("corrupt-files").Strings() }

// RepairState returns none, waiting, handing-over, fetching or manual.
func (s ScrubStatus) RepairState() string { return s.Field("repair-state").Text }

// Intact reports whether the node knows of no damage, and has nothing left to repair.
func (s ScrubStatus) Intact() bool { return len(s.CorruptFiles()) == 0 && s.RepairState() == "none" }

// NeedsOperator reports whether the node will not repair itself, or not before a limit expires.
func (s ScrubStatus) NeedsOperator() bool {
	reason := s.Field("repair-reason").Text
	return s.RepairState() == "manual" || s.RepairState() == "waiting" && strings.Contains(reason, "already handed over")
}

// Succeeded counts the successful entries of the history with an action, handover or repair, that
// are no older than since.
func (s ScrubStatus) Succeeded(action string, since time.Time) (n int) {
	for _, e := range s.Field("history").Elems {
		if e.Field("action").Text == action && e.Field("error").Text == "" && e.Field("time-ms").Int() >= since.UnixMilli() {
			n++
		}
	}
	return n
}

// Slots expands a field that lists slot ranges.
func (s ScrubStatus) Slots(field string) (slots []uint16) {
	return slices.Collect(lincheck.NodeInfo{Slots: s.Field(field).Strings()}.EachSlot)
}

func startScrub(c lincheck.Cluster, addr string) error {
	_, err := c.Query(addr, "CAIRN.SCRUB", "START", "BANDWIDTH", "0")
	return err
}

// Scrub runs a pass on the node at addr, and returns the status at its end.
func Scrub(ctx context.Context, c lincheck.Cluster, addr string) (s ScrubStatus, err error) {
	if err := startScrub(c, addr); err != nil {
		return s, err
	}
	err = poll.Retry(ctx, repairTimeout, func() (err error) {
		if s, err = ReadScrubStatus(c, addr); err == nil && !s.Idle() {
			return fmt.Errorf("the scrub of %s has not ended: %v", addr, s)
		}
		return err
	})
	return s, err
}

// ScrubClean runs a pass, and returns an error unless it is complete and finds nothing.
func ScrubClean(ctx context.Context, c lincheck.Cluster, addr string) error {
	s, err := Scrub(ctx, c, addr)
	if err == nil && (!s.Complete() || !s.Intact() || len(s.Slots("different-slots")) > 0) {
		return fmt.Errorf("the scrub of %s is not clean: %v", addr, s)
	}
	return err
}

// ErrNeedsOperator reports that a node has left its repair to the operator.
var ErrNeedsOperator = errors.New("the node needs an operator")

// AwaitRepair scrubs a node that may be damaged, and waits until it has repaired itself. It returns
// ErrNeedsOperator if the node keeps reporting that it will not.
func AwaitRepair(ctx context.Context, c lincheck.Cluster, addr string) error {
	for began, blocked := time.Now(), time.Now(); ; {
		s, err := ReadScrubStatus(c, addr)
		if err == nil && s.Intact() {
			if s, err = Scrub(ctx, c, addr); err == nil && s.Intact() {
				return nil
			}
		}
		switch {
		case !s.NeedsOperator():
			blocked = time.Now()
		case time.Since(blocked) > failoverTime:
			return fmt.Errorf("%w: %s", ErrNeedsOperator, s.Field("repair-reason").Text)
		}
		if time.Since(began) > selfRepairTimeout || wake.Sleep(ctx, repairInterval) != nil {
			return errors.Join(fmt.Errorf("%s has not repaired itself in %v: %v", addr, selfRepairTimeout, s), err)
		}
	}
}

// selfRepairTimeout leaves a node time to retry an attempt that a fault has interrupted.
const selfRepairTimeout = 3 * time.Minute

// Scrubber starts scrubs at random times, and checks that they report no false difference between
// a primary and its replicas. Its methods are safe for concurrent use.
type Scrubber struct {
	Cluster lincheck.Cluster
	// Interval is the mean time between two requests to a node. The default is a few seconds.
	Interval time.Duration

	passes, comparisons, falseReports atomic.Int64

	mu      sync.Mutex
	planted []uint16
	err     error
}

// Begin scrubs every node until stop is called.
func (s *Scrubber) Begin(ctx context.Context, _ bool) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for m := range s.Cluster.Addrs() {
		wg.Go(func() { s.run(ctx, m) })
	}
	return func() error { cancel(); wg.Wait(); return s.Err() }
}

func (s *Scrubber) run(ctx context.Context, m int) {
	var comparing time.Time // the start of the last pass, if the node had replicas then
	for wake.Sleep(ctx, rand.N(2*cmp.Or(s.Interval, failoverTime))) == nil {
		addr := s.Cluster.Addrs()[m]
		status, err := s.Inspect(addr)
		if err != nil || !status.Idle() {
			continue
		}
		info, _ := s.Cluster.Query(addr, "INFO", "replication") // a failure only lowers the count
		replicas, _ := strconv.Atoi(wire.Fields(info.Text)["connected_slaves"])
		if replicas > 0 && !comparing.IsZero() && status.Complete() && status.Field("last-completed-ms").Int() >= comparing.UnixMilli() {
			s.comparisons.Add(1)
		}
		comparing = time.Time{}
		if now := time.Now(); startScrub(s.Cluster, addr) == nil {
			if s.passes.Add(1); replicas > 0 {
				comparing = now
			}
		}
	}
}

// Inspect reads a node's status, and records any false difference in it for Err.
func (s *Scrubber) Inspect(addr string) (ScrubStatus, error) {
	s.mu.Lock()
	before := s.planted
	s.mu.Unlock()
	status, err := ReadScrubStatus(s.Cluster, addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, slot := range status.Slots("different-slots") {
		if !slices.Contains(before, slot) && !slices.Contains(s.planted, slot) {
			if s.falseReports.Add(1) == 1 {
				s.err = fmt.Errorf("%s reports a difference in slot %d, where none was planted: %v", addr, slot, status)
			}
			break
		}
	}
	return status, err
}

// SetPlanted sets the slots in which a difference is expected.
func (s *Scrubber) SetPlanted(slots []uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.planted = slots
}

// Err returns the first report of a false difference.
func (s *Scrubber) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Verify runs a clean pass on each of the members of a healthy cluster. It repeats a pass that
// is incomplete, but a repetition cannot hide a false difference.
func (s *Scrubber) Verify(ctx context.Context, round *Report) error {
	for _, addr := range round.Members {
		err := poll.Retry(ctx, repairTimeout, func() error {
			if _, err := s.Inspect(addr); err != nil || s.Err() != nil {
				return err
			}
			return ScrubClean(ctx, s.Cluster, addr)
		})
		if err = errors.Join(s.Err(), err); err != nil {
			return err
		}
	}
	return nil
}

// String summarizes the scrubs that Begin has requested.
func (s *Scrubber) String() string {
	return fmt.Sprintf("%d scrubs started, %d comparisons of a whole shard completed, %d false differences",
		s.passes.Load(), s.comparisons.Load(), s.falseReports.Load())
}
