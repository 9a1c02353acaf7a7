package durability

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// The violations that a Ledger reports. The last three are those of the first three promises.
var (
	ErrLost          = errors.New("a confirmed write is lost")
	ErrNeedlessLoss  = errors.New("an acknowledged write is lost, although no fault allows that")
	ErrUnboundedLoss = errors.New("an automatic failover has lost old writes")
	ErrSilentLoss    = errors.New("a discarded write was not saved")
)

// ack is an acknowledged write.
type ack struct {
	key      string
	version  version
	sent, at time.Time // the node released the reply between these times
	by       int       // the machine
	fate     fate
	// missed is set if a later read has returned the previous version.
	missed bool
}

type fate int

const (
	// undecided remains if the key has expired, and so looks the same with and without the write.
	undecided fate = iota
	survived
	lost
)

func (a *ack) String() string {
	return fmt.Sprintf("%s (slot %d) = %v, acknowledged by node%d at %s", a.key, slotOf(a.key), a.version, a.by, clock(a.at))
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05.000") }

// checkLossless checks the first promise.
func checkLossless(acks []*ack, round *Report) error {
	missing := slices.DeleteFunc(slices.Clone(acks), func(a *ack) bool { return a.fate != lost && !a.missed })
	if round.Lossless && len(missing) > 0 {
		return fmt.Errorf("%w: %v, and %d more", ErrNeedlessLoss, missing[0], len(missing)-1)
	}
	return nil
}

// checkBounded checks the second promise. A failover loses the tail of a primary's writes, which
// must all have been acknowledged within maxLoss of the first.
func checkBounded(acks []*ack, round *Report) error {
	tails := make(map[int]*ack) // the first lost write, by machine
	owners := make(map[uint16]int)
	for _, a := range acks {
		if owner, ok := owners[slotOf(a.key)]; ok && owner != a.by {
			delete(tails, owner) // whatever it loses next belongs to another failover
		}
		owners[slotOf(a.key)] = a.by
		switch first := tails[a.by]; {
		case a.fate == undecided || round.forced[a.by] || round.wasDestroyed(a):
		case a.fate == survived:
			delete(tails, a.by)
		case first == nil:
			tails[a.by] = a
		case round.maxLoss > 0 && a.sent.Sub(first.at) > round.maxLoss:
			return fmt.Errorf("%w: more than %v, from %v to %v", ErrUnboundedLoss, round.maxLoss, first, a)
		}
	}
	return nil
}

// wasDestroyed reports whether a fault, and not a failover, has removed a write's only copy.
func (r *Report) wasDestroyed(a *ack) bool { return slices.ContainsFunc(r.destroyed, a.within) }

func (a *ack) within(e erasure) bool {
	return e.machine == a.by && a.at.After(e.from) && a.at.Before(e.to)
}
