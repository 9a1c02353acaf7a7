package server

import (
	"bytes"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// If a request's records are not in memory, their disk reads are issued as one batch, together with
// those of the following requests in the pipeline. Meanwhile an event loop serves other
// connections, and a worker waits without holding locks.

const (
	// requestsAhead bounds the requests that are examined, and keysAhead the keys that a loop
	// fetches for one connection at a time.
	requestsAhead = 256
	keysAhead     = 1024
	// maxFetchBacklog is the number of unfinished fetches at which a loop stops looking ahead and
	// leaves requests for several keys to the workers. That bounds the memory of the fetches, and
	// keeps records from being evicted before their requests run.
	maxFetchBacklog = 8192
	// maxElementName limits the name length of the fields and members that are fetched, and thus
	// the size of executor.element.
	maxElementName = 1 << 10
)

// diskRead identifies a disk read that a request may need. The values are in the order in which a
// request needs the reads.
type diskRead uint8

const (
	noRead diskRead = iota
	recordRead
	elementRead
	// probedRead is the first round of reads requested by command.Command.Probe. Each later round
	// depends on the results of the previous one.
	probedRead
	lastProbedRead = probedRead + 15
)

// subKey identifies an element of a collection.
type subKey struct {
	slot uint16
	id   uint64
	sub  []byte
	skip keys.Skip
}

// locateElement sets x.element to the only sub-key that a request reads, and reports whether there
// is one and its collection's record is in memory. The key's slot must be locked.
func (x *executor) locateElement(key engine.Key, cmd *command.Command, args [][]byte) bool {
	element, ok := cmd.Element(args)
	if !ok || len(element) > maxElementName {
		return false
	}
	rec, ok := x.txn.CachedCollection(key)
	if !ok || cmd.Flags&command.Write != 0 && types.WriteMayScan(x.txn, key.Slot, rec) {
		return false
	}
	x.element = subKey{key.Slot, rec.ID, types.ElementSubKey(x.element.sub, rec, element), types.ElementSkip(x.txn, rec, cmd.ElementNeed)}
	return x.element.sub != nil
}

// elementReady reports whether a request for one element of a collection can run without disk I/O.
func (x *executor) elementReady(key engine.Key, cmd *command.Command, args [][]byte) bool {
	if cmd.Probe != nil {
		return x.probeReady(key, cmd, args)
	}
	if !x.locateElement(key, cmd, args) {
		return false
	}
	if x.txn.SubReadySkipping(key.Slot, x.element.id, x.element.sub, x.element.skip) {
		return true
	}
	x.missing = elementRead
	return false
}

// probeReady is like elementReady, for a command that finds its sub-keys with a Probe.
func (x *executor) probeReady(key engine.Key, cmd *command.Command, args [][]byte) bool {
	rec, ok := x.txn.CachedCollection(key)
	if !ok || cmd.ValueWeight(rec) > command.MaxWeight && cmd.TakesLong(args, *rec) {
		return false
	}
	ready := true
	if !cmd.Probe(x.txn, key, rec, args, func([]byte) { ready = false }) {
		return false
	}
	if !ready {
		x.missing = probedRead
	}
	return ready
}

// fetch starts the reads for the request that was just put back into the reader, whose keys are
// still in x.keys, and for the requests after it. It reports whether any reads are pending.
func (x *executor) fetch(c *conn) bool {
	if x.fetcher == nil || c.Waits() || len(x.keys) > 1 && x.fetcher.Backlog() >= maxFetchBacklog {
		return false
	}
	c.fetches.Owner = c
	budget := keysAhead
	var previous keyAt
	start := func(keys []keyAt) bool {
		for i := range keys[:min(len(keys), budget)] {
			if k := &keys[i]; previous.name == nil || !k.is(&previous) || k.need != previous.need {
				x.txn.FetchFor(x.fetcher, &c.fetches, k.in(x.store), k.need)
				previous = *k
			}
		}
		x.txn.EndCommand()
		budget -= len(keys)
		return budget > 0 && x.fetcher.Backlog() < maxFetchBacklog
	}
	if x.missing == elementRead {
		if x.collided = !x.txn.TryLock(x.element.slot, false); x.collided {
			return false
		}
		x.txn.FetchSubSkipping(x.fetcher, &c.fetches, x.element.slot, x.element.id, x.element.sub, x.element.skip)
	}
	if x.missing >= probedRead {
		x.eachAhead(c, 0, func(n footprint) bool {
			x.fetchElement(c, &n)
			return start(n.keys) && c.fetches.Pending()
		})
	} else if start(x.keys) && c.fetches.Pending() {
		x.eachAhead(c, 1, func(n footprint) bool {
			x.fetchElement(c, &n)
			return start(n.keys)
		})
	}
	if !c.fetches.Pending() {
		return false
	}
	c.fetched = x.missing
	return true
}

// fetchElement starts the read of the only element that a request needs, or of the sub-keys that
// its Probe names.
func (x *executor) fetchElement(c *conn, n *footprint) {
	if len(n.keys) == 1 && n.cmd.Probe != nil {
		x.fetchProbed(c, n.keys[0].in(x.store), n.cmd, n.args)
		return
	}
	if n.flags&command.OneElement == 0 || len(n.keys) != 1 {
		return
	}
	if key := n.keys[0].in(x.store); x.txn.TryLock(key.Slot, false) && x.locateElement(key, n.cmd, n.args) {
		x.txn.FetchSubSkipping(x.fetcher, &c.fetches, key.Slot, x.element.id, x.element.sub, x.element.skip)
	}
}

func (x *executor) fetchProbed(c *conn, key engine.Key, cmd *command.Command, args [][]byte) {
	if !x.txn.TryLock(key.Slot, false) {
		return
	}
	if rec, ok := x.txn.CachedCollection(key); ok {
		id := rec.ID
		cmd.Probe(x.txn, key, rec, args, func(sub []byte) { x.txn.FetchSub(x.fetcher, &c.fetches, key.Slot, id, sub) })
	}
}

// preload reads the records of a connection's buffered requests, and the elements that the first
// ones name. It runs on a worker.
func (x *executor) preload(c *conn) {
	x.pinStore()
	defer x.unpinStore()
	if x.node.Loading() || !c.Authenticated(x.node) || !x.store.DiskBound() {
		return
	}
	var list []engine.Key
	var needs []engine.Need
	x.eachAhead(c, 0, func(n footprint) bool {
		for _, k := range n.keys[:min(len(n.keys), engine.MaxPreload)] {
			k.name = bytes.Clone(k.name) // the next request may overwrite it
			list, needs = append(list, k.in(x.store)), append(needs, k.need)
		}
		return len(list) < engine.MaxPreload
	})
	x.store.PreloadFor(list, func(i int) engine.Need { return needs[i] })
	x.eachAhead(c, 0, func(n footprint) bool {
		element, ok := n.cmd.Element(n.args)
		if ok = ok && len(n.keys) == 1 && len(element) <= maxElementName; ok {
			x.store.PreloadElementSkipping(n.keys[0].in(x.store), func(t *engine.Txn, r *engine.Record) ([]byte, keys.Skip) {
				return types.ElementSubKey(nil, r, element), types.ElementSkip(t, r, n.cmd.ElementNeed)
			})
		}
		return ok
	})
}

// eachAhead skips the first skip buffered requests and calls fn for each remaining one,
// until fn returns false. It does not consume the requests.
func (x *executor) eachAhead(c *conn, skip int, fn func(footprint) bool) {
	mark, ok := c.reader.Mark()
	if !ok {
		return
	}
	defer c.reader.Rewind(mark)
	for i := range requestsAhead {
		args, ok, err := c.reader.Next()
		if !ok || err != nil {
			return
		}
		if i < skip {
			continue
		}
		cmd, _ := x.recent.Lookup(x.table, args)
		if cmd == nil || !cmd.ArityOK(len(args)) || cmd.Flags&command.Unlocked != 0 {
			continue
		}
		if !x.blocking && cmd.Weight(len(args), c.reader.Size()) > command.MaxWeight {
			return // a worker will run it
		}
		if !fn(x.footprint(c, cmd, args)) {
			return
		}
	}
}
