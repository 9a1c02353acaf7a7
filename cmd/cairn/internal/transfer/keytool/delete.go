package keytool

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// ErrEmptyPattern is returned by Delete, for which an empty pattern does not mean all keys.
var ErrEmptyPattern = errors.New("the pattern is empty")

const (
	// unlinkKeys limits the keys of one pipeline, and so the delay for other clients.
	unlinkKeys = 256
	// maxPasses limits how often slots are repeated in a cluster that keeps changing.
	maxPasses = 10
	// replyGrace is how long a deletion that has been stopped waits for outstanding replies.
	replyGrace = 5 * time.Second
)

// Deleted is the result of Delete. A request whose reply was lost is missing from the counts, and a
// key that a failover brought back is counted twice.
type Deleted struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"`
	// Denied is the number of matching keys that remain because the user may not delete them.
	Denied int64 `json:"denied"`
}

// deletion is the state of Delete.
//
// The nodes find the keys, and UNLINK deletes them, so that permissions, migrations, replication
// and notifications apply as for any client. A failover or a crash can undo acknowledged deletes.
// The deletion therefore records, for each slot, the history IDs of the nodes that served it. A
// history ID changes with a restart, a failover or SWAPDB. A slot is repeated unless all of its IDs
// are still current at the end.
type deletion struct {
	client *Client
	db     int
	limit  nodeLimit

	mu        sync.Mutex
	result    Deleted
	histories map[string]*slotSet
	rerouted  slotSet // slots with deletes that ran in an unknown history
}

// Delete deletes the matching keys. If it returns no error, all keys that matched when it started
// are gone, except for Deleted.Denied. Keys that are created meanwhile may remain. With an error,
// it returns the counts so far.
func (c *Client) Delete(ctx context.Context, s Selection) (Deleted, error) {
	if s.Match == "" {
		return Deleted{}, ErrEmptyPattern
	}
	n, err := c.keyspaceStats(ctx, s.DB)
	if err != nil {
		return Deleted{}, err
	}
	end := remote.Audit{
		Dial: c.dial, Pool: &c.pool, Nodes: func(context.Context) []string { return c.primariesOf(slotsOf(s.Match)) },
		Operation: "keys|delete", DB: s.DB, Names: []string{s.Match},
	}.Start(ctx)
	deleted, err := c.deleteMatching(ctx, s, n)
	end(err == nil && deleted.Denied == 0)
	return deleted, err
}

