package types

import (
	"bytes"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Scrubber implements engine.Options.Scrubber for all data types.
func Scrubber(rec engine.Record, unlink bool) engine.Scrubber {
	if d := registry.byCode[rec.Type]; d != nil && d.Scrubber != nil {
		return d.Scrubber(rec, unlink)
	}
	return nil
}

// markersPerScrub limits the markers that one transaction checks. Each costs a point read.
const markersPerScrub = 64

func zsetScrubber(rec engine.Record, _ bool) engine.Scrubber {
	if rec.Encoding != keys.EncodingSpread || len(rec.Value) == 0 || rec.Value[0]&zsetOrdered == 0 {
		return nil
	}
	return scrubZSet
}

// scrubZSet replaces the markers that name a removed element. The removal itself leaves the marker,
// because a queue would otherwise move one with every pop.
func scrubZSet(t *engine.Txn, k engine.Key, rec engine.Record, from []byte) (next []byte, err error) {
	rec.Value = bytes.Clone(rec.Value)
	// The cached index is dropped even if no marker changes: its sections may start at removed
	// elements too, and a split would store them as markers.
	t.SetDerived(k.Slot, rec.ID, nil, 0)
	o := &order{txn: t, slot: k.Slot, id: rec.ID, elements: zsetScores, markers: zsetMarkers}
	groups, next, err := o.storedGroups(from, markersPerScrub)
	if err != nil {
		return nil, err
	}
	changed := false
	for i := range groups {
		size, moved, err := o.scrubMarker(&groups[i])
		if err != nil {
			return nil, err
		}
		rec.Bytes += uint64(size)
		changed = changed || moved
	}
	if changed {
		err = t.Put(k, rec.Header, rec.Value)
	}
	return next, err
}

// scrubMarker moves a marker that names no element to the first element of its group, or deletes it
// if the group is empty. The previous group gains a range without elements, so no count changes. It
// returns the change to Header.Bytes. The index must not be cached.
func (o *order) scrubMarker(g *orderGroup) (size int64, moved bool, err error) {
	if g.first == "" {
		return 0, false, nil
	}
	if _, live, err := o.txn.GetSub(o.slot, o.id, o.element(g.first)); live || err != nil {
		return 0, false, err
	}
	size = -o.markerSize(g)
	if err := o.txn.DeleteSub(o.slot, o.id, o.marker(g.first)); err != nil || g.count == 0 {
		return size, true, err
	}
	first, err := o.walk(g.first, 0)
	if err != nil {
		return 0, false, err
	}
	g.first = string(first)
	n, err := o.put(g)
	return size + n, true, err
}
