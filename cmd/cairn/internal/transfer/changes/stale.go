package changes

import (
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/engine/keys"
)

// A key that the consumer reports as stale is deferred like a large value, and is part of the
// cursor like an incomplete one. A scan of just its hash then supplies its state.

// staleBatch is the number of scans in a pipeline. Each reply can have a payload of 1 MiB.
const staleBatch = 64

// takeStale defers the keys of Options.Stale. A slot that has no shard is scanned when it gets one.
func (f *follower) takeStale() {
	if f.Stale == nil {
		return
	}
	room := maxDeferred
	for _, sh := range f.shards {
		room -= len(sh.deferred)
	}
	for _, stale := range f.Stale(room) {
		name := f.Namespace.Key(stale.Name)
		k := &key{db: stale.DB, name: name, slot: keys.Slot([]byte(name)), unknown: true}
		for _, sh := range f.shards {
			if !sh.slots.Has(k.slot) {
				continue
			}
			sh.completeUntil = time.Time{}
			if _, deferred := sh.deferred[k.keyName]; !deferred {
				sh.partial = remember(sh.partial, k)
				sh.postpone(k)
			}
		}
	}
}

// readStale emits the stale keys of a link's shard. Those that need a separate read stay deferred.
func (f *follower) readStale(l *link) error {
	sh := l.shard
	var stale []key
	for _, k := range sh.deferred {
		if k.unknown && sh.follows(&k) {
			stale = append(stale, k)
		}
	}
	for batch := range slices.Chunk(stale, staleBatch) {
		requests := make([][]string, len(batch))
		for i, k := range batch {
			at := keys.Cursor(k.slot, keys.Hash([]byte(k.name)))
			requests[i] = request(&sh.position, f.Selection.args([]int{k.db}), "SCAN", strconv.FormatUint(at, 10), strconv.FormatUint(at+1, 10))
		}
		replies, err := f.callAllNow(l, requests...)
		for i := 0; i < len(batch) && err == nil; i++ {
			err = f.emitStale(sh, &batch[i], replies[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *follower) emitStale(sh *shard, k *key, r *reply) error {
	if !sh.follows(k) {
		return nil
	}
	k.unknown = false // it is deleted unless the scan has found it
	if i := slices.IndexFunc(r.keys, func(found key) bool { return found.keyName == k.keyName }); i >= 0 {
		k = &r.keys[i]
	}
	if sh.postpone(k) {
		return nil
	}
	return f.emitKey(sh, k)
}
