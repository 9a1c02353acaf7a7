package lincheck

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Without replica acknowledgements, a failover may lose the most recent acknowledged writes. This
// file checks the guarantees that remain. Reads return only values that were written. While a slot
// stays with one primary, only that primary acknowledges operations, and the history is
// linearizable from an arbitrary initial state.

// tenure is a period during which a slot is known to have stayed with one primary.
type tenure struct {
	address  string
	epoch    uint64    // Raft group epoch when first observed
	from, to time.Time // to is zero for the current tenure
}

// OwnerTracker polls all nodes for the slot owners. It trusts the node with the highest Raft group
// epoch.
type OwnerTracker struct {
	Cluster Cluster

	mu      sync.Mutex
	newest  uint64
	tenures [slotmap.Slots][]tenure
}

const (
	trackerInterval = 100 * time.Millisecond
	// trackerLag is the maximum delay between a grant and its first observation.
	trackerLag = 4 * time.Second
)

// Run polls until ctx is done.
func (w *OwnerTracker) Run(ctx context.Context) {
	for ctx.Err() == nil {
		for _, address := range w.Cluster.Addrs() {
			epoch, err := w.groupEpoch(address)
			if err != nil {
				continue
			}
			v, err := w.Cluster.QueryWithin(address, 200*time.Millisecond, "CLUSTER", "NODES")
			if err == nil {
				w.observe(ParseNodes(v.Text), epoch, time.Now())
			}
		}
		_ = wake.Sleep(ctx, trackerInterval)
	}
}

func (w *OwnerTracker) groupEpoch(address string) (uint64, error) {
	v, err := w.Cluster.QueryWithin(address, 200*time.Millisecond, "CLUSTER", "INFO")
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(wire.Fields(v.Text)["cluster_group_epoch"], 10, 64)
}

// observe records one node's view, which is at least as recent as epoch. A change of owner ends the
// previous tenure.
func (w *OwnerTracker) observe(table []NodeInfo, epoch uint64, at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if epoch < w.newest {
		return
	}
	w.newest = epoch
	for _, o := range table {
		for s := range o.EachSlot {
			w.tenures[s] = appendTenure(w.tenures[s], tenure{address: o.Address, epoch: epoch, from: at})
		}
	}
}

// appendTenure appends next if the owner has changed. A view that briefly lags its epoch produces
// tenures that end before they start, which are harmless.
func appendTenure(known []tenure, next tenure) []tenure {
	if n := len(known); n > 0 {
		if known[n-1].address == next.address {
			return known
		}
		known[n-1].to = next.from.Add(-trackerLag)
	}
	return append(known, next)
}

// tenuresOf returns a slot's tenures.
func (w *OwnerTracker) tenuresOf(slot uint16) []tenure {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.tenures[slot])
}

// Check checks an object's history against the guarantees that hold without replica
// acknowledgements. It returns a description of the violation, or "" if there is none.
func (w *OwnerTracker) Check(o *Object) string { return o.checkWeakly(w.tenuresOf(o.Slot()), o.epoch) }

// checkWeakly checks an object's history against the guarantees above. It returns a description of
// the violation, or "" if there is none.
func (o *Object) checkWeakly(tenures []tenure, epoch time.Time) string {
	history := o.prunedHistory()
	if err := o.checkUnwritten(history); err != "" {
		return err
	}
	for _, t := range tenures {
		from, to := int64(t.from.Sub(epoch)), int64(math.MaxInt64)
		if !t.to.IsZero() {
			to = int64(t.to.Sub(epoch))
		}
		if to < from {
			continue
		}
		var during []porcupine.Operation
		for _, p := range history {
			known := p.Output.(observed).known
			switch {
			case p.Call > to || p.Return < from:
				continue
			// The operation may have taken effect before the tenure, in it, or after it.
			case known && (p.Call < from || p.Return > to):
				if p.Input.(operation).reads() {
					continue
				}
				p.Call, p.Return, p.Output = max(p.Call, from), math.MaxInt64, observed{}
			case known && p.Metadata != t.address:
				return fmt.Sprintf("%s acknowledged at %s, during the tenure of %s (epoch %d)", p.Metadata, seconds(p.Return), t.address, t.epoch)
			}
			during = append(during, p)
		}
		if check(o.kind, state{indeterminate: true}, during, maxSteps) == porcupine.Illegal {
			return fmt.Sprintf("not linearizable between %s and %s, while %s was the primary (epoch %d)", seconds(from), seconds(to), t.address, t.epoch)
		}
	}
	return ""
}

// checkUnwritten returns an error message if a read returned a value that had not been written yet.
func (o *Object) checkUnwritten(history []porcupine.Operation) string {
	for _, r := range history {
		if r.Input.(operation).action != read {
			continue
		}
		text, increments := r.Output.(observed).text, 0
		written := map[string]bool{"": true}
		for _, p := range history {
			if op := p.Input.(operation); (op.action == write || op.action == partial) && p.Call <= r.Return {
				written[op.value] = true
				if op.action == write || o.kind == hash && op.action == partial {
					increments++
				}
			}
		}
		if !o.possible(text, written, increments) {
			return fmt.Sprintf("%q was read at %s but never written", text, seconds(r.Return))
		}
	}
	return ""
}

func (o *Object) possible(text string, written map[string]bool, increments int) bool {
	if o.kind.collection() {
		return o.possibleCollection(text, written, increments)
	}
	switch {
	case o.kind == register:
		return written[text]
	case o.kind.counts():
		n, err := strconv.Atoi(text)
		return text == "" || err == nil && n <= increments
	case o.kind == list:
		seen := make(map[string]bool)
		for token := range strings.SplitAfterSeq(text, ";") {
			if !written[token] || token != "" && seen[token] {
				return false
			}
			seen[token] = true
		}
		return true
	default:
		f := strings.SplitN(text, ",", 3)
		n, _ := strconv.Atoi(f[2])
		return written[f[0]] && written[f[1]] && n <= increments
	}
}
