package compare

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	batchKeys = 500
	// maxSweeps bounds how often slots are scanned again because they moved.
	maxSweeps = 10
)

// batch is a unit of work: keys of one database.
type batch struct {
	db   int
	keys []string
	// extraOnly marks keys from the target's scan. They need a comparison only if the source lacks
	// them, because the source's scan covers all others.
	extraOnly bool
}

// enumerator sends the selected keys of one side to the workers.
type enumerator struct {
	*comparison
	client  *client
	batches chan<- batch
}

func (c *comparison) enumerate(ctx context.Context, s *side, batches chan<- batch) error {
	e := &enumerator{comparison: c, client: newClient(ctx, s), batches: batches}
	defer e.client.close()
	if c.opts.Sample > 0 {
		if sampled, err := e.sample(); sampled || err != nil {
			return err
		}
	}
	pending := new(slotSet)
	for slot := range pending {
		pending[slot] = true
	}
	for range maxSweeps {
		if err := e.sweep(pending); err != nil || *pending == (slotSet{}) {
			return err
		}
	}
	return fmt.Errorf("%s: slots were still moving between nodes after %d scans", s.role, maxSweeps)
}

// enumerateNamed sends Options.Keys for each database in which either side has keys.
func (c *comparison) enumerateNamed(ctx context.Context, batches chan<- batch) error {
	e := &enumerator{comparison: c, client: newClient(ctx, c.source), batches: batches}
	defer e.client.close()
	target := newClient(ctx, c.target)
	defer target.close()
	used := map[int]int64{}
	for _, client := range []*client{e.client, target} {
		for _, addr := range client.layout.Load().nodes {
			counts, err := client.keyCounts(addr)
			if err != nil {
				return err
			}
			maps.Copy(used, counts)
		}
	}
	for db := range used {
		if err := e.send(db, c.opts.Keys); err != nil {
			return err
		}
	}
	return nil
}

// sweep scans the pending slots, and removes those from the set that it has covered completely.
//
// A key that migrates could be missed if its new node were scanned before its old one. Therefore
// the owners are scanned first and the importing nodes afterwards, and a slot whose owner changed
// meanwhile stays pending.
func (e *enumerator) sweep(pending *slotSet) error {
	before, err := e.client.refresh()
	if err != nil {
		return err
	}
	for _, addr := range before.nodes {
		var owned slotSet
		for slot := range owned {
			owned[slot] = pending[slot] && before.owner(slot) == addr
		}
		if err := e.scanNode(addr, &owned); err != nil {
			return err
		}
	}
	if !before.cluster {
		*pending = slotSet{}
		return nil
	}

	importers, err := e.client.importers(before)
	if err != nil {
		return err
	}
	for addr, slots := range importers {
		if err := e.scanNode(addr, slots); err != nil {
			return err
		}
	}
	// Each owner is asked about its own slots, because other nodes learn of a move later.
	for _, addr := range before.nodes {
		after, err := e.client.layoutAt(addr)
		if err != nil {
			return err
		}
		for slot := range keys.Slots {
			if before.owner(slot) == addr && after.owner(slot) == addr {
				pending[slot] = false
			}
		}
	}
	if *pending != (slotSet{}) {
		return wake.Sleep(e.client.ctx, sweepInterval)
	}
	return nil
}

// scanNode sends a node's keys in the given slots, of all databases.
func (e *enumerator) scanNode(addr string, slots *slotSet) error {
	if *slots == (slotSet{}) {
		return nil
	}
	counts, err := e.client.keyCounts(addr)
	if err != nil {
		return err
	}
	for _, db := range slices.Sorted(maps.Keys(counts)) {
		if err := e.scan(addr, db, slots, math.MaxInt); err != nil {
			return err
		}
	}
	return nil
}

// scan sends up to limit matching keys of one database of a node. A nil set selects all slots.
func (e *enumerator) scan(addr string, db int, slots *slotSet, limit int) error {
	cn, err := e.client.conn(addr, db)
	if err != nil {
		return err
	}
	side, scope := &e.client.keys, &e.opts.Scope
	first, last := side.Cursors(cn.Conn.Conn)
	args := []string{"SCAN", itoa(first), "COUNT", strconv.Itoa(batchKeys)}
	switch {
	case len(scope.Match) != 1:
	case e.client.side == e.source:
		args = append(args, "MATCH", scope.SourceNamespace.Key(scope.Match[0]))
	case len(scope.Renames) == 0:
		args = append(args, "MATCH", scope.Namespace.Key(scope.Match[0]))
	}
	for {
		v, err := e.client.must(addr, db, args...)
		if err != nil {
			return err
		}
		if len(v.Elems) != 2 {
			return e.client.failure(addr, errors.New("SCAN: unexpected reply"))
		}
		found := slices.DeleteFunc(side.Names(v.Elems[1].Strings()), func(name string) bool {
			return slots != nil && !slots[slotOf(side.Key(name))]
		})
		found = found[:min(len(found), limit)]
		limit -= len(found)
		if err := e.send(db, found); err != nil {
			return err
		}
		if args[1] = v.Elems[0].Text; args[1] == "0" || v.Elems[0].Int() > last || limit == 0 {
			return nil
		}
	}
}

func (e *enumerator) send(db int, found []string) error {
	for chunk := range slices.Chunk(found, batchKeys) {
		select {
		case e.batches <- batch{db: db, keys: chunk, extraOnly: e.client.side == e.target}:
		case <-e.client.ctx.Done():
			return context.Cause(e.client.ctx)
		}
	}
	return nil
}

// sample sends some keys of every database of every node, in proportion to its size. If the side
// has no more keys than the sample, it sends nothing and returns false.
func (e *enumerator) sample() (sampled bool, err error) {
	nodes := e.client.layout.Load().nodes
	counts := make([]map[int]int64, len(nodes))
	var total int64
	for i, addr := range nodes {
		if counts[i], err = e.client.keyCounts(addr); err != nil {
			return false, err
		}
		for _, n := range counts[i] {
			total += n
		}
	}
	if total <= int64(e.opts.Sample) {
		return false, nil
	}
	e.markSampled()
	for i, addr := range nodes {
		for db, n := range counts[i] {
			quota := 1 + int(float64(e.opts.Sample-1)*float64(n)/float64(total))
			switch {
			case e.client.keys.Prefix() != "": // the counts include the keys without it
				err = e.scan(addr, db, nil, e.opts.Sample)
			// RANDOMKEY cannot filter, and returns many duplicates if the sample is a large share
			// of the keys.
			case !e.opts.Scope.IsZero() || int64(quota) > n/4:
				err = e.scan(addr, db, nil, quota)
			default:
				err = e.randomKeys(addr, db, quota)
			}
			if err != nil {
				return true, err
			}
		}
	}
	return true, nil
}

func (e *enumerator) randomKeys(addr string, db, quota int) error {
	cn, err := e.client.conn(addr, db)
	if err != nil {
		return err
	}
	for ; quota > 0; quota -= batchKeys {
		requests := make([]*request, min(quota, batchKeys))
		for i := range requests {
			requests[i] = &request{args: []string{"RANDOMKEY"}}
		}
		if err := cn.pipeline(requests); err != nil {
			return e.client.failure(addr, err)
		}
		var found []string
		for _, r := range requests {
			if r.reply.IsError() {
				return e.client.failure(addr, replyError("RANDOMKEY", r.reply))
			}
			if !r.reply.Null {
				found = append(found, r.reply.Text)
			}
		}
		slices.Sort(found)
		if err := e.send(db, slices.Compact(found)); err != nil {
			return err
		}
	}
	return nil
}