func (c *Client) primariesOf(slots *slotSet) (nodes []string) {
	for slot, affected := range slots {
		if node := c.primaryOf(uint16(slot)); affected && node != "" && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (c *Client) deleteMatching(ctx context.Context, s Selection, n keyspaceStats) (Deleted, error) {
	d := &deletion{client: c, db: s.DB, limit: nodeLimit{rate: s.DeleteRate}, histories: map[string]*slotSet{}}
	w, slots := c.newWalker(s, "SCAN", "DELETABLE"), slotsOf(s.Match)
	w.total = n.within(slots).keys
	for pass := range maxPasses {
		err := w.walk(ctx, slots, func(ctx context.Context, covered span, replies []reply) error {
			found, denied := batches(replies)
			if pass > 0 {
				denied = 0
			}
			d.record(covered, replies, denied)
			return d.unlinkAll(ctx, found)
		})
		if err != nil {
			return d.result, err
		}
		unconfirmed := d.awaitDurable(ctx) // a node that has failed causes another pass
		if n, err = c.keyspaceStats(ctx, s.DB); err != nil {
			return d.result, err
		}
		if slots = d.takeUnverified(n.histories); !slices.Contains(slots[:], true) {
			return d.result, unconfirmed
		}
	}
	return d.result, fmt.Errorf("cannot verify the deletion: primaries or slots changed during each of %d passes", maxPasses)
}

func (d *deletion) record(covered span, replies []reply, denied int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.result.Denied += denied
	for _, r := range replies {
		history := r.Field("history").Text
		if d.histories[history] == nil {
			d.histories[history] = new(slotSet)
		}
		set := d.histories[history]
		for slot := slotOf(covered.from); slot <= slotOf(covered.to-1); slot++ {
			set[slot] = true
		}
	}
}

// takeUnverified returns the slots that must be repeated, given the current histories.
func (d *deletion) takeUnverified(current map[string]bool) *slotSet {
	repeat := d.rerouted
	d.rerouted = slotSet{}
	for history, set := range d.histories {
		if current[history] {
			continue
		}
		for slot, served := range set {
			repeat[slot] = repeat[slot] || served
		}
		delete(d.histories, history)
	}
	return &repeat
}

func (d *deletion) unlinkAll(ctx context.Context, found []Batch) error {
	for _, b := range found {
		for chunk := range slices.Chunk(b.Keys, int(d.limit.batch(unlinkKeys))) {
			if err := d.unlink(ctx, b.Node, chunk); err != nil {
				return err
			}
			if err := d.limit.wait(ctx, b.Node, len(chunk)); err != nil {
				return err
			}
		}
	}
	return nil
}

// unlink deletes keys that a node has listed, with one command for each slot.
func (d *deletion) unlink(ctx context.Context, node string, found []Key) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	inFlight, release := withGrace(ctx)
	defer release()
	groups := groupBySlot(found)
	replies := make([]wire.Value, len(groups))
	// Groups that fail for any reason are repeated below, which reports a permanent error.
	_ = d.client.use(inFlight, node, d.db, func(cn *remote.Conn) (err error) {
		for _, group := range groups {
			args := []string{"UNLINK"}
			for _, k := range group {
				args = append(args, k.Name)
			}
			if err := cn.Send(args...); err != nil {
				return err
			}
		}
		err = cn.Flush()
		for i := 0; i < len(groups) && err == nil; i++ {
			replies[i], err = cn.Receive()
		}
		return err
	})
	var failed []Key
	for i, group := range groups {
		if replies[i].Kind == ':' {
			d.count(group, replies[i].Int())
		} else {
			failed = append(failed, group...)
		}
	}
	// During a key-by-key migration, the keys of one slot may be on two nodes.
	for _, k := range failed {
		if err := ctx.Err(); err != nil {
			return err
		}
		d.mu.Lock()
		d.rerouted[keys.Slot([]byte(k.Name))] = true
		d.mu.Unlock()
		v, err := d.client.Do(inFlight, d.db, k.Name, "UNLINK", k.Name)
		if err != nil {
			return err
		}
		d.count([]Key{k}, v.Int())
	}
	return nil
}

// withGrace returns a context that ends replyGrace after ctx. Deletes that have been sent take
// effect even after an interrupt or a failure on another node, so their replies must be counted.
func withGrace(ctx context.Context) (inFlight context.Context, release func()) {
	inFlight, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		_ = wake.Sleep(inFlight, replyGrace) // release ends it early
		cancel()
	})
	return inFlight, func() {
		stop()
		cancel()
	}
}

// groupBySlot splits keys, which are in slot order, at each change of slot.
func groupBySlot(found []Key) (groups [][]Key) {
	start := 0
	for i := range found {
		if i+1 == len(found) || keys.Slot([]byte(found[i+1].Name)) != keys.Slot([]byte(found[i].Name)) {
			groups = append(groups, found[start:i+1])
			start = i + 1
		}
	}
	return groups
}

// count records that n keys of a group existed and were deleted.
func (d *deletion) count(group []Key, n int64) {
	bytes := int64(0)
	for _, k := range group {
		bytes += k.Bytes
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.result.Keys += n
	d.result.Bytes += bytes * n / int64(len(group))
}

// awaitDurable waits until the in-sync replicas have the deletes, so that a later failover does not
// undo them.
func (d *deletion) awaitDurable(ctx context.Context) error {
	for _, s := range d.client.shards() {
		if err := d.client.use(ctx, s.Primary, d.db, func(cn *remote.Conn) error { return remote.AwaitDurable(cn.Conn) }); err != nil {
			return fmt.Errorf("a failover could undo the deletes: %w; run the command again", err)
		}
	}
	return nil
}
